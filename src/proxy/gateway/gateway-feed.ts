/**
 * Watches a mesh gateway's proxy config with blocking queries on the HTTP API of a local server.
 */
import { type Clock, sleep } from '#base'
import { encodePathSegment, type HttpClient, watchApiResource } from '#client'
import { MeshGatewayProxyConfig } from '#mesh'
import { gatewayConfigFromCatalog, isLegacyServer } from './legacy-server.ts'
import type { GatewayConfigSource } from './mesh-gateway.ts'

/** Wait time of each blocking query. */
const WAIT = '1m'
/**
 * Polling interval for a server that runs the first version of Hanse. Such a server cannot build gateway configs, so
 * each poll fetches all catalog data.
 */
const LEGACY_POLL_MS = 5_000

/**
 * Creates a config source that watches the server behind `client`. The source throws on the first failed request.
 *
 * @param service - the gateway's service name, which need not be registered yet
 * @param options.address - the gateway's LAN address, by which the server finds its registration
 */
export function createGatewayConfigSource(
  service: string,
  client: HttpClient,
  { clock, address }: { readonly clock: Clock; readonly address?: string },
): GatewayConfigSource {
  const request = { path: `/v1/internal/proxy-snapshot/${encodePathSegment(service)}`, kind: MeshGatewayProxyConfig }
  const how = { query: { kind: 'mesh-gateway', address }, by: 'hash', wait: WAIT } as const
  return async function* routes(signal) {
    for (;;) {
      try {
        yield* watchApiResource(client, request, how, { clock, signal })
        return
      } catch (error) {
        if (!(await isLegacyServer(error, client, signal))) throw error
      }
      yield await gatewayConfigFromCatalog(service, client, signal)
      await sleep(clock, LEGACY_POLL_MS, signal)
    }
  }
}
