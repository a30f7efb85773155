/**
 * The world of the scenarios that call Kubernetes Services: two datacenters, the transparent sidecars of two
 * client pods on the newest and the oldest Envoy, and stand-ins for the sidecars of called pods. It changes the process's
 * network namespace.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type Agent, createServer as createHttpServer, type IncomingMessage, request } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import type { Server } from 'node:net'
import { networkInterfaces } from 'node:os'
import { text } from 'node:stream/consumers'
import { createSecureContext, createServer, type TLSSocket } from 'node:tls'
import { findFreePorts } from '#local'
import { POD_MANAGED_BY_META_VALUE } from '#mesh'
import { DEFERRED_CLUSTER_CREATION } from '#xds'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

/** The client pods. Connections from `<network>.*` are redirected to the pod's sidecar. */
export const CLIENTS = [
  { id: 'new', network: '10.9.1', port: 15_001, binary: ENVOY },
  { id: 'old', network: '10.9.2', port: 15_002, binary: OLD_ENVOY },
] as const
export type Client = (typeof CLIENTS)[number]
export const EXPLICIT_PORT = 16_000
export const GATEWAY_PORTS = { builtIn: 8444, envoy: 8445 }
const SIDECAR_PORT = 20_000

export const bed = new TestBed()
export const world = {} as { dc1: Datacenter; dc2: Datacenter; envoys: readonly Envoy[] }
const servers: Server[] = []

export const put = (path: string, body: object, { client } = world.dc1) => client.expect('PUT', path, { body })
export const write = (Kind: string, Name: string, body: object = {}) => put('/v1/config', { Kind, Name, ...body })

const ipv6SourceOf = (network: string) => `fd00:9::${network.replaceAll('.', ':')}`

/** Returns a client's source address in the IP family of a destination. */
const sourceOf = (network: string, destination: string, from: number) =>
  destination.startsWith('[') ? ipv6SourceOf(network) : `${network}.${from}`

/** Also redirects the clients' connections to fd00::/16. */
export function redirectIpv6(): void {
  writeFileSync('/proc/sys/net/ipv6/ip_nonlocal_bind', '1')
  execFileSync('ip', ['-6', 'route', 'add', 'local', 'fd00::/16', 'dev', 'lo'])
  const rules = CLIENTS.map(
    ({ network, port }) => `ip6 saddr ${ipv6SourceOf(network)} meta l4proto tcp redirect to :${port};`,
  )
  execFileSync('nft', [`table ip6 nat { chain output { type nat hook output priority -100; ${rules.join(' ')} }; }`])
}

export function redirectClients(): void {
  assert.deepEqual(networkInterfaces(), {}, 'the scenario needs an empty network namespace')
  const routes = ['10.0.0.0/8', '240.0.0.0/4'].map((network) => `route add local ${network} dev lo\n`)
  execFileSync('ip', ['-batch', '-'], { input: `link set lo up\n${routes.join('')}` })
  const rules = CLIENTS.map(({ network, port }) => `ip saddr ${network}.0/24 ip protocol tcp redirect to :${port};`)
  execFileSync('nft', [`table ip nat { chain output { type nat hook output priority -100; ${rules.join(' ')} }; }`])
}

export async function startDatacenter(name: string, gateway: number): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const ports = { http, dns, server, serf_lan, serf_wan, grpc }
  const made = await bed.make({
    name,
    ports,
    ...(name === 'dc1' ? {} : { primaryGateways: ['127.0.0.1:8443'] }),
  })
  made.startServer()
  made.startGateway(`127.0.0.1:${gateway}`)
  await made.ready()
  return made
}

export async function startWorld(): Promise<void> {
  redirectClients()
  world.dc1 = await startDatacenter('dc1', 8443)
  world.dc2 = await startDatacenter('dc2', GATEWAY_PORTS.builtIn)
  const gateway = { Kind: 'mesh-gateway', Name: 'envoy-gateway', Address: '127.0.0.1', Port: GATEWAY_PORTS.envoy }
  await put('/v1/agent/service/register', gateway, world.dc2)
  await write('proxy-defaults', 'global', { MeshGateway: { Mode: 'local' } })
  const sidecars = CLIENTS.map(async ({ id, port, binary }, index) => {
    const proxy = {
      ...{ DestinationServiceName: 'redis', LocalServicePort: 1, Mode: 'transparent' },
      TransparentProxy: { OutboundListenerPort: port },
      Upstreams: [{ DestinationName: 'api', LocalBindPort: EXPLICIT_PORT + index }],
    }
    const Service = { Kind: 'connect-proxy', ID: id, Service: 'client-proxy', Port: 21_000 + index, Proxy: proxy }
    // The client pods belong to `redis`, but are not ready.
    const Check = { CheckID: id, Name: id, ServiceID: id, Status: 'critical' }
    await put('/v1/catalog/register', { Node: 'clients', Address: '127.0.0.1', Service, Check })
    const options = { folder: bed.root, datacenter: world.dc1, id, node: 'clients', binary }
    return startEnvoy(bed.programs, {
      ...options,
      // One client has the current bootstrap, whose listeners differ from those of older pods.
      startedByConsul: index > 0,
      extraStats: ['*.update_success'],
      flags: ['--drain-time-s', '1', '--config-yaml', JSON.stringify(DEFERRED_CLUSTER_CREATION)],
    })
  })
  await startEnvoy(bed.programs, { folder: bed.root, datacenter: world.dc2, id: 'envoy-gateway' })
  world.envoys = await Promise.all(sidecars)
}

export async function stopWorld(): Promise<void> {
  for (const server of servers) server.close()
  await bed.stop()
}

/** Starts a server outside the mesh. */
export async function startPlainServer(address: string, port: number): Promise<void> {
  const server = createHttpServer({ keepAliveTimeout: 0 }, (_, response) => response.end('plain'))
  servers.push(server)
  await once(server.listen(port, address), 'listening')
}

export interface Pod {
  readonly name: string
  readonly address: string
  /** The ports of each service that selects the pod, by name. The empty name is the default port. */
  readonly services: Readonly<Record<string, Readonly<Record<string, number>>>>
  readonly datacenter?: Datacenter
  readonly hasHostName?: false
  readonly isReady?: boolean
  readonly sidecarPort?: number
  readonly node?: string
  readonly nodeAddress?: string
  readonly taggedAddresses?: object
  readonly excludedPorts?: readonly number[]
}

/**
 * Starts and registers a stand-in for a pod's sidecar. It requires mTLS and responds with the pod's name and the SNI up
 * to the service name, without the instance key. It speaks only HTTP/2 on the port named `grpc`.
 */
export async function startPod(pod: Pod): Promise<void> {
  const { name, address, services, datacenter = world.dc1 } = pod
  const identities = new Map<string, Awaited<ReturnType<typeof identityOf>>>()
  for (const service of Object.keys(services)) {
    await eventually(`a certificate for ${service}`, async () =>
      identities.set(service, await identityOf(datacenter, service)),
    )
  }
  const selection = (sni: unknown) =>
    String(sni)
      .split('.default.')[0]!
      .replace(/i--[0-9a-f]{12}[.-]/, '')
  const answer = (socket: unknown) => `${name} ${selection((socket as TLSSocket).servername)}`
  const http = createHttpServer({ keepAliveTimeout: 0 }, ({ socket }, response) => response.end(answer(socket)))
  const http2 = createHttp2Server(({ socket }, response) => response.end(`${answer(socket)} h2`))
  const server = createServer({
    ...[...identities.values()][0],
    requestCert: true,
    SNICallback: (sni, done) => done(null, createSecureContext(identities.get(selection(sni).split('.').at(-1)!))),
  })
  server.on('secureConnection', (socket) => {
    const isHttp2 = String(socket.servername).startsWith('grpc.port.')
    // The mesh negotiates no ALPN, which Node's HTTP/2 server expects of a TLS socket.
    if (isHttp2) http2.emit('connection', Object.assign(socket, { alpnProtocol: 'h2' }))
    else http.emit('connection', socket)
  })
  servers.push(server)
  await once(server.listen(pod.sidecarPort ?? SIDECAR_PORT, address), 'listening')
  await registerPod(pod)
}

export async function registerPod(pod: Pod): Promise<void> {
  const { name, address, services, datacenter, isReady = true, sidecarPort = SIDECAR_PORT } = pod
  const Config = { excluded_inbound_ports: pod.excludedPorts?.join() }
  for (const [service, { '': LocalServicePort, ...named }] of Object.entries(services)) {
    const LocalServicePorts = Object.entries(named).map(([Name, Port]) => ({ Name, Port }))
    const ID = `${name}-${service}`
    const Service = {
      ...{ Kind: 'connect-proxy', ID, Service: `${service}-proxy`, Address: address, Port: sidecarPort },
      TaggedAddresses: pod.taggedAddresses,
      Meta: {
        ...(pod.hasHostName !== false && { 'k8s-hostname': name }),
        'pod-uid': name,
        'managed-by': POD_MANAGED_BY_META_VALUE,
      },
      Proxy: { DestinationServiceName: service, LocalServicePort, LocalServicePorts, Mode: 'transparent', Config },
    }
    const Check = { CheckID: ID, Name: ID, ServiceID: ID, Status: isReady ? 'passing' : 'critical' }
    await put(
      '/v1/catalog/register',
      {
        Node: pod.node ?? name,
        Address: pod.nodeAddress ?? address,
        SkipNodeUpdate: pod.node !== undefined,
        Service,
        Check,
      },
      datacenter,
    )
  }
}

export const removePod = (Node: string) => put('/v1/catalog/deregister', { Node })

/** Publishes the record of a Service in namespaced mode, unless `more` says otherwise. */
export const publish = (Name: string, more: object, datacenter = world.dc1) => {
  const record = { ID: Name, Namespace: 'default', Name, Service: Name, AppliesToVirtualIPs: true, ...more }
  return put('/v1/internal/kubernetes-services', { Put: [record] }, datacenter)
}

/** Sends a request from a client pod, and returns the response's body, or `closed`. */
export async function call(
  { network }: { readonly network: string },
  destination: string,
  {
    agent = false,
    from = 1,
    timeoutMs = 5_000,
  }: { readonly agent?: Agent | false; readonly from?: number; readonly timeoutMs?: number } = {},
): Promise<string> {
  const options = { agent, localAddress: sourceOf(network, destination, from), signal: AbortSignal.timeout(timeoutMs) }
  try {
    const [response] = (await once(request(`http://${destination}/`, options).end(), 'response')) as [IncomingMessage]
    return await text(response)
  } catch (error) {
    if (!['ECONNRESET', 'EPIPE'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    return 'closed'
  }
}

/** Waits until both clients get the expected response from each destination. */
export async function expectCalls(expected: Readonly<Record<string, string>>): Promise<void> {
  for (const client of CLIENTS) {
    await eventually(`the calls of the ${client.id} Envoy`, async () => {
      const calls = Object.keys(expected).map(async (destination) => [destination, await call(client, destination)])
      assert.deepEqual(Object.fromEntries(await Promise.all(calls)), expected)
    })
  }
}
