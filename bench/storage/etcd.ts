/**
 * Three servers on a three-member etcd cluster, all on this machine. Measures the throughput of durable `PUT /v1/kv`
 * with 64 connections and with so few that CPU is not the limit, and the delay until an acknowledged write is visible
 * on another server.
 *
 * Write baseline: puts of the same size through the same etcd client, batched as the servers batch them, from three
 * processes with a third of the writers each. A second baseline runs all three in one process, where they batch in
 * lockstep, so that etcd commits three batches at once, which separate servers cannot achieve. All variants are
 * measured alternately, several times, because machine speed drifts.
 *
 * Delay baseline: a watch through the same client on another etcd member. Requires etcd in HANSE_ETCD, like the tests
 * in test/etcd/.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { BareWriter, bareClient, barePut, bareWatch } from '../../src/store/etcd/testing/bare-fixture.ts'
import { leaderOf } from '../../test/etcd/admin.ts'
import { Servers } from '../../test/etcd/servers.ts'
import { EtcdCluster } from '../../test/support/etcd.ts'
import { median } from '../support/child.ts'
import { load, openFor, PUT_BYTES, putOf } from '../support/http-load.ts'
import { type BenchResult, benchResult, type Goal } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { type Order, putThrough } from './etcd-writers.ts'

const NAMES = ['s1', 's2', 's3']
const WRITERS = 64
const FEW_WRITERS = [3, 12]
/**
 * Warm-up, so that the servers are measured with JIT-compiled code, as in production. Seven processes on two cores need
 * this long; after half the time, writes are still a fifth slower.
 */
const SERVERS_WARM_MS = sized(40_000, 200)
const WARM_MS = sized(5_000, 200)
const RUN_MS = sized(3_000, 200)
const ROUNDS = sized(5, 1)
const SIGHTINGS = sized(300, 10)
const PAUSE_MS = 10

const from = (endpoints: readonly string[], at: number) => [...endpoints.slice(at), ...endpoints.slice(0, at)]

/** Distributes the writers among the three servers. */
const shares = (writers: number) => NAMES.map((_, at) => Math.floor((writers + NAMES.length - 1 - at) / NAMES.length))

/** Runs the writers, distributed among three clients, and returns the puts per second. */
type Putting = (writers: number, runMs: number) => Promise<number>

function byPlaces(place: (at: number, order: Order) => Promise<number>): Putting {
  return async (writers, runMs) => {
    const begin = performance.now()
    const counts = await Promise.all(
      shares(writers).map((share, at) => place(at, { writers: share, runMs, valueBytes: PUT_BYTES })),
    )
    return (counts.reduce((sum, count) => sum + count, 0) * 1_000) / (performance.now() - begin)
  }
}

function inOneProcess(endpoints: readonly string[]): { put: Putting; stop: () => void } {
  const clients = NAMES.map((_, at) => bareClient(from(endpoints, at)))
  const writers = clients.map((client, at) => new BareWriter(client, `one-${at}`))
  const place = async (at: number, order: Order) => {
    const writer = writers[at]
    return writer === undefined ? 0 : putThrough(writer, order)
  }
  return { put: byPlaces(place), stop: () => clients.map((client) => client.close()) }
}

function inThreeProcesses(endpoints: readonly string[]): { put: Putting; stop: () => void } {
  const path = new URL('./etcd-writers.ts', import.meta.url)
  const execArgv = ['--disable-warning=ExperimentalWarning']
  const children = NAMES.map((name, at) => fork(path, [from(endpoints, at).join(), `own-${name}`], { execArgv }))
  const place = async (at: number, order: Order) => {
    const child = children[at]
    const answered = child && once(child, 'message')
    child?.send(order)
    return Number((await answered)?.[0])
  }
  return { put: byPlaces(place), stop: () => children.map((child) => child.disconnect()) }
}

async function throughServers(servers: Servers, writers: number, runMs: number): Promise<number> {
  const opened = await Promise.all(
    shares(writers).map((share, at) =>
      openFor(
        servers.process(NAMES[at] ?? '').httpPort,
        Array.from({ length: share }, (_, writer) => putOf(writer * NAMES.length + at)),
      ),
    ),
  )
  const connections = opened.flat()
  const begin = performance.now()
  const answers = await load(connections, runMs)
  const perSecond = (answers * 1_000) / (performance.now() - begin)
  for (const connection of connections) connection.close()
  return perSecond
}

/**
 * Measures the delay from the first server's acknowledgement of a write until a blocking query on the second server
 * returns it.
 */
async function sightings(servers: Servers): Promise<readonly number[]> {
  const [writer = '', reader = ''] = NAMES
  const path = '/v1/kv/seen'
  const took: number[] = []
  await servers.ask(writer, 'PUT', path, '0')
  for (let round = 0; round < SIGHTINGS; round++) {
    const { headers } = await servers.ask(reader, 'GET', `${path}?consistent`)
    const waiting = servers.ask(reader, 'GET', `${path}?index=${headers['x-consul-index']}&wait=10s`)
    const seen = waiting.then(() => performance.now())
    await delay(PAUSE_MS)
    await servers.ask(writer, 'PUT', path, String(round))
    const answered = performance.now()
    took.push(Math.max(0, (await seen) - answered))
  }
  return took
}

async function bareSightings(endpoints: readonly string[]): Promise<readonly number[]> {
  const [writer, reader] = [bareClient(from(endpoints, 0)), bareClient(from(endpoints, 1))]
  let seen = () => {}
  const stop = bareWatch(reader, 'seen', () => seen())
  await delay(500)
  const took: number[] = []
  for (let round = 0; round < SIGHTINGS; round++) {
    const sight = new Promise<number>((resolve) => {
      seen = () => resolve(performance.now())
    })
    await delay(PAUSE_MS)
    await barePut(writer, 'seen', Buffer.from(String(round)))
    const answered = performance.now()
    took.push(Math.max(0, (await sight) - answered))
  }
  stop()
  writer.close()
  reader.close()
  return took
}

function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN
}

/**
 * Runs the measurements alternately for `rounds` rounds.
 * @returns the median of each measurement
 */
async function measured(rounds: number, each: readonly (() => Promise<number>)[]): Promise<readonly number[]> {
  const all = each.map(() => [] as number[])
  for (let round = 0; round < rounds; round++) {
    for (const [at, measure] of each.entries()) all[at]?.push(await measure())
  }
  return all.map(median)
}

async function writes(servers: Servers, endpoints: readonly string[]): Promise<BenchResult[]> {
  const [one, three] = [inOneProcess(endpoints), inThreeProcesses(endpoints)]
  const results: BenchResult[] = []
  try {
    for (const { put } of [one, three]) await put(WRITERS, WARM_MS)
    await throughServers(servers, WRITERS, SERVERS_WARM_MS)
    for (const writers of [...FEW_WRITERS, WRITERS]) {
      const main = writers === WRITERS
      const [served = 0, byThree = 0, byOne = 0] = await measured(main ? ROUNDS : 1, [
        () => throughServers(servers, writers, RUN_MS),
        () => three.put(writers, RUN_MS),
        () => one.put(writers, RUN_MS),
      ])
      const what = `durable PUT /v1/kv, ${writers} connections, 3 servers; baseline: as many writers, batched`
      const goal: Goal | undefined = main ? { ratioAtLeast: 0.5 } : undefined
      results.push(benchResult(`${what} by 3 processes`, 'writes/s', served, byThree, goal))
      results.push(benchResult(`${what} by 1 process, in step`, 'writes/s', served, byOne))
    }
  } finally {
    one.stop()
    three.stop()
  }
  return results
}

export async function run(): Promise<BenchResult[]> {
  const cluster = await EtcdCluster.start(3)
  try {
    await leaderOf(cluster)
    const servers = await Servers.start(NAMES, cluster.endpoints)
    try {
      const puts = await writes(servers, cluster.endpoints)
      const seen = await sightings(servers)
      const bare = await bareSightings(cluster.endpoints)
      // Shorter delays are not measurable, so they count as 0.1 ms.
      const bareMs = (share: number) => Math.max(0.1, quantile(bare, share))
      const sight =
        'time from a write’s response until it is visible on another server; baseline: a watch at another member'
      return [
        ...puts,
        benchResult(`${sight}, p50`, 'ms', quantile(seen, 0.5), bareMs(0.5)),
        benchResult(`${sight}, p99`, 'ms', quantile(seen, 0.99), bareMs(0.99), { valueAtMost: 20 }),
      ]
    } finally {
      await servers.stop()
    }
  } finally {
    await cluster.stop()
  }
}
