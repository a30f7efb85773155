/**
 * Finds the external services linked to each terminating gateway. A gateway only gets certificates for services on
 * which it has `service:write`, so the gateway's ACL policy must be updated whenever its config entry changes.
 */
import { encodePathSegment, type HttpClient, nonNullList } from '#client'
import { GatewayService } from '#codec'
import type { ControllerSettings } from '../settings.ts'

/** Linked service names by gateway name. */
export type LinkedServicesByGateway = Readonly<Record<string, readonly string[]>>

const servicesBehind = (gateway: string) => ({
  path: `/v1/catalog/gateway-services/${encodePathSegment(gateway)}`,
  kind: nonNullList(GatewayService),
})

/** Queries the current linked services of each terminating gateway. */
export async function fetchLinkedServices(
  client: HttpClient,
  { gateways }: Pick<ControllerSettings, 'gateways'>,
): Promise<LinkedServicesByGateway> {
  const terminating = gateways.filter(({ kind }) => kind === 'terminating-gateway')
  const linked = terminating.map(async ({ name }) => {
    const links = await client.get(servicesBehind(name))
    const own = links.filter(({ GatewayKind }) => GatewayKind === 'terminating-gateway')
    return [name, [...new Set(own.map(({ Service }) => Service.Name))].sort()] as const
  })
  return Object.fromEntries(await Promise.all(linked))
}
