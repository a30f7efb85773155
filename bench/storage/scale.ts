/**
 * Scaling with catalog size: a server with 1,000, 10,000 and 100,000 instances (25 per service, ten per node, each with
 * a check). Measures memory per instance, CPU per registration and per read with a unique filter, restart time, and how
 * long listing all checks delays a write.
 *
 * Baseline: the same work on the smallest catalog; for the delayed write, the duration of the listing.
 */
import { rmSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { Metrics, silentLogger, systemClock } from '#base'
import { HealthCheck, Node, NodeService } from '#codec'
import { State } from '#state'
import { openSqlite } from '#store'
import { ServerProcess, temporaryDirectory } from '../../test/e2e-agent/server-process.ts'
import { median } from '../support/child.ts'
import { cpuUsOf, memoryOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const SIZES = [sized(1_000, 100), sized(10_000, 200), sized(100_000, 400)] as const
const OF_SERVICE = 25
const OF_NODE = 10
const WRITERS = 32
/** Registrations or reads per round. */
const MEASURED = sized(1_000, 100)
/** The median of the rounds is reported, because the server JIT-compiles its code during the first rounds. */
const ROUNDS = sized(9, 1)
/** Number of services in the smallest catalog, so that each service is read equally often at every size. */
const READ_SERVICES = SIZES[0] / OF_SERVICE
const LISTS = 3
/** Long enough for the garbage from loading the data to be collected. */
const SETTLE_MS = sized(10_000, 0)

const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms))

class Client {
  readonly #agent = new Agent({ keepAlive: true, maxSockets: WRITERS })
  readonly #port: number

  constructor(port: number) {
    this.#port = port
  }

  ask(method: string, path: string, body = ''): Promise<void> {
    return new Promise((resolve, reject) => {
      const out = request({ host: '127.0.0.1', port: this.#port, method, path, agent: this.#agent })
      out.on('error', reject)
      out.on('response', (response) => {
        response.resume()
        const said = new Error(`${method} ${path} returned status ${response.statusCode}`)
        response.on('end', () => (response.statusCode === 200 ? resolve() : reject(said)))
      })
      out.end(body)
    })
  }

  /** Runs `work` for each number in [from, to), with limited concurrency. */
  async all(from: number, to: number, work: (at: number) => Promise<void>): Promise<void> {
    let next = from
    const worker = async () => {
      while (next < to) await work(next++)
    }
    await Promise.all(Array.from({ length: WRITERS }, worker))
  }

  close(): void {
    this.#agent.destroy()
  }
}

const serviceOf = (instance: number) => `service-${Math.floor(instance / OF_SERVICE)}`

const nodeOf = (instance: number) => Math.floor(instance / OF_NODE)
const addressOf = (node: number) => `10.${node >> 16}.${(node >> 8) & 255}.${node & 255}`

function instanceOf(at: number) {
  const [name, id] = [serviceOf(at), `${serviceOf(at)}-${at}`]
  return {
    service: { ID: id, Service: name, Tags: ['v1', 'primary'], Port: 8000, Meta: { version: '1.2.3' } },
    check: { CheckID: `service:${id}`, Name: 'alive', Status: 'passing', ServiceID: id, ServiceName: name },
  }
}

function register(client: Client, at: number): Promise<void> {
  const { service, check } = instanceOf(at)
  const node = { Node: `node-${nodeOf(at)}`, Address: addressOf(nodeOf(at)) }
  return client.ask('PUT', '/v1/catalog/register', JSON.stringify({ ...node, Service: service, Check: check }))
}

/** Writes instances directly into the store of a stopped server; registering them one by one would take minutes. */
async function fill(dataDir: string, from: number, to: number): Promise<void> {
  const base = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const engine = await openSqlite({ directory: join(dataDir, 'store') })
  const state = await State.open({ ...base, engine, datacenter: 'dc1' })
  const writes: Promise<unknown>[] = []
  for (let node = Math.ceil(from / OF_NODE); node < to / OF_NODE; node++) {
    const write = state.write((tx) => {
      const name = `node-${node}`
      tx.putNode(Node.of({ Node: name, Address: addressOf(node) }))
      for (let at = node * OF_NODE; at < (node + 1) * OF_NODE; at++) {
        const { service, check } = instanceOf(at)
        tx.putService(name, NodeService.of({ ...service, Weights: { Passing: 1, Warning: 1 } }))
        tx.putCheck(HealthCheck.of({ Node: name, ...check }))
      }
    })
    writes.push(write)
    if (writes.length === WRITERS) await Promise.all(writes.splice(0))
  }
  await Promise.all(writes)
  await state.close()
  await engine.close()
}

interface Measured {
  readonly startMs: number
  readonly memoryBytes: number
  readonly registrationUs: number
  readonly readUs: number
  readonly listMs: number
  readonly heldUpMs: number
}

/**
 * Lists all checks, bypassing the cache, while writing a key repeatedly.
 * @returns the duration of the listing and of the slowest write
 */
async function listBesideWrites(client: Client, round: number): Promise<{ listMs: number; heldUpMs: number }> {
  const startedMs = performance.now()
  let [listMs, heldUpMs] = [0, 0]
  const listing = client.ask('GET', `/v1/health/state/any?filter=Name!=round${round}`).finally(() => {
    listMs = performance.now() - startedMs
  })
  const writing = async () => {
    while (listMs === 0) {
      const askedMs = performance.now()
      await client.ask('PUT', '/v1/kv/x', String(askedMs))
      heldUpMs = Math.max(heldUpMs, performance.now() - askedMs)
    }
  }
  await Promise.all([listing, writing()])
  return { listMs, heldUpMs }
}

async function measure(dataDir: string, size: number): Promise<Measured> {
  const startedMs = performance.now()
  const server = await ServerProcess.start({ data_dir: dataDir })
  const startMs = performance.now() - startedMs
  const client = new Client(server.httpPort)
  const cpuOfEach = async (work: (at: number) => Promise<void>) => {
    const before = cpuUsOf(server.pid)
    await client.all(0, MEASURED, work)
    return (cpuUsOf(server.pid) - before) / MEASURED
  }
  await sleep(SETTLE_MS)
  const memoryBytes = memoryOf(server.pid)
  const [registrationsUs, readsUs, lists] = [
    [] as number[],
    [] as number[],
    [] as { listMs: number; heldUpMs: number }[],
  ]
  for (let round = 0; round < ROUNDS; round++) {
    registrationsUs.push(await cpuOfEach((at) => register(client, size + at)))
    await client.all(nodeOf(size), nodeOf(size + MEASURED), (node) =>
      client.ask('PUT', '/v1/catalog/deregister', JSON.stringify({ Node: `node-${node}` })),
    )
  }
  for (let round = 0; round < ROUNDS; round++) {
    // Each filter is unique, so that the response is not cached.
    const path = (at: number) =>
      `/v1/health/service/${serviceOf(((at % READ_SERVICES) * size) / READ_SERVICES)}?filter=Service.ID!=id${round}x${at}`
    readsUs.push(await cpuOfEach((at) => client.ask('GET', path(at))))
  }
  for (let round = 0; round < LISTS; round++) lists.push(await listBesideWrites(client, round))
  client.close()
  await server.stop()
  return {
    startMs,
    memoryBytes,
    registrationUs: median(registrationsUs),
    readUs: median(readsUs),
    listMs: median(lists.map(({ listMs }) => listMs)),
    heldUpMs: median(lists.map(({ heldUpMs }) => heldUpMs)),
  }
}

export async function run(): Promise<readonly BenchResult[]> {
  const directory = temporaryDirectory()
  const measured: Measured[] = []
  try {
    let from = 0
    for (const size of SIZES) {
      await fill(directory, from, size)
      measured.push(await measure(directory, size))
      from = size
    }
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
  const [small, middle, large] = measured
  if (!small || !middle || !large) throw new Error('a size was not measured')
  const flat = { ratioAtMost: 1.3 }
  const kb = (more: Measured, less: Measured, instances: number) =>
    (more.memoryBytes - less.memoryBytes) / instances / 1024
  const [few, some, many] = SIZES
  return [
    benchResult(
      `anonymous memory of an instance with its check, from ${some} to ${many}; baseline: from ${few} to ${some}`,
      'kB',
      kb(large, middle, many - some),
      kb(middle, small, some - few),
      { valueAtMost: 8 },
    ),
    benchResult(
      `CPU of a registration with ${many} instances; baseline: with ${few}`,
      'µs',
      large.registrationUs,
      small.registrationUs,
      flat,
    ),
    benchResult(
      `CPU of a read of ${OF_SERVICE} instances among ${many}; baseline: among ${few}`,
      'µs',
      large.readUs,
      small.readUs,
      flat,
    ),
    benchResult(
      `slowest write while all ${many} checks are listed; baseline: the listing`,
      'ms',
      large.heldUpMs,
      large.listMs,
      {
        ratioAtMost: 0.2,
      },
    ),
    benchResult(`restart with ${many} instances until it serves`, 's', large.startMs / 1_000, undefined, {
      valueAtMost: 5,
    }),
  ]
}
