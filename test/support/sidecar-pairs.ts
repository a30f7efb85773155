/**
 * A datacenter in which the oldest supported Envoy calls several applications, each behind the newest Envoy.
 */
import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import { findFreePorts } from '#local'
import { OLD_ENVOY, startEnvoy } from './envoy.ts'
import type { TestBed } from './federation.ts'

const Address = '127.0.0.1'
const Checks = [{ Name: 'ready', TTL: '1h', Status: 'passing' }]

/**
 * Starts a service for each protocol.
 *
 * @param options - another binary for the caller, and the `Config` of all proxies
 * @returns for each protocol, the port of the caller's upstream listener and of the destination's public listener;
 *   and `put`, which writes to the HTTP API
 */
export async function startSidecarPairs<P extends string>(
  bed: TestBed,
  applications: Readonly<Record<P, Server>>,
  { caller = OLD_ENVOY, Config }: { readonly caller?: string; readonly Config?: object } = {},
) {
  const names = Object.keys(applications) as P[]
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(
    7 + 2 * names.length,
  )
  const datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
  const register = (Name: string, Port: number, sidecar: object) =>
    put('agent/service/register', { Name, Address, Port, Connect: { SidecarService: { Checks, ...sidecar } } })
  if (Config) await put('config', { Kind: 'proxy-defaults', Name: 'global', Config })
  const ports = {} as Record<P, { readonly upstream: number; readonly inbound: number }>
  for (const Name of names) {
    ports[Name] = { upstream: free.pop()!, inbound: free.pop()! }
    await once(applications[Name].listen(0, Address, 4_096).unref(), 'listening')
    await put('config', { Kind: 'service-defaults', Name, Protocol: Name, LocalRequestTimeoutMs: -1 })
    await put('config', { Kind: 'service-resolver', Name, RequestTimeout: '-1s' })
    await register(Name, (applications[Name].address() as AddressInfo).port, { Port: ports[Name].inbound })
  }
  const Upstreams = names.map((name) => ({ DestinationName: name, LocalBindPort: ports[name].upstream }))
  await register('web', 1, { Port: free.pop(), Proxy: { Upstreams } })
  const common = { folder: bed.root, datacenter }
  await Promise.all([
    startEnvoy(bed.programs, { ...common, id: 'web-sidecar-proxy', binary: caller }),
    ...names.map((name) => startEnvoy(bed.programs, { ...common, id: `${name}-sidecar-proxy` })),
  ])
  return { ...ports, put }
}
