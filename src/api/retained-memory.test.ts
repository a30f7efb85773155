/**
 * Cached responses do not retain the query results they were rendered from once those results are invalidated.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { after, before, test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { HealthCheck, Node } from '#codec'
import { DnsServer } from './dns/server.ts'
import { get, open } from './http/testing/raw-client-fixture.ts'
import { serveApi, type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

const oracle: { encode(packet: object): Buffer } = createRequire(import.meta.url)('dns-packet')
setFlagsFromString('--expose-gc')
const collect: () => void = runInNewContext('gc')

const NODES = 1_000
const ROUNDS = 100
/** Each round reads half a megabyte. */
const MAX_KEPT_BYTES = 10_000_000

let federation: TwoDatacenters
const change = (Node: string, Output: string) =>
  federation.dc1.state.write((tx) => tx.putCheck(HealthCheck.of({ Node, CheckID: 'c', Status: 'passing', Output })))

before(async () => {
  federation = await twoDatacenters()
  for (let n = 0; n < NODES; n++) {
    await federation.dc1.state.write((tx) =>
      tx.putNode(Node.of({ Node: `n${n}`, Address: `10.0.${n >> 8}.${n & 255}` })),
    )
    await change(`n${n}`, '')
  }
})
after(() => federation.close())

function used(): number {
  collect()
  return process.memoryUsage().heapUsed
}

/** Measures heap growth when a check changes before each query. */
async function keptBy(ask: (round: number) => unknown): Promise<number> {
  await ask(ROUNDS)
  const atFirst = used()
  for (let round = 0; round < ROUNDS; round++) {
    await change('n0', `${round}`)
    for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) await ask(round)
  }
  return used() - atFirst
}

test('many cached PTR answers, each from a different catalog version, use little memory', async () => {
  const base = { clock: systemClock, random: seededRandom(1), log: silentLogger, metrics: new Metrics() }
  const server = new DnsServer({ ...base, endpoints: federation.dc1.endpoints })
  const question = (n: number) =>
    oracle.encode({ id: 1, questions: [{ type: 'PTR', name: `${n}.0.0.10.in-addr.arpa` }] })
  const kept = await keptBy((round) => server.respond(question(round), 'udp'))
  await server.close()
  assert.ok(kept < MAX_KEPT_BYTES, `${kept} bytes`)
})

test('many short cached HTTP responses to requests that differ in a header use little memory', async () => {
  const served = await serveApi(federation.dc1.endpoints)
  const { socket, ask } = await open(served.port)
  const path = `/v1/internal/ui/nodes?filter=${encodeURIComponent('Node == n1')}`
  const kept = await keptBy(async (round) =>
    assert.match((await ask(get(path, `X-Request-Id: ${round}\r\n`))).body, /"n1"/),
  )
  socket.destroy()
  await served.close()
  assert.ok(kept < MAX_KEPT_BYTES, `${kept} bytes`)
})

test('a cached query result does not keep the rest of its URL in memory', async (context) => {
  const served = await serveApi(federation.dc1.endpoints)
  const { socket, ask } = await open(served.port)
  context.after(() => {
    socket.destroy()
    return served.close()
  })
  const padding = 'x'.repeat(15_000)
  const requests = 300
  for (const target of [
    (name: string) => `/v1/kv/${name}?`,
    (name: string) => `/v1/health/service/web?tag=${name}&`,
    (name: string) => `/v1/catalog/nodes?node-meta=${name}:${name}&`,
  ]) {
    const read = (n: number) => ask(get(`${target(`a-name-long-enough-to-be-sliced-${n}`)}unused=${padding}`))
    await read(requests)
    const atFirst = used()
    for (let n = 0; n < requests; n++) await read(n)
    const keptPerRequest = (used() - atFirst) / requests
    assert.ok(keptPerRequest < padding.length, `${target('NAME')}: ${keptPerRequest} bytes`)
  }
})
