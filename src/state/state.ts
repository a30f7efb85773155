/**
 * State: the tables of one datacenter in memory, derived from the store's stream of changes.
 *
 * Reads are synchronous and see whole batches only. A write runs its work against the tables, commits what the work
 * wants on the condition that nothing it relied on has changed, and runs it again where something has.
 */

import type { Clock, Logger, Metrics } from '#base'
import { type CommitResult, type Content, type Engine, storeError } from '#store'
import { stateError } from './errors.ts'
import { Follower } from './follower.ts'
import { SCHEMA } from './index-base.ts'
import { Plan, type PlannedTransaction } from './plan.ts'
import { createReads } from './reads.ts'
import { type Dumped, dump, restored } from './restore.ts'
import type { Reading, ReadTx, WriteTx } from './transactions.ts'
import { highestIndex, StateWatch, type Topic, type Watch } from './watches.ts'
import { WriteGate } from './write-gate.ts'
import { WriteOutages } from './write-outages.ts'
import { createWrites } from './write-tx.ts'

/** Writes under way, waiting for their turn or for the store; a further one is refused with STATE_BUSY. */
export const MAX_WRITES = 4096
/** Times a write is tried while other servers change the same keys. */
export const MAX_WRITE_ATTEMPTS = 32

export interface StateOptions {
  readonly engine: Engine
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
  readonly datacenter: string
  /** No index will be below this one: the highest that clients saw before a restore or a change of engine. */
  readonly indexFloor?: number
}

/** What a write's work returned, and the index at which its changes can be read. */
export interface Written<T> {
  readonly value: T
  /** The index of what was written; the current one where nothing had to be. */
  readonly index: number
}

export interface WriteOptions {
  /** Commits all of it in one transaction, and refuses what would need several (STORE_TRANSACTION_TOO_LARGE). */
  readonly whole?: boolean
  /** The watch of the reading that allowed this work: the single records that it read must be unchanged at the commit. */
  readonly grounds?: Watch | undefined
}

interface RunOptions {
  readonly whole: boolean
  readonly grounds: Watch | undefined
  readonly resumed: boolean
}

interface Run<T> {
  readonly outcome: { readonly value: T } | undefined
  readonly planned: PlannedTransaction | undefined
}

/** A run that may be committed: its keys are held until they are released. Or one that has to wait for a key. */
interface Turn<T> extends Run<T> {
  readonly release: (() => void) | undefined
  readonly blockedBy: string | undefined
}

/** The one way to a datacenter's data: `read()` and `write()` hand a transaction to a function. */
export class State {
  readonly datacenter: string
  readonly #engine: Engine
  readonly #clock: Clock
  readonly #metrics: Metrics
  readonly #follower: Follower
  readonly #gate = new WriteGate()
  readonly #outages: WriteOutages
  readonly #reads: ReadTx
  readonly #plan: Plan
  /** Handed to the work of every write; its changes go into the plan. */
  readonly #writing: WriteTx
  /** Topics of the read that is running; undefined between reads. */
  #seen: Map<string, Topic> | undefined
  #restores = 0
  #writes = 0
  /** A write's work is running: the tables hold what it tries out. */
  #trying = false
  #closing: Promise<void> | undefined
  #onIdle = () => {}

  /** Loads the tables. @throws STATE_RECORD_CORRUPT, STATE_SCHEMA_NEWER, and what the engine throws */
  static async open(options: StateOptions): Promise<State> {
    const state = new State(options)
    await state.#follower.start()
    return state
  }

  private constructor({ engine, clock, log, metrics, datacenter, indexFloor = 0 }: StateOptions) {
    this.datacenter = datacenter
    this.#engine = engine
    this.#clock = clock
    this.#metrics = metrics
    this.#outages = new WriteOutages(log)
    this.#follower = new Follower({ engine, clock, log, metrics, indexFloor })
    this.#follower.onReplaced(() => {
      this.#restores++
    })
    this.#plan = new Plan(this.#follower.tables)
    this.#writing = createWrites(this.#plan)
    this.#reads = createReads({
      trying: false,
      tables: () => {
        if (this.#seen === undefined) throw stateError('STATE_TRANSACTION_OVER', {})
        return this.#follower.tables
      },
      see: (topic) => void this.#seen?.set(topic.id, topic),
    })
  }

  /** This grows with every restore, since what was read before may belong to another history. */
  get restores(): number {
    return this.#restores
  }

  /** Calls back, until cancelled, after each restore, when the tables hold what was restored. */
  onRestored(callback: () => void): () => void {
    return this.#follower.onReplaced(callback)
  }

  /** Hands over everything that is stored, as it is stored, as of one index. See Engine.load(). */
  dump(onRecords: (records: readonly Content[]) => void): Promise<Dumped> {
    if (this.#closing) throw stateError('STATE_CLOSED', {})
    return dump(this.#engine, onRecords)
  }

  /**
   * Replaces everything by a dump, made here or elsewhere, and resolves when the tables hold it. All indexes are then above those
   * that were shown here, and above `index`: the one it was dumped at.
   *
   * @throws STATE_RECORD_CORRUPT, STATE_SCHEMA_NEWER, what `records` throws, and what Engine.replaceAll() throws
   */
  async restore(records: AsyncIterable<readonly Content[]>, index: number): Promise<void> {
    if (this.#closing) throw stateError('STATE_CLOSED', {})
    const indexBase = Math.max(this.#follower.tables.base, index - this.#follower.revision, 0)
    const header = { schema: this.#follower.schema, indexBase }
    const { revision } = await this.#engine.replaceAll(restored(records, header, this.read((tx) => tx.dataSet()).value))
    await this.#follower.applied(revision)
  }

  /** Whether the store has the schema of an earlier release still, which that release can read. */
  get isOfEarlierSchema(): boolean {
    return this.#follower.schema < SCHEMA
  }

  /** Gives the store the schema of this release. From then on earlier ones refuse to open it, and say why. */
  raiseSchema(): Promise<void> {
    return this.#follower.raiseSchema()
  }

  /** Highest index applied; never goes back. */
  get index(): number {
    return this.#follower.index
  }

  /** Runs a query and notes what it reads. Reads may be nested; each has its own topics. */
  read<T>(query: (tx: ReadTx) => T): Reading<T> {
    if (this.#trying) throw stateError('STATE_NESTED', {})
    const outer = this.#seen
    const seen = new Map<string, Topic>()
    this.#seen = seen
    try {
      const value = query(this.#reads)
      const topics = [...seen.values()]
      const index = Math.max(1, highestIndex(topics))
      return { value, index, watch: new StateWatch(this.#follower.watches, topics, index) }
    } finally {
      this.#seen = outer
    }
  }

  /**
   * Runs `work` until what it wants is committed, and resolves once that is durable and applied here. The work may run several
   * times, so it has no effects but its writes. An error, or a result without writes, counts only once everything that any server
   * has answered is applied here: else the work may have missed another server's latest write.
   *
   * @throws what the work throws (nothing is written then); STATE_BUSY, STATE_WRITE_CONFLICT, STATE_GROUNDS_CHANGED, and what the
   *   engine throws
   */
  async write<T>(work: (tx: WriteTx) => T, options: WriteOptions = {}): Promise<Written<T>> {
    if (this.#closing) throw stateError('STATE_CLOSED', {})
    if (this.#trying) throw stateError('STATE_NESTED', {})
    if (this.#writes >= MAX_WRITES) {
      this.#metrics.count('hanse.state.busy')
      throw stateError('STATE_BUSY', { limit: MAX_WRITES })
    }
    this.#writes++
    try {
      return await this.#tryUntilDone(work, options)
    } finally {
      this.#writes--
      if (this.#writes === 0) this.#onIdle()
    }
  }

  async #tryUntilDone<T>(work: (tx: WriteTx) => T, { whole = false, grounds }: WriteOptions): Promise<Written<T>> {
    let resumed = false
    let caughtUp = false
    // The work has not seen what arrived after it began, whether or not anyone had to wait for it.
    const mustRunAgain = async (begunAt: number) => {
      if (caughtUp) return false
      caughtUp = true
      await this.#follower.applied(await this.#engine.barrier())
      return this.#follower.revision !== begunAt
    }
    for (let conflicts = 0; conflicts < MAX_WRITE_ATTEMPTS; ) {
      const begunAt = this.#follower.revision
      let turn: Turn<T>
      try {
        // The first round was allowed; the rest goes on without grounds.
        const how = { whole, resumed, grounds: resumed ? undefined : grounds }
        turn = this.#runOnce(work, how, conflicts > 0)
        while (turn.blockedBy !== undefined) {
          await this.#gate.turn(turn.blockedBy)
          turn = this.#runOnce(work, how, conflicts > 0, turn.blockedBy)
        }
      } catch (error) {
        if (await mustRunAgain(begunAt)) continue
        throw error
      }
      const { outcome, planned, release } = turn
      if (planned === undefined || release === undefined) {
        if (await mustRunAgain(begunAt)) continue
        return this.#nothingToWrite(outcome)
      }
      let revision: number | undefined
      try {
        revision = await this.#commit(planned)
      } finally {
        release()
      }
      if (revision === undefined) conflicts++
      else if (planned.partial || outcome === undefined) {
        // A committed round of a bulk deletion is progress, not a failed attempt.
        resumed = true
        conflicts = 0
      } else return { value: outcome.value, index: revision + this.#follower.tables.base }
    }
    throw stateError('STATE_WRITE_CONFLICT', { attempts: MAX_WRITE_ATTEMPTS })
  }

  #nothingToWrite<T>(outcome: { readonly value: T } | undefined): Written<T> {
    if (outcome === undefined) throw stateError('STATE_WRITE_CONFLICT', { attempts: 1 })
    return { value: outcome.value, index: this.index }
  }

  /**
   * Runs the work, and holds the keys it wants unless somebody else does.
   *
   * @param turnOf - the key whose turn it has waited for
   */
  #runOnce<T>(work: (tx: WriteTx) => T, how: RunOptions, holdAll: boolean, turnOf?: string): Turn<T> {
    try {
      const { outcome, planned } = this.#run(work, how)
      const blockedBy = planned && this.#gate.blockedBy(planned.keys, turnOf)
      if (planned === undefined || blockedBy !== undefined) return { outcome, planned, release: undefined, blockedBy }
      // After a conflict also keys that it only relies on: else other writers could keep it from ever succeeding.
      const held = holdAll ? planned.keys : planned.exclusive
      this.#gate.hold(held)
      return { outcome, planned, release: () => this.#gate.release(held), blockedBy }
    } finally {
      if (turnOf !== undefined) this.#gate.passOn(turnOf)
    }
  }

  #run<T>(work: (tx: WriteTx) => T, { whole, resumed, grounds }: RunOptions): Run<T> {
    const plan = this.#plan
    if (grounds?.fired) throw stateError('STATE_GROUNDS_CHANGED', {})
    plan.begin(this.#follower.tables, this.#follower.revision + 1, { whole, resumed, grounds: grounds?.records })
    let outcome: { readonly value: T } | undefined
    this.#trying = true
    try {
      outcome = { value: work(this.#writing) }
    } catch (error) {
      if (!plan.endedByRound(error)) throw error
    } finally {
      plan.rollback()
      this.#trying = false
    }
    return { outcome, planned: plan.transaction() }
  }

  /** @returns the revision, undefined on a conflict; then everything that led to it is applied here */
  async #commit({ transaction }: PlannedTransaction): Promise<number | undefined> {
    const startedMs = this.#clock.nowMs()
    let result: CommitResult | undefined
    try {
      result = await this.#engine.commit(transaction)
      this.#outages.worked()
      // Named as in Consul, for its dashboards.
      this.#metrics.sample('consul.raft.commitTime', this.#clock.nowMs() - startedMs)
    } catch (error) {
      // A restore in between is a conflict like any other: the work runs again, on what was restored.
      if (!storeError.is(error, 'STORE_REPLACED')) {
        this.#outages.failed(error)
        throw error
      }
    }
    if (result?.ok) {
      this.#metrics.count('consul.raft.apply')
      // With SQLite it is applied already, and even an await of nothing costs each write a step.
      if (result.revision > this.#follower.revision) await this.#follower.applied(result.revision)
      return result.revision
    }
    this.#metrics.count('hanse.state.conflict')
    await this.#follower.applied(await this.#engine.barrier())
    return undefined
  }

  /** Waits until everything that any server answered before this call is applied here; resolves to the index. */
  async consistent(): Promise<number> {
    if (this.#closing) throw stateError('STATE_CLOSED', {})
    await this.#follower.applied(await this.#engine.barrier())
    return this.index
  }

  /** Refuses further writes, answers those under way, ends the stream. The engine stays open: it is the caller's. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    if (this.#writes > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve
      })
    }
    this.#follower.close()
  }
}
