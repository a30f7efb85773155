/**
 * Tests the leaf certificate state machine: issuance, renewal, root rotation, signing failures and rate limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorMessageOf, HOUR_MS } from '#base'
import {
  applyLeafManagerInput,
  type LeafManagerEffect,
  type LeafManagerInput,
  MAX_CACHED_LEAF_CERTS,
  newLeafManagerState,
  nextLeafManagerTickMs,
} from './leaf-manager.ts'
import { buildServiceSpiffeId, formatSpiffeId, parseSpiffeId } from './names.ts'
import { newTokenBucket, takeRateLimitToken } from './rate-limit.ts'
import { Authorities, configured } from './testing/fixture.ts'

/** A simulated agent in dc1. `issue` effects run only when the test calls `answer()`. */
class Agent {
  readonly all = new Authorities([], 7)
  state = newLeafManagerState()
  readonly pending: string[] = []
  readonly seen: LeafManagerEffect[] = []

  constructor() {
    this.all.start()
    this.roots()
  }

  input(input: LeafManagerInput): void {
    const { state, effects } = applyLeafManagerInput(this.state, input, this.all.moment)
    this.state = state
    for (const effect of effects) {
      if (effect.kind === 'issue') this.pending.push(effect.uri)
      else this.seen.push(effect)
    }
  }

  roots(): void {
    this.input({ kind: 'roots', roots: this.all.primary.roots })
  }

  /** Runs the pending signing requests and returns how many were rejected. */
  answer(): number {
    let refused = 0
    for (const uri of this.pending.splice(0)) {
      const id = parseSpiffeId(uri)
      try {
        const { certificate, keyPem } = this.all.leaf('dc1', id.kind === 'service' ? id.service : '')
        this.input({ kind: 'issued', uri, certificate, keyPem })
      } catch (error) {
        refused++
        this.input({ kind: 'refused', uri, reason: errorMessageOf(error) })
      }
    }
    return refused
  }

  want(service: string): string {
    const uri = formatSpiffeId(buildServiceSpiffeId(this.all.primary.authority?.trustDomain ?? '', 'dc1', service))
    this.input({ kind: 'want', uri })
    return uri
  }

  /** Advances the clock to the next deadline and ticks. */
  next(): number {
    const waitMs = Math.max(0, (nextLeafManagerTickMs(this.state) ?? 0) - this.all.clock.wallMs())
    this.all.clock.advance(waitMs)
    this.input({ kind: 'tick' })
    return waitMs
  }
}

test('applyLeafManagerInput() requests a leaf once, with its key, and renews it at 60 to 90% of its lifetime', () => {
  const agent = new Agent()
  const uri = agent.want('web')
  agent.want('web')
  assert.deepEqual(agent.pending, [uri])
  agent.answer()
  const leaf = agent.state.leafs.get(uri)
  assert.match(leaf?.certificate?.PrivateKeyPEM ?? '', /^-----BEGIN EC PRIVATE KEY-----\n/)
  assert.equal(leaf?.certificate?.ServiceURI, uri)
  const first = leaf?.certificate?.SerialNumber
  const waits: number[] = []
  for (let round = 0; round < 20; round++) {
    waits.push(agent.next() / (72 * HOUR_MS))
    assert.deepEqual(agent.pending, [uri])
    agent.answer()
  }
  assert.ok(waits.every((part) => part > 0.59 && part < 0.9))
  assert.ok(Math.max(...waits) - Math.min(...waits) > 0.1)
  assert.notEqual(agent.state.leafs.get(uri)?.certificate?.SerialNumber, first)
})

test('after a root rotation all leafs are renewed within 30 seconds, with jitter', () => {
  const agent = new Agent()
  for (let count = 0; count < 40; count++) agent.want(`service-${count}`)
  agent.answer()
  agent.all.configure('dc1', configured({ PrivateKeyBits: 384 }))
  agent.roots()
  const perSecond = new Map<number, number>()
  const from = agent.all.clock.wallMs()
  for (let second = 0; second < 30; second++) {
    agent.all.clock.advance(1000)
    agent.input({ kind: 'tick' })
    perSecond.set(second, agent.pending.length)
    agent.answer()
  }
  assert.equal(
    [...perSecond.values()].reduce((sum, count) => sum + count, 0),
    40,
  )
  assert.ok(Math.max(...perSecond.values()) <= 8)
  const keyId = agent.all.primary.roots.find(({ Active }) => Active)?.SigningKeyID
  for (const { authorityKeyId } of agent.state.leafs.values()) assert.equal(authorityKeyId, keyId)
  assert.ok((nextLeafManagerTickMs(agent.state) ?? 0) > from + HOUR_MS)
})

test('while issuers are bound, leaves are renewed one after the other, below the default rate limit', () => {
  const agent = new Agent()
  for (let count = 0; count < 100; count++) {
    agent.want(`service-${count}`)
    agent.answer()
    agent.all.clock.advance(25)
  }
  agent.all.configure('dc1', configured({ PrivateKeyBits: 384 }))
  agent.input({ kind: 'roots', roots: agent.all.primary.roots, isPrompt: true })
  let tookMs = 0
  for (let count = 0; count < 100; count++) {
    tookMs += agent.next()
    assert.deepEqual([agent.pending.length, agent.answer()], [1, 0])
  }
  assert.ok(tookMs <= 2_500, `${tookMs} ms`)
})

test('a leaf signed by a root that was just rotated out is requested again', () => {
  const agent = new Agent()
  const uri = agent.want('web')
  const late = agent.all.leaf('dc1', 'web')
  agent.all.configure('dc1', configured({ PrivateKeyBits: 384 }))
  agent.roots()
  agent.input({ kind: 'issued', uri, certificate: late.certificate, keyPem: late.keyPem })
  assert.ok((nextLeafManagerTickMs(agent.state) ?? 0) <= agent.all.clock.wallMs() + 30_000)
})

test('rejected requests are retried with backoff, and clients waiting for a first leaf are notified', () => {
  const agent = new Agent()
  agent.all.configure('dc1', configured({ CSRMaxPerSecond: 2 }))
  for (let count = 0; count < 10; count++) agent.want(`service-${count}`)
  assert.equal(agent.answer(), 8)
  const told = agent.seen.filter(({ kind }) => kind === 'unavailable')
  assert.equal(told.length, 8)
  assert.ok(
    told.every((effect) => effect.kind === 'unavailable' && effect.reason === 'Rate limit reached, try again later'),
  )
  let rounds = 0
  while ([...agent.state.leafs.values()].some(({ certificate }) => !certificate)) {
    assert.ok(++rounds < 100)
    agent.next()
    agent.answer()
  }
})

test('a leaf stays in use while its renewal is rejected, and a request that times out is retried', () => {
  const agent = new Agent()
  const uri = agent.want('web')
  agent.answer()
  const serial = agent.state.leafs.get(uri)?.certificate?.SerialNumber
  agent.next()
  agent.pending.length = 0
  agent.input({ kind: 'refused', uri, reason: 'no' })
  assert.equal(agent.state.leafs.get(uri)?.certificate?.SerialNumber, serial)
  assert.equal(agent.state.leafs.get(uri)?.lastError, 'no')
  agent.next()
  agent.pending.length = 0
  assert.equal(agent.next(), 60_000)
  assert.deepEqual(agent.pending, [uri])
})

test('leaf renewals do not speed up without bound as the CA nears expiry', () => {
  const agent = new Agent()
  agent.all.configure(
    'dc1',
    configured({ LeafCertTTL: '1h', IntermediateCertTTL: '3h', RootCertTTL: '3h', PrivateKeyBits: 384 }),
  )
  agent.roots()
  agent.want('web')
  agent.answer()
  const end = agent.all.clock.wallMs() + 3 * HOUR_MS
  let renewals = 0
  while (agent.all.clock.wallMs() < end) {
    agent.next()
    agent.answer()
    assert.ok(++renewals < 40)
  }
})

test('applyLeafManagerInput() renews a leaf that is not valid yet because the clock was set back', () => {
  const agent = new Agent()
  const uri = agent.want('web')
  agent.answer()
  const valid = () => {
    const from = Date.parse(agent.state.leafs.get(uri)?.certificate?.ValidAfter ?? '')
    return from <= agent.all.clock.wallMs()
  }
  agent.all.clock.advance(-24 * HOUR_MS)
  assert.equal(valid(), false)
  agent.input({ kind: 'tick' })
  assert.deepEqual(agent.pending, [uri])
  agent.answer()
  assert.equal(valid(), true)
  agent.input({ kind: 'tick' })
  assert.deepEqual(agent.pending, [])
  // An in-flight request and a retry deadline also date from before the clock change.
  for (const answered of [false, true]) {
    agent.all.clock.advance(72 * HOUR_MS)
    agent.input({ kind: 'tick' })
    if (answered) agent.input({ kind: 'refused', uri, reason: 'no primary' })
    agent.pending.length = 0
    agent.all.clock.advance(-96 * HOUR_MS)
    agent.input({ kind: 'tick' })
    assert.deepEqual(agent.pending, [uri])
    agent.answer()
    assert.equal(valid(), true)
  }
})

test("applyLeafManagerInput() requests a leaf only once a minute while the signer's clock is ahead", () => {
  const agent = new Agent()
  const uri = agent.want('web')
  const signed = agent.all.leaf('dc1', 'web')
  agent.all.clock.advance(-HOUR_MS)
  agent.input({ kind: 'issued', uri, ...signed })
  agent.pending.length = 0
  for (let second = 0; second < 59; second++) {
    agent.input({ kind: 'tick' })
    agent.all.clock.advance(1_000)
  }
  assert.deepEqual(agent.pending, [])
  agent.all.clock.advance(1_000)
  agent.input({ kind: 'tick' })
  assert.deepEqual(agent.pending, [uri])
})

test('applyLeafManagerInput() limits the number of leafs, and ignores results for forgotten ones', () => {
  const agent = new Agent()
  for (let count = 0; count < MAX_CACHED_LEAF_CERTS; count++) agent.input({ kind: 'want', uri: `spiffe://x/${count}` })
  assert.throws(() => agent.input({ kind: 'want', uri: 'spiffe://x/more' }), { code: 'CA_TOO_MANY_LEAFS', status: 429 })
  agent.input({ kind: 'forget', uri: 'spiffe://x/0' })
  agent.input({ kind: 'want', uri: 'spiffe://x/more' })
  const broken = agent.all.leaf('dc1', 'web')
  agent.input({ kind: 'issued', uri: 'spiffe://x/0', ...broken })
  assert.ok(!agent.state.leafs.has('spiffe://x/0'))
  agent.input({
    kind: 'issued',
    uri: 'spiffe://x/1',
    keyPem: '',
    certificate: { ...broken.certificate, CertPEM: 'zz' },
  })
  assert.match(agent.state.leafs.get('spiffe://x/1')?.lastError ?? '', /cannot be parsed/)
})

test('takeRateLimitToken() admits requests at the configured rate, and all at rate 0', () => {
  let limit = newTokenBucket(50, 0)
  let passed = 0
  for (let ms = 0; ms < 10_000; ms++) {
    const taken = takeRateLimitToken(limit, ms)
    limit = taken.limit
    if (taken.allowed) passed++
  }
  assert.ok(passed >= 549 && passed <= 550)
  assert.ok(takeRateLimitToken(newTokenBucket(0, 0), 0).allowed)
  assert.ok(!takeRateLimitToken({ ...limit, tokens: 0, atMs: 10_000 }, 5_000).allowed)
})
