/**
 * Tests the etcd bootstrap protocol step by step, and in a seeded simulation where servers see stale state.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom, shuffled } from '#base'
import { EtcdBootstrap, type EtcdBootstrapDecision } from './bootstrap.ts'
import type { EtcdServerAdvertisement, EtcdStartupPhase } from './candidates.ts'

/** Number of simulation seeds. */
const RUNS = 700

const peerUrl = (name: string) => `https://${name}:2380`
const clientUrl = (name: string) => `https://${name}:2379`

/** A simulated server: its decision and the state that it advertises. */
class Server {
  readonly name: string
  readonly bootstrap: EtcdBootstrap
  said: EtcdServerAdvertisement
  decision: EtcdBootstrapDecision | undefined

  constructor(name: string, expect: number, life = '') {
    this.name = name
    let nonces = 0
    this.bootstrap = new EtcdBootstrap({ name, peerUrl: peerUrl(name) }, expect, () => `${life}${name}-${++nonces}`)
    this.said = this.#candidate('waiting')
  }

  #candidate(phase: EtcdStartupPhase, proposal = ''): EtcdServerAdvertisement {
    const { name } = this
    return { name, phase, clientUrl: clientUrl(name), peerUrl: peerUrl(name), nonce: this.bootstrap.nonce, proposal }
  }

  look(others: readonly EtcdServerAdvertisement[]): EtcdBootstrapDecision {
    if (this.decision !== undefined && this.decision.kind !== 'wait') return this.decision
    const decision = this.bootstrap.decide(others)
    this.decision = decision
    if (decision.kind === 'wait') this.said = this.#candidate('waiting', decision.proposal)
    if (decision.kind === 'bootstrap') this.said = this.#candidate('bootstrapping', decision.token)
    return decision
  }

  becomeMember(): void {
    this.said = this.#candidate('member')
  }
}

/** Lets every server observe all others until the state converges. */
function settle(servers: readonly Server[]): void {
  for (let round = 0; round < 10; round++) {
    for (const server of servers) server.look(servers.filter((other) => other !== server).map(({ said }) => said))
  }
}

const tokenOf = ({ decision }: Server) => (decision?.kind === 'bootstrap' ? decision.token : undefined)

function ordersOf<T>(items: readonly T[]): T[][] {
  if (items.length <= 1) return [[...items]]
  return items.flatMap((first, at) => ordersOf(items.toSpliced(at, 1)).map((rest) => [first, ...rest]))
}

test('servers bootstrap the same etcd in every order of arrival', () => {
  for (const order of ordersOf(['s1', 's2', 's3'])) {
    const present: Server[] = []
    for (const name of order) {
      assert.ok(present.every((server) => server.decision?.kind !== 'bootstrap'))
      present.push(new Server(name, 3))
      settle(present)
    }
    assert.equal(new Set(present.map(tokenOf)).size, 1, order.join())
    for (const { decision } of present) {
      assert.ok(decision?.kind === 'bootstrap')
      assert.deepEqual(
        decision.members,
        ['s1', 's2', 's3'].map((name) => ({ name, peerUrl: peerUrl(name) })),
      )
    }
  }
})

test('a single server bootstraps immediately, and a join-only server waits for an etcd member', () => {
  assert.equal(new Server('s1', 1).look([]).kind, 'bootstrap')
  const late = new Server('s9', 0)
  const first = new Server('s1', 1)
  first.look([])
  assert.equal(late.look([first.said]).kind, 'wait')
  first.becomeMember()
  assert.deepEqual(late.look([first.said]), { kind: 'join', clientUrls: [clientUrl('s1')] })
})

test('a surplus server waits until the others are etcd members', () => {
  const servers = ['s1', 's2', 's3', 's4'].map((name) => new Server(name, 3))
  settle(servers)
  assert.deepEqual(
    servers.map(({ decision }) => decision?.kind),
    ['bootstrap', 'bootstrap', 'bootstrap', 'wait'],
  )
  servers[1]?.becomeMember()
  settle(servers)
  assert.deepEqual(servers[3]?.decision, { kind: 'join', clientUrls: [clientUrl('s2')] })
})

test('a server that arrives during the bootstrap does not disrupt it', () => {
  const [s1, s2, s3, s0] = ['s1', 's2', 's3', 's0'].map((name) => new Server(name, 3))
  assert.ok(s0 && s1 && s2 && s3)
  for (let round = 0; round < 3; round++) {
    s3.look([s1.said, s2.said])
    s2.look([s1.said, s3.said])
    if (round < 2) s1.look([s2.said, s3.said])
  }
  assert.ok(s2.decision?.kind === 'bootstrap')
  settle([s0, s1, s2, s3])
  assert.equal(tokenOf(s1), tokenOf(s2))
  assert.equal(tokenOf(s3), tokenOf(s2))
  assert.equal(s0.decision?.kind, 'wait')
})

test('a server that restarts before the bootstrap completes still takes part', () => {
  const [s1, s2, s3] = ['s1', 's2', 's3'].map((name) => new Server(name, 3))
  assert.ok(s1 && s2 && s3)
  for (let round = 0; round < 3; round++)
    for (const each of [s1, s2]) each.look([s1, s2, s3].filter((other) => other !== each).map(({ said }) => said))
  s3.look([s1.said, s2.said])
  s1.look([s2.said, s3.said])
  s1.look([s2.said, s3.said])
  settle([s1, s2])
  const again = new Server('s3', 3)
  settle([s1, s2, again])
  for (const each of [s1, s2]) if (each.decision?.kind === 'bootstrap') assert.equal(tokenOf(again), tokenOf(each))
  assert.ok(again.decision?.kind === 'bootstrap')
})

test('servers with different bootstrap_expect values do not bootstrap', () => {
  const servers = [new Server('s1', 2), new Server('s2', 3), new Server('s3', 3)]
  settle(servers)
  assert.ok(servers.every(({ decision }) => decision?.kind === 'wait'))
})

test('a server that has data but is not ready yet prevents the others from bootstrapping', () => {
  const waiting: EtcdServerAdvertisement = {
    name: 's9',
    phase: 'waiting',
    clientUrl: clientUrl('s9'),
    peerUrl: peerUrl('s9'),
    nonce: '',
    proposal: '',
  }
  const servers = ['s1', 's2', 's3'].map((name) => new Server(name, 3))
  for (let round = 0; round < 5; round++) {
    for (const each of servers)
      each.look([waiting, ...servers.filter((other) => other !== each).map(({ said }) => said)])
  }
  assert.ok(servers.every(({ decision }) => decision?.kind === 'wait'))
})

test('a server makes no proposal while most members of its earlier proposal are gone', () => {
  const [s1, s2, s3, s4, s5] = ['s1', 's2', 's3', 's4', 's5'].map((name) => new Server(name, 3))
  assert.ok(s1 && s2 && s3 && s4 && s5)
  s1.look([s2.said, s3.said])
  const decision = s1.look([s4.said, s5.said])
  assert.deepEqual(decision, { kind: 'wait', proposal: '', present: 3, gone: ['s2', 's3'] })
  assert.equal(s1.look([s2.said, s4.said, s5.said]).kind, 'wait')
  assert.notEqual(s1.said.proposal, '')
})

/**
 * Simulates servers that see each other's state after a random delay (but in order), and sometimes lose sight of each
 * other.
 *
 * @param blindness - on average, one in this many observations toggles whether a peer is visible
 */
function simulate(random: Random, expect: number, count: number, blindness: number) {
  const names = Array.from({ length: count }, (_, at) => `s${at}`)
  const servers = new Map(names.map((name) => [name, new Server(name, expect)]))
  const histories = new Map<string, EtcdServerAdvertisement[]>(names.map((name) => [name, []]))
  const sight = new Map<string, number>()
  const blind = new Set<string>()
  const note = ({ name, said }: Server) => {
    const history = histories.get(name) ?? []
    if (JSON.stringify(history.at(-1)) !== JSON.stringify(said)) history.push(said)
  }
  const step = (quiet: boolean) => {
    const [name = ''] = shuffled(names, random)
    const server = servers.get(name)
    if (server === undefined) return
    const others = names.flatMap((other) => {
      const way = `${name} ${other}`
      const history = histories.get(other) ?? []
      if (other === name) return []
      const seen = Math.max(sight.get(way) ?? -1, quiet || random.int(3) > 0 ? random.int(history.length + 1) - 1 : -1)
      sight.set(way, quiet ? history.length - 1 : seen)
      if (!quiet && random.int(blindness) === 0) blind[blind.has(way) ? 'delete' : 'add'](way)
      if (quiet) blind.delete(way)
      const candidate = history[sight.get(way) ?? -1]
      return candidate === undefined || blind.has(way) ? [] : [candidate]
    })
    server.look(others)
    note(server)
  }
  return { servers, step }
}

/** Counts the etcd clusters that have a quorum of their initial members. */
function quorums(servers: Iterable<Server>): number {
  const started = new Map<string, { members: number; has: number }>()
  const tokens = new Map<string, string>()
  for (const { decision } of servers) {
    if (decision?.kind !== 'bootstrap') continue
    const { token, members } = decision
    assert.equal(tokens.get(JSON.stringify(members)) ?? token, token, 'the same members have two tokens')
    tokens.set(JSON.stringify(members), token)
    const has = (started.get(token)?.has ?? 0) + 1
    started.set(token, { members: members.length, has })
  }
  return [...started.values()].filter(({ members, has }) => has > members / 2).length
}

for (const { blindness, least } of [
  { blindness: 20, least: 0.8 },
  { blindness: 1_000, least: 0.98 },
]) {
  test(`two etcd clusters never both get a quorum, however stale the views (visibility toggles 1 in ${blindness} times)`, () => {
    let bootstrapped = 0
    for (let seed = 1; seed <= RUNS; seed++) {
      const random = seededRandom(seed)
      const expect = 2 + random.int(2)
      const { servers, step } = simulate(random, expect, expect + random.int(3), blindness)
      for (let at = 0; at < 120; at++) step(false)
      assert.ok(quorums(servers.values()) <= 1, `seed ${seed}: two etcd clusters before the views converge`)
      for (let at = 0; at < 60; at++) step(true)
      assert.ok(quorums(servers.values()) <= 1, `seed ${seed}: two etcds`)
      bootstrapped += quorums(servers.values())
    }
    // In the remaining runs, the servers keep waiting and report which peers are missing. This is correct, because the
    // missing peers may have bootstrapped etcd already.
    assert.ok(bootstrapped >= RUNS * least, `only ${bootstrapped} of ${RUNS} runs bootstrapped`)
  })
}

test('wiped servers with the same names bootstrap a new etcd cluster, but complete a bootstrap in progress', () => {
  const begin = (life: string) => ['s1', 's2', 's3'].map((name) => new Server(name, 3, life))
  const [lost, rebuilt] = [begin('first'), begin('second')]
  for (const servers of [lost, rebuilt]) settle(servers)
  assert.equal(new Set(rebuilt.map(tokenOf)).size, 1)
  assert.notDeepEqual(rebuilt.map(tokenOf), lost.map(tokenOf))

  const emptied = [...lost.slice(0, 1), ...begin('third').slice(1)]
  settle(emptied)
  assert.deepEqual(emptied.map(tokenOf), lost.map(tokenOf))
})
