/**
 * A write storm from several engines on one etcd, which checks these invariants while a test injects faults:
 *
 * - an acknowledged write is stored once, a rejected write is not stored, and a write with an unknown outcome is stored
 *   at most once
 * - every engine delivers the same batches in the same order, and no value or revision goes backwards
 * - a read after `barrier()` sees every write that any engine acknowledged before the call
 * - a lease has one holder at a time
 *
 * Each writer increments its own key with compare-and-set, and creates a new key for each round. All engines also
 * contend for one shared key. One writer per engine increments more keys at once than etcd can compare in one
 * transaction: every batch must contain all of those keys or none.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { type Clock, errorCodeOf, errorMessageOf, type Logger, silentLogger, systemClock, systemRandom } from '#base'
import { type ChangeBatch, type EtcdEngine, openEtcdEngine } from '#store'
import { eventually } from '../support/eventually.ts'

/** Error codes after which the outcome of a write is unknown. */
const UNKNOWN = new Set(['STORE_UNREACHABLE', 'STORE_OTHER_ETCD'])
/** Error codes that every storm tolerates, in addition to the codes that its test allows. */
const ALLOWED = new Set(['STORE_UNREACHABLE', 'STORE_CONTENDED'])
const WRITERS = 4
const RETRY_MS = 50
const DUTY_MS = 3_000
const PROGRESS_MS = 40_000
const SHARED = 'shared'
/** Number of keys in a large transaction. */
const LARGE = 150
const LARGE_PAUSE_MS = 100
const largeKey = (server: string, at: number): string => `large/${server}/${at}`

export interface StormOptions {
  readonly endpoints: readonly string[]
  readonly prefix: string
  /** Each server gets one engine. */
  readonly servers: readonly string[]
  /** Endpoint overrides by server. Every other server gets all endpoints, each in a different order. */
  readonly only?: Readonly<Record<string, readonly string[]>>
  /** Additional error codes to tolerate in writes and reads. */
  readonly allow?: readonly string[]
  readonly log?: Logger
}

export function openEngine(
  endpoints: readonly string[],
  prefix: string,
  writer: string,
  {
    log = silentLogger,
    clock = systemClock,
    ...limits
  }: { readonly log?: Logger | undefined; readonly clock?: Clock; readonly maxReplyBytes?: number } = {},
) {
  return openEtcdEngine({
    ...limits,
    endpoints,
    identity: () => undefined,
    datacenter: 'dc1',
    prefix,
    writer,
    clock,
    random: systemRandom,
    log,
  })
}

interface Held {
  readonly by: string
  readonly from: number
  to: number
}

/** One engine with its subscriber. */
class Side {
  readonly name: string
  readonly engine: EtcdEngine
  readonly values = new Map<string, { round: number; modRevision: number }>()
  /** How often the stream delivered each round's key. */
  readonly rounds = new Map<string, number>()
  revision = 0
  loads = 0
  /** Resolves once a lost stream is resubscribed. Until then, the values here do not reflect the engine. */
  following: Promise<void> = Promise.resolve()
  readonly faults: string[] = []

  constructor(name: string, engine: EtcdEngine) {
    this.name = name
    this.engine = engine
  }

  /** Loads and subscribes, and repeats both if the stream is lost. */
  async follow(): Promise<void> {
    const there = new Set<string>()
    const { revision } = await this.engine.load((records) => {
      for (const { key, value, modRevision } of records) {
        this.#take(key, value, modRevision)
        there.add(key)
      }
    })
    this.loads++
    for (const key of there) if (key.startsWith('round/') && !this.rounds.has(key)) this.rounds.set(key, 1)
    if (revision < this.revision) this.faults.push(`${this.name} loaded revision ${revision} after ${this.revision}`)
    this.revision = Math.max(this.revision, revision)
    this.engine.subscribe(
      revision,
      (batch) => this.#apply(batch),
      () => {
        this.following = this.#again()
      },
    )
  }

  async #again(): Promise<void> {
    for (;;) {
      try {
        return await this.follow()
      } catch (error) {
        if (errorCodeOf(error) === 'STORE_CLOSED') return
        await delay(RETRY_MS)
      }
    }
  }

  #apply({ revision, changes }: ChangeBatch): void {
    if (revision <= this.revision) this.faults.push(`${this.name} received revision ${revision} after ${this.revision}`)
    this.revision = revision
    const many = changes.filter(({ key }) => key.startsWith('large/')).length
    if (many % LARGE !== 0) this.faults.push(`${this.name} received ${many} of ${LARGE} keys in revision ${revision}`)
    for (const { key, value, modRevision } of changes) {
      this.#take(key, value, modRevision)
      if (key.startsWith('round/')) this.rounds.set(key, (this.rounds.get(key) ?? 0) + 1)
    }
  }

  #take(key: string, value: Uint8Array | null, modRevision: number): void {
    const round = Number(Buffer.from(value ?? []).toString())
    const known = this.values.get(key)
    if (known !== undefined && (known.round > round || known.modRevision > modRevision)) {
      this.faults.push(`${this.name}: "${key}" went back from ${known.round} to ${round}`)
    }
    this.values.set(key, { round, modRevision })
  }

  roundOf(key: string): number {
    return this.values.get(key)?.round ?? 0
  }
}

export class Storm {
  readonly sides: readonly Side[]
  readonly #options: StormOptions
  readonly #allowed: ReadonlySet<string>
  /** The last acknowledged round of each writer's key. */
  readonly #answered = new Map<string, number>()
  /** Rounds that are known not to have happened. */
  readonly #refused = new Set<string>()
  readonly #unknown = new Set<string>()
  readonly #errors = new Map<string, number>()
  readonly #held: Held[] = []
  readonly #faults: string[] = []
  #running = true
  #tasks: Promise<void>[] = []
  writes = 0
  large = 0
  reads = 0

  private constructor(options: StormOptions, sides: readonly Side[]) {
    this.#options = options
    this.#allowed = new Set([...ALLOWED, ...(options.allow ?? [])])
    this.sides = sides
  }

  static async start(options: StormOptions): Promise<Storm> {
    const { endpoints, prefix, servers, only, log } = options
    const sides: Side[] = []
    for (const [at, server] of servers.entries()) {
      const first = at % endpoints.length
      const order = only?.[server] ?? [...endpoints.slice(first), ...endpoints.slice(0, first)]
      const side = new Side(server, await openEngine(order, prefix, server, { log }))
      await side.follow()
      sides.push(side)
    }
    const storm = new Storm(options, sides)
    storm.#tasks = sides.flatMap((side) => [
      ...Array.from({ length: WRITERS }, (_, writer) => storm.#write(side, `w/${side.name}/${writer}`)),
      storm.#fight(side),
      storm.#writeMany(side),
      storm.#read(side),
      storm.#duty(side),
    ])
    return storm
  }

  /**
   * Runs a call, and counts failures by error code.
   * @returns the value or the error code
   */
  async #try<T>(what: string, call: () => Promise<T>): Promise<{ value: T } | { code: string }> {
    try {
      return { value: await call() }
    } catch (error) {
      const code = errorCodeOf(error) ?? 'none'
      this.#errors.set(code, (this.#errors.get(code) ?? 0) + 1)
      if (!this.#allowed.has(code)) this.#faults.push(`${what} failed: ${errorMessageOf(error)}`)
      await delay(RETRY_MS)
      return { code }
    }
  }

  async #write(side: Side, key: string): Promise<void> {
    let expect = side.values.get(key)?.modRevision ?? 0
    let round = side.roundOf(key)
    while (this.#running) {
      round++
      const value = Buffer.from(String(round))
      const own = `round/${key}/${round}`
      const writes = [
        { key, value, expect },
        { key: own, value, expect: 0 },
      ]
      const tried = await this.#try(own, () => side.engine.commit({ writes }))
      if ('value' in tried && tried.value.ok) {
        expect = tried.value.revision
        this.#answered.set(key, round)
        this.writes++
        await side.following
        if (side.roundOf(key) !== round) this.#faults.push(`${own} was acknowledged before the stream delivered it`)
        continue
      }
      if ('value' in tried) {
        // This key has one writer, so only its own write with an unknown outcome can cause a conflict.
        if (!this.#unknown.has(`round/${key}/${side.roundOf(key)}`)) this.#faults.push(`${own} had a conflict`)
        this.#refused.add(own)
      } else if (UNKNOWN.has(tried.code)) this.#unknown.add(own)
      else this.#refused.add(own)
      const known = await this.#known(side, key)
      expect = known.modRevision
      // Never reuse the number of a rejected round or a round with an unknown outcome.
      round = Math.max(round, known.round)
    }
  }

  async #writeMany(side: Side): Promise<void> {
    const keys = Array.from({ length: LARGE }, (_, at) => largeKey(side.name, at))
    const [first = ''] = keys
    while (this.#running) {
      const { round, modRevision } = await this.#known(side, first)
      const value = Buffer.from(String(round + 1))
      const writes = keys.map((key) => ({ key, value, expect: modRevision }))
      const tried = await this.#try(first, () => side.engine.commit({ writes }))
      if (!('value' in tried) || !tried.value.ok) continue
      for (const key of keys) this.#answered.set(key, round + 1)
      this.large++
      await delay(LARGE_PAUSE_MS)
    }
  }

  /** Returns the state of a key after a barrier. */
  async #known(side: Side, key: string): Promise<{ round: number; modRevision: number }> {
    for (;;) {
      const tried = await this.#try('a barrier', () => side.engine.barrier())
      await side.following
      if ('value' in tried || !this.#running) return side.values.get(key) ?? { round: 0, modRevision: 0 }
    }
  }

  /** Increments the key that all engines contend for. */
  async #fight(side: Side): Promise<void> {
    while (this.#running) {
      const { round, modRevision } = side.values.get(SHARED) ?? { round: 0, modRevision: 0 }
      const value = Buffer.from(String(round + 1))
      const write = { key: SHARED, value, expect: modRevision }
      const tried = await this.#try('the shared key', () => side.engine.commit({ writes: [write] }))
      if ('value' in tried && tried.value.ok)
        this.#answered.set(SHARED, Math.max(this.#answered.get(SHARED) ?? 0, round + 1))
      else if ('value' in tried) await this.#try('a barrier', () => side.engine.barrier())
    }
  }

  async #read(side: Side): Promise<void> {
    while (this.#running) {
      const before = new Map(this.#answered)
      const tried = await this.#try('a barrier', () => side.engine.barrier())
      if ('value' in tried) {
        await side.following
        this.reads++
        for (const [key, round] of before) {
          if (side.roundOf(key) < round) {
            this.#faults.push(`${side.name} read ${side.roundOf(key)} in "${key}" after ${round} was acknowledged`)
          }
        }
      }
      await delay(5)
    }
  }

  async #duty(side: Side): Promise<void> {
    const lease = side.engine.lease('duty', { ttlMs: DUTY_MS, holder: side.name })
    while (this.#running) {
      const tried = await this.#try('a duty', () => lease.acquire())
      if (!('value' in tried)) continue
      const now = performance.now()
      const held: Held = { by: side.name, from: now, to: now }
      this.#held.push(held)
      while (!tried.value.aborted && this.#running) {
        held.to = performance.now()
        await delay(10)
      }
      await lease.release()
    }
  }

  /** Waits until every writer, or every writer of the given servers, has made progress. */
  async progress(what: string, { servers = this.#options.servers, timeoutMs = PROGRESS_MS } = {}): Promise<number> {
    const keys = servers.flatMap((name) => Array.from({ length: WRITERS }, (_, writer) => `w/${name}/${writer}`))
    const before = new Map(this.#answered)
    return await eventually(
      `all writers make progress ${what}`,
      () => {
        for (const key of keys) {
          assert.ok(
            (this.#answered.get(key) ?? 0) > (before.get(key) ?? 0),
            `"${key}" makes no progress: ${this.said()}`,
          )
        }
      },
      { timeoutMs },
    )
  }

  said(): string {
    const errors = [...this.#errors].map(([code, count]) => `${count} × ${code}`)
    return `${this.writes} writes, ${this.large} of ${LARGE} keys, ${this.reads} reads, errors: ${errors.join(', ') || 'none'}`
  }

  countOf(code: string): number {
    return this.#errors.get(code) ?? 0
  }

  /** Stops the storm and checks the invariants. */
  async stop(): Promise<void> {
    try {
      this.#running = false
      await Promise.race([Promise.all(this.#tasks), delay(25_000, undefined, { ref: false })])
      await this.#judge()
    } finally {
      await Promise.all(this.sides.map(({ engine }) => engine.close()))
    }
  }

  async #judge(): Promise<void> {
    const faults = [...this.#faults, ...this.sides.flatMap((side) => side.faults)]
    assert.deepEqual(faults.slice(0, 10), [], `${faults.length} faults; ${this.said()}`)
    const stored = new Map<string, number>()
    const [first] = this.sides
    assert.ok(first)
    await Promise.all(this.sides.map(({ engine }) => engine.barrier()))
    await first.engine.load((records) => {
      for (const { key, value } of records) stored.set(key, Number(Buffer.from(value).toString()))
    })
    for (const [key, round] of this.#answered) {
      assert.ok((stored.get(key) ?? 0) >= round, `"${key}" has ${stored.get(key)}, but ${round} was acknowledged`)
    }
    for (const own of this.#refused) assert.ok(!stored.has(own), `${own} was rejected but is stored`)
    for (const side of this.sides) {
      for (const [key, round] of stored)
        assert.equal(side.roundOf(key), round, `${side.name} has a different value for "${key}"`)
      for (const [own, times] of side.rounds) assert.equal(times, 1, `${side.name} received ${own} ${times} times`)
    }
    const held = this.#held.sort((a, b) => a.from - b.from)
    for (const [at, holder] of held.entries()) {
      const next = held[at + 1]
      if (next === undefined) continue
      assert.ok(
        holder.to <= next.from,
        `${holder.by} and ${next.by} both held the lease for ${holder.to - next.from} ms`,
      )
    }
    const { prefix } = this.#options
    assert.ok(this.writes > 0 && this.large > 0 && this.reads > 0, `nothing happened under ${prefix}`)
  }
}
