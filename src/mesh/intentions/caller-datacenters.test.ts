/**
 * Tests intentions with a source datacenter: their precedence, and how software without support for them decodes them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '#base'
import {
  any,
  decode,
  encode,
  IndexedIntentionMatches,
  IndexedIntentions,
  Intention,
  IntentionRequest,
  type Kind,
  type MsgpackValue,
  ServiceIntentions,
  SourceIntention,
} from '#codec'
import {
  authorizeConnection,
  BuiltInSidecarConfig,
  ConfigEntrySet,
  checkIntention,
  listIntentions,
  matchIntentions,
  normalizeAndHashEntry,
  normalizeEntry,
  validateEntry,
} from '../index.ts'
import { serviceSpiffeId } from '../names.ts'
import { buildIntentionRules } from '../proxy-config/intention-rules.ts'

const TRUST_DOMAIN = 't.consul'
const CALLERS = ['web', 'shop'].flatMap((name) => ['dc1', 'dc2', 'dc3'].map((datacenter) => ({ name, datacenter })))

const source = (Name: string, Datacenter: string, Action: string) => SourceIntention.of({ Name, Datacenter, Action })

function entry(Name: string, sources: readonly SourceIntention[]): ServiceIntentions {
  const stored = normalizeAndHashEntry(ServiceIntentions.of({ Name, Sources: sources }))
  assert.ok(stored.Kind === 'service-intentions')
  return stored
}

const allows = (
  entries: ConfigEntrySet,
  { name, datacenter }: (typeof CALLERS)[number],
  defaultAllow = false,
): boolean => checkIntention(entries, { source: name, datacenter, destination: 'api', defaultAllow }).allowed

function sidecarOf(entries: ConfigEntrySet, DefaultAllow: boolean): BuiltInSidecarConfig {
  const Rules = buildIntentionRules(TRUST_DOMAIN, matchIntentions(entries, { by: 'destination', name: 'api' }))
  const value = BuiltInSidecarConfig.of({ TrustDomain: TRUST_DOMAIN })
  return { ...value, Public: { ...value.Public, Protocol: 'tcp', DefaultAllow, Rules } }
}

/** The fields that earlier releases and Consul do not know. */
const UNKNOWN_TO_OTHERS = /WithDatacenters?$|^(Source)?Datacenter$/

/** A value as seen by a decoder that skips these fields. */
function skipped(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(skipped)
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  const known = Object.entries(value).filter(([key]) => !UNKNOWN_TO_OTHERS.test(key))
  return Object.fromEntries(known.map(([key, each]) => [key, skipped(each)]))
}

const asOthersRead = <T>(kind: Kind<T>, value: T): T =>
  decode(kind, encode(any, skipped(decode(any, encode(kind, value))) as MsgpackValue))

function randomEntries(random: Random): ConfigEntrySet {
  const pick = <T>(from: readonly T[]): T => from[random.int(from.length)]!
  const sources = () => {
    const made = Array.from({ length: 1 + random.int(4) }, () =>
      source(pick(['web', 'shop', '*']), pick(['', 'dc1', 'dc2']), pick(['allow', 'deny'])),
    )
    return [...new Map(made.map((each) => [`${each.Name} ${each.Datacenter}`, each])).values()]
  }
  return new ConfigEntrySet([entry('api', sources()), ...(random.int(2) === 0 ? [] : [entry('*', sources())])])
}

test('an intention with a source datacenter takes precedence over one for the same source in all datacenters', () => {
  const entries = new ConfigEntrySet([
    entry('api', [
      source('web', '', 'deny'),
      source('*', '', 'allow'),
      source('*', 'DC3', 'deny'),
      source('web', 'dc2', 'allow'),
    ]),
  ])
  assert.deepEqual(
    listIntentions(entries).map(({ SourceName, SourceDatacenter }) => [SourceName, SourceDatacenter]),
    [
      ['web', 'dc2'],
      ['web', ''],
      ['*', 'dc3'],
      ['*', ''],
    ],
  )
  assert.deepEqual(
    CALLERS.filter((caller) => allows(entries, caller)).map(({ name, datacenter }) => `${name} of ${datacenter}`),
    ['web of dc2', 'shop of dc1', 'shop of dc2'],
  )
})

test('the sidecar agrees with the check API, and software that ignores source datacenters never allows more', () => {
  const random = seededRandom(3)
  for (let round = 0; round < 500; round++) {
    const entries = randomEntries(random)
    const defaultAllow = random.int(2) === 0
    const told = JSON.stringify(BuiltInSidecarConfig.toJson(sidecarOf(entries, defaultAllow)))
    const read = (json: unknown) => BuiltInSidecarConfig.fromJson(json, '', { unknownKeys: 'skip' })
    const [sidecar, older] = [read(JSON.parse(told)), read(skipped(JSON.parse(told)))]
    const copied = new ConfigEntrySet(
      entries.all('service-intentions').map((each) => asOthersRead(ServiceIntentions, each)),
    )
    for (const caller of CALLERS) {
      const id = serviceSpiffeId(TRUST_DOMAIN, caller.datacenter, caller.name)
      const allowed = allows(entries, caller, defaultAllow)
      assert.equal(authorizeConnection(sidecar, id).allowed, allowed, told)
      assert.ok(allowed || !authorizeConnection(older, id).allowed, told)
      assert.ok(allowed || !allows(copied, caller, defaultAllow), told)
    }
  }
})

test('source datacenters round-trip through msgpack, and decoders that skip them see a deny', () => {
  const api = entry('api', [source('web', 'dc2', 'allow'), source('web', '', 'allow'), source('shop', '', 'allow')])
  const entries = new ConfigEntrySet([api])
  const Intentions = listIntentions(entries)
  const list = IndexedIntentions.of({ Intentions })
  const matches = IndexedIntentionMatches.of({ Matches: [Intentions, null] })
  assert.deepEqual(decode(ServiceIntentions, encode(ServiceIntentions, api)), api)
  assert.deepEqual(decode(IndexedIntentions, encode(IndexedIntentions, list)), list)
  assert.deepEqual(decode(IndexedIntentionMatches, encode(IndexedIntentionMatches, matches)), matches)
  const denied = [
    ['shop', 'allow'],
    ['web', 'deny'],
  ]
  const said = (from: readonly ({ SourceName: string; Action: string } | null)[] | null | undefined) =>
    from?.map((each) => [each?.SourceName, each?.Action]).sort()
  assert.deepEqual(said(asOthersRead(IndexedIntentions, list).Intentions), denied)
  assert.deepEqual(said(asOthersRead(IndexedIntentionMatches, matches).Matches?.[0]), denied)
  assert.deepEqual(
    asOthersRead(ServiceIntentions, api)
      .Sources?.map((each) => [each?.Name, each?.Action])
      .sort(),
    denied,
  )
})

test('a write with a source datacenter is an unknown operation to servers without support for it', () => {
  for (const Op of ['create', 'update', 'upsert', 'delete']) {
    const change = (SourceDatacenter: string) =>
      IntentionRequest.of({ Op, Intention: Intention.of({ SourceName: 'web', SourceDatacenter }) })
    const [ofOne, ofAll] = [change('dc2'), change('')]
    assert.deepEqual(decode(IntentionRequest, encode(IntentionRequest, ofOne)), ofOne)
    assert.equal(asOthersRead(IntentionRequest, ofOne).Op, `${Op} of a caller's datacenter`)
    assert.deepEqual(asOthersRead(IntentionRequest, ofAll), ofAll)
  }
})

test('an entry lists a source at most once per datacenter, and datacenter names must be valid', () => {
  const check = (...sources: readonly SourceIntention[]) =>
    validateEntry(normalizeEntry(ServiceIntentions.of({ Name: 'api', Sources: sources })))
  check(source('web', '', 'deny'), source('web', 'dc1', 'allow'), source('web', 'dc2', 'allow'))
  assert.throws(
    () => check(source('web', 'dc2', 'deny'), source('WEB', 'DC2', 'allow')),
    /Sources\[1\] defines "WEB" of datacenter "dc2" more than once/,
  )
  for (const name of ['a.b', 'dc 2', '*', 'dc2/svc/x', 'x'.repeat(65)]) {
    assert.throws(() => check(source('web', name, 'allow')), /Sources\[0\]\.Datacenter ".*" may only contain/, name)
  }
  const peer = { ...source('web', 'dc2', 'allow'), Peer: 'other' }
  assert.throws(() => check(peer), /Datacenter cannot be set with Peer/)
})
