/**
 * Tests the leaf certificate cache: waiting for an unavailable CA, and eviction when the cache is full.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Logger, ManualClock, seededRandom, silentLogger } from '#base'
import { caError } from '#ca'
import { createCertificate, createCertificateAuthority, IssuedCert } from '#codec'
import { connectCa, type RpcEndpoints } from '#endpoints'
import { StoredRoots } from '#state'
import { LeafCache } from './leaf-cache.ts'
import { serverLeafSource } from './server-view.ts'
import { fixture, until } from './services/testing/fixture.ts'

const WAIT = { minIndex: 0, waitMs: 600_000, signal: new AbortController().signal }

/** Cache capacity in these tests. */
const LIMIT = 40

const TRANSIENT_ERRORS = ['CA_NOT_READY', 'CA_RATE_LIMITED'] as const

interface Faults {
  readonly refusals: number
  readonly code?: (typeof TRANSIENT_ERRORS)[number]
  readonly known?: boolean
}

/** Creates a leaf cache whose CA rejects the first `refusals` requests. */
async function leafs(context: TestContext, { refusals, code = 'CA_NOT_READY', known = true }: Faults) {
  const clock = new ManualClock()
  const { state, endpoints } = await fixture(context)
  const begin = () => state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: 'c', Roots: [] })))
  if (known) await begin()
  const { certPem } = createCertificate({ ca: createCertificateAuthority({}), commonName: 'web' })
  let asked = 0
  const sign = async () => {
    if (++asked <= refusals) throw caError(code, {})
    const [ValidAfter, ValidBefore] = [0, 3_600_000].map((ms) => new Date(clock.wallMs() + ms).toISOString())
    return IssuedCert.of({ CertPEM: certPem, ValidAfter, ValidBefore })
  }
  const faulty: RpcEndpoints = Object.create(endpoints, {
    call: { value: (operation: object) => (operation === connectCa.sign ? sign() : undefined) },
  })
  let said = 0
  const log: Logger = { ...silentLogger, warn: () => void said++ }
  const source = serverLeafSource('dc1', { endpoints: faulty, state })
  const made = new LeafCache('dc1', { source, clock, random: seededRandom(1), log }, LIMIT)
  made.start()
  context.after(() => made.stop())
  return {
    made,
    clock,
    begin,
    refused: (times: number) => until(`the CA rejected ${times} requests`, () => said >= times),
  }
}

for (const code of TRANSIENT_ERRORS) {
  test(`a request for a new leaf waits out ${code}`, async (context) => {
    const { made, clock, refused } = await leafs(context, { refusals: 1, code })
    const got = made.get('web', WAIT)
    await refused(1)
    clock.advance(3_000)
    assert.match((await got).certificate.CertPEM, /BEGIN CERTIFICATE/)
  })
}

test('without a CA, a request for a new leaf fails after seven seconds, and later requests fail immediately', async (context) => {
  const { made, clock, refused } = await leafs(context, { refusals: 1_000 })
  let over = false
  const given = assert.rejects(made.get('web', WAIT), { code: 'CA_NOT_READY' }).finally(() => {
    over = true
  })
  await refused(1)
  clock.advance(6_999)
  await refused(2)
  assert.equal(over, false)
  clock.advance(1)
  await given
  await assert.rejects(made.get('web', WAIT), { code: 'CA_NOT_READY' })
})

test('before the CA is initialized, a leaf request waits for it, and fails after seven seconds', async (context) => {
  const { made, clock, begin } = await leafs(context, { refusals: 0, known: false })
  const early = made.get('web', WAIT)
  const refused = assert.rejects(made.get('api', { ...WAIT, waitMs: 1_000 }), { code: 'CA_NOT_READY' })
  clock.advance(1_000)
  await refused
  await begin()
  assert.match((await early).certificate.CertPEM, /BEGIN CERTIFICATE/)
})

test('once the CA has been uninitialized for seven seconds, a leaf request fails immediately', async (context) => {
  const { made, clock } = await leafs(context, { refusals: 0, known: false })
  const refused = assert.rejects(made.get('web', WAIT), { code: 'CA_NOT_READY' })
  clock.advance(7_000)
  await refused
  await assert.rejects(made.get('web', WAIT), { code: 'CA_NOT_READY' })
})

test('a full cache evicts from the client with the most leafs, and a rejected client gets a leaf later', async (context) => {
  const { made, clock } = await leafs(context, { refusals: 0 })
  const ask = (service: string, client: string) => made.get(service, { ...WAIT, client })
  await Promise.all(Array.from({ length: LIMIT }, (_, each) => ask(`job-${each}`, 'jobs')))
  // All of this client's leafs are in use.
  await assert.rejects(ask('one-more', 'jobs'), { code: 'CA_TOO_MANY_LEAFS' })
  assert.match((await ask('shop', 'shop')).certificate.CertPEM, /BEGIN CERTIFICATE/)
  await ask('job-1', 'jobs')
  clock.advance(15 * 60_000)
  await ask('job-1', 'jobs')
  await ask('one-more', 'jobs')
  const kept = made.certificates().length
  assert.equal(kept, LIMIT)
})

test('a cache that is full of leafs in use, one per service, evicts none for a new service', async (context) => {
  const { made } = await leafs(context, { refusals: 0 })
  await Promise.all(Array.from({ length: LIMIT }, (_, each) => made.get(`s${each}`, WAIT)))
  await assert.rejects(made.get('late', WAIT), { code: 'CA_TOO_MANY_LEAFS' })
  await made.get('s0', WAIT)
})
