/**
 * Status checks for ingress and terminating gateways: each needs a config entry, and an ingress gateway's Service must
 * expose its listener ports.
 */
import { errorMessageOf } from '#base'
import { encodePathSegment, nonNullList } from '#client'
import { int, string, struct } from '#codec'
import type { EdgeGateway } from '#kubernetes'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import { type Finding, failureFinding } from '../cluster/finding.ts'

/** The fields read from ingress and terminating gateway config entries. */
const GatewayEntry = struct('GatewayEntry', {
  Listeners: nonNullList(struct('Listener', { Port: int })),
  Services: nonNullList(struct('Service', { Name: string })),
})

/** Custom resource kind for each gateway kind. */
const RESOURCES: Readonly<Record<string, string>> = {
  'ingress-gateway': 'IngressGateway',
  'terminating-gateway': 'TerminatingGateway',
}

/** Reports the services that each ingress or terminating gateway routes to, or why the gateway routes to none. */
export async function checkGatewayServices(connection: ClusterConnection): Promise<readonly Finding[]> {
  const found = (await connection.settings()).gateways.map(async (gateway): Promise<readonly Finding[]> => {
    const { kind, name } = gateway
    const what = `gateway ${name}`
    try {
      const path = `/v1/config/${kind}/${encodePathSegment(name)}`
      const entry = await connection.client.get({ path, kind: GatewayEntry })
      return checkGatewayConfigEntry(gateway, entry).map((finding) => ({ ...finding, what }))
    } catch (error) {
      if (!errorMessageOf(error).includes('Config entry not found')) return [failureFinding(what, error)]
      const hint = `apply a resource of kind ${RESOURCES[kind]} named "${name}"`
      return [{ level: 'warning', what, text: `not configured: it has no ${RESOURCES[kind]} resource`, hint }]
    }
  })
  return (await Promise.all(found)).flat()
}

/** Checks a gateway against its config entry. No I/O. */
export function checkGatewayConfigEntry(
  { kind, ports }: EdgeGateway,
  { Listeners, Services }: ReturnType<typeof GatewayEntry.of>,
): readonly Omit<Finding, 'what'>[] {
  if (kind === 'terminating-gateway') {
    return [{ level: 'ok', text: `routes to ${Services.map(({ Name }) => Name).join(', ') || 'no service'}` }]
  }
  const listeners = Listeners.map(({ Port }) => Port)
  const unreached = listeners.filter((port) => !ports.includes(port))
  if (unreached.length === 0) return [{ level: 'ok', text: `listening on ${listeners.join(', ') || 'no port'}` }]
  return unreached.map((port) => ({
    level: 'problem',
    text: `the listener on port ${port} is unreachable: the Service only exposes ${ports.join(', ')}`,
    hint: "add the port to this gateway's service.ports in the Helm values, and upgrade the release",
  }))
}
