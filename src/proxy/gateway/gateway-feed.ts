/**
 * Watches a mesh gateway's proxy config with blocking queries on the HTTP API of a local server.
 */
import type { Clock } from '#base'
import { encodePathSegment, type HttpClient, watchApiResource } from '#client'
import { MeshGatewayProxyConfig } from '#mesh'
import type { GatewayConfigSource } from './mesh-gateway.ts'

/** Wait time of each blocking query. */
const WAIT = '1m'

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
  return (signal) => watchApiResource(client, request, how, { clock, signal })
}
