/**
 * The federation of thief.test.ts: dc1 and the invited dc2 and dc3, with ACLs, default deny and mesh gateways.
 *
 * | datacenter | service | proxy | allowed callers |
 * |---|---|---|---|
 * | dc1 | `api` (HTTP) | Envoy | `web` of dc2, `guest` of dc3 |
 * | dc1 | `queue` (TCP) | Envoy | `web` of dc2, `guest` of dc3 |
 * | dc1 | `db` (TCP) | the oldest Envoy | `web` of dc2 |
 * | dc2 | `web` (HTTP) | built-in | `api` of dc1, `guest` of dc3 |
 * | dc2 | `shop` (TCP) | the test, with any certificate | |
 * | dc3 | `feed` (TCP) | the test, with any certificate | |
 */
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import type { AddressInfo, Server } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import { findFreePorts } from '#local'
import { type Datacenter, newCa } from '../support/datacenter.ts'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import type { TestBed } from '../support/federation.ts'
import { echoApplication, greetAndEcho } from '../support/held-connection.ts'
import { invite, joined, makeInvited } from '../support/invited.ts'

export const LOOPBACK = '127.0.0.1'
/** The global management token. */
export const ROOT_TOKEN = '5ec2e700-0000-4000-8000-00000000c0de'
const ANONYMOUS = '00000000-0000-0000-0000-000000000002'

async function listening(server: Server): Promise<number> {
  await once(server.listen(0, LOOPBACK).unref(), 'listening')
  return (server.address() as AddressInfo).port
}

const put = ({ client }: Datacenter, path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })

async function startDatacenters(bed: TestBed) {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(9)
  const gateways = { dc1: free[0] ?? 0, dc2: free[1] ?? 0, dc3: free[2] ?? 0 }
  const dc1 = await bed.make({
    ...{ name: 'dc1', token: ROOT_TOKEN, ports: { http, dns, server, serf_lan, serf_wan, grpc } },
    settings: { acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT_TOKEN } } },
  })
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(`${LOOPBACK}:${gateways.dc1}`)
  const start = async (name: 'dc2' | 'dc3') => {
    const [invitation, ca] = [await invite(dc1, name), newCa()]
    const { datacenter } = await makeInvited(bed, invitation, { name, ca })
    datacenter.startServer()
    await datacenter.ready()
    await joined(datacenter, dc1)
    datacenter.startGateway(`${LOOPBACK}:${gateways[name]}`)
    return { datacenter, invitation, ca }
  }
  const [{ datacenter: dc2 }, { datacenter: dc3, ...ofDc3 }] = await Promise.all([start('dc2'), start('dc3')])
  return { dc1, dc2, dc3, ofDc3, gateways }
}

async function configure(dc1: Datacenter): Promise<void> {
  // A sidecar's local token counts as the anonymous token in other datacenters.
  const Rules = 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
  await put(dc1, 'acl/policy', { Name: 'discovery', Rules })
  await put(dc1, `acl/token/${ANONYMOUS}`, { Policies: [{ Name: 'discovery' }] })
  await put(dc1, 'config', { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
  for (const Name of ['api', 'web']) await put(dc1, 'config', { Kind: 'service-defaults', Name, Protocol: 'http' })
  const from = (Name: string, Datacenter: string) => ({ Name, Datacenter, Action: 'allow' })
  const [web, api, guest] = [from('web', 'dc2'), from('api', 'dc1'), from('guest', 'dc3')]
  const sources = { api: [web, guest], queue: [web, guest], db: [web], web: [api, guest] }
  for (const [Name, Sources] of Object.entries(sources)) {
    await eventually(`the intentions of ${Name} are written`, () =>
      put(dc1, 'config', { Kind: 'service-intentions', Name, Sources }),
    )
  }
}

/** Registers a service with a sidecar. @returns the local port of each upstream, which is named `service.datacenter` */
async function register(datacenter: Datacenter, Name: string, application: Server, upstreams: readonly string[] = []) {
  const [port = 0, ...ports] = await findFreePorts(1 + upstreams.length)
  const Upstreams = upstreams.map((upstream, index) => {
    const [DestinationName, Datacenter] = upstream.split('.')
    return { DestinationName, Datacenter, LocalBindPort: ports[index] }
  })
  // The default check would take up to ten seconds to pass.
  const Checks = [{ Name: 'listening', TCP: `${LOOPBACK}:${port}`, Interval: '1s' }]
  const Connect = { SidecarService: { Port: port, Checks, Proxy: { Upstreams } } }
  await put(datacenter, 'agent/service/register', {
    Name,
    Address: LOOPBACK,
    Port: await listening(application),
    Connect,
  })
  return (upstream: string) => ports[upstreams.indexOf(upstream)] ?? 0
}

/** Registers a TLS server as a Connect-native service. Tests choose its certificate. */
async function registerNative(datacenter: Datacenter, Name: string) {
  const server = createTlsServer(greetAndEcho)
  const Port = await listening(server)
  await put(datacenter, 'agent/service/register', { Name, Address: LOOPBACK, Port, Connect: { Native: true } })
  return server
}

export async function startThiefWorld(bed: TestBed) {
  const { dc1, dc2, dc3, ...more } = await startDatacenters(bed)
  await configure(dc1)
  const httpApplication = () => createHttpServer({ keepAliveTimeout: 0 }, (_, response) => response.end())
  const [shop, feed] = [await registerNative(dc2, 'shop'), await registerNative(dc3, 'feed')]
  const ofApi = await register(dc1, 'api', httpApplication(), ['web.dc2', 'shop.dc2', 'feed.dc3'])
  const ofWeb = await register(dc2, 'web', httpApplication(), ['api.dc1', 'db.dc1', 'shop.dc2', 'feed.dc3'])
  for (const name of ['queue', 'db']) await register(dc1, name, echoApplication())
  dc2.startSidecar('web')
  await Promise.all(
    Object.entries({ api: ENVOY, queue: ENVOY, db: OLD_ENVOY }).map(([name, binary]) =>
      startEnvoy(bed.programs, {
        folder: bed.root,
        datacenter: dc1,
        id: `${name}-sidecar-proxy`,
        token: ROOT_TOKEN,
        binary,
      }),
    ),
  )
  return { dc1, dc2, dc3, ...more, shop, feed, ofApi, ofWeb }
}
