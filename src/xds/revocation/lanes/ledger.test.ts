/**
 * Tests which lanes a change closes, on one xDS stream and after a reconnect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpPermission, Intention, IntentionPermission } from '#codec'
import { buildIntentionRules, intentionPrecedence, MIGRATION_ALIAS_DESCRIPTION } from '#mesh'
import { lookUpCaller } from './caller-table.ts'
import { type Clause, coversGrant } from './grants.ts'
import { ABANDONED_MS, DRAIN_MS } from './lane.ts'
import { freeSpareLanes, LANE_LIMITS, MAX_FOREIGN_LANES } from './lane-budget.ts'
import { laneResources } from './lane-resources.ts'
import { type LaneInputs, LaneLedger, MAX_UNROUTED_LANES } from './ledger.ts'

/**
 * @param rules - `+source` allows, `~source` allows as an alias, `-source` denies; `@dc` outranks other rules, and
 * `:/path` allows only that path
 */
function inputs(rules: string, { backend = 'a', isGraceful = false, datacenters = ['dc1', 'dc2'] } = {}): LaneInputs {
  const intentions = rules.split(' ').map((rule) => {
    const [source = '', PathPrefix] = rule.slice(1).split(':')
    const [SourceName = '', SourceDatacenter = ''] = source.split('@')
    return Intention.of({
      ...{ SourceName, SourceDatacenter, Action: rule[0] === '-' ? 'deny' : 'allow' },
      ...(PathPrefix && {
        Action: '',
        Permissions: [IntentionPermission.of({ Action: 'allow', HTTP: HttpPermission.of({ PathPrefix }) })],
      }),
      Precedence: SourceDatacenter ? 1_000 : intentionPrecedence(SourceName, /^[+-]\*/.test(rule) ? '*' : 'db'),
      Description: rule[0] === '~' ? MIGRATION_ALIAS_DESCRIPTION : '',
    })
  })
  const Rules = buildIntentionRules('mesh', intentions)
  return {
    ports: [{ name: 'port', service: 'shop_db', isL7: false, cluster: 'db', entry: {}, template: {}, backend }],
    policies: new Map([['shop_db', { intentions: { Rules, DefaultAllow: false }, isGraceful }]]),
    datacenter: 'dc1',
    known: datacenters.map((Datacenter) => ({ Datacenter, Sources: ['shop_*', 'ops_*', 'ops_cron'] })),
  }
}

function laneOf(ledger: LaneLedger, caller: string): string | null {
  const [source = '', datacenter = 'dc1'] = caller.split('@')
  return lookUpCaller(ledger.ports.get('port')!.routes, datacenter, source)
}

/** The pod serves its port as `db` and as `shop_db`, and the catalog has `services`. */
function migrating(rules: string, ...services: string[]): LaneInputs {
  const { ports, policies, ...rest } = after(rules, ...services)
  const flat = { ...ports[0]!, name: 'port', service: 'db', cluster: 'db' }
  const heirs = new Map(Object.entries({ db: 'shop_db', shop_db: 'db' }))
  return { ...rest, ports: [flat, ...ports], policies: new Map([...policies, ['db', policies.get('shop_db')!]]), heirs }
}

/** The migration has removed `db`, to which the connections are open. */
function after(rules: string, ...services: string[]): LaneInputs {
  const all = inputs(rules)
  const known = [{ Datacenter: 'dc1', Sources: ['default_*', 'shop_*', ...services] }]
  return { ...all, ports: [{ ...all.ports[0]!, name: 'qualified', cluster: 'shop_db' }], known }
}

/** The service has a flat name, as it does after a rollback. */
function flat(rules: string): LaneInputs {
  const { ports, policies, ...rest } = inputs(rules)
  return { ...rest, ports: [{ ...ports[0]!, service: 'db' }], policies: new Map([['db', policies.get('shop_db')!]]) }
}

const BOTH = migrating('+shop_web ~web +shop_job ~job')
const overHttp = (all: LaneInputs) => ({ ...all, ports: all.ports.map((port) => ({ ...port, isL7: true })) })
const graceful = (rules: string) => inputs(rules, { isGraceful: true })
const CASES: readonly (readonly [string, readonly (string | LaneInputs)[], Readonly<Record<string, string>>])[] = [
  ['a deny', ['+web +job', '+web +job +new', '+web'], { web: 'open', job: 'revoked', 'job@dc2': 'revoked' }],
  [
    'an eviction',
    ['+web +*', '-*@dc2 +web +*'],
    { web: 'open', any: 'open', 'web@dc2': 'revoked', 'any@dc2': 'revoked' },
  ],
  ['a join', [inputs('+web', { datacenters: [] }), '+web', '-*@dc2 +web'], { web: 'open', 'web@dc2': 'revoked' }],
  ['a deny beside a wildcard', ['+job -evil +*', '-job -evil +*'], { job: 'revoked', any: 'open' }],
  ['a deny in a wildcard', ['+*', '-ops_job +*'], { ops_job: 'revoked', ops_cron: 'open', shop_web: 'open' }],
  ['an exact allow', ['+*', '+shop_web +*'], { shop_web: 'open' }],
  ['a deny after an exact allow', ['+*', '+shop_web +*', '-shop_web +*'], { shop_web: 'revoked', ops_job: 'open' }],
  ['a deleted allow', ['+web +job +*', '+*', '-job +*'], { web: 'open', job: 'revoked', any: 'open' }],
  ['default-deny', ['+*', '+ops_cron +shop_* -*'], { ops_cron: 'open', shop_web: 'open', ops_job: 'revoked' }],
  ['graceful default-deny', ['+*', '-*', '-ops_cron -*'].map(graceful), { shop_web: 'draining', ops_cron: 'revoked' }],
  ['a removed alias', ['+shop_web ~web', '+shop_web'], { shop_web: 'open', web: 'open' }],
  ['a deny after a removed alias', ['+shop_web ~web', '+shop_web', '-*'], { shop_web: 'revoked', web: 'revoked' }],
  ['a deny after an alias got its main name late', ['~web', '+shop_web', '-*'], { web: 'revoked' }],
  ['a rollback', ['+web ~shop_web', '+web'].map(flat), { shop_web: 'open', web: 'open' }],
  ['a deny after a rollback', ['+web ~shop_web', '+web', '-*'].map(flat), { shop_web: 'revoked', web: 'revoked' }],
  ['a removed flat name', [BOTH, after('+shop_web +shop_job')], { web: 'open', shop_web: 'open', 'web@dc9': 'open' }],
  [
    'a deny after a migration',
    [BOTH, after('+shop_web +shop_job'), after('+shop_job')],
    { web: 'revoked', shop_web: 'revoked', job: 'open' },
  ],
  [
    'a deny of a flat name after a migration',
    [BOTH, after('+shop_web +shop_job'), after('+shop_web +shop_job -web')],
    { web: 'revoked', job: 'open' },
  ],
  [
    'a deny of one name during a migration',
    [BOTH, migrating('-shop_web ~web +shop_job ~job')],
    { web: 'revoked', job: 'open' },
  ],
  [
    'a migration that excludes a namesake',
    [migrating('+shop_web ~web', 'ops_web'), after('+shop_web', 'ops_web')],
    { web: 'draining', shop_web: 'open' },
  ],
  [
    'a migration that narrows a wildcard',
    [migrating('+shop_* ~*', 'web', 'shop_web'), after('+shop_*', 'shop_web')],
    { web: 'open', shop_web: 'open', unknown: 'draining' },
  ],
  [
    'a migration under a wildcard',
    [migrating('+* -shop_job -job', 'web'), after('+* -shop_job'), after('+* -shop_job')],
    { web: 'open', unknown: 'open' },
  ],
  [
    'a deny after a migration under a wildcard',
    [migrating('+*', 'web', 'job'), after('+*'), after('+* -shop_web -shop_unknown')],
    { web: 'revoked', job: 'open', unknown: 'revoked' },
  ],
  [
    'a deny of a namespace after a migration',
    [migrating('+*', 'web'), after('+*'), after('+* -shop_*')],
    { web: 'revoked', unknown: 'revoked' },
  ],
  [
    'a removed wildcard after a migration',
    [migrating('+*', 'web', 'shop_web'), after('+*'), after('+shop_web')],
    { web: 'revoked', shop_web: 'open' },
  ],
  [
    'a deny of a caller that a wildcard allowed beside a namesake',
    [migrating('+* +staging_web ~web'), after('+* +staging_web'), after('+* +staging_web -shop_web')],
    { web: 'revoked' },
  ],
  [
    'a deny of a caller that a wildcard allowed beside its flat name',
    [migrating('+* +web'), after('+* +web'), after('+* +web -shop_web')],
    { web: 'revoked' },
  ],
  [
    'a removed intention after a migration, which leaves a path',
    [
      migrating('+shop_web ~web +*:/public'),
      after('+shop_web +*:/public'),
      after('+shop_web +*:/public'),
      after('+*:/public'),
    ].map(overHttp),
    { web: 'revoked', unknown: 'open' },
  ],
  [
    'a migration that keeps a flat name but not its namesake',
    [migrating('+web'), after('+web', 'shop_web')],
    { web: 'draining' },
  ],
  ['a removed wildcard alias beside a namesake', ['+shop_* ~*', '+shop_* +cron'], { ops_cron: 'draining' }],
  [
    'a migration that excludes a namesake in a large mesh',
    [
      { ...BOTH, known: [{ Datacenter: 'dc1', Sources: [], Namesakes: ['ops_web', 'shop_web'] }] },
      BOTH,
      after('+shop_web +shop_job'),
    ],
    { web: 'draining', job: 'open' },
  ],
  ['a deny with an alias', ['+shop_web ~web', '-*'], { shop_web: 'revoked', web: 'revoked' }],
  [
    'a new port',
    ['+web +job', inputs('+web +job', { backend: 'b' }), inputs('+web', { backend: 'b' })],
    { web: 'open', job: 'revoked' },
  ],
]

for (const [event, steps, expected] of CASES) {
  test(`${event} affects only the lanes of callers that lose access, also if Envoy was disconnected`, () => {
    for (const reconnects of [false, true]) {
      let ledger = new LaneLedger()
      let held: (readonly [string, string | null])[] | undefined
      for (const step of steps) {
        if (reconnects)
          ledger = new LaneLedger(Object.fromEntries(ledger.lanes.map((each) => [each.name, each.version])))
        ledger.update(typeof step === 'string' ? inputs(step) : step)
        held ??= Object.keys(expected).map((caller) => [caller, laneOf(ledger, caller)])
      }
      const stateOf = (lane: string | null) => ledger.lanes.find(({ name }) => name === lane)?.record.state
      assert.deepEqual(Object.fromEntries(held!.map(([caller, lane]) => [caller, stateOf(lane)])), expected)
    }
  })
}

const selectorOf = (ledger: LaneLedger) => laneResources(ledger, new Map()).listeners[0]!

function selectedLaneOf(ledger: LaneLedger, source: string): string | null {
  const { interim, routes } = ledger.ports.get('port')!
  return lookUpCaller(interim ?? routes, 'dc1', source)
}

function warmLedger(first: LaneInputs): LaneLedger {
  const ledger = new LaneLedger()
  ledger.update(first)
  assert.equal(
    ledger.markWarm(() => false),
    false,
  )
  ledger.step(0, true)
  return ledger
}

for (const [event, first, next, caller, denied] of [
  ['new cluster settings', inputs('+web +job'), inputs('+web +job', { backend: 'b' }), 'web'],
  ['an exact allow', inputs('+*'), inputs('+shop_web +*'), 'shop_web'],
  ['a graceful default-deny', graceful('+*'), graceful('+shop_web -*'), 'shop_web', 'shop_job'],
] as const) {
  test(`after ${event}, an allowed caller keeps its lane until the next one is warm, also across a reconnect`, () => {
    for (const reconnects of [false, true]) {
      let ledger = warmLedger(first)
      const [lane, listener] = [laneOf(ledger, caller), selectorOf(ledger)]
      if (reconnects) ledger = new LaneLedger(Object.fromEntries(ledger.lanes.map((each) => [each.name, each.version])))
      for (const nowMs of [5_000, 9_000]) {
        ledger.update(next)
        assert.equal(
          ledger.markWarm(() => true),
          false,
        )
        ledger.step(nowMs, true)
        assert.equal(selectedLaneOf(ledger, caller), lane)
        assert.ok(selectorOf(ledger).filter_chains?.some(({ name }) => name === lane))
        if (denied) assert.equal(selectedLaneOf(ledger, denied), null)
        else assert.deepEqual(selectorOf(ledger), listener)
        assert.notEqual(ledger.ports.get('port')?.ackedRouting, ledger.ports.get('port')?.routing)
      }
      assert.equal(
        ledger.markWarm(() => false),
        true,
      )
      ledger.update(next)
      assert.equal(ledger.isMoving, false)
      assert.ok(![lane, null].includes(selectedLaneOf(ledger, caller)))
    }
  })
}

test('a reconnect infers the routes of as many lanes as the limits allow, but not those of oversized records', () => {
  const rules = Array.from({ length: 300 }, (_, index) => `+s${index}`).join(' ')
  const { lanes } = warmLedger(inputs(rules))
  const isMoving = (copies: number) => {
    const versions = Array.from({ length: copies }, () => lanes.map(({ version }) => version)).flat()
    const ledger = new LaneLedger(Object.fromEntries(versions.map((version, at) => [`lane:${at}:`, version])))
    ledger.update(inputs(`${rules} +*`, { datacenters: ['dc1', 'dc2', 'dc3'] }))
    return ledger.isMoving
  }
  assert.deepEqual([1, 3].map(isMoving), [true, false])
})

test('a second deny closes the connections that were opened after the first, while no new lane is ACKed', () => {
  for (const moves of [[], [inputs('+*', { backend: 'b' })]]) {
    const ledger = warmLedger(inputs('+*'))
    const backend = moves.length > 0 ? 'b' : 'a'
    const failing = (...times: number[]) => {
      for (const nowMs of times) ledger.step(nowMs, true)
      return ledger.lanes.filter(({ isFailing }) => isFailing).map(({ name }) => name)
    }
    for (const next of [...moves, inputs('-shop_job +*', { backend })]) ledger.update(next)
    const before = failing(5_000, 5_500, 6_000)
    const used = selectedLaneOf(ledger, 'shop_web')!
    ledger.update(inputs('-shop_job -shop_web +*', { backend }))
    assert.deepEqual([before.includes(used), failing(6_500).includes(used)], [false, true])
  }
})

test('narrower permissions replace the pooled connections before their lane closes, also beside another move', () => {
  const ledger = warmLedger(overHttp(inputs('+web +*')))
  ledger.update(overHttp(inputs('+web:/a +shop_job +*')))
  ledger.step(5_000, true)
  const { routing, ackedRouting } = ledger.ports.get('port')!
  assert.deepEqual([ackedRouting, ledger.lanes.some(({ isFailing }) => isFailing)], [routing, false])
})

test('callers beyond the limit share a lane that is still revocable, and old lanes are limited too', () => {
  const rules = Array.from({ length: 300 }, (_, index) => `+s${index}`)
  const ledger = new LaneLedger()
  ledger.update(inputs(rules.join(' ')))
  assert.equal(ledger.lanes.length, LANE_LIMITS.named + 2)
  const [own, shared] = [laneOf(ledger, 's0'), laneOf(ledger, 's299')]
  assert.equal(laneOf(ledger, 'other'), null)
  ledger.update(inputs(rules.slice(0, -1).join(' ')))
  const open = () => ledger.lanes.filter(({ record }) => record.state === 'open').map(({ name }) => name)
  assert.deepEqual(
    [own, shared, laneOf(ledger, 's298')].map((name) => open().includes(name!)),
    [true, false, true],
  )
  for (const backend of 'bcd') ledger.update(inputs(rules.join(' '), { backend }))
  assert.equal(open().length, LANE_LIMITS.named + 2 + MAX_UNROUTED_LANES)
})

test('lanes with an unreadable version or without a port are closed and removed, but only after an ACK', () => {
  const ledger = new LaneLedger({ 'lane:7:a': '{', 'lane:8:b': '[1]', local_app: 'hash' })
  ledger.update(inputs('+web'))
  ledger.update({ ...inputs('+web'), ports: [] })
  assert.deepEqual(ledger.step(0, false), { changed: 'nothing', nextMs: undefined })
  const failedMs = new Map<number, number>()
  for (let nowMs: number | undefined = 0; nowMs !== undefined;) {
    const result = ledger.step(nowMs, true)
    for (const { serial, isFailing } of ledger.lanes)
      if (isFailing && !failedMs.has(serial)) failedMs.set(serial, nowMs)
    if (result.changed === 'nothing') nowMs = result.nextMs
  }
  assert.deepEqual([failedMs.get(7), failedMs.get(8), ledger.lanes], [1_000, 1_000, []])
  assert.ok(failedMs.get(9)! > DRAIN_MS)
})

test('permissions count as narrowed unless they allow all that they allowed before', () => {
  const allow = (path: string, ...methods: string[]): Clause => [true, path, methods, []]
  const deny = (path: string): Clause => [false, path, [], []]
  const widenings: readonly (readonly [Clause[], Clause[]])[] = [
    [[allow('/a/b')], [allow('/a')]],
    [[allow('/a ')], [allow('/a')]],
    [[allow('/a', 'GET')], [allow('/a', 'GET', 'PUT')]],
    [[[true, '/a', [], ['jwt']], deny('/a')], [allow('/a')]],
    [
      [deny('/a'), allow('')],
      [deny('/a/b'), allow('')],
    ],
    [
      [allow('/a'), deny(''), allow('')],
      [allow('/b'), allow('/a'), deny(''), allow('')],
    ],
    [
      [deny('/a'), allow('')],
      [allow('/a'), deny('/a'), allow('')],
    ],
  ]
  for (const [narrow, wide] of widenings) {
    const results = [coversGrant(['rule', wide], ['rule', narrow]), coversGrant(['rule', narrow], ['rule', wide])]
    assert.deepEqual(results, [true, false], JSON.stringify(narrow))
  }
})

const auditing = (rules: string, audited: readonly string[]): LaneInputs => {
  const usual = inputs(rules)
  const intentions = { ...usual.policies.get('shop_db')!.intentions, IsAudited: true }
  return { ...usual, audited, policies: new Map([['shop_db', { intentions, isGraceful: false }]]) }
}

test("the end of audit mode closes a namespace's uncovered callers, and keeps the covered ones", () => {
  const ledger = new LaneLedger()
  const all = ['shop_db', 'shop_web', 'shop_job']
  ledger.update(auditing('+*', ['shop_db']))
  ledger.update(auditing('+*', all))
  const used = ['shop_web', 'shop_job', 'shop_unknown', 'ops_web'].map((caller) => laneOf(ledger, caller))
  ledger.update(auditing('+shop_web +ops_web +*', all))
  ledger.update(inputs('+shop_web +ops_web -*'))
  const states = () => used.map((name) => ledger.lanes.find((lane) => lane.name === name)?.record.state)
  assert.deepEqual(states(), ['open', 'revoked', 'draining', 'open'])
  ledger.update(inputs('+ops_web -*'))
  assert.deepEqual(states(), ['revoked', 'revoked', 'revoked', 'open'])
})

test("the end of audit mode closes foreign callers singly, and their lanes leave room for the namespace's own", () => {
  const named = (prefix: string, length: number) => Array.from({ length }, (_, index) => `${prefix}${index}`)
  const [foreign, own] = [named('ops_s', 200), named('shop_s', 80)]
  const ledger = new LaneLedger()
  ledger.update(auditing('+*', foreign.slice(0, 30)))
  ledger.update(auditing('+*', foreign))
  ledger.update(auditing('+*', [...foreign, ...own]))
  assert.equal(ledger.lanes.filter(({ record }) => /^ops_\w/.test(record.source)).length, MAX_FOREIGN_LANES.tcp)
  assert.equal(new Set(own.map((caller) => laneOf(ledger, caller))).size, own.length)
  const used = ['ops_s0', 'ops_s199', 'ops_s1', 'ops_cron@dc2'].map((caller) => laneOf(ledger, caller))
  ledger.update(inputs('+ops_s0 +ops_s199 -*'))
  assert.deepEqual(
    used.map((name) => ledger.lanes.find((lane) => lane.name === name)?.record.state),
    ['open', 'open', 'revoked', 'revoked'],
  )
})

const withPorts = ({ ports: [port], ...rest }: LaneInputs, isL7: Readonly<Record<string, boolean>>): LaneInputs => ({
  ...rest,
  ports: Object.entries(isL7).map(([name, isL7]) => ({ ...port!, name, isL7 })),
})
const numbered = (prefix: string, length: number) => Array.from({ length }, (_, index) => `${prefix}${index}`)

test('the end of audit mode closes the streams of a foreign caller singly, and HTTP ports take no TCP lanes', () => {
  const withHttp = (given: LaneInputs) => withPorts(given, { port: true, tcp: false })
  const ledger = new LaneLedger()
  const foreign = Array.from({ length: 100 }, (_, index) => `ops_s${index}`)
  ledger.update(withHttp(auditing('+*', foreign)))
  const counts = ['tcp', 'port'].map(
    (name) => ledger.lanes.filter(({ record }) => record.port === name && /^ops_\w/.test(record.source)).length,
  )
  assert.deepEqual(counts, [MAX_FOREIGN_LANES.tcp, MAX_FOREIGN_LANES.http])
  const used = ['ops_s0', 'ops_s1'].map((caller) => laneOf(ledger, caller))
  ledger.update(withHttp(auditing('+ops_s0 +*', foreign)))
  ledger.update(withHttp(inputs('+ops_s0 -*')))
  assert.deepEqual(
    used.map((name) => ledger.lanes.find((lane) => lane.name === name)?.record.state),
    ['open', 'revoked'],
  )
})

test('ports share the foreign lanes evenly', () => {
  const ledger = new LaneLedger()
  ledger.update(withPorts(auditing('+*', numbered('ops_s', 32)), { metrics: true, port: true }))
  const counts = ['metrics', 'port'].map(
    (name) => ledger.lanes.filter(({ record }) => record.port === name && /^ops_\w/.test(record.source)).length,
  )
  assert.deepEqual(counts, [MAX_FOREIGN_LANES.http / 2, MAX_FOREIGN_LANES.http / 2])
})

test('foreign lanes that outlive audit mode leave room for callers that intentions name', () => {
  const ports = { port: true, tcp: false }
  const ledger = new LaneLedger()
  ledger.update(withPorts(auditing('+*', [...numbered('ops_s', 100), ...numbered('shop_s', 16)]), ports))
  ledger.update(withPorts(inputs('+*'), ports))
  ledger.update(withPorts(inputs('+new_a +new_b +*'), ports))
  const used = ['new_a', 'new_b'].map((caller) => laneOf(ledger, caller))
  ledger.update(withPorts(inputs('+new_a -new_b +*'), ports))
  assert.deepEqual(
    used.map((name) => ledger.lanes.find((lane) => lane.name === name)?.record.state),
    ['open', 'revoked'],
  )
})

test('the lanes of a removed flat name have no deadline, until their heir is removed too', () => {
  const ledger = new LaneLedger()
  ledger.update(BOTH)
  const held = laneOf(ledger, 'web')
  const stateLater = (nowMs: number) => {
    for (const rounds of [0, 1, 2]) ledger.step(nowMs + rounds * DRAIN_MS, true)
    return ledger.lanes.find(({ name }) => name === held)?.record.state
  }
  ledger.update(after('+shop_web'))
  // A service that appears later cannot have opened a connection as `web`.
  ledger.update(after('+shop_web', 'ops_web'))
  assert.equal(stateLater(0), 'open')
  ledger.update({ ...after('+shop_web'), ports: [], policies: new Map() })
  assert.equal(stateLater(3 * DRAIN_MS), 'revoked')
})

test('a connection that opens after a migration does not answer to flat names', () => {
  const ledger = new LaneLedger()
  const held = [migrating('+*'), after('+*')].map((step) => {
    ledger.update(step)
    return lookUpCaller(ledger.ports.get('qualified')!.routes, 'dc1', 'shop_api')
  })
  ledger.update(after('+* -cron -default_*'))
  assert.deepEqual(
    held.map((name) => ledger.lanes.find((lane) => lane.name === name)?.record.state),
    ['revoked', 'open'],
  )
})

test('a reconnect drains a lane whose aliases do not fit into its version', () => {
  const step = overHttp(
    migrating(
      `+* ${numbered('+shop_s', 150)
        .map((rule) => `${rule}:/${'x'.repeat(1_000)}`)
        .join(' ')}`,
    ),
  )
  const first = new LaneLedger()
  first.update({ ...step, ports: step.ports.slice(0, 1) })
  const held = laneOf(first, 'unknown')
  const second = new LaneLedger(Object.fromEntries(first.lanes.map((each) => [each.name, each.version])))
  second.update(step)
  assert.deepEqual(
    [first, second].map(({ lanes }) => lanes.find(({ name }) => name === held)?.record.state),
    ['open', 'draining'],
  )
})

const registered = (rules: string, ...Sources: readonly string[]): LaneInputs => ({
  ...inputs(rules),
  known: [{ Datacenter: 'dc1', Sources }],
})
const reconnect = ({ lanes }: LaneLedger) =>
  new LaneLedger(Object.fromEntries(lanes.map((each) => [each.name, each.version])))
const stateOf = ({ lanes }: LaneLedger, lane: string | null) => lanes.find(({ name }) => name === lane)?.record.state
const namespaces = (prefix: string, length: number) => numbered(prefix, length).map((name) => `${name}_*`)

/** Steps and renders as a stream does, until nothing is scheduled before `untilMs`. */
function play(ledger: LaneLedger, given: LaneInputs, fromMs = 0, untilMs = Infinity): void {
  ledger.update(given)
  for (let nowMs = fromMs; nowMs < untilMs;) {
    if (ledger.markWarm(() => false)) ledger.update(given)
    const { changed, nextMs = Infinity } = ledger.step(nowMs, true)
    if (changed === 'all') ledger.update(given)
    if (changed === 'nothing') nowMs = nextMs
  }
}

test('deleted namespaces and services leave room at once, and lose their lanes later, also after a reconnect', () => {
  const ports = { port: false, admin: false, metrics: true }
  const lasting = withPorts(registered('+*', 'shop_*', 'shop_web'), ports)
  for (const reconnects of [false, true]) {
    let ledger = new LaneLedger()
    for (const round of numbered('pr', 6)) {
      const names = numbered(`${round}-`, 12).flatMap((name) => [`${name}_*`, `${name}_app`])
      ledger.update(withPorts(registered('+*', ...names), ports))
      assert.deepEqual(ledger.missing, [])
    }
    if (reconnects) ledger = reconnect(ledger)
    ledger.update(lasting)
    assert.match(laneOf(ledger, 'shop_api')!, /shop_\*/)
    play(ledger, lasting)
    const sources = ledger.lanes.flatMap(({ record }) => (record.port === 'port' ? record.source : []))
    assert.deepEqual(sources.sort(), ['*', '*', 'shop_*', 'shop_web'])
  }
})

test('the lanes of services that come and go, and of a removed datacenter, go away', () => {
  const ledger = new LaneLedger()
  ledger.update(inputs('+*'))
  for (const name of numbered('shop_pr', 60)) {
    ledger.update(registered('+*', 'shop_*', name))
    assert.ok(laneOf(ledger, name)!.includes(name))
  }
  play(ledger, registered('+*', 'shop_*', 'shop_db'))
  const left = ledger.lanes.map(({ record }) => `${record.datacenter}/${record.source}`)
  assert.deepEqual(left.sort(), ['*/*', 'dc1/*', 'dc1/shop_*', 'dc1/shop_db'])
})

test('a caller that is missing for a while keeps its lane, and a deny closes it in every phase', () => {
  const [present, absent] = [registered('+*', 'shop_*', 'ops_*'), registered('+*', 'shop_*')]
  const phases = [
    [ABANDONED_MS, 'open'],
    [2 * ABANDONED_MS, 'open'],
    [2 * ABANDONED_MS + DRAIN_MS / 2, 'draining'],
  ] as const
  for (const [untilMs, state] of phases) {
    const ledger = new LaneLedger()
    ledger.update(present)
    const held = laneOf(ledger, 'ops_cron')
    play(ledger, absent, 0, ABANDONED_MS)
    ledger.update(present)
    play(ledger, absent, ABANDONED_MS, untilMs)
    for (const each of [reconnect(ledger), ledger]) {
      each.update(absent)
      assert.equal(stateOf(each, held), state)
      each.update(registered('+* -ops_cron', 'shop_*'))
      assert.equal(stateOf(each, held), 'revoked')
    }
  }
})

test('a lane stays unless its caller is known to be gone', () => {
  const before = registered('+*', 'default_*', 'ops_*', 'ops_cron', 'web')
  const renamed = [{ Datacenter: 'dc1', Sources: ['ops_*', 'ops_job'], Renamed: ['ops_cron'] }]
  const cases: readonly (readonly [reason: string, caller: string, LaneInputs, LaneInputs])[] = [
    ['the token cannot list names', 'ops_cron', before, registered('+*')],
    ['nothing is known', 'ops_cron', before, { ...before, known: [] }],
    ['the mesh has too many services', 'ops_cron', before, registered('+*', 'ops_*')],
    ['the mesh has too many namespaces', 'ops_job', before, registered('+*', ...namespaces('a', 256))],
    ['its pod has another identity', 'ops_cron', before, { ...before, known: renamed }],
    ['it has a qualified name now', 'web', before, registered('+*', 'shop_*', 'shop_web')],
    ['its namespace may have migrated', 'api', before, registered('+*', 'shop_*')],
    ['an intention names it', 'ops_cron', before, registered('+* +ops_cron', 'shop_*', 'shop_db')],
    ['it never was registered', 'ext_job', registered('+ext_job', 'shop_*'), registered('+*', 'shop_*', 'shop_db')],
    [
      'its datacenter has published nothing',
      'ops_cron@dc2',
      inputs('+*'),
      { ...before, known: [...before.known, { Datacenter: 'dc2', Sources: [] }] },
    ],
  ]
  for (const [reason, caller, first, second] of cases) {
    const ledger = new LaneLedger()
    ledger.update(first)
    const held = laneOf(ledger, caller)
    play(ledger, second)
    assert.equal(stateOf(ledger, held), 'open', reason)
  }
})

test('too many spare lanes close nothing, but are reported until they have gone', () => {
  const ledger = new LaneLedger()
  for (const round of numbered('pr', 10)) ledger.update(registered('+*', ...namespaces(`${round}-`, 50)))
  const lasting = registered('+*', 'shop_*')
  ledger.markWarm(() => false)
  ledger.update(lasting)
  const open = ledger.lanes.filter(({ record }) => record.state === 'open')
  assert.equal(open.length, 2 + LANE_LIMITS.namespace + freeSpareLanes(LANE_LIMITS.namespace))
  assert.deepEqual(ledger.missing, ['dc1/shop_*'])
  assert.ok(ledger.isAtRest, 'neither prevents a render record')
  play(ledger, lasting)
  assert.deepEqual([ledger.missing, ledger.lanes.length], [[], 3])
})

test('pods that have left in audit mode make room for other foreign callers', () => {
  const ledger = new LaneLedger()
  ledger.update(auditing('+*', numbered('ops_old', MAX_FOREIGN_LANES.tcp)))
  ledger.update(auditing('+*', ['ops_new']))
  assert.match(laneOf(ledger, 'ops_new')!, /ops_new/)
})

test('lanes depend on the names in the catalog only with a wildcard allow, a migration or a closing lane', () => {
  const reads = (...steps: (string | LaneInputs)[]) => {
    const ledger = new LaneLedger()
    for (const step of steps) ledger.update(typeof step === 'string' ? inputs(step) : step)
    return ledger.readsCallerNames
  }
  assert.equal(reads('+ops_cron -shop_* -*'), false)
  for (const rules of ['+*', '+absent_*', '+*@dc2', '+shop_web ~web']) assert.ok(reads(rules), rules)
  assert.ok(reads('+*', '+ops_cron'))
  assert.ok(reads(BOTH, after('+shop_web +shop_job')))
})
