/**
 * Runs one attack after another against a datacenter's ports while a well-behaved client, which must not be affected,
 * keeps sending requests. The attacks come from the client's own address, as they would behind a gateway.
 *
 * The baseline is measured right before each attack, so that a slow machine affects both measurements. Because the
 * machine may be shared, a test passes if any one of three rounds passes. With HANSE_LONG=1 each round takes a minute.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { errorMessageOf } from '#base'
import { createCertificate } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { rounds } from '../support/long.ts'
import type { Program } from '../support/programs.ts'
import { ATTACKS, type Targets } from './attacks.ts'
import { askFor, median, type Times, type Ways } from './good-client.ts'

const LOOPBACK = '127.0.0.1'
const CALM_MS = 700
const ATTACK_MS = rounds(2_000, 60_000)
const ROUNDS = 3
/** Maximum number of checks that latency is back to normal. Each takes CALM_MS. */
const MAX_CALMING = 10
/** Limit on the median latency, as a multiple of the baseline. */
const MAX_SLOWER = 5
/** Lower bound for the baseline. Below this, system noise dominates the measurement. */
const QUICK_MS = 20
/**
 * Limit on a process's memory, as a multiple of its idle memory. The runtime rarely returns memory to the system, so
 * the attacks add up, to a plateau of a little over four times.
 */
const MAX_LARGER = 5

const bed = new TestBed()
const backend = createServer((_, answer) => answer.end('served'))
let dc1: Datacenter
let gateway: Program
let sidecar: Program
let targets: Targets
let ways: Ways
/** Latencies before the first attack. */
let calm: Times
let usualBytes: ReadonlyMap<Program, number>

before(async () => {
  const [gatewayPort = 0, sidecarPort = 0, callerPort = 0, upstream = 0] = await findFreePorts(4)
  const [http = 0, https = 0, dns = 0, rpc = 0, gossip = 0, serf_wan = 0] = await findFreePorts(6)
  const file = (name: string) => join(bed.root, 'dc1', name)
  const identity = { ca_file: file('ca.pem'), cert_file: file('cert.pem'), key_file: file('key.pem') }
  dc1 = await bed.make({
    name: 'dc1',
    settings: {
      // Also serve plaintext RPC, for a larger attack surface.
      tls: { internal_rpc: { ...identity, verify_incoming: false, verify_outgoing: true }, https: identity },
      connect: { enabled: true },
      auto_encrypt: { allow_tls: true },
    },
    ports: { http, https, dns, server: rpc, serf_lan: gossip, serf_wan },
  })
  const server = dc1.startServer()
  await dc1.ready()
  gateway = dc1.startGateway(`${LOOPBACK}:${gatewayPort}`)

  backend.listen(0, LOOPBACK)
  await once(backend, 'listening')
  const address = backend.address()
  assert.ok(typeof address === 'object' && address !== null)
  const register = (Name: string, Port: number, Connect: object) =>
    dc1.client.expect('PUT', '/v1/agent/service/register', { body: { Name, Port, Address: LOOPBACK, Connect } })
  await register('api', address.port, { SidecarService: { Port: sidecarPort } })
  const Upstreams = [{ DestinationName: 'api', LocalBindPort: upstream }]
  await register('web', 9, { SidecarService: { Port: callerPort, Proxy: { Upstreams } } })
  for (let at = 0; at < 8; at++) await dc1.put(`large/${at}`, 'x'.repeat(500_000))
  sidecar = dc1.startSidecar('api')
  dc1.startSidecar('web')

  targets = { http, https, dns, server: rpc, gossip, gateway: gatewayPort, sidecar: sidecarPort }
  const names = ['server.dc2.consul', '*.server.dc2.consul']
  const other = createCertificate({ ca: bed.ca, commonName: 'server.dc2.consul', dnsNames: names })
  ways = {
    api: dc1.client,
    dns,
    gateway: gatewayPort,
    server: `${dc1.node}.server.dc1.consul`,
    identity: { caPem: bed.ca.certPem, ...other },
    upstream,
  }
  await eventually('every request type of the good client succeeds', () => askFor(ways, 1))
  await askFor(ways, CALM_MS)
  calm = await askFor(ways, 2 * CALM_MS)
  usualBytes = new Map([server, gateway, sidecar].map((program) => [program, residentBytes(program)]))
})

after(async () => {
  await bed.stop()
  backend.close()
})

/** The resident set size of a process. */
function residentBytes({ pid }: Program): number {
  return Number(/VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024
}

/** Peak resident memory of each process until `over` settles. */
async function largest(over: Promise<unknown>): Promise<ReadonlyMap<Program, number>> {
  const most = new Map<Program, number>()
  let done = false
  const ended = over.finally(() => {
    done = true
  })
  ended.catch(() => {})
  while (!done) {
    for (const program of usualBytes.keys()) most.set(program, Math.max(most.get(program) ?? 0, residentBytes(program)))
    await Promise.race([ended.catch(() => {}), new Promise((resolve) => setTimeout(resolve, 50))])
  }
  return most
}

interface Round {
  readonly usual: Times
  readonly times: Times
  readonly bytes: ReadonlyMap<Program, number>
}

/** Measures the baseline latency. The effects of the previous attack must wear off quickly. */
async function calmAgain(): Promise<Times> {
  for (let tried = 1; ; tried++) {
    const times = await askFor(ways, CALM_MS)
    const slow = slower(times, calm)
    if (slow.length === 0) return times
    assert.ok(tried < MAX_CALMING, `after the previous attack ended, ${slow.join('; ')}`)
  }
}

/** Runs one attack and measures client latency and process memory. @throws if a request fails */
async function bear(name: string): Promise<Round> {
  const usual = await calmAgain()
  const program = fileURLToPath(new URL('program.ts', import.meta.url))
  const attacker = bed.programs.start('hostile client', [process.execPath, program, name, JSON.stringify(targets)])
  try {
    await attacker.says('begun')
    const asking = askFor(ways, ATTACK_MS)
    const bytes = await largest(asking)
    const times = await asking
    assert.ok(attacker.running, `the attacker exited early:\n${attacker.output}`)
    return { usual, times, bytes }
  } finally {
    await attacker.stop('SIGKILL')
  }
}

/** Describes the request types that were much slower than the baseline. */
function slower(times: Times, usual: Times): string[] {
  return [...times].flatMap(([way, taken]) => {
    const [now, before] = [median(taken), median(usual.get(way) ?? [])]
    if (now <= MAX_SLOWER * Math.max(QUICK_MS, before)) return []
    return `${way} took ${now.toFixed(1)} ms, usually ${before.toFixed(1)} ms`
  })
}

/** Describes the latency and memory limits that were exceeded. */
function complaints({ usual, times, bytes }: Round): string[] {
  const large = [...bytes].flatMap(([program, now]) => {
    const before = usualBytes.get(program) ?? 0
    return now <= MAX_LARGER * before ? [] : `${program.name} took ${megabytes(now)}, usually ${megabytes(before)}`
  })
  return [...slower(times, usual), ...large]
}

const megabytes = (bytes: number) => `${Math.round(bytes / 1e6)} MB`

function told({ times, bytes }: Round): string {
  const slow = [...times].map(([way, taken]) => `${way} ${median(taken).toFixed(1)} ms`)
  return [...slow, ...[...bytes].map(([{ name }, now]) => `${name} ${megabytes(now)}`)].join(', ')
}

for (const name of Object.keys(ATTACKS)) {
  test(name, async (context) => {
    let problems: readonly string[] = []
    for (let round = 1; round <= ROUNDS; round++) {
      try {
        const borne = await bear(name)
        context.diagnostic(told(borne))
        problems = complaints(borne)
      } catch (error) {
        problems = [`${errorMessageOf(error)}: ${errorMessageOf(error instanceof Error ? error.cause : undefined)}`]
      }
      if (problems.length === 0) return
      context.diagnostic(`round ${round}: ${problems.join('; ')}`)
    }
    assert.fail(problems.join('; '))
  })
}
