/**
 * Fallback for a mesh gateway whose server runs the first Hanse release, which does not build proxy configs for
 * gateways.
 *
 * During an upgrade a gateway may be restarted before its server. The gateway then builds its routes itself from the
 * server's catalog. Subsets are not supported in this mode, just as gateways of the first release did not support them.
 */
import { errorMessageOf } from '#base'
import { clientError, FEDERATION_STATUS_RESOURCE, type HttpClient, serviceHealthResource } from '#client'
import { CheckServiceNode, IndexedCARoots, list, map, Node, NodeService, ServiceConfigResponse } from '#codec'
import { buildMeshGatewayConfig, buildMeshGatewayService, type MeshGatewayProxyConfig } from '#mesh'
import { throwIfUnsupportedServer } from '../unsupported-server.ts'

/** An HTTP path that every Hanse version except the first serves. */
const READY_PATH = '/v1/internal/ready'
/**
 * The HTTP statuses with which the first version of Hanse rejects a request for a gateway's config: not registered
 * (404), or not a sidecar (500).
 */
const LEGACY_ERROR_STATUSES: ReadonlySet<unknown> = new Set([404, 500])
/**
 * Matches the error for a CA roots request when the mesh is disabled on the server. No other error shows that the
 * mesh is disabled.
 */
const MESH_DISABLED_ERROR = /Connect must be enabled/

/** Whether a request for a mesh gateway's config failed because the server runs the first version of Hanse. */
export async function isLegacyServer(error: unknown, client: HttpClient, signal: AbortSignal): Promise<boolean> {
  if (!clientError.is(error, 'API_STATUS') || !LEGACY_ERROR_STATUSES.has(error.facts['statusCode'])) return false
  throwIfUnsupportedServer(error)
  return (await client.request('GET', READY_PATH, { signal })).status === 404
}

/**
 * Builds the gateway's current config from catalog queries.
 *
 * @throws the same errors as HttpClient.get()
 */
export async function gatewayConfigFromCatalog(
  service: string,
  client: HttpClient,
  signal: AbortSignal,
): Promise<MeshGatewayProxyConfig> {
  const gateways = { path: '/v1/internal/federation-states/mesh-gateways', kind: map(list(CheckServiceNode)) }
  const proxies = { path: '/v1/internal/service-dump', kind: list(CheckServiceNode) }
  const [here, byDatacenter, servers, sidecars, trustDomain] = await Promise.all([
    client.get(FEDERATION_STATUS_RESOURCE, { signal }),
    client.get(gateways, { signal }),
    client.get(serviceHealthResource('consul'), { signal }),
    client.get(proxies, { signal, query: { kind: 'connect-proxy' } }),
    trustDomainOf(client, signal),
  ])
  const called = Map.groupBy(sidecars ?? [], ({ Service }) => Service?.Proxy.DestinationServiceName ?? '')
  called.delete('')
  const { Datacenter: datacenter, Domain: domain } = here
  return buildMeshGatewayConfig({
    datacenter,
    domain,
    trustDomain,
    proxy: NodeService.of({ Service: service }),
    node: Node.of(),
    defaults: ServiceConfigResponse.zero(),
    servers,
    services: [...called].map(([name, instances]) =>
      buildMeshGatewayService({
        datacenter,
        trustDomain,
        service: name,
        subset: '',
        host: '',
        port: '',
        onlyPassing: false,
        instances,
      }),
    ),
    gateways: byDatacenter ?? {},
  })
}

/**
 * Returns the trust domain, or an empty string if the datacenter has the mesh disabled. Without a trust domain, the
 * gateway still routes to the datacenter's servers.
 */
async function trustDomainOf(client: HttpClient, signal: AbortSignal): Promise<string> {
  try {
    return (await client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots }, { signal })).TrustDomain
  } catch (error) {
    if (clientError.is(error, 'API_STATUS') && MESH_DISABLED_ERROR.test(errorMessageOf(error))) return ''
    throw error
  }
}
