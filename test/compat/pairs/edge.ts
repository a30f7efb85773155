/**
 * An API gateway in the primary, in front of an HTTP service in the member, with the request policies of a row.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { TestContext } from 'node:test'
import { formatHostPort } from '#base'
import { findFreePorts } from '#local'
import { startTokenIssuer } from '../../support/token-issuer.ts'
import { connectEnvoy } from '../../support/tunnel-gateways.ts'
import { until } from './until.ts'
import type { World } from './world.ts'

export interface Edge {
  statusOf(path: string, token?: string): Promise<number>
  tokenOf(group: string): Promise<string>
  /** Returns the clusters that the gateway's Envoy uses, as JSON. */
  clusters(): Promise<string>
}

const NAMES = { flat: ['edge', 'api'], namespaces: ['front_edge', 'shop_api'] } as const
const ADMINS = {
  Providers: [{ Name: 'login', VerifyClaims: [{ Path: ['groups'], Value: 'admin', Match: 'contains' }] }],
}
const BUCKET = { RequestsPerSecond: 1, RequestsMaxBurst: 2 }
const REQUEST_TIMEOUT_MS = 10_000

async function writeEntries(world: World, gateway: string, api: string): Promise<void> {
  const { jwt, limits, slowStart } = world.row
  const write = (Kind: string, Name: string, body: object) => world.put('/v1/config', { Kind, Name, ...body })
  const limited = (route: object) => limits && { RateLimits: { InstanceLevel: { Routes: [route] } } }
  await write('service-defaults', api, {
    Protocol: 'http',
    ...limited({ PathExact: '/limit/sidecar', PerCaller: BUCKET }),
  })
  await write('service-defaults', gateway, { ...limited({ PathExact: '/limit/gateway', PerAddress: BUCKET }) })
  await write('service-resolver', api, {
    Failover: { '*': { Datacenters: ['dc2'] } },
    ...(slowStart && { LoadBalancer: { SlowStart: { Window: '30s' } } }),
  })
  const Permissions = [
    ...(jwt ? [{ Action: 'allow', HTTP: { PathExact: '/token/sidecar' }, JWT: ADMINS }] : []),
    { Action: 'allow', HTTP: { PathPrefix: '/' } },
  ]
  await write('service-intentions', api, { Sources: [{ Name: gateway, Permissions }] })
}

function publishGateway(world: World, gateway: string, api: string, Port: number): Promise<void> {
  const { jwt, externalAuth } = world.row
  const Target = { Service: api }
  const rule = (Value: string, Access?: object) => ({
    Matches: [{ Path: { Type: 'prefix', Value } }],
    Backends: [{ Target, Weight: Access ? 0 : 1 }],
    ...(Access && { Access: { Weights: [1], ...Access } }),
  })
  const Rules = [
    ...(jwt ? [rule('/token/gateway', { JWT: [ADMINS] })] : []),
    ...(externalAuth ? [rule('/login', { ExternalAuth: { Target, PathPrefix: '/check' } })] : []),
    rule('/'),
  ]
  const [object, Gateways] = [{ Namespace: 'front', Name: 'edge' }, [{ Gateway: gateway, Listener: 'http' }]]
  return world.put('/v1/internal/gateway-api', {
    PutGateways: [{ ...object, Service: gateway, Listeners: [{ Name: 'http', Port, Protocol: 'HTTP' }] }],
    PutRoutes: [{ ...object, ID: 'HTTPRoute/front/edge', Kind: 'HTTPRoute', Rules, Gateways }],
  })
}

/** Starts the service, which is also its own authorization service, and the gateway. */
export async function startEdge(t: TestContext, world: World): Promise<Edge> {
  const [gateway, api] = NAMES[world.row.names]
  const { primary } = world
  const member = world.sites[1] ?? assert.fail('the member has not started')
  const { host } = primary
  const [port = 0, readyPort = 0, Port] = await findFreePorts(3)
  const issuer = await startTokenIssuer()
  const application = createServer(({ url, headers }, response) =>
    response.writeHead(url?.startsWith('/check') && !headers.authorization ? 401 : 200).end(),
  )
  await once(application.listen(0, host), 'listening')
  t.after(() => {
    issuer.close()
    application.close().closeAllConnections()
  })

  await world.put('/v1/config', issuer.entry('login'))
  await writeEntries(world, gateway, api)
  await publishGateway(world, gateway, api, port)
  const body = {
    ...{ Name: api, Address: host, Port: (application.address() as AddressInfo).port },
    Connect: { SidecarService: { Port, Proxy: { LocalServiceAddress: host } } },
  }
  await until(`${api} registers`, () => member.agent.client.expect('PUT', '/v1/agent/service/register', { body }))
  await connectEnvoy(world.bed, `sidecar of ${api}`, await member.proxyEnv(api), ['-sidecar-for', api])
  const flags = ['-gateway=api', '-register', '-service', gateway, '-address', formatHostPort(host, readyPort)]
  const { adminAddress } = await connectEnvoy(world.bed, gateway, await primary.proxyEnv(gateway), flags)

  return {
    async statusOf(path, token) {
      const response = await fetch(`http://${formatHostPort(host, port)}${path}`, {
        headers: token ? { authorization: `Bearer ${token}` } : {},
        signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      })
      await response.arrayBuffer()
      return response.status
    },
    tokenOf: (group) => issuer.token({ claims: { groups: ['all', group] } }),
    clusters: async () => (await fetch(`http://${adminAddress}/config_dump?resource=dynamic_active_clusters`)).text(),
  }
}
