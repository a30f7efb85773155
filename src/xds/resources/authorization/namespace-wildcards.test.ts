/**
 * Compares every evaluator of intentions with one reference, for random intentions with namespace wildcards. Also
 * checks that software without support for such wildcards never allows more.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '#base'
import {
  any,
  type ConfigEntry,
  configEntryName,
  decode,
  downgradeNamespaceDestinations,
  encode,
  IndexedIntentionMatches,
  type Intention,
  type Kind,
  type MsgpackValue,
  ServiceIntentions,
} from '#codec'
import {
  allowedDestinationPredicate,
  authorizeConnection,
  authorizeRequest,
  BuiltInSidecarConfig,
  buildIntentionRules,
  ConfigEntrySet,
  type ConfigEntrySource,
  checkIntention,
  decodeEntryValue,
  deniesPreviouslyAllowedCaller,
  evaluateIntentions,
  IntentionDecisionTable,
  matchIntentions,
  normalizeAndHashEntry,
  serviceSpiffeId,
  validateEntry,
} from '#mesh'
import type { Message } from '../../messages.ts'
import type { Filter, HttpFilter } from '../kinds.ts'
import { matchesString, passes } from '../testing/access-fixture.ts'
import { callerSanMatchers } from './caller-sans.ts'
import { httpRbacFilter, networkRbacFilter } from './intentions.ts'

const TRUST_DOMAIN = 't.consul'
const SOURCES = ['*', 'prod_*', 'Pro_*', 'default_*', 'prod_web', 'pro_web', 'test_web', 'web', 'default_web', 'test_']
const DESTINATIONS = ['*', 'PROD_*', 'default_*', 'prod_api', 'api']
const CALLED = ['prod_api', 'Prod_db', 'api', 'db', 'test_api']
/** Names that contain `_` but are in the `default` namespace. */
const UNUSUAL = ['_web', '_', 'a.b_web', '-a_web', 'prod-_web', `${'a'.repeat(64)}_web`, 'é_web']
const CALLERS = [
  ...['prod_web', 'PROD_Web', 'prod_job', 'prod_web_2', 'pro_web', 'pro_job', 'test_web', 'test_job', 'prods_web'],
  ...['web', 'job', 'prod', 'default_web', 'default_job', `${'a'.repeat(63)}_web`, ...UNUSUAL],
  // An ACL rule for a namespace's prefix also grants the certificate for the prefix itself.
  ...['prod_', 'pro_', 'test_', 'prods_', 'default_'],
].flatMap((name) => ['dc1', 'dc2'].map((datacenter) => ({ name, datacenter })))
type Caller = (typeof CALLERS)[number]

/** L7 permissions that allow only this path. */
const OPEN_PATH = '/open'
const PERMISSIONS = [
  { Action: 'allow', HTTP: { PathExact: OPEN_PATH } },
  { Action: 'deny', HTTP: { PathPrefix: '/' } },
]

function randomEntries(random: Random): ServiceIntentions[] {
  const sourcesOf = (destination: string) =>
    SOURCES.flatMap((Name) => ['', 'dc2'].map((Datacenter) => ({ Name, Datacenter })))
      .filter(({ Datacenter }) => random.int(Datacenter === '' ? 4 : 12) === 0)
      .map((source) =>
        !destination.endsWith('*') && random.int(5) === 0
          ? { ...source, Permissions: PERMISSIONS }
          : { ...source, Action: random.int(2) === 0 ? 'allow' : 'deny' },
      )
  return DESTINATIONS.flatMap((Name) => {
    const Sources = sourcesOf(Name)
    if (Sources.length === 0 || random.int(4) === 0) return []
    const JWT = random.int(12) === 0 ? { JWT: { Providers: [{ Name: 'idp' }] } } : {}
    const entry = normalizeAndHashEntry(decodeEntryValue({ Kind: 'service-intentions', Name, Sources, ...JWT }))
    validateEntry(entry)
    return entry as ServiceIntentions
  })
}

type Outcome = 'allow' | 'deny' | 'by path' | 'by JWT'

/** The documented order, written as loops: destination, then source, then source datacenter. */
function reference(entries: readonly ServiceIntentions[], from: Caller, to: string, byDefault: boolean): Outcome {
  const prefixOf = (name: string) => (UNUSUAL.includes(name) ? undefined : /^\w*?_/.exec(name)?.[0]) ?? 'default_'
  const forms = (name: string) => [name, `${prefixOf(name)}*`, '*'].map((x) => x.toLowerCase())
  for (const destination of forms(to)) {
    const entry = entries.find(({ Name }) => Name.toLowerCase() === destination)
    for (const source of forms(from.name)) {
      for (const datacenter of [from.datacenter, '']) {
        const found = entry?.Sources?.find((one) => one?.Name.toLowerCase() === source && one.Datacenter === datacenter)
        if (found?.Action === 'deny') return 'deny'
        if (found) return entry?.JWT ? 'by JWT' : found.Action === 'allow' ? 'allow' : 'by path'
      }
    }
  }
  return byDefault ? 'allow' : 'deny'
}

/** Like the state store, and unlike ConfigEntrySet, finds an entry however its name is capitalized. */
function storeOf(entries: readonly ConfigEntry[]): ConfigEntrySource {
  const set = new ConfigEntrySet(entries)
  return {
    all: (kind) => set.all(kind),
    get: (kind, name) => set.all(kind).find((each) => configEntryName(each).toLowerCase() === name.toLowerCase()),
  }
}

const matching = (entries: readonly ConfigEntry[], name: string) =>
  matchIntentions(storeOf(entries), { by: 'destination', name })

function sidecarOf(intentions: readonly Intention[], DefaultAllow: boolean, Protocol = 'tcp'): BuiltInSidecarConfig {
  const config = BuiltInSidecarConfig.of({ TrustDomain: TRUST_DOMAIN })
  const Rules = buildIntentionRules(TRUST_DOMAIN, intentions)
  return { ...config, Public: { ...config.Public, Protocol, DefaultAllow, Rules } }
}

const rulesOf = ({ typed_config: config }: Filter | HttpFilter) =>
  (config as unknown as { readonly rules: Message<'envoy.config.rbac.v3.RBAC'> }).rules
const textOf = (value: unknown) => JSON.stringify(value, (key, each) => (key === 'Hash' ? undefined : each))
const uriOf = ({ name, datacenter }: Caller) => serviceSpiffeId(TRUST_DOMAIN, datacenter, name)

test('the API, both data planes and revocation agree with the documented precedence of namespace wildcards', () => {
  const random = seededRandom(36)
  let earlier: { policy: BuiltInSidecarConfig['Public']; allowed: readonly Caller[] } | undefined
  for (let round = 0; round < 200; round++) {
    const entries = randomEntries(random)
    const set = storeOf(entries)
    const defaultAllow = random.int(2) === 0
    const destination = CALLED[round % CALLED.length]!
    const intentions = matching(entries, destination)
    const [tcp, http] = [sidecarOf(intentions, defaultAllow), sidecarOf(intentions, defaultAllow, 'http')]
    const [l4, l7] = [rulesOf(networkRbacFilter(tcp.Public)), rulesOf(httpRbacFilter(http.Public))]
    const sans = callerSanMatchers(tcp.Public, TRUST_DOMAIN)
    const matrix = new IntentionDecisionTable(tcp.Public)
    const described = `to ${destination}, default ${defaultAllow}: ${textOf(entries)}`
    const allowed = CALLERS.filter((from) => {
      const about = `${from.name} of ${from.datacenter} ${described}`
      const outcome = reference(entries, from, destination, defaultAllow)
      const isAllowed = outcome === 'allow'
      const caller = uriOf(from)
      const question = { source: from.name, datacenter: from.datacenter, defaultAllow }
      // The API leaves JWTs to the data plane.
      if (outcome !== 'by JWT') {
        assert.equal(checkIntention(set, { ...question, destination }).allowed, isAllowed, about)
        assert.equal(allowedDestinationPredicate(set, question)(destination), isAllowed, about)
        const bySource = matchIntentions(set, { by: 'source', name: from.name }).filter((each) =>
          intentions.some(({ DestinationName }) => DestinationName === each.DestinationName),
        )
        assert.equal(evaluateIntentions(bySource, question).allowed, isAllowed, about)
      }
      assert.equal(authorizeConnection(tcp, caller).allowed, isAllowed, about)
      assert.equal(matrix.allows(from.name.toLowerCase(), from.datacenter), isAllowed, about)
      assert.equal(passes(l4, { caller }), isAllowed, about)
      const passesHandshake = sans.some(({ matcher }) => matchesString(matcher ?? {}, caller))
      assert.equal(passesHandshake, isAllowed || (passesHandshake && UNUSUAL.includes(from.name)), about)
      for (const path of [OPEN_PATH, '/closed']) {
        const wanted = isAllowed || (outcome === 'by path' && path === OPEN_PATH)
        assert.equal(passes(l7, { caller, path, method: 'GET' }), wanted, about)
        assert.equal(authorizeRequest(http, caller, { method: 'GET', target: path, headers: new Map() }), wanted, about)
      }
      return isAllowed
    })
    // CALLERS has a member of every class that the rules can distinguish.
    if (earlier) {
      const losesCaller = earlier.allowed.some((each) => !allowed.includes(each))
      assert.equal(deniesPreviouslyAllowedCaller(earlier.policy, tcp.Public), losesCaller, described)
    }
    earlier = { policy: tcp.Public, allowed }
  }
})

/** A value as seen by a decoder that skips these fields. */
function without(unknown: RegExp, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((each) => without(unknown, each))
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  const known = Object.entries(value).filter(([key]) => !unknown.test(key))
  return Object.fromEntries(known.map(([key, each]) => [key, without(unknown, each)]))
}

for (const [software, unknown] of [
  ['1fa59881', /WithNamespaces$/],
  ['Consul', /With(Namespaces|Datacenters)$|^(Source)?Datacenter$/],
] as const) {
  test(`${software} receives no namespace wildcard, and never allows a call that the intentions deny`, () => {
    const received = <T>(kind: Kind<T>, value: T): T => {
      assert.deepEqual(decode(kind, encode(kind, value)), value)
      return decode(kind, encode(any, without(unknown, decode(any, encode(kind, value))) as MsgpackValue))
    }
    const random = seededRandom(37)
    for (let round = 0; round < 200; round++) {
      const entries = randomEntries(random)
      const defaultAllow = random.int(2) === 0
      const destination = CALLED[round % CALLED.length]!
      const intentions = matching(entries, destination)
      const replicas = downgradeNamespaceDestinations(entries).map((entry) =>
        received(ServiceIntentions, entry as ServiceIntentions),
      )
      for (const replica of replicas) validateEntry(replica)
      const { Matches } = received(IndexedIntentionMatches, IndexedIntentionMatches.of({ Matches: [intentions] }))
      const json = without(unknown, BuiltInSidecarConfig.toJson(sidecarOf(intentions, defaultAllow)))
      const sidecars = [
        BuiltInSidecarConfig.fromJson(json, '', { unknownKeys: 'skip' }),
        sidecarOf(matching(replicas, destination), defaultAllow),
        sidecarOf(Matches?.[0]?.filter((each) => each !== null) ?? [], defaultAllow),
      ]
      const described = `to ${destination}, default ${defaultAllow}: ${textOf(entries)}`
      assert.doesNotMatch(textOf([replicas, Matches, sidecars[0]?.Public.Rules]), /_\*"/, described)
      for (const from of CALLERS.filter((each) => reference(entries, each, destination, defaultAllow) !== 'allow')) {
        for (const [at, sidecar] of sidecars.entries())
          assert.ok(!authorizeConnection(sidecar, uriOf(from)).allowed, `${at}: ${uriOf(from)} ${described}`)
      }
    }
  })
}

test('only a whole namespace is a wildcard, and it takes no L7 permissions as a destination and no peer as a source', () => {
  const check = (Name: string, source: object) => () =>
    validateEntry(normalizeAndHashEntry(decodeEntryValue({ Kind: 'service-intentions', Name, Sources: [source] })))
  for (const Name of ['prod*', '_*', 'prod_a*', 'a_b_*', '*_*', 'a.b_*', '*_web']) {
    assert.throws(check('api', { Name, Action: 'deny' }), /cannot be used with partial values/, Name)
    assert.throws(check(Name, { Name: 'web', Action: 'deny' }), /cannot be used with partial values/, Name)
  }
  assert.throws(check('prod_*', { Name: 'web', Permissions: PERMISSIONS }), /with wildcarded destinations/)
  assert.doesNotThrow(check('api', { Name: 'prod_*', Peer: 'other', Action: 'deny' }))
})
