/**
 * Compares the stream with a naive one, which stores every name and examines all of them at each step. Also counts
 * the work of one change.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import type { ResourceKind } from '../resources/kinds.ts'
import { DeltaStream } from './delta-stream.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import { changedNames, LayeredTable, type ResourceTable } from './resource-table.ts'
import { Subscription } from './subscription.ts'
import { TableRelativeMap } from './table-relative-map.ts'
import type { DeltaRequest, DeltaResponse, EncodedResource, EncodedResources } from './types.ts'

const KINDS = ['secrets', 'clusters', 'endpoints', 'listeners', 'extensionConfigs', 'routes'] as const
const NAMES = [...'abcdefg']
const bytes = new Uint8Array()
const isWildcard = (kind: ResourceKind) => kind === 'clusters' || kind === 'listeners'

const request = (kind: ResourceKind, fields: Partial<DeltaRequest>): DeltaRequest => ({
  kind,
  subscribe: [],
  unsubscribe: [],
  initialVersions: {},
  responseNonce: '',
  errorDetail: undefined,
  ...fields,
})
const byKind = (tableOf: (kind: ResourceKind) => ResourceTable) =>
  Object.fromEntries(KINDS.map((kind) => [kind, tableOf(kind)])) as EncodedResources

/** The name and the version determine the content, as a hash would. */
function resource(kind: ResourceKind, name: string, number: number): EncodedResource {
  const routes = kind === 'listeners' || kind === 'routes' || kind === 'extensionConfigs'
  const other = NAMES[(name.charCodeAt(0) + number) % NAMES.length]!
  return {
    name,
    version: kind === 'listeners' && number === 2 ? '2~history' : String(number),
    bytes,
    children: isWildcard(kind) && name !== 'c' ? [name] : [],
    clusters: routes ? [other] : kind === 'clusters' && name === 'c' ? ['d'] : [],
    extensionConfigs: kind === 'listeners' ? [other] : [],
    enforces: routes && name < 'c',
  }
}

/** Plays random updates, subscriptions, ACKs and NACKs, and returns everything that the stream did. */
function play(seed: number): string[] {
  const random = seededRandom(seed)
  const some = (tenths: number) => NAMES.filter(() => random.int(10) < tenths)
  const draw = (kind: ResourceKind, tenths: number) =>
    new Map(some(tenths).map((name) => [name, resource(kind, name, random.int(2) * random.int(3))]))
  const stream = new DeltaStream()
  const log: string[] = []
  const waiting: DeltaResponse[] = []
  const unopened: ResourceKind[] = [...KINDS]
  let shared = byKind((kind) => draw(kind, 9))
  let desired = shared
  let nowMs = 0
  for (let step = 0; step < 150; step++) {
    const [action, kind] = [random.int(24), KINDS[random.int(KINDS.length)]!]
    if (action < 3) {
      if (action === 0) shared = { ...shared, [kind]: draw(kind, 1 + random.int(10)) }
      const own = new Map([...draw(kind, 2), ...some(1).map((name) => [name, undefined] as const)])
      desired = { ...desired, [kind]: new LayeredTable(shared[kind], own) }
      const substitutes = seed % 3 === 0 ? byKind((each) => draw(each, 5)) : undefined
      const failsClosed = (_: string, { enforces }: EncodedResource) => enforces
      const pending = new Set(some(seed % 2).filter((name) => desired.endpoints.has(name)))
      stream.update(desired, substitutes, { ...FAIL_CLOSED_POLICY, failsClosed, pending })
    } else if (unopened.length > 0) {
      const opened = unopened.splice(random.int(unopened.length), 1)[0]!
      const had = [...[new Map<string, EncodedResource>(), draw(opened, 9), shared[opened]][(seed >> 2) % 3]!]
      const initialVersions = Object.fromEntries(had.map(([name, { version }]) => [name, version]))
      stream.request(request(opened, { initialVersions, subscribe: isWildcard(opened) ? [] : NAMES }))
    } else if (action === 3) stream.request(request(kind, { subscribe: some(3), unsubscribe: some(1) }))
    else if (action === 4) stream.retry()
    else if (action === 5) nowMs += [100, 300, 4_000][random.int(3)]!
    else if (waiting.length > 0) {
      const response = waiting.splice(random.int(waiting.length), 1)[0]!
      const errorDetail = random.int(10) < seed % 5 ? 'bad' : undefined
      log.push(String(stream.request(request(response.kind, { responseNonce: response.nonce, errorDetail }))?.kind))
    }
    for (const response of stream.next(nowMs)) {
      waiting.push(response)
      const sent = response.resources.map(({ name, version }) => `${name}:${version}`)
      log.push(`${step} ${response.kind} +${sent} -${response.removed.toSorted()}`)
    }
    const { wakeMs, isSettled, hasAckedTrust, hasEarlierSecrets, nacks, listenerVersions } = stream
    log.push(JSON.stringify([wakeMs, isSettled, hasAckedTrust, hasEarlierSecrets, nacks, [...listenerVersions].sort()]))
  }
  return log
}

/** Replaces a member until the returned function is called. Node's mocks would record a stack trace for each call. */
function replace(prototype: object, name: string, descriptor: PropertyDescriptor): () => void {
  const original = Object.getOwnPropertyDescriptor(prototype, name) ?? assert.fail(name)
  Object.defineProperty(prototype, name, descriptor)
  return () => void Object.defineProperty(prototype, name, original)
}

test('the stream sends what a naive one sends', (context) => {
  const seeds = Array.from({ length: 80 }, (_, at) => at + 1)
  // Bisection depends on the order of the names, which is otherwise arbitrary.
  const { unsettledNames } = Subscription.prototype
  function sorted(this: Subscription, others: readonly string[]) {
    return unsettledNames.call(this, others).toSorted()
  }
  context.after(replace(Subscription.prototype, 'unsettledNames', { value: sorted }))
  const actual = seeds.map(play)

  replace(Subscription.prototype, 'unsettledNames', { value: () => NAMES })
  context.after(replace(Subscription.prototype, 'isCurrent', { get: () => false }))
  context.after(replace(Subscription.prototype, 'rebase', { value: () => NAMES }))
  for (const [at, seed] of seeds.entries()) assert.deepEqual([seed, actual[at]], [seed, play(seed)])
})

test('the shortcuts for endpoints send what update() and next() send, whatever follows them', () => {
  let shortcuts = 0
  const playEndpoints = (seed: number, usesShortcuts: boolean) => {
    const random = seededRandom(seed)
    const stream = new DeltaStream()
    const log: string[] = []
    const waiting: DeltaResponse[] = []
    let desired = byKind((kind) => new Map(NAMES.map((name) => [name, resource(kind, name, 0)])))
    let isSteady = false
    for (const kind of KINDS) stream.request(request(kind, { subscribe: isWildcard(kind) ? [] : NAMES }))
    stream.update(desired)
    for (let step = 3; step < 150; step++) {
      let responses: readonly DeltaResponse[] | undefined
      if (waiting.length > 0 && random.int(5) > 0) {
        const { kind, nonce } = waiting.splice(random.int(waiting.length), 1)[0]!
        const ack = request(kind, { responseNonce: nonce, errorDetail: random.int(60) === 0 ? 'bad' : undefined })
        if (isSteady && stream.ackEndpoints(kind, ack)) responses = []
        else stream.request(ack)
      } else {
        const name = NAMES[random.int(NAMES.length)]!
        for (const [kind, tenths] of [
          ['endpoints', 8],
          ['clusters', 4],
          ['routes', 2],
        ] as const) {
          if (random.int(10) < tenths)
            desired = { ...desired, [kind]: new Map(desired[kind]).set(name, resource(kind, name, step)) }
        }
        responses = isSteady ? stream.replaceEndpoints(desired, FAIL_CLOSED_POLICY, step) : undefined
        if (responses) shortcuts++
        else stream.update(desired)
      }
      if (!responses) {
        responses = stream.next(step)
        isSteady = usesShortcuts && stream.isSettled && !stream.hasNacks
      }
      waiting.push(...responses)
      log.push(JSON.stringify([responses, stream.isSettled, stream.nacks]))
    }
    return log
  }
  for (let seed = 1; seed <= 30; seed++) assert.deepEqual(playEndpoints(seed, true), playEndpoints(seed, false))
  assert.ok(shortcuts > 100)
})

test('layered tables, their differences and table-relative maps agree with plain maps', () => {
  const random = seededRandom(1)
  const names = Array.from({ length: 48 }, (_, at) => `n${at}`)
  const some = (tenths: number) => names.filter(() => random.int(10) < tenths)
  const draw = (tenths: number) => some(tenths).map((name) => [name, resource('routes', name, random.int(2))] as const)
  const bases = [0, 3, 9, 10].map((tenths) => new Map(draw(tenths)))
  const [map, model] = [new TableRelativeMap(({ version }) => version), new Map<string, string>()]
  let before: ResourceTable = new Map()
  for (let step = 0; step < 300; step++) {
    let table: ResourceTable = bases[random.int(bases.length)]!
    const flat = new Map<string, EncodedResource | undefined>(table)
    for (let depth = random.int(3); depth > 0; depth--) {
      const overrides = new Map([...draw(1), ...some(1).map((name) => [name, undefined] as const)])
      table = new LayeredTable(table, overrides)
      for (const [name, each] of overrides) flat.set(name, each)
    }
    const present = names.filter((name) => flat.get(name)).sort()
    assert.deepEqual([table.size, [...table.keys()].sort()], [present.length, present])
    if (table instanceof LayeredTable) {
      const [from, moved] = [table, table.withBase(bases[step % bases.length]!)]
      const differing = names.filter((name) => from.get(name)?.version !== moved.get(name)?.version)
      assert.deepEqual([moved.size, changedNames(from, moved).toSorted()], [[...moved].length, differing.sort()])
    }
    const changed = changedNames(before, table)
    const expected = names.filter((name) => before.get(name)?.version !== flat.get(name)?.version)
    assert.deepEqual(changed.toSorted(), expected.sort())
    map.rebase(table, changed)
    before = table
    for (const name of some(random.int(11))) for (const each of [map, model]) each.delete(name)
    for (const [name, { version }] of draw(random.int(11))) for (const each of [map, model]) each.set(name, version)
    assert.deepEqual([map.size, new Map(map.keys().map((name) => [name, map.get(name)]))], [model.size, model])
  }
})

test('after a reconnect, a stream stores no names, and a change costs the same for any number of upstreams', () => {
  let reads = 0
  class CountingTable extends Map<string, EncodedResource> {
    override get(name: string) {
      reads++
      return super.get(name)
    }
    override forEach(visit: Parameters<Map<string, EncodedResource>['forEach']>[0]) {
      reads += this.size
      super.forEach(visit)
    }
  }
  const readsPerChange = (upstreams: number) => {
    const names = Array.from({ length: upstreams }, (_, at) => `upstream-${at}`)
    const old = byKind((kind) => new CountingTable(names.map((name) => [name, resource(kind, name, 0)])))
    const endpoints = new CountingTable(old.endpoints).set('upstream-7', resource('endpoints', 'upstream-7', 1))
    const withOwn = (shared: EncodedResources) => byKind((kind) => new LayeredTable(shared[kind], new Map()))
    // The first stream computes the difference between the tables.
    for (const stream of [new DeltaStream(), new DeltaStream()]) {
      const initialVersions = Object.fromEntries(names.toReversed().map((name) => [name, '0']))
      for (const kind of KINDS)
        stream.request(request(kind, { initialVersions, subscribe: isWildcard(kind) ? [] : names }))
      stream.update(withOwn(old))
      assert.deepEqual([stream.next(), stream.clientBytes], [[], 0])
      reads = 0
      stream.update(withOwn({ ...old, endpoints }))
      const [response] = stream.next()
      assert.deepEqual(response?.resources, [endpoints.get('upstream-7')])
      stream.request(request('endpoints', { responseNonce: response.nonce }))
      assert.deepEqual([stream.next(), stream.isSettled], [[], true])
    }
    return reads
  }
  assert.equal(readsPerChange(500), readsPerChange(50))
})
