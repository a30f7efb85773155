/**
 * Tests the order of responses on a delta xDS stream. A simulated Envoy checks that no resource ever has a dangling
 * reference.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, seededRandom } from '#base'
import { connectorName } from '../caller-ip.ts'
import type { ResourceKind } from '../resources/kinds.ts'
import { DeltaStream } from './delta-stream.ts'
import { CHILD_RESOURCE_KIND } from './encoder.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import { PENDING_ENDPOINTS_WAIT_MS } from './resource-offers.ts'
import { DENY_PRIORITY_MS, ResponsePacer } from './response-pacer.ts'
import { SEND_BUDGET_BYTES, SEND_PERMIT_MS, SendBudget } from './send-budget.ts'
import type { DeltaRequest, DeltaResponse, EncodedResource, EncodedResources, ResourceFallbackPolicy } from './types.ts'
import { CDS_ACK_WAIT_MS, CLUSTER_WARMING_TIMEOUT_MS, LARGE_RESPONSE_BYTES } from './update-holds.ts'

const KINDS: readonly ResourceKind[] = ['secrets', 'clusters', 'endpoints', 'listeners', 'routes']

/**
 * Builds resources from `name:version`. `>` precedes a listener's RDS routes and `@` the clusters that it references. A
 * leading `!` marks a resource that enforces intentions.
 */
function resources(told: Readonly<Partial<Record<ResourceKind, readonly string[]>>>): EncodedResources {
  const of = (kind: ResourceKind) =>
    new Map(
      (told[kind] ?? []).map((text) => {
        const [head = '', ...clusters] = text.replace('!', '').split('@')
        const [own = '', ...children] = head.split('>')
        const [name = '', version = '1'] = own.split(':')
        const below = kind === 'clusters' && clusters.length === 0 && !name.startsWith('dns') ? [name] : children
        return [
          name,
          {
            name,
            version,
            bytes: new Uint8Array(name.endsWith('large') ? LARGE_RESPONSE_BYTES + 1 : 0),
            children: below,
            clusters,
            enforces: text.startsWith('!'),
          },
        ] as const
      }),
    )
  const [secrets, clusters, endpoints, listeners, routes] = KINDS.map(of)
  return {
    secrets: secrets!,
    clusters: clusters!,
    endpoints: endpoints!,
    listeners: listeners!,
    routes: routes!,
    extensionConfigs: of('extensionConfigs'),
  }
}

const KEEPING: ResourceFallbackPolicy = { ...FAIL_CLOSED_POLICY, failsClosed: () => false }

const asks = (kind: ResourceKind, change: Partial<DeltaRequest> = {}): DeltaRequest => ({
  kind,
  subscribe: [],
  unsubscribe: [],
  initialVersions: {},
  responseNonce: '',
  errorDetail: undefined,
  ...change,
})
/** Formats responses as `kind +name:version -name`. */
const said = (responses: readonly DeltaResponse[]) =>
  responses.map(({ kind, resources: added, removed }) =>
    [kind, ...added.map(({ name, version }) => `+${name}:${version}`), ...removed.map((name) => `-${name}`)].join(' '),
  )

/** Drains the stream, ACKing every response immediately. */
function taking(stream: DeltaStream): string[] {
  const all: string[] = []
  for (let responses = stream.next(); responses.length > 0; responses = stream.next()) {
    all.push(...said(responses))
    for (const { kind, nonce } of responses) stream.request(asks(kind, { responseNonce: nonce }))
  }
  return all
}

test('initial responses follow the subscriptions, and resources that reference clusters wait for their ACK', () => {
  const stream = new DeltaStream()
  stream.request(asks('clusters'))
  assert.deepEqual(stream.next(), [], 'nothing is known yet')
  stream.update(resources({ clusters: ['api'], endpoints: ['api'], listeners: ['in>r@api'], routes: ['r'] }))
  const [clusters] = stream.next()
  assert.deepEqual(said([clusters!]), ['clusters +api:1'])
  assert.equal(clusters!.nonce, '00000001')
  stream.request(asks('endpoints', { subscribe: ['api'] }))
  stream.request(asks('listeners'))
  assert.deepEqual(said(stream.next()), ['endpoints +api:1'])
  assert.deepEqual(said(stream.next()), [])
  stream.request(asks('clusters', { responseNonce: '00000001' }))
  assert.deepEqual(said(stream.next()), [], 'the endpoints are not ACKed yet')
  stream.request(asks('endpoints', { responseNonce: '00000002' }))
  assert.deepEqual(said(stream.next()), ['listeners +in:1'])
  stream.request(asks('routes', { subscribe: ['r'] }))
  assert.deepEqual(said(stream.next()), ['routes +r:1'])
})

test('a starting Envoy gets all its listeners in one response, even if a cluster never warms', () => {
  const stream = new DeltaStream()
  stream.update(resources({ clusters: ['api'], endpoints: ['api'], listeners: ['!in', 'out@api'] }))
  for (const kind of ['clusters', 'listeners'] as const) stream.request(asks(kind))
  assert.deepEqual(said(stream.next()), ['clusters +api:1'])
  assert.deepEqual(said(stream.next(CDS_ACK_WAIT_MS)), [])
  assert.equal(stream.wakeMs, CLUSTER_WARMING_TIMEOUT_MS)
  assert.deepEqual(said(stream.next(CLUSTER_WARMING_TIMEOUT_MS)), ['listeners +in:1 +out:1'])
})

test('a resource is removed after all resources that referenced it', () => {
  const stream = new DeltaStream()
  for (const kind of ['clusters', 'listeners'] as const) stream.request(asks(kind))
  stream.request(asks('endpoints', { subscribe: ['old'] }))
  stream.update(resources({ clusters: ['old'], endpoints: ['old'], listeners: ['a@old'] }))
  taking(stream)
  stream.update(resources({ clusters: ['new'], endpoints: ['new'], listeners: ['b@new'] }))
  assert.deepEqual(taking(stream), ['clusters +new:1', 'listeners +b:1 -a', 'endpoints -old', 'clusters -old'])
})

test('resending a cluster resends its endpoints, and resending a listener resends its routes', () => {
  const stream = new DeltaStream()
  for (const kind of ['clusters', 'listeners'] as const) stream.request(asks(kind))
  for (const kind of ['endpoints', 'routes'] as const) stream.request(asks(kind, { subscribe: ['x'] }))
  stream.update(resources({ clusters: ['x'], endpoints: ['x'], listeners: ['in>x'], routes: ['x'] }))
  taking(stream)
  stream.update(resources({ clusters: ['x:2'], endpoints: ['x'], listeners: ['in>x'], routes: ['x'] }))
  assert.deepEqual(taking(stream), ['clusters +x:2', 'endpoints +x:1'])
  stream.update(resources({ clusters: ['x:2'], endpoints: ['x'], listeners: ['in:2>x'], routes: ['x'] }))
  assert.deepEqual(taking(stream), ['listeners +in:2', 'routes +x:1'])
})

/** Drains the stream, NACKing every response that contains one of the `wrong` resources (`name:version`). */
function telling(stream: DeltaStream, wrong: readonly string[]) {
  const answers: string[] = []
  const refusals: string[] = []
  for (let responses = stream.next(); responses.length > 0; responses = stream.next()) {
    answers.push(...said(responses))
    for (const { kind, nonce, resources: added } of responses) {
      const isWrong = added.some(({ name, version }) => wrong.includes(`${name}:${version}`))
      const refusal = stream.request(asks(kind, { responseNonce: nonce, errorDetail: isWrong ? 'bad' : undefined }))
      if (refusal) refusals.push(`${refusal.kind} ${refusal.names.join(' ')}: ${refusal.reason}`)
    }
  }
  return { answers, refusals }
}

test('bisection isolates a NACKed resource and delivers the others; it is not resent until it changes', () => {
  const stream = new DeltaStream()
  stream.request(asks('clusters'))
  stream.update(resources({ clusters: ['a', 'b', 'c', 'd'] }))
  assert.deepEqual(telling(stream, ['c:1']), {
    answers: [
      'clusters +a:1 +b:1 +c:1 +d:1',
      'clusters +a:1 +b:1',
      'clusters +c:1 +d:1',
      'clusters +c:1',
      'clusters +d:1',
    ],
    refusals: ['clusters c: bad'],
  })
  assert.deepEqual(stream.nacks, [{ kind: 'clusters', names: ['c'], reason: 'bad' }])
  stream.update(resources({ clusters: ['a:2', 'b', 'c', 'd'] }))
  assert.deepEqual(taking(stream), ['clusters +a:2'])
  stream.update(resources({ clusters: ['a:2', 'b', 'c:2', 'd'] }))
  assert.deepEqual(taking(stream), ['clusters +c:2'])
  assert.deepEqual(stream.nacks, [])
})

test('a NACKed listener is replaced by its fallback, or else removed together with its previous version', () => {
  const stream = new DeltaStream()
  stream.request(asks('listeners'))
  stream.update(resources({ listeners: ['in', 'out'] }))
  taking(stream)
  const changed = resources({ listeners: ['in:2', 'out'] })
  stream.update(changed)
  assert.deepEqual(said(stream.next()), ['listeners +in:2'])
  stream.request(asks('listeners', { responseNonce: '00000002', errorDetail: 'bad' }))
  stream.update(changed, resources({ listeners: ['in:3', 'out:3'] }))
  assert.deepEqual(telling(stream, ['in:3']), {
    answers: ['listeners +in:3', 'listeners -in'],
    refusals: ['listeners in: bad'],
  })
  assert.deepEqual(telling(stream, []).answers, [])
})

test('NACKed resources are resent on retry(), and Envoy keeps its current versions until then', () => {
  const stream = new DeltaStream()
  for (const kind of ['clusters', 'listeners'] as const) stream.request(asks(kind))
  stream.update(resources({ clusters: ['a'], listeners: ['in', 'out'] }), resources({ listeners: ['in:2'] }))
  assert.deepEqual(telling(stream, ['a:1', 'in:1']).refusals, ['clusters a: bad', 'listeners in: bad'])
  assert.deepEqual(taking(stream), [])
  stream.retry()
  assert.deepEqual(telling(stream, ['in:1']), {
    answers: ['clusters +a:1', 'listeners +in:1', 'listeners +in:2'],
    refusals: [],
  })
  assert.deepEqual(
    stream.nacks,
    [{ kind: 'listeners', names: ['in'], reason: 'bad' }],
    'a repeated NACK is not reported again, but stays listed',
  )
  stream.retry()
  assert.deepEqual(taking(stream), ['listeners +in:1'])
  assert.deepEqual(stream.nacks, [])
})

test('a listener that enforces no intentions keeps its last good version after a NACK', () => {
  const stream = new DeltaStream()
  stream.request(asks('listeners'))
  stream.update(resources({ listeners: ['in'] }), undefined, KEEPING)
  taking(stream)
  stream.update(resources({ listeners: ['in:2'] }), undefined, KEEPING)
  assert.deepEqual(telling(stream, ['in:2']), { answers: ['listeners +in:2'], refusals: ['listeners in: bad'] })
})

test('a removal is resent if its response was NACKed', () => {
  const stream = new DeltaStream()
  stream.request(asks('listeners'))
  stream.update(resources({ listeners: ['old', 'stays'] }))
  taking(stream)
  stream.update(resources({ listeners: ['new', 'stays'] }))
  assert.deepEqual(telling(stream, ['new:1']).answers, ['listeners +new:1 -old', 'listeners -new -old'])
})

test('a reconnecting Envoy gets only the changes, and an Envoy without resources gets an empty response', () => {
  const back = new DeltaStream()
  back.request(asks('clusters', { initialVersions: { a: '1', b: '1', gone: '1' } }))
  back.update(resources({ clusters: ['a', 'b:2'] }))
  assert.deepEqual(taking(back), ['clusters +b:2', 'clusters -gone'])
  const empty = new DeltaStream()
  empty.request(asks('clusters'))
  empty.update(resources({}))
  assert.deepEqual(taking(empty), ['clusters'])
})

test('a resource is resent on resubscription, and never sent without a subscription', () => {
  const stream = new DeltaStream()
  stream.request(asks('secrets', { subscribe: ['leaf'] }))
  stream.update(resources({ secrets: ['leaf', 'other'] }))
  assert.deepEqual(taking(stream), ['secrets +leaf:1'])
  stream.request(asks('secrets', { unsubscribe: ['leaf'] }))
  assert.deepEqual(taking(stream), [])
  stream.request(asks('secrets', { subscribe: ['leaf'] }))
  assert.deepEqual(taking(stream), ['secrets +leaf:1'])
})

type Told = Parameters<typeof resources>[0]

/** A stream whose Envoy has ACKed some resources, and subscribes to all their endpoints and routes. */
function started(told: Told, treatment?: ResourceFallbackPolicy): DeltaStream {
  const stream = new DeltaStream()
  const all = resources(told)
  for (const kind of ['clusters', 'listeners'] as const) stream.request(asks(kind))
  for (const kind of ['endpoints', 'routes'] as const) {
    if (all[kind].size > 0) stream.request(asks(kind, { subscribe: [...all[kind].keys()] }))
  }
  stream.update(all, undefined, treatment)
  taking(stream)
  return stream
}

/** The responses at `nowMs`. Envoy ACKs all except clusters, as it does while a cluster warms. */
function whileWarming(stream: DeltaStream, nowMs: number): string[] {
  const responses = stream.next(nowMs)
  for (const { kind, nonce } of responses) if (kind !== 'clusters') stream.request(asks(kind, { responseNonce: nonce }))
  return responses.length === 0 ? [] : [...said(responses), ...whileWarming(stream, nowMs)]
}

test('intentions do not wait for unrelated clusters, and wait only briefly for clusters that they reference', () => {
  const stream = started({ clusters: ['app'], listeners: ['!in@app', '!gateway@app', 'out@app'] })
  stream.update(resources({ clusters: ['app', 'dns'], listeners: ['!in:2@app', '!gateway:2@dns', 'out:2@dns'] }))
  assert.deepEqual(whileWarming(stream, 0), ['clusters +dns:1', 'listeners +in:2'])
  assert.equal(stream.isAcked('listeners', 'in'), false)
  assert.equal(stream.wakeMs, CDS_ACK_WAIT_MS)
  assert.deepEqual(whileWarming(stream, CDS_ACK_WAIT_MS), ['listeners +gateway:2'])
  assert.equal(stream.isAcked('listeners', 'in'), true)
  assert.equal(stream.wakeMs, CLUSTER_WARMING_TIMEOUT_MS)
  assert.deepEqual(whileWarming(stream, CLUSTER_WARMING_TIMEOUT_MS), ['listeners +out:2'])
})

test('other clusters and routes are still updated while a new version of a DNS cluster warms', () => {
  const stream = started({ clusters: ['dns', 'api'], routes: ['shared@dns'] })
  stream.update(resources({ clusters: ['dns:2', 'api'], routes: ['shared@dns'] }))
  assert.deepEqual(whileWarming(stream, 0), ['clusters +dns:2'])
  stream.update(resources({ clusters: ['dns:2', 'api:2'], routes: ['shared:2@dns'] }))
  assert.deepEqual(whileWarming(stream, 1), [])
  assert.deepEqual(whileWarming(stream, CDS_ACK_WAIT_MS), ['clusters +api:2', 'routes +shared:2'])
})

test('intentions do not wait for the ACK of other listeners and routes', () => {
  const stream = started({ listeners: ['!in>rules', 'out'], routes: ['!rules', 'api'] })
  stream.update(resources({ listeners: ['!in>rules', 'out:2'], routes: ['!rules', 'api:2'] }))
  assert.deepEqual(said(stream.next()), ['listeners +out:2', 'routes +api:2'])
  stream.update(resources({ listeners: ['!in:2>rules', 'out:3'], routes: ['!rules:2', 'api:3'] }))
  assert.deepEqual(said(stream.next()), ['listeners +in:2', 'routes +rules:2'])
})

test('a cluster that never finishes warming is removed without its ACK', () => {
  const stream = started({})
  stream.update(resources({ clusters: ['dns'] }))
  whileWarming(stream, 0)
  stream.update(resources({}))
  assert.deepEqual(whileWarming(stream, CDS_ACK_WAIT_MS), [])
  assert.deepEqual(whileWarming(stream, CLUSTER_WARMING_TIMEOUT_MS), ['clusters -dns'])
})

test('a subscription to a removed resource gets one response, even while clusters are not ACKed', () => {
  const stream = started({})
  stream.update(resources({ clusters: ['brief'], endpoints: ['brief'] }))
  whileWarming(stream, 0)
  stream.update(resources({}))
  for (const kind of ['endpoints', 'routes', 'secrets'] as const) stream.request(asks(kind, { subscribe: ['brief'] }))
  assert.deepEqual(whileWarming(stream, 0), ['secrets -brief', 'endpoints -brief', 'routes -brief'])
})

test('an aggregate cluster replaces a working cluster only after its members are warm', () => {
  const stream = started({ clusters: ['api'], endpoints: ['api'] })
  stream.update(resources({ clusters: ['first', 'api:2@first'], endpoints: ['first'] }))
  const [members] = stream.next()
  assert.deepEqual(said([members!]), ['clusters +first:1'])
  stream.request(asks('endpoints', { subscribe: ['first'] }))
  assert.deepEqual(whileWarming(stream, CDS_ACK_WAIT_MS), ['endpoints +first:1'])
  stream.request(asks('clusters', { responseNonce: members!.nonce }))
  assert.deepEqual(taking(stream), ['clusters +api:2', 'endpoints -api'])
})

test('pending endpoints never replace known ones, and a new Envoy gets an empty assignment after a timeout', () => {
  const treatment = { ...FAIL_CLOSED_POLICY, pending: new Set(['far']) }
  const placeholders = resources({ clusters: ['far:none'], endpoints: ['far:none'] })
  const back = new DeltaStream()
  back.request(asks('clusters', { initialVersions: { far: '1' } }))
  back.request(asks('endpoints', { subscribe: ['far'], initialVersions: { far: '1' } }))
  const staying = started({ clusters: ['far'], endpoints: ['far'] })
  for (const stream of [back, staying]) {
    stream.update(placeholders, undefined, treatment)
    assert.deepEqual([...stream.next(0), ...stream.next(10 * PENDING_ENDPOINTS_WAIT_MS)], [])
    stream.update(resources({ clusters: ['far'], endpoints: ['far:2'] }))
    assert.deepEqual(taking(stream), ['endpoints +far:2'])
  }
  const fresh = started({})
  fresh.update(placeholders, undefined, treatment)
  assert.deepEqual(whileWarming(fresh, 0), ['clusters +far:none'])
  fresh.request(asks('endpoints', { subscribe: ['far'] }))
  assert.deepEqual(whileWarming(fresh, 0), [])
  assert.deepEqual(whileWarming(fresh, PENDING_ENDPOINTS_WAIT_MS), ['endpoints +far:none'])
})

test('the last good version of a listener keeps its cluster until it is replaced', () => {
  const stream = started({ clusters: ['old'], endpoints: ['old'], listeners: ['out@old'] }, KEEPING)
  stream.update(resources({ clusters: ['new'], listeners: ['out:2@new'] }), undefined, KEEPING)
  assert.deepEqual(telling(stream, ['out:2']).answers, ['clusters +new:1', 'listeners +out:2'])
  stream.retry()
  assert.equal(stream.nacks.length, 1, 'it is reported until Envoy accepts it')
  assert.deepEqual(taking(stream), ['listeners +out:2', 'endpoints -old', 'clusters -old'])
})

/** A stream whose Envoy already has the listener `out` and the cluster `old` from another server. */
function reconnected(): DeltaStream {
  const stream = new DeltaStream()
  stream.request(asks('clusters', { initialVersions: { old: '1', unused: '1' } }))
  stream.request(asks('endpoints', { subscribe: ['old'], initialVersions: { old: '1' } }))
  stream.request(asks('listeners', { initialVersions: { in: '1', out: '1' } }))
  return stream
}

test('a last good version from an earlier stream keeps its clusters, and an inbound one is removed', () => {
  const changed = resources({ listeners: ['!in:2', 'out:2'] })
  const treatment: ResourceFallbackPolicy = { ...FAIL_CLOSED_POLICY, failsClosed: (_, { enforces }) => enforces }
  const removals = (stream: DeltaStream) => {
    stream.update(changed, undefined, treatment)
    return telling(stream, ['in:2', 'out:2']).answers.flatMap((each) => each.match(/-\w+/g) ?? [])
  }
  const unknown = reconnected()
  assert.deepEqual([...new Set(removals(unknown))], ['-in'])
  unknown.retry()
  assert.deepEqual(taking(unknown).slice(-2), ['endpoints -old', 'clusters -old -unused'])

  const known = reconnected()
  const same = resources({ clusters: ['old', 'unused'], endpoints: ['old'], listeners: ['!in', 'out@old'] })
  known.update(same, undefined, treatment)
  assert.deepEqual(taking(known), [])
  assert.deepEqual([...new Set(removals(known))], ['-in', '-unused'])
})

test('the placeholder for an invalid upstream neither replaces a listener nor delays intentions', () => {
  const stream = reconnected()
  const placeholders = resources({ clusters: ['invalid'], listeners: ['!in:2', 'out:2@invalid', 'new@invalid'] })
  stream.update(placeholders, undefined, { ...FAIL_CLOSED_POLICY, pending: new Set(['out', 'new']) })
  assert.deepEqual(taking(stream), ['clusters +invalid:1', 'listeners +in:2', 'listeners +new:1'])
})

/** A simulated Envoy that ACKs responses after arbitrary delays and subscribes to the children of its resources. */
class SmallEnvoy {
  readonly has = new Map<ResourceKind, Map<string, EncodedResource>>(KINDS.map((kind) => [kind, new Map()]))
  readonly #asked = new Map<ResourceKind, Set<string>>()
  readonly #waiting: DeltaResponse[] = []
  readonly #stream: DeltaStream

  constructor(stream: DeltaStream) {
    this.#stream = stream
    for (const kind of ['clusters', 'listeners'] as const) stream.request(asks(kind))
  }

  hear(responses: readonly DeltaResponse[]): void {
    this.#waiting.push(...responses)
  }

  /**
   * Applies and ACKs the oldest response.
   * @returns whether there was a response
   */
  take(): boolean {
    const response = this.#waiting.shift()
    if (!response) return false
    const { kind, nonce, resources: added, removed } = response
    const own = this.has.get(kind)!
    const asked = this.#asked.get(kind)
    // A resource that was just unsubscribed may still be in flight.
    for (const each of added) if (asked?.has(each.name) ?? kind in CHILD_RESOURCE_KIND) own.set(each.name, each)
    for (const name of removed) own.delete(name)
    this.#stream.request(asks(kind, { responseNonce: nonce }))
    const childKind = CHILD_RESOURCE_KIND[kind]
    if (childKind) this.#askFor(childKind, new Set([...own.values()].flatMap(({ children }) => children)))
    return true
  }

  #askFor(kind: ResourceKind, wanted: ReadonlySet<string>): void {
    const asked = this.#asked.get(kind) ?? new Set()
    const subscribe = [...wanted].filter((name) => !asked.has(name))
    const unsubscribe = [...asked].filter((name) => !wanted.has(name))
    this.#asked.set(kind, new Set(wanted))
    for (const name of unsubscribe) this.has.get(kind)?.delete(name)
    if (subscribe.length + unsubscribe.length > 0) this.#stream.request(asks(kind, { subscribe, unsubscribe }))
  }
}

test('under random updates a listener never references a missing cluster, and Envoy converges', () => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = seededRandom(seed)
    const stream = new DeltaStream()
    const envoy = new SmallEnvoy(stream)
    const some = () => ['a', 'b', 'c', 'd'].filter(() => random.int(2) === 0)
    let wanted = resources({})
    for (let step = 0; step < 40; step++) {
      if (random.int(4) === 0) {
        const version = () => 1 + random.int(3)
        const services = some()
        // Each listener references the cluster and the route of the same name.
        wanted = resources({
          clusters: services.map((name) => `${name}:${version()}`),
          endpoints: services.map((name) => `${name}:${version()}`),
          listeners: services.map((name) => `${name}:${version()}>${name}@${name}`),
          routes: services.map((name) => `${name}:${version()}`),
        })
        stream.update(wanted)
      }
      envoy.hear(stream.next())
      if (random.int(3) > 0) envoy.take()
      const clusters = envoy.has.get('clusters')!
      for (const name of envoy.has.get('listeners')!.keys()) assert.ok(clusters.has(name), `seed ${seed}: ${name}`)
    }
    do envoy.hear(stream.next())
    while (envoy.take())
    for (const kind of KINDS) {
      const versions = (all: ReadonlyMap<string, EncodedResource>) =>
        [...all.values()].map(({ name, version }) => `${name}:${version}`).sort()
      assert.deepEqual(versions(envoy.has.get(kind)!), versions(wanted[kind]), `seed ${seed}: ${kind}`)
    }
  }
})

test('an ECDS update waits for its new cluster, and the old cluster is removed after its ACK', () => {
  const stream = new DeltaStream()
  stream.request(asks('clusters', { initialVersions: { dns1: '1' } }))
  stream.request(asks('extensionConfigs', { subscribe: ['tcp'], initialVersions: { tcp: '1' } }))
  stream.update(resources({ clusters: ['dns1'], extensionConfigs: ['tcp@dns1'] }))
  assert.deepEqual(taking(stream), [])
  stream.update(resources({ clusters: ['dns2'], extensionConfigs: ['tcp:2@dns2'] }))
  const [first, ...others] = stream.next()
  assert.deepEqual(said([first!, ...others]), ['clusters +dns2:1'])
  stream.request(asks('clusters', { responseNonce: first!.nonce }))
  assert.deepEqual(taking(stream), ['extensionConfigs +tcp:2', 'clusters -dns1'])
})

test('a rejected ECDS resource is removed if it enforces intentions, and otherwise keeps its cluster', () => {
  for (const [mark, expected] of [
    ['!', ['extensionConfigs -filter', 'clusters -dns']],
    ['', []],
  ] as const) {
    const stream = new DeltaStream()
    stream.request(asks('clusters'))
    stream.request(asks('extensionConfigs', { subscribe: ['filter'] }))
    stream.update(resources({ clusters: ['dns'], extensionConfigs: [`${mark}filter@dns`] }))
    taking(stream)
    stream.update(resources({ extensionConfigs: [`${mark}filter:2`] }))
    stream.request(asks('extensionConfigs', { responseNonce: stream.next()[0]!.nonce, errorDetail: 'invalid' }))
    assert.deepEqual(taking(stream), expected)
    stream.retry()
    assert.equal(taking(stream)[0], 'extensionConfigs +filter:2')
  }
})

test('a rejected address table is removed, whereas a replaced one stays, and is updated before its listener', () => {
  const withTable = (table: string, listener: string): EncodedResources => {
    const all = resources({ listeners: [listener], extensionConfigs: [table] })
    return { ...all, listeners: new Map([['out', { ...all.listeners.get('out')!, extensionConfigs: ['addresses~'] }]]) }
  }
  const stream = new DeltaStream()
  for (const kind of ['clusters', 'endpoints', 'listeners'] as const) stream.request(asks(kind))
  stream.request(asks('extensionConfigs', { subscribe: ['addresses~'] }))
  stream.update(withTable('addresses~', 'out'))
  taking(stream)
  stream.update(withTable('addresses~0', 'out:2'))
  assert.deepEqual(taking(stream), ['listeners +out:2'])
  const last = withTable('addresses~:2', 'out:3')
  stream.update(last)
  assert.deepEqual(taking(stream), ['extensionConfigs +addresses~:2', 'listeners +out:3'])
  const { extensionConfigs } = resources({ extensionConfigs: ['addresses~:3'] })
  const sent = stream.replaceEndpoints({ ...last, extensionConfigs }, FAIL_CLOSED_POLICY, 0) ?? []
  assert.deepEqual(said(sent), ['extensionConfigs +addresses~:3'])
  stream.request(asks('extensionConfigs', { responseNonce: sent[0]!.nonce, errorDetail: 'invalid' }))
  assert.deepEqual(taking(stream), ['extensionConfigs -addresses~'])
  stream.retry()
  assert.deepEqual(taking(stream), ['extensionConfigs +addresses~:3'])
})

test('a reconnecting Envoy keeps an address table that this server does not render', () => {
  const stream = new DeltaStream()
  stream.request(asks('extensionConfigs', { subscribe: ['addresses~'], initialVersions: { 'addresses~': '1' } }))
  stream.update(resources({}))
  assert.deepEqual(taking(stream), [])
})

test('a chain history outlasts a version without one, but not its listener', () => {
  const stream = new DeltaStream()
  stream.request(asks('listeners', { initialVersions: { in: '1~a' } }))
  const historyAfter = (...listeners: string[]) => {
    stream.update(resources({ listeners }))
    taking(stream)
    return stream.listenerVersions.get('in')
  }
  assert.deepEqual(
    ['in:2', 'in:3~b', 'in:4', 'other'].map((each) => historyAfter(each)),
    ['1~a', '3~b', '3~b', undefined],
  )
  assert.equal(stream.clientBytes, 0)
})

test('a listener with a chain history has only one version in flight, and holds back no other listener', () => {
  const stream = new DeltaStream()
  stream.request(asks('listeners', { initialVersions: { in: '1~a', other: '1~a' } }))
  stream.update(resources({ listeners: ['!in:2~b', '!other:1~a'] }))
  const [first] = stream.next()
  stream.update(resources({ listeners: ['!in:3~c', '!other:2~b'] }))
  assert.deepEqual(said(stream.next()), ['listeners +other:2~b'])
  stream.request(asks('listeners', { responseNonce: first!.nonce }))
  assert.deepEqual(said(stream.next()), ['listeners +in:3~c'])
})

test('intentions and trust do not count as ACKed while listeners are withheld', () => {
  const stream = new DeltaStream()
  stream.request(asks('listeners', { initialVersions: { in: '1' } }))
  stream.request(asks('routes', { subscribe: ['checks'], initialVersions: { checks: '1' } }))
  stream.update(resources({ listeners: ['!in:2'], routes: ['!checks'] }))
  for (const holds of [true, false]) {
    stream.holdsListeners = holds
    taking(stream)
    assert.deepEqual([stream.isAcked('routes', 'checks'), stream.hasAckedTrust], [!holds, !holds])
  }
})

test('a reconnecting Envoy keeps a removed cluster until it has reported the routes that may use it', () => {
  const stream = new DeltaStream()
  stream.update(resources({ clusters: ['dns'], routes: ['api:2@dns'] }))
  stream.request(asks('clusters', { initialVersions: { dns: '1', old: '1' } }))
  assert.deepEqual(taking(stream), [])
  stream.request(asks('routes', { subscribe: ['api'], initialVersions: { api: '1' } }))
  assert.deepEqual(taking(stream), ['routes +api:2', 'clusters -old'])
})

test('denies and endpoints overtake large responses, which wait for the budget and skip outdated versions', () => {
  const version = (at: number): Told => ({
    clusters: ['api', `dns-large:${at}`, `dns-lane-${at}`],
    endpoints: [`api:${at}`],
    listeners: [`large:${at}`, `!in:${at}@dns-lane-${at}`],
    routes: [`api:${at}@dns-large`],
  })
  const [stream, clock] = [started(version(1)), new ManualClock()]
  const budget = new SendBudget(clock)
  const pacer = new ResponsePacer(stream, (bytes) => budget.request('pod', bytes, () => {}))
  const drain = (): string[] => {
    const responses = pacer.next(clock.nowMs())
    pacer.written()
    for (const { kind, nonce } of responses) stream.request(asks(kind, { responseNonce: nonce }))
    return responses.length === 0 ? [] : [...said(responses), ...drain()]
  }
  budget.request('stalled', SEND_BUDGET_BYTES, () => {})
  for (const at of [2, 3]) {
    stream.update(resources(version(at)))
    assert.equal(stream.hasStaleIntentions, true)
    assert.deepEqual(drain(), [`clusters +dns-lane-${at}:1`, `endpoints +api:${at}`, `listeners +in:${at}`])
    assert.deepEqual(
      [stream.isAcked('listeners', 'in'), stream.hasStaleIntentions, stream.hasAckedTrust],
      [true, false, false],
    )
  }
  clock.advance(SEND_PERMIT_MS)
  assert.deepEqual([pacer.next(clock.nowMs(), () => true), stream.wakeMs], [[], clock.nowMs() + DENY_PRIORITY_MS])
  assert.deepEqual(drain(), [
    'clusters +dns-large:3',
    'listeners +large:3',
    'routes +api:3',
    'clusters -dns-lane-1 -dns-lane-2',
  ])
})

test('trust is not applied while a large CDS response waits, even behind the ACK of a small one', () => {
  const version = (at: number): Told => ({
    clusters: [`dns-large:${at}`, `dns-lane:${at}`],
    listeners: ['!in@dns-lane'],
  })
  const [stream, clock] = [started(version(1)), new ManualClock()]
  const budget = new SendBudget(clock)
  const pacer = new ResponsePacer(stream, (bytes) => budget.request('pod', bytes, () => {}))
  const next = () => [said(pacer.next(clock.nowMs())), pacer.hasAckedTrust]
  budget.request('stalled', SEND_BUDGET_BYTES, () => {})
  stream.update(resources(version(2)))
  assert.deepEqual(next(), [['clusters +dns-lane:2'], false])
  assert.deepEqual(next(), [[], false])
  clock.advance(SEND_PERMIT_MS)
  assert.deepEqual(next(), [['clusters +dns-large:2'], true])
})

test('a stream whose large listener waits for another one sleeps until the next event', () => {
  const [stream, clock] = [started({ listeners: ['!in'] }), new ManualClock()]
  const budget = new SendBudget(clock)
  const wake = () => assert.fail('a stream that wakes itself never yields to the event loop')
  const pacer = new ResponsePacer(stream, (bytes) => budget.request('pod', bytes, wake))
  const next = () => {
    pacer.written()
    return pacer.next(clock.nowMs())
  }
  stream.update(resources({ clusters: ['dns'], listeners: ['!in', 'large', 'out@dns'] }))
  const [clusters] = next()
  assert.deepEqual(next(), [])
  stream.request(asks('clusters', { responseNonce: clusters!.nonce }))
  assert.deepEqual(said(next()), ['listeners +large:1 +out:1'])
})

test('the send budget serves clients round-robin, and skips a stream that has closed', () => {
  const clock = new ManualClock()
  const budget = new SendBudget(clock)
  const granted: string[] = []
  const permits = ['a1', 'a2', 'a3', 'b1', 'c1'].map((name) =>
    budget.request(name.slice(0, 1), SEND_BUDGET_BYTES, () => granted.push(name)),
  )
  assert.equal(permits[0]?.isGranted, true)
  for (const at of [3, 0, 0]) permits[at]?.release()
  assert.deepEqual(granted, ['a2'])
  clock.advance(2 * SEND_PERMIT_MS)
  assert.deepEqual(granted, ['a2', 'c1', 'a3'])
})

test('a listener with many route configurations is updated without them', () => {
  const routes = Array.from({ length: 40 }, (_, at) => `r${at}`)
  const stream = started({ listeners: [`out>${routes.slice(1).join('>')}`], routes })
  stream.update(resources({ listeners: [`out:2>${routes.join('>')}`], routes }))
  assert.deepEqual(taking(stream), ['listeners +out:2', 'routes +r0:1'])
})

test('a reconnecting Envoy has its intentions only after it has requested the routes of its listeners', () => {
  const stream = new DeltaStream()
  stream.update(resources({ listeners: ['!inbound>rules'], routes: ['!rules:2'] }))
  stream.request(asks('listeners', { initialVersions: { inbound: '1' } }))
  assert.deepEqual([stream.next(), stream.isSettled, stream.hasEnforcingChildren()], [[], true, false])
  stream.request(asks('routes', { subscribe: ['rules'], initialVersions: { rules: '1' } }))
  const [response] = stream.next()
  assert.equal(stream.isSettled, false)
  stream.request(asks('routes', { responseNonce: response?.nonce ?? '' }))
  assert.deepEqual([stream.next(), stream.isSettled, stream.hasEnforcingChildren()], [[], true, true])
})

test("a deferred large update still sends the cluster that connects from the caller's IP with its port", () => {
  const stream = new DeltaStream()
  for (const kind of ['clusters', 'listeners'] as const) stream.request(asks(kind))
  stream.update(resources({ clusters: ['dns-old'], listeners: ['!in@dns-old'] }))
  taking(stream)
  const all = resources({ clusters: ['dns-port', 'dns-large'], listeners: ['!in:2@dns-port'] })
  const name = connectorName('dns-port')
  stream.update({ ...all, clusters: new Map(all.clusters).set(name, { ...all.clusters.get('dns-port')!, name }) })
  assert.deepEqual(said(stream.next(0, false)), [`clusters +dns-port:1 +${name}:1`])
})
