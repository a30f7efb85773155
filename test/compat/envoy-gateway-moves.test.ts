/**
 * Calls continue while the destination datacenter's mesh gateway moves. Uses real Envoys, and a gateway whose WAN
 * address is a DNS name with several addresses that change over time.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf } from '#base'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { type Names, serveNames } from '../support/names.ts'
import { silence } from '../support/silence.ts'

const LOOPBACK = '127.0.0.1'
const NAME = 'gateway.dc2.test'
const bed = new TestBed()
const envoys: Envoy[] = []
const servers: Server[] = []
let names: Names
let dc1: Datacenter
let dc2: Datacenter
let gatewayPort = 0
/** The initial gateway of dc2. */
let first: Envoy
/** web's upstream port for each service in dc2. */
const upstreams = new Map<string, number>()

async function datacenterAt(name: string, primaryGateways?: readonly string[]): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const ports = { http, dns, server, serf_lan, serf_wan, grpc }
  // Only Envoy can be pointed at the test's name server. The servers' probes must not ask the machine's for NAME.
  const serverPrefix = ['env', 'RES_OPTIONS=attempts:0']
  return bed.make({ name, ports, serverPrefix, ...(primaryGateways ? { primaryGateways } : {}) })
}

async function start(datacenter: Datacenter, id: string, body: object): Promise<Envoy> {
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  const envoy = await startEnvoy(bed.programs, {
    folder: bed.root,
    datacenter,
    id,
    dnsPort: names.port,
    extraStats: ['listener.*.downstream_cx_total'],
  })
  envoys.push(envoy)
  return envoy
}

/**
 * Starts a mesh gateway on a loopback address.
 * @param wan - its WAN host name or address
 */
function startGateway(datacenter: Datacenter, id: string, Address: string, Port: number, wan: string): Promise<Envoy> {
  return start(datacenter, id, {
    ...{ Kind: 'mesh-gateway', ID: id, Name: 'mesh-gateway', Address, Port },
    Meta: { 'consul-wan-federation': '1' },
    TaggedAddresses: { lan: { Address, Port }, wan: { Address: wan, Port } },
  })
}

/** Starts a service in dc2 with its sidecar. */
async function startService(Name: string, sidecar: number): Promise<void> {
  const server = createServer((_, answer) => answer.end(Name))
  servers.push(server)
  await once(server.listen(0, LOOPBACK), 'listening')
  const { port } = server.address() as AddressInfo
  const SidecarService = { Port: sidecar }
  await start(dc2, `${Name}-sidecar-proxy`, { Name, Address: LOOPBACK, Port: port, Connect: { SidecarService } })
}

async function ask(service: string): Promise<void> {
  const options = { host: LOOPBACK, port: upstreams.get(service) ?? 0, agent: false }
  const [answer] = await once(request({ ...options, signal: AbortSignal.timeout(5_000) }).end(), 'response')
  assert.equal(await text(answer), service)
}

/** How long a caller keeps retrying a failing service after it is stopped. */
const PATIENCE_MS = 20_000

/** Calls each service in a loop until stopped. */
class Callers {
  readonly #stop = new AbortController()
  readonly #ends: readonly Promise<void>[]
  readonly #answers = new Map<string, number>()
  /** Outages, each with the time from the first failure to the next success. */
  readonly failures: { readonly service: string; readonly reason: string; ms: number }[] = []

  constructor(context: TestContext) {
    context.after(() => this.stop())
    this.#ends = [...upstreams.keys()].map((service) => this.#call(service))
  }

  async #call(service: string): Promise<void> {
    let failing: { readonly sinceMs: number; readonly reason: string } | undefined
    while (!this.#stop.signal.aborted || (failing && performance.now() - failing.sinceMs < PATIENCE_MS)) {
      const startedMs = performance.now()
      try {
        await ask(service)
        this.#answers.set(service, (this.#answers.get(service) ?? 0) + 1)
        if (failing) this.failures.push({ service, reason: failing.reason, ms: performance.now() - failing.sinceMs })
        failing = undefined
      } catch (error) {
        failing ??= { sinceMs: startedMs, reason: errorMessageOf(error) }
      }
      await delay(10)
    }
    if (failing) this.failures.push({ service, reason: failing.reason, ms: performance.now() - failing.sinceMs })
  }

  /** Waits for this many more successful calls to each service. */
  async answered(times: number): Promise<void> {
    const before = new Map(this.#answers)
    const more = (service: string) => (this.#answers.get(service) ?? 0) - (before.get(service) ?? 0)
    await eventually(`all services have responded ${times} times`, () =>
      [...upstreams.keys()].every((service) => more(service) >= times),
    )
  }

  async stop(): Promise<Callers['failures']> {
    this.#stop.abort()
    await Promise.all(this.#ends)
    return this.failures
  }
}

before(async () => {
  names = await serveNames()
  const [port = 0, second = 0, ...more] = await findFreePorts(8)
  gatewayPort = second
  dc1 = await datacenterAt('dc1')
  dc2 = await datacenterAt('dc2', [`${LOOPBACK}:${port}`])
  for (const datacenter of [dc1, dc2]) datacenter.startServer()
  await Promise.all([dc1.ready(), dc2.ready()])
  names.addresses.set(NAME, ['127.0.0.2'])
  await startGateway(dc1, 'gateway', LOOPBACK, port, LOOPBACK)
  first = await startGateway(dc2, 'gateway', '127.0.0.2', gatewayPort, NAME)
  await readEachOther([dc1, dc2])
  const write = (body: object) => dc1.client.expect('PUT', '/v1/config', { body })
  await write({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
  await write({ Kind: 'service-defaults', Name: 'requests', Protocol: 'http' })
  const Upstreams = ['connections', 'requests'].map((DestinationName, index) => {
    upstreams.set(DestinationName, more[index] ?? 0)
    return { DestinationName, Datacenter: 'dc2', LocalBindPort: more[index] }
  })
  await startService('connections', more[2] ?? 0)
  await startService('requests', more[3] ?? 0)
  const SidecarService = { Port: more[4], Proxy: { Upstreams } }
  await start(dc1, 'web-sidecar-proxy', { Name: 'web', Port: 1, Connect: { SidecarService } })
  for (const service of upstreams.keys()) await eventually(`${service} responds`, () => ask(service))
})

after(async () => {
  names?.close()
  for (const server of servers) server.close()
  await bed.stop()
})

/** Returns the total number of connections that a gateway has accepted. */
async function connectionsOf({ admin }: Envoy): Promise<number> {
  const answer = await admin.request('GET', '/stats', { query: { filter: '^listener.127.*downstream_cx_total$' } })
  const [, count] = /: (\d+)/.exec(String(answer.body)) ?? []
  assert.ok(count, String(answer.body))
  return Number(count)
}

/** Waits until a gateway receives no new connections. */
const isLeft = (gateway: Envoy) =>
  eventually(
    'the old gateway receives no new connections',
    async () => {
      const before = await connectionsOf(gateway)
      await delay(500)
      assert.equal(await connectionsOf(gateway), before)
    },
    { pollMs: 0 },
  )

/** Waits until a gateway has received some connections. */
const isFound = (gateway: Envoy) =>
  eventually('the new gateway receives connections', async () => assert.ok((await connectionsOf(gateway)) > 20))

const deregister = (id: string) => dc2.client.expect('PUT', `/v1/agent/service/deregister/${id}`)

test("no call fails while a gateway's name has unreachable addresses", async (context) => {
  const callers = new Callers(context)
  const refusing = '127.0.0.3'
  const silent = '127.0.0.4'
  const speak = await silence(bed.programs, silent, gatewayPort)
  names.addresses.set(NAME, ['127.0.0.2', refusing])
  await callers.answered(200)
  names.addresses.set(NAME, ['127.0.0.2', silent])
  await callers.answered(200)
  names.addresses.set(NAME, ['127.0.0.2'])
  assert.deepEqual(await callers.stop(), [])
  await speak()
})

test('calls continue when the name resolves to another gateway and the first gateway stops', async (context) => {
  const callers = new Callers(context)
  const second = await startGateway(dc2, 'second', '127.0.0.5', gatewayPort, NAME)
  names.addresses.set(NAME, ['127.0.0.5'])
  await Promise.all([isFound(second), isLeft(first)])
  await deregister('gateway')
  assert.deepEqual(callers.failures, [])
  await first.program.stop()
  await callers.answered(100)
  // Requests in flight through the first gateway fail when it stops.
  for (const { ms, reason } of await callers.stop()) assert.ok(ms < 1_000, `${reason} for ${ms} ms`)
})

test('after a gateway crashes, calls fail only until its replacement is resolvable', async (context) => {
  const callers = new Callers(context)
  const startedMs = performance.now()
  await envoys.at(-1)?.program.stop('SIGKILL')
  const third = await startGateway(dc2, 'third', '127.0.0.6', gatewayPort, NAME)
  names.addresses.set(NAME, ['127.0.0.6'])
  const changedMs = performance.now() - startedMs
  await isFound(third)
  for (const { ms, reason } of await callers.stop()) assert.ok(ms < changedMs + 2_500, `${reason} for ${ms} ms`)
  await deregister('second')
})

test('calls continue when a gateway is registered at another IP address, without a name', async (context) => {
  const callers = new Callers(context)
  const third = envoys.at(-1)!
  const fourth = await startGateway(dc2, 'fourth', '127.0.0.7', gatewayPort, '127.0.0.7')
  await isFound(fourth)
  await deregister('third')
  await isLeft(third)
  assert.deepEqual(callers.failures, [])
  await third.program.stop()
  await callers.answered(100)
  for (const { ms, reason } of await callers.stop()) assert.ok(ms < 1_000, `${reason} for ${ms} ms`)
})

test('no Envoy rejects its configuration or logs a deprecation warning', () => {
  for (const { program } of envoys) assert.doesNotMatch(program.output, /deprecated|rejected/i, program.name)
})
