/**
 * Tests the intentions that are suggested for observed traffic.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom, shuffled } from '#base'
import {
  type ConfigEntry,
  KubernetesRoute,
  NamespacePolicy,
  OutsideCaller,
  TrafficCoverage,
  TrafficEdge,
  TrafficStats,
} from '#codec'
import { decodeEntryValue } from '../entries/decode.ts'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { normalizeEntry } from '../entries/normalize.ts'
import { validateEntry } from '../entries/validate.ts'
import { type IntentionSuggestion, type IntentionSuggestionInputs, suggestIntentions } from './suggest.ts'
import { suggestForNamespace } from './suggest-namespace.ts'
import { checkIntention } from './view.ts'

const entry = (Kind: string, Name: string, fields: object) =>
  normalizeEntry(decodeEntryValue({ Kind, Name, ...fields }))
const intentions = (Name: string, ...Sources: object[]) => entry('service-intentions', Name, { Sources })
const allow = (Name: string, Datacenter = '') => ({ Name, Datacenter, Action: 'allow' })
const deny = (Name: string, Datacenter = '') => ({ Name, Datacenter, Action: 'deny' })
const NO_ADMIN = [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }]

/** @param source - `name` or `name@datacenter` */
function edge(source: string, Destination: string, figures: Partial<TrafficStats> = { Requests: 10 }): TrafficEdge {
  const [Source = '', SourceDatacenter = 'dc1'] = source.split('@')
  const Figures = TrafficStats.of(figures)
  return TrafficEdge.of({ Source, SourceDatacenter, Destination, DestinationDatacenter: 'dc1', Figures })
}

function suggest(
  edges: TrafficEdge[],
  entries: ConfigEntry[],
  policy = 'allow',
  more: Partial<IntentionSuggestionInputs> = {},
) {
  const datacenters = [TrafficCoverage.of({ Datacenter: 'dc1', IsLocal: true, DefaultIntentionPolicy: policy })]
  return suggestIntentions({ edges, entries, datacenters, routes: [], observedOnly: false, ...more })
}

const added = ({ entries }: IntentionSuggestion) =>
  entries.flatMap(({ entry: { Name }, changes }) =>
    changes.map(({ source }) => `${source.Name}${source.Datacenter && `@${source.Datacenter}`}>${Name}`),
  )

test('only calls that depend on the default or on * to * get a source, and existing sources stay', () => {
  const entries = [intentions('*', allow('*')), intentions('api', allow('old'), deny('bad'), allow('shop_*'))]
  const edges = [
    edge('web', 'api'),
    edge('web@dc2', 'API'),
    edge('shop_cart', 'api'),
    edge('web', 'db', { OpenConnections: 1 }),
  ]
  const found = suggest(edges, entries, 'deny')
  assert.deepEqual(added(found), ['web>api', 'web>db'])
  assert.deepEqual(
    found.entries[0]?.entry.Sources?.map((each) => each?.Name),
    ['old', 'bad', 'shop_*', 'web'],
  )
  assert.deepEqual(
    found.unused.map(({ SourceName }) => SourceName),
    ['old'],
  )
  assert.equal(found.allowAll.length, 1)
})

test('denied calls get no source, even if the denials were undercounted', () => {
  const edges = [
    edge('a', 'api', { Requests: 5, Denied: 5, Connections: 1, OpenConnections: 1 }),
    edge('b', 'api', { Connections: 5, Denied: 5 }),
    edge('bad', 'api', { Requests: 9, Denied: 5 }),
  ]
  const found = suggest(edges, [intentions('api', deny('bad'))])
  assert.deepEqual([added(found), found.denied.map(({ caller }) => caller.name)], [[], ['a', 'b', 'bad']])
  assert.deepEqual(added(suggest([edge('c', 'api', { Requests: 9, Denied: 5 })], [], 'deny')), [])
})

test('a hidden caller or a reported wildcard never becomes a source or a destination', () => {
  assert.deepEqual(added(suggest([edge('', 'api'), edge('web', '*'), edge('shop_*', 'api')], [])), [])
})

test('a source is limited to its datacenter if it would override a deny for another one', () => {
  assert.deepEqual(added(suggest([edge('web', 'api')], [intentions('*', deny('*', 'dc3'))])), ['web@dc1>api'])
})

test('requests that match no permission stay allowed if the default allows them now', () => {
  for (const Name of ['web', '*']) {
    const entries = [intentions('api', { Name, Permissions: NO_ADMIN })]
    const [changed] = suggest([edge('web', 'api')], entries).entries
    const permissions = changed?.entry.Sources?.map((source) => [
      source?.Name,
      ...(source?.Permissions ?? []).map((each) => `${each?.Action} ${each?.HTTP?.PathPrefix}`),
    ])
    assert.deepEqual(permissions, [...(Name === '*' ? [['*', 'deny /admin']] : []), ['web', 'deny /admin', 'allow /']])
    assert.deepEqual(added(suggest([edge('web', 'api')], [normalizeEntry(changed!.entry)])), [])
    assert.deepEqual(added(suggest([edge('web', 'api')], entries, 'deny')), [])
  }
})

test('a new source in an entry with a JWT requirement is reported', () => {
  const guarded = entry('service-intentions', 'api', {
    Sources: [allow('old')],
    JWT: { Providers: [{ Name: 'login' }] },
  })
  const { jwtChanges } = suggest([edge('web', 'api'), edge('old', 'api')], [guarded])
  assert.deepEqual(
    jwtChanges.map(({ caller }) => caller.name),
    ['web'],
  )
})

test('a routed call also needs the dialed service and the other targets of splits and failovers', () => {
  const entries = [
    entry('service-router', 'front', {
      Routes: [{ Destination: { Service: 'api' } }, { Destination: { Service: 'admin' } }],
    }),
    entry('service-splitter', 'api', {
      Splits: [
        { Weight: 99, Service: 'v1' },
        { Weight: 1, Service: 'v2' },
        { Weight: 0, Service: 'v3' },
      ],
    }),
    entry('service-resolver', 'v1', { Failover: { '*': { Targets: [{ Service: 'spare' }, { Datacenter: 'dc2' }] } } }),
    entry('service-resolver', 'alias', { Redirect: { Service: 'v1' } }),
    entry('service-resolver', 'closed', { Redirect: { Service: 'v1' } }),
    intentions('closed', deny('web')),
    intentions('alias', allow('web')),
  ]
  const found = suggest([edge('web', 'v1')], entries)
  assert.deepEqual(added(found), ['web>api', 'web>front', 'web>spare', 'web>v1', 'web>v2'])
  assert.deepEqual(found.unused, [])
  assert.deepEqual(added(suggest([edge('web', 'v1')], entries, 'allow', { observedOnly: true })), ['web>v1'])
})

test('a service that has failed over keeps its requests when it recovers', () => {
  const guarded = intentions('api', { Name: 'web', Permissions: NO_ADMIN })
  const after = (kind: string, fields: object) =>
    added(suggest([edge('web', 'spare')], [guarded, entry(kind, 'api', fields)]))
  assert.deepEqual(after('service-resolver', { Failover: { '*': { Service: 'spare' } } }), ['web>api', 'web>spare'])
  const Splits = [{ Weight: 99, Service: 'spare' }, { Weight: 1 }]
  assert.deepEqual(after('service-splitter', { Splits }), ['web>api', 'web>spare'])
  assert.deepEqual(after('service-resolver', { Redirect: { Service: 'spare' } }), ['web>spare'])
})

test('a Gateway API route implies calls only for the callers that it applies to', () => {
  const Backends = ['v1', 'v2'].map((Service) => ({ Target: { Service }, Weight: 1 }))
  const route = (fields: object) => ({
    routes: [
      {
        datacenter: 'dc1',
        routes: [KubernetesRoute.fromJson({ ID: 'r', Rules: [{ Backends }], ...fields }, '', { unknownKeys: 'skip' })],
      },
    ],
  })
  const edges = [edge('shop_web', 'v1'), edge('blog_web', 'v1'), edge('far@dc2', 'v1')]
  const beyond = (fields: object) =>
    added(suggest(edges, [], 'allow', route(fields))).filter((each) => !each.endsWith('v1'))
  assert.deepEqual(beyond({ Services: [{ Service: 'api', CallerNamespace: 'shop' }] }), ['shop_web>api', 'shop_web>v2'])
  assert.deepEqual(beyond({ Gateways: [{ Gateway: 'blog_web' }] }), ['blog_web>v2'])
})

test('with random intentions, the switch keeps every working call and overrides no deny', () => {
  const services = ['web', 'shop_api', 'shop_db']
  const names = [...services, 'shop_*', '*']
  const calls = services.flatMap((source) =>
    ['dc1', 'dc2'].flatMap((datacenter) => services.map((destination) => ({ source, datacenter, destination }))),
  )
  for (let seed = 1; seed <= 300; seed++) {
    const random = seededRandom(seed)
    const some = <T>(items: readonly T[], count: number) => shuffled(items, random).slice(0, count)
    const callers = names.flatMap((name) => ['', 'dc1', 'dc2'].map((datacenter) => [name, datacenter] as const))
    const before = some(names, 3).map((name) =>
      intentions(name, ...some(callers, 3).map((caller) => some([allow, deny], 1)[0]!(...caller))),
    )
    const defaultAllow = seed % 2 === 0
    const observed = some(calls, 8)
    const edges = observed.map(({ source, datacenter, destination }) => edge(`${source}@${datacenter}`, destination))
    const changed = suggest(edges, before, defaultAllow ? 'allow' : 'deny').entries.map((each) =>
      normalizeEntry(each.entry),
    )
    for (const each of changed) validateEntry(each)
    const switched = before.map((each) =>
      each.Kind === 'service-intentions' && each.Name === '*'
        ? { ...each, Sources: (each.Sources ?? []).filter((one) => one?.Name !== '*' || one.Action !== 'allow') }
        : each,
    )
    for (const call of calls) {
      const was = checkIntention(new ConfigEntrySet(before), { ...call, defaultAllow })
      const is = checkIntention(new ConfigEntrySet([...switched, ...changed]), { ...call, defaultAllow: false })
      if (was.allowed && observed.includes(call)) assert.ok(is.allowed, `seed ${seed}: ${JSON.stringify(call)} fails`)
      if (!was.allowed) assert.ok(!is.allowed, `seed ${seed}: ${JSON.stringify(call)} became allowed`)
    }
  }
})

test('what one default allows is not opened to the callers in a datacenter that denies by default', () => {
  const datacenters = [
    TrafficCoverage.of({ Datacenter: 'dc1', IsLocal: true, DefaultIntentionPolicy: 'deny' }),
    TrafficCoverage.of({ Datacenter: 'dc2', DefaultIntentionPolicy: 'allow' }),
  ]
  const edges = [{ ...edge('web@dc2', 'api'), DestinationDatacenter: 'dc2' }]
  for (const entries of [[], [intentions('api', { Name: 'web', Permissions: NO_ADMIN })]]) {
    const found = suggest(edges, entries, '', { datacenters })
    assert.deepEqual([added(found), found.widened.length], [['web@dc2>api'], 1])
    assert.equal(found.entries[0]?.entry.Sources?.length, entries.length + 1)
  }
  const open = suggest(edges, [intentions('*', allow('*'))], '', { datacenters })
  assert.deepEqual([added(open), open.widened], [['web>api'], []])
})

test('a dialed service that would lose a JWT requirement is reported', () => {
  const entries = [
    entry('service-intentions', '*', { Sources: [allow('*')], JWT: { Providers: [{ Name: 'login' }] } }),
    entry('service-router', 'front', { Routes: [{ Destination: { Service: 'api' } }] }),
  ]
  assert.deepEqual(
    suggest([edge('web', 'api')], entries).jwtChanges.map(({ destination }) => destination),
    ['api', 'front'],
  )
})

test('a caller gets the routes of a service that it may have dialed, but no access to that service', () => {
  const router = entry('service-router', 'admin', { Routes: [{ Destination: { Service: 'assets' } }] })
  const ofAdmin = (edges: TrafficEdge[], ...stored: ConfigEntry[]) =>
    suggest(edges, [router, ...stored]).entries.find((each) => each.entry.Name === 'admin')?.entry
  const suggested = ofAdmin([edge('web', 'assets')]) ?? assert.fail('no intention for the routes')
  const Header = [false, true].map((Invert) => ({ Name: 'x-routes-only', Present: true, Invert }))
  assert.partialDeepStrictEqual(suggested.Sources, [{ Action: '', Permissions: [{ HTTP: { Header } }] }])
  assert.equal(ofAdmin([edge('web', 'assets')], normalizeEntry(suggested)), undefined)
  assert.equal(
    ofAdmin([edge('web', 'admin')], normalizeEntry(suggested))?.Sources?.[0]?.Permissions?.[1]?.HTTP?.PathPrefix,
    '/',
  )
  assert.equal(ofAdmin([edge('web', 'assets'), edge('web@dc2', 'admin')])?.Sources?.[0]?.Action, 'allow')
})

test('a TCP call that was denied at first, and then worked, uses its intention', () => {
  const found = suggest(
    [edge('shop', 'stock', { Denied: 36, Connections: 10, BytesReceived: 4_000 })],
    [intentions('stock', allow('shop'))],
    'deny',
  )
  assert.deepEqual([found.denied, found.unused], [[], []])
})

function suggestForTeam(
  edges: TrafficEdge[],
  entries: ConfigEntry[],
  policy: Partial<NamespacePolicy>,
  callers: Partial<OutsideCaller>[] = [],
) {
  const datacenters = [TrafficCoverage.of({ Datacenter: 'dc1', IsLocal: true, DefaultIntentionPolicy: 'deny' })]
  return suggestForNamespace(
    { edges, entries, datacenters, routes: [], observedOnly: false },
    NamespacePolicy.of({ Namespace: 'team', ...policy }),
    callers.map((each) => OutsideCaller.of({ Service: 'team_api', Datacenter: 'dc1', ...each })),
  )
}

test("a namespace's wildcard is replaced by the calls that used it", () => {
  const found = suggestForTeam(
    [edge('team_shop', 'team_stock'), edge('other', 'team_stock')],
    [intentions('team_*', allow('team_*'))],
    {},
  )
  assert.deepEqual(added(found), ['team_shop>team_stock'])
  assert.equal(found.allowAll.length, 1)
})

test('audit mode yields intentions only for its own namespace, and exceptions only for lasting plaintext', () => {
  const found = suggestForTeam(
    [edge('web@dc2', 'team_api'), edge('bad', 'team_api'), edge('team_api', 'bank_db')],
    [intentions('team_api', deny('bad'))],
    { Audit: true, Exceptions: [{ Service: 'team_api', Port: 443 }] },
    [
      { Port: 80, Origin: 'joining', PortServices: ['team_api'] },
      { Port: 81, Origin: 'joining', PortServices: ['team_admin'] },
      { Port: 443, Origin: 'outside' },
      { Port: 22, Origin: 'outside', Datacenter: 'dc2' },
      { Port: 5432, Origin: 'mesh', Caller: 'web', PortServices: ['team_api'], LastMs: 30_000 },
      { Port: 9100, Origin: 'mesh', Caller: 'prometheus' },
    ],
  )
  assert.deepEqual(added(found), ['web>team_api'])
  assert.deepEqual(
    found.denied.map(({ destination }) => destination),
    ['team_api', 'bank_db'],
  )
  assert.deepEqual(
    [found.exceptions, found.unexplained, found.lasting, found.elsewhere].map((all) => all.map(({ Port }) => Port)),
    [[9100], [81], [5432], [22]],
  )
  assert.deepEqual(found.widened, [])
})

test("a call uses the intention that its Service inherits, and the Service's first entry keeps the other callers", () => {
  const services = [{ Service: 'api-v2', SharesIntentionsWith: ['api'] }]
  const entries = [intentions('api', allow('web'))]
  const covered = suggest([edge('web', 'api-v2')], entries, 'deny', { services })
  assert.deepEqual([covered.entries, covered.denied, covered.unused], [[], [], []])
  const [first] = suggest([edge('job', 'api-v2')], entries, 'allow', { services }).entries
  assert.deepEqual(
    first?.entry.Sources?.map((each) => each?.Name),
    ['web', 'job'],
  )
})

test('the callers of a metrics Service are not copied to a Service with further ports', () => {
  const services = [
    { Service: 'api', SharesIntentionsWith: ['metrics'], SharesPartlyWith: ['metrics'] },
    { Service: 'metrics', SharesIntentionsWith: ['api'] },
  ]
  const [first] = suggest([edge('web', 'api')], [intentions('metrics', allow('prometheus'))], 'allow', {
    services,
  }).entries
  assert.deepEqual(
    first?.entry.Sources?.map((each) => each?.Name),
    ['web'],
  )
})

test('an allow that only some ports of a called Service inherit is not unused', () => {
  const services = [{ Service: 'db', SharesIntentionsWith: ['shop'], SharesPartlyWith: ['shop'] }]
  assert.deepEqual(suggest([edge('web', 'db')], [intentions('shop', allow('web'))], 'deny', { services }).unused, [])
})

test('a call that passed on a partly inherited allow is not denied, and is reported if a suggestion ends that allow', () => {
  const services = [{ Service: 'db', SharesIntentionsWith: ['shop', 'pod'], SharesPartlyWith: ['shop'] }]
  const entries = [
    intentions('shop', allow('web'), allow('bad'), allow('blocked')),
    intentions('pod', deny('bad')),
    intentions('*', deny('web')),
  ]
  const edges = [edge('web', 'db'), edge('bad', 'db'), edge('job', 'db'), edge('blocked', 'db', { Denied: 1 })]
  const outcome = (policy: string) => {
    const found = suggest(edges, entries, policy, { services })
    return [added(found), ...[found.denied, found.disinherited].map((calls) => calls.map(({ caller }) => caller.name))]
  }
  assert.deepEqual(outcome('deny'), [[], ['bad', 'blocked', 'job'], []])
  assert.deepEqual(outcome('allow'), [['job>db'], ['bad', 'blocked'], ['web']])
})

test('an exception is unconfirmed if no outside caller was seen connecting to its port', () => {
  const found = suggestForTeam([], [], { Audit: true }, [
    { Port: 80, Origin: 'outside' },
    { Port: 80, Origin: 'outside', Connections: 1 },
    { Port: 81, Origin: 'outside' },
    { Port: 81, Origin: 'joining', Connections: 1 },
  ])
  assert.deepEqual(
    [found.exceptions, found.unconfirmed].map((all) => all.map(({ Port }) => Port)),
    [[80, 81], [81]],
  )
})

test('the work for a service grows in proportion to its callers', (t) => {
  const foldedNames = (count: number) => {
    const callers = Array.from({ length: count }, (_, at) => `caller${at}`)
    const entries = [intentions('auth', ...callers.slice(count / 2).map((name) => allow(name)))]
    const edges = callers.map((name) => edge(name, 'auth'))
    const { mock } = t.mock.method(String.prototype, 'toLowerCase')
    const found = suggest(edges, entries)
    const calls = mock.callCount()
    mock.restore()
    assert.equal(found.entries[0]?.entry.Sources?.length, count)
    return calls
  }
  const [few, many] = [foldedNames(10), foldedNames(100)]
  assert.ok(few > 0 && many < 12 * few, `${few} names were folded for 10 callers, and ${many} for 100`)
})
