/**
 * Server side of reads/http.ts and reads/dns.ts, run as a child process: the HTTP API and DNS over a catalog of 1,000
 * nodes, 5,500 instances and 200 services, plus the baseline servers that they are compared with.
 *
 * The parent sends commands over IPC; the child replies, for example with the CPU time it has used.
 */
import { createSocket } from 'node:dgram'
import { mkdtempSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type AgentBackend, createHttpApi, DnsServer, WorkerPool } from '#api'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { DirEntry, HealthCheck, KVSRequest, NodeService, RegisterRequest } from '#codec'
import { ACLS_DISABLED_SETTINGS, catalog, kvs, RpcEndpoints, type RpcRouter } from '#endpoints'
import { State } from '#state'
import { openMemoryStore } from '#store'

export const NODES = 1000
export const INSTANCES = 5500
export const SERVICES = 200
/** Instances of the one large service; the other services have 25 each. */
const LARGE = 500
const SMALL = 25

export type Command =
  | { readonly kind: 'cpu' }
  /** Reports the number of blocked requests on all three HTTP servers. */
  | { readonly kind: 'waiting' }
  /** Sets the response of the baseline HTTP server. */
  | { readonly kind: 'canned'; readonly headers: readonly string[]; readonly body: string }
  /** Changes one instance of a service, so that its watchers wake. */
  | { readonly kind: 'change'; readonly service: string; readonly port: number }
  /** Sends the canned response to every request that is parked on the baseline server. */
  | { readonly kind: 'release' }
  /** Starts another HTTP API and DNS server with this many worker threads. */
  | { readonly kind: 'share'; readonly readers: number }
  /** Sets the response of the baseline UDP server; only the ID varies. */
  | { readonly kind: 'datagram'; readonly hex: string }

export type Report =
  | {
      readonly kind: 'ready'
      readonly api: number
      /** Port of the same API with ACLs enabled and a default policy that allows reads. */
      readonly guarded: number
      readonly bare: number
      readonly dns: number
      readonly echo: number
    }
  | { readonly kind: 'cpu'; readonly cpuUs: number; readonly rssBytes: number }
  | { readonly kind: 'waiting'; readonly count: number }
  | { readonly kind: 'shared'; readonly api: number; readonly dns: number }
  | { readonly kind: 'done' }

function tell(report: Report): void {
  process.send?.(report)
}

/** Starts two servers on the same state, one without ACLs and one with ACLs. */
async function startEndpoints(): Promise<{ readonly open: RpcEndpoints; readonly guarded: RpcEndpoints }> {
  const engine = await openMemoryStore()
  const base = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const state = await State.open({ ...base, engine, datacenter: 'dc1' })
  const router: RpcRouter = {
    datacenter: 'dc1',
    primaryDatacenter: 'dc1',
    forward: async () => {
      throw new Error('the benchmark has only one datacenter')
    },
    open: async () => {
      throw new Error('the benchmark has only one datacenter')
    },
    aliveServers: () => [],
    datacenters: () => ['dc1'],
    datacenterMaps: () => [],
  }
  const none = async () => ({ messages: {}, keys: {}, primaryKeys: {}, numNodes: 0, numResponses: 0 })
  const lan = { list: none, install: none, use: none, remove: none }
  const ports = { keyring: { lan }, leaderAddress: () => '127.0.0.1:8300', peers: () => ['127.0.0.1:8300'] }
  const options = {
    ...base,
    datacenter: 'dc1',
    primaryDatacenter: 'dc1',
    state,
    router,
    random: systemRandom,
    ports,
  }
  const acl = { ...ACLS_DISABLED_SETTINGS, enabled: true }
  return { open: new RpcEndpoints(options), guarded: new RpcEndpoints({ ...options, acl }) }
}

const serviceName = (index: number) => `service-${String(index).padStart(3, '0')}`
const nodeName = (index: number) => `node-${String(index).padStart(4, '0')}`

function registration(instance: number, service: number, port: number): RegisterRequest {
  const node = instance % NODES
  const name = serviceName(service)
  const id = `${name}-${instance}`
  return RegisterRequest.of({
    Node: nodeName(node),
    Address: `10.0.${node >> 8}.${node & 255}`,
    Service: NodeService.of({
      ID: id,
      Service: name,
      Tags: ['v1', 'primary'],
      Port: port,
      Meta: { version: '1.2.3' },
      Weights: { Passing: 1, Warning: 1 },
    }),
    Checks: [
      HealthCheck.of({
        Node: nodeName(node),
        CheckID: `service:${id}`,
        Name: 'alive',
        Status: 'passing',
        ServiceID: id,
      }),
    ],
  })
}

async function fill(endpoints: RpcEndpoints): Promise<void> {
  const writes: Promise<unknown>[] = []
  for (let instance = 0; instance < INSTANCES; instance++) {
    const service = instance < LARGE ? 0 : 1 + (Math.floor((instance - LARGE) / SMALL) % (SERVICES - 1))
    writes.push(endpoints.call(catalog.register, registration(instance, service, 8000)))
    if (writes.length === 50) await Promise.all(writes.splice(0))
  }
  await Promise.all(writes)
  const DirEnt = DirEntry.of({ Key: 'x', Value: Buffer.alloc(60, 'v') })
  await endpoints.call(kvs.apply, KVSRequest.of({ Op: 'set', DirEnt }))
}

/** Stub agent: the benchmarks do not call the agent endpoints. */
function noAgent(): AgentBackend {
  const absent = (): never => {
    throw new Error('no agent')
  }
  const refuse = async (): Promise<never> => absent()
  return {
    nodeName: 'bench',
    datacenter: 'dc1',
    remoteScriptChecks: false,
    self: absent,
    version: absent,
    host: absent,
    metrics: new Metrics(),
    prometheusRetentionMs: 0,
    trafficMetrics: () => '',
    members: absent,
    join: refuse,
    leave: refuse,
    forceLeave: refuse,
    reload: refuse,
    local: {
      services: absent,
      service: absent,
      configured: absent,
      onServiceChange: absent,
      checks: absent,
      check: absent,
      registerService: refuse,
      deregisterService: refuse,
      registerCheck: refuse,
      deregisterCheck: refuse,
      updateTtl: refuse,
      nodeMaintenance: refuse,
      serviceMaintenance: refuse,
    },
    leaf: refuse,
    proxyConfig: refuse,
    reportProxyStopping: refuse,
    trafficRecorder: refuse,
    monitor: absent,
    events: { list: absent, onEvent: absent },
    federationStatus: absent,
    connectedProxies: refuse,
    proxyAcknowledgements: refuse,
    gatewayTraffic: refuse,
  }
}

const WAKE_CHUNK = 128

/**
 * Baseline server: node:http with a flat header list and a prebuilt body. Requests for `/park` block until `release`.
 */
class BareServer {
  headers: string[] = []
  body = Buffer.alloc(0)
  readonly #parked: ServerResponse[] = []
  readonly server = createServer((request, response) => {
    if (request.url === '/park') this.#parked.push(response)
    else this.#send(response)
  })

  #send(response: ServerResponse): void {
    response.writeHead(200, this.headers)
    response.end(this.body)
  }

  get waiting(): number {
    return this.#parked.length
  }

  release(): void {
    for (const response of this.#parked.splice(0, WAKE_CHUNK)) this.#send(response)
    if (this.#parked.length > 0) setImmediate(() => this.release())
  }
}

/** Starts a UDP server that replies to every message with the same bytes and the message's ID. */
async function startEcho(answer: () => Buffer): Promise<number> {
  const socket = createSocket('udp4')
  socket.on('message', (message, from) => {
    const ready = answer()
    const out = Buffer.allocUnsafe(ready.length)
    ready.copy(out)
    out[0] = message[0] ?? 0
    out[1] = message[1] ?? 0
    socket.send(out, 0, out.length, from.port, from.address)
  })
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve))
  return socket.address().port
}

async function main(): Promise<void> {
  const { open: endpoints, guarded } = await startEndpoints()
  await fill(endpoints)
  const base = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics(), endpoints }
  // The load generator opens all connections before it sends any request.
  const limits = { pendingConnections: 10_000, headersTimeoutMs: 300_000 }
  const api = createHttpApi({ ...base, agent: noAgent(), maxConnectionsPerClient: 0, limits })
  const guardedApi = createHttpApi({
    ...base,
    endpoints: guarded,
    agent: noAgent(),
    maxConnectionsPerClient: 0,
    limits,
  })
  const dns = new DnsServer(base)
  const local = { host: '127.0.0.1', port: 0 }
  const share = async (count: number): Promise<Report> => {
    const shared = { ...base, isShared: true }
    const http = createHttpApi({ ...shared, agent: noAgent(), maxConnectionsPerClient: 0, limits })
    const names = new DnsServer(shared)
    const ports = { api: (await http.listen(local)).port, dns: (await names.listen(local)).port }
    const readers = new WorkerPool({
      ...base,
      http,
      dns: names,
      directory: mkdtempSync(join(tmpdir(), 'hanse-bench-')),
      contact: () => endpoints.contact(),
      staleMs: () => 0,
      handshakeTimeoutMs: 5_000,
    })
    if (count > 0) await readers.start(count)
    return { kind: 'shared', ...ports }
  }
  const bare = new BareServer()
  let datagram: Buffer = Buffer.alloc(64)
  bare.server.keepAliveTimeout = 120_000
  await new Promise<void>((resolve) => bare.server.listen({ host: '127.0.0.1', port: 0, backlog: 1024 }, resolve))
  const bound = bare.server.address()
  process.on('message', (command: Command) => {
    switch (command.kind) {
      case 'cpu': {
        const { user, system } = process.cpuUsage()
        tell({ kind: 'cpu', cpuUs: user + system, rssBytes: process.memoryUsage.rss() })
        return
      }
      case 'waiting':
        tell({ kind: 'waiting', count: endpoints.waiterSlots.taken + guarded.waiterSlots.taken + bare.waiting })
        return
      case 'share':
        void share(command.readers).then(tell)
        return
      case 'canned':
        bare.headers = [...command.headers]
        bare.body = Buffer.from(command.body)
        break
      case 'release':
        bare.release()
        break
      case 'datagram':
        datagram = Buffer.from(command.hex, 'hex')
        break
      case 'change':
        void endpoints.call(catalog.register, registration(LARGE, 1, command.port))
        break
    }
    tell({ kind: 'done' })
  })
  process.on('disconnect', () => process.exit(0))
  tell({
    kind: 'ready',
    api: (await api.listen(local)).port,
    guarded: (await guardedApi.listen(local)).port,
    bare: typeof bound === 'object' && bound !== null ? bound.port : 0,
    dns: (await dns.listen(local)).port,
    echo: await startEcho(() => datagram),
  })
}

// Runs only as a child process: other files import this one for its types.
if (process.send !== undefined) await main()
