/**
 * HTTP benchmark: server CPU time per response for a service's instances, the service list and a key, and for waking
 * 5,000 blocking queries on one service with one change. The catalog has 1,000 nodes, 5,500 instances and 200 services.
 *
 * Baseline: plain node:http in the same process, sending the same headers and body. Hanse and the baseline are loaded
 * alternately, three times each, and the medians are compared. whole-servers.ts has further rows.
 *
 * As a program, this file prints only the named rows, and records nothing: `scripts/node.sh bench/reads/http.ts fill`.
 */
import { request } from 'node:http'
import { Child, median } from '../support/child.ts'
import { type Connection, load, open } from '../support/http-load.ts'
import { useReleaseBuild } from '../support/release.ts'
import { asText } from '../support/report.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const CONNECTIONS = 32
const RUN_MS = sized(700, 100)
/** At least two, or the second set of watchers would wait for a write that changes nothing. */
const ROUNDS = sized(3, 2)
const WATCHERS = sized(5000, 200)
const WATCHED = 'service-001'
const ONE_PROCESS_ROWS = ['reads', 'wake'] as const

const QUESTIONS = [
  { name: 'health/service, 25 instances', path: '/v1/health/service/service-100', ratioAtMost: 0.8 },
  { name: 'health/service, 500 instances', path: '/v1/health/service/service-000', ratioAtMost: 1 },
  { name: 'catalog/services, 200 services', path: '/v1/catalog/services', ratioAtMost: 0.8 },
  { name: 'kv, one key', path: '/v1/kv/x', ratioAtMost: 0.6 },
] as const

interface Sample {
  readonly headers: string[]
  readonly body: string
  readonly index: string
}

function sample(port: number, path: string): Promise<Sample> {
  return new Promise((resolve, reject) => {
    const out = request({ host: '127.0.0.1', port, path }, (response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk))
      response.on('end', () => {
        const headers = response.rawHeaders.filter(
          (_, at, all) => !/^(?:date|connection|keep-alive)$/i.test(all[at - (at % 2)] ?? ''),
        )
        resolve({ headers, body: Buffer.concat(chunks).toString(), index: String(response.headers['x-consul-index']) })
      })
    })
    out.on('error', reject)
    out.end()
  })
}

async function costOf(child: Child, connections: readonly Connection[], runMs: number): Promise<number> {
  let answers = 0
  const cpuUs = await child.cpuOf(async () => {
    answers = await load(connections, runMs)
  })
  return cpuUs / answers
}

async function question(child: Child, { name, path, ratioAtMost }: (typeof QUESTIONS)[number]): Promise<BenchResult> {
  const { headers, body } = await sample(child.ports.api, path)
  await child.command({ kind: 'canned', headers, body })
  const ours = await open(child.ports.api, path, CONNECTIONS)
  const bare = await open(child.ports.bare, path, CONNECTIONS)
  const costs = { ours: [] as number[], bare: [] as number[] }
  await load(ours, RUN_MS / 2)
  await load(bare, RUN_MS / 2)
  for (let round = 0; round < ROUNDS; round++) {
    costs.bare.push(await costOf(child, bare, RUN_MS))
    costs.ours.push(await costOf(child, ours, RUN_MS))
  }
  for (const connection of [...ours, ...bare]) connection.close()
  const what = `CPU of GET ${name}; baseline: node:http, same bytes`
  return benchResult(what, 'µs', median(costs.ours), median(costs.bare), { ratioAtMost })
}

/** Sends a blocking request on every connection, wakes them all, and waits for the last response. */
async function wake(child: Child, connections: readonly Connection[], trigger: () => Promise<unknown>) {
  const answers = connections.map((connection) => connection.ask())
  await parked(child, connections.length)
  let tookMs = 0
  const cpuUs = await child.cpuOf(async () => {
    const start = performance.now()
    await trigger()
    await Promise.all(answers)
    tookMs = performance.now() - start
  })
  return { cpuUsEach: cpuUs / connections.length, tookMs }
}

/** Waits until exactly `count` requests are blocked on the server, so that none is left from an earlier round. */
async function parked(child: Child, count: number): Promise<void> {
  for (;;) {
    const report = await child.command({ kind: 'waiting' })
    if (report.kind === 'waiting' && report.count === count) return
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

async function watchers(child: Child, api: number, which: string, ratioAtMost: number): Promise<BenchResult[]> {
  const path = `/v1/health/service/${WATCHED}`
  const runs = { ours: [] as number[], bare: [] as number[], oursMs: [] as number[], bareMs: [] as number[] }
  for (let round = 0; round < ROUNDS; round++) {
    const { headers, body, index } = await sample(api, path)
    await child.command({ kind: 'canned', headers, body })
    const bare = await open(child.ports.bare, '/park', WATCHERS)
    const plain = await wake(child, bare, () => child.command({ kind: 'release' }))
    for (const connection of bare) connection.close()
    const ours = await open(api, `${path}?index=${index}&wait=10m`, WATCHERS)
    const port = 9000 + round
    const woken = await wake(child, ours, () => child.command({ kind: 'change', service: WATCHED, port }))
    for (const connection of ours) connection.close()
    runs.ours.push(woken.cpuUsEach)
    runs.oursMs.push(woken.tookMs)
    runs.bare.push(plain.cpuUsEach)
    runs.bareMs.push(plain.tookMs)
  }
  const what = `${WATCHERS} watchers woken by one change${which}`
  return [
    benchResult(`CPU of each of ${what}; baseline: node:http, same bytes`, 'µs', median(runs.ours), median(runs.bare), {
      ratioAtMost,
    }),
    benchResult(
      `time to the last of ${what}; baseline: node:http, same bytes`,
      'ms',
      median(runs.oursMs),
      median(runs.bareMs),
    ),
  ]
}

async function inOneProcess(selected: ReadonlySet<string>): Promise<BenchResult[]> {
  const child = await Child.start()
  try {
    const results: BenchResult[] = []
    if (selected.has('reads')) for (const each of QUESTIONS) results.push(await question(child, each))
    if (selected.has('wake')) {
      results.push(...(await watchers(child, child.ports.api, '', 1.5)))
      results.push(...(await watchers(child, child.ports.guarded, ', with access control', 1.8)))
    }
    return results
  } finally {
    await child.stop()
  }
}

export async function run(names: readonly string[] = []): Promise<BenchResult[]> {
  // Imported late, because it reads HANSE_PROGRAM on load.
  const { WHOLE_SERVER_ROWS, wholeServers } = await import('./whole-servers.ts')
  const all = [...ONE_PROCESS_ROWS, ...WHOLE_SERVER_ROWS]
  const selected = new Set(names.length === 0 ? all : names)
  if (!selected.isSubsetOf(new Set(all))) throw new Error(`unknown rows; available: ${all.join(', ')}`)
  return [
    ...(ONE_PROCESS_ROWS.some((name) => selected.has(name)) ? await inOneProcess(selected) : []),
    ...(WHOLE_SERVER_ROWS.some((name) => selected.has(name)) ? await wholeServers(selected) : []),
  ]
}

if (import.meta.main) {
  await useReleaseBuild()
  process.stdout.write(asText(await run(process.argv.slice(2))))
}
