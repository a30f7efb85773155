/**
 * Asks the servers which sidecars have acknowledged the listeners for a Service that their pods have joined.
 */
import type { HttpClient } from '#client'
import { ProxiesReply } from '#codec'
import { forEachConcurrently } from './concurrent-writes.ts'
import type { WaitingEndpoint } from './endpoint-handover.ts'

const PROXIES = { path: '/v1/internal/proxies', kind: ProxiesReply }

/**
 * Returns the endpoints whose sidecars serve all of their ports, whichever server they are connected to.
 *
 * @param instanceOf - finds a pod's instance of a service in the catalog
 * @throws errors from reaching the servers
 */
export async function findAcknowledgedEndpoints(
  client: HttpClient,
  waiting: readonly WaitingEndpoint[],
  instanceOf: (uid: string, service: string) => { readonly node: string; readonly id: string } | undefined,
): Promise<readonly WaitingEndpoint[]> {
  const found: WaitingEndpoint[] = []
  await forEachConcurrently([...Map.groupBy(waiting, ({ instance }) => instance.name)], async ([service, all]) => {
    const { Proxies } = await client.get(PROXIES, { query: { service } })
    const served = new Set(
      Proxies?.flatMap(({ Node, ServiceID, AcknowledgedPorts }) =>
        (AcknowledgedPorts ?? []).map((port) => `${Node} ${ServiceID} ${port}`),
      ),
    )
    for (const endpoint of all) {
      const { node, id } = instanceOf(endpoint.uid, service) ?? {}
      const routes = endpoint.instance.memberships.flatMap(({ routes }) => routes)
      if (routes.every(({ target }) => target === 0 || served.has(`${node} ${id} ${target}`))) found.push(endpoint)
    }
  })
  return found
}
