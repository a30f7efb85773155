/**
 * The write path of the etcd engine: commits batches of transactions sequentially, each exactly once.
 *
 * Every Hanse server has an etcd key that serves as its fencing token. Each batch compares and then rewrites that key.
 * If a response is lost, the same batch is resent. If the first attempt was applied, the comparison in the resent batch
 * fails, and the token's value shows that the first attempt succeeded. After giving up on a batch, the server advances
 * the token before writing anything else, so that the batch cannot be applied late.
 *
 * Together, the fencing tokens of all servers also show whether anything was committed since a given revision. A
 * transaction that is too large for per-key comparisons uses that check as its only condition (large-transactions.ts).
 */
import type { Clock, Metrics } from '#base'
import type { EtcdTxn, EtcdTxnReply } from '#codec'
import { GroupCommitDelay } from '../batch-delay.ts'
import { CommitQueue, type QueuedTransaction } from '../commit-queue.ts'
import type { Transaction } from '../engine.ts'
import { storeError } from '../errors.ts'
import { type EtcdClient, isCompactedRevisionError } from './client.ts'
import type { GenerationKeys, Keyspace } from './keyspace.ts'
import { chunkConditionKeys, encodeLargeTransaction, hasTooManyConditions } from './large-transactions.ts'
import { rangeRpc, txnRpc } from './methods.ts'
import { etcdPutOp, etcdReadOp, expectRevision, expectValue, keyValueFromTxnReply, rangeRequest } from './operations.ts'
import {
  createBatchAdmissionCheck,
  decodeModRevisionsReply,
  didChangeRecords,
  encodeBatch,
  encodeModRevisionsRequest,
  type FencingToken,
  findConflictingKeys,
  fitsInBatch,
  preconditionKeys,
} from './write-batch.ts'

/** Total timeout for a batch across all attempts. Longer than an etcd leader election. */
export const COMMIT_TIMEOUT_MS = 10_000
/** Maximum committed batches that may await their watch events while the next batch is sent. */
const MAX_UNDELIVERED_BATCHES = 8
/** Error codes that fail the whole queue, because every queued transaction would get the same error. */
const QUEUE_FATAL_CODES = ['STORE_UNREACHABLE', 'STORE_REPLACED', 'STORE_OTHER_ETCD'] as const
/** Maximum attempts to advance the fencing token when its compare-and-set keeps failing. */
const MAX_TOKEN_ATTEMPTS = 4

export interface EtcdCommitterOptions {
  readonly client: EtcdClient
  readonly keyspace: Keyspace
  readonly clock: Clock
  readonly metrics: Metrics | undefined
  /** This server's unique node ID. */
  readonly writer: string
  /** Distinguishes this process from an earlier process of the same server. */
  readonly nonce: string
  /** Resolves with the change log once every subscriber has received all changes up to a revision. */
  readonly delivered: (revision: number) => Promise<{ readonly lastBatch: number; has(revision: number): boolean }>
  /**
   * Called when a write finds that the generation it targets (see keyspace.ts) is no longer current at `revision`.
   *
   * @throws if the generation is missing for a reason other than a restore
   */
  readonly onReplaced: (revision: number) => Promise<void>
}

/** A committed batch. `changed` is undefined if it is unknown whether the batch changed anything. */
interface Done {
  readonly kind: 'done'
  readonly revision: number
  readonly changed: boolean | undefined
}
type Outcome =
  | Done
  | { readonly kind: 'conflict'; readonly revisions: ReadonlyMap<string, number> }
  /**
   * Another server committed after the keys of a large transaction were read and before the transaction was written.
   */
  | { readonly kind: 'contended' }

export class EtcdCommitter {
  readonly #options: EtcdCommitterOptions
  readonly #queue = new CommitQueue()
  readonly #delay: GroupCommitDelay
  #keys: GenerationKeys
  /** The mod revision of this server's fencing token, or undefined if unknown. */
  #token: number | undefined
  #sequence = 0
  #pumping: Promise<void> | undefined
  /** The write lock: resolves when the current batch or other exclusive task has finished. */
  #writeLock = Promise.resolve()
  /** The time at which each large transaction first had to be retried because another server committed concurrently. */
  readonly #contended = new WeakMap<QueuedTransaction, number>()
  /** Batches that are committed but not yet delivered to subscribers. */
  readonly #undelivered = new Set<Promise<void>>()

  constructor(options: EtcdCommitterOptions, keys: GenerationKeys) {
    this.#options = options
    this.#keys = keys
    this.#delay = new GroupCommitDelay(options.clock)
  }

  /**
   * Directs further writes to a generation of records (see keyspace.ts). Must be called under the write lock. Advances
   * the fencing token, so that any in-flight write from an earlier process of this server fails.
   *
   * @param token - the fencing token's revision, if the token was just written
   * @returns the fencing token's revision
   */
  async start(keys: GenerationKeys, token?: number): Promise<number> {
    this.#keys = keys
    this.#token = undefined
    this.#token = token ?? (await this.#advanceToken())
    return this.#token
  }

  /** Returns this server's first fencing token value for a restored generation that is about to become current. */
  newToken(): Buffer {
    return this.#nextToken().value
  }

  /** Runs `task` under the write lock, so that no batch is written concurrently. */
  async withWriteLock<T>(task: () => Promise<T>): Promise<T> {
    const before = this.#writeLock
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#writeLock = promise
    try {
      await before
      return await task()
    } finally {
      resolve()
    }
  }

  /** Rejects all queued transactions. */
  rejectQueued(error: unknown): void {
    this.#queue.fail(error)
  }

  /** Queues a transaction for the next batch. @throws STORE_BUSY if the queue is full */
  add(queued: QueuedTransaction): void {
    this.#queue.add(queued)
    this.#delay.waiting(this.#queue.length)
    this.#pumping ??= this.#pump()
  }

  /** Resolves when no transaction is queued or pending. */
  async idle(): Promise<void> {
    await this.#pumping
    await Promise.all(this.#undelivered)
  }

  async #pump(): Promise<void> {
    const { clock } = this.#options
    await new Promise((resolve) => setImmediate(resolve))
    while (this.#queue.length > 0) {
      const startedMs = clock.nowMs()
      const sent = await this.withWriteLock(() => this.#commitNext())
      await this.#delay.next(sent, this.#queue.length, clock.nowMs() - startedMs)
      while (this.#undelivered.size >= MAX_UNDELIVERED_BATCHES) await Promise.race(this.#undelivered)
    }
    this.#pumping = undefined
  }

  /** Commits the next batch of queued transactions. @returns the size of the batch */
  async #commitNext(): Promise<number> {
    const batch = this.#queue.length > 0 ? this.#queue.takeAccepted(createBatchAdmissionCheck()) : []
    if (batch.length === 0) return 0
    try {
      this.#token ??= await this.#advanceToken()
      this.#options.metrics?.sample('hanse.store.batch', batch.length)
      const keys = this.#keys
      const outcome = await this.#send(batch.map(({ transaction }) => transaction))
      if (outcome.kind === 'conflict') this.#resolveConflicts(batch, keys, outcome.revisions)
      else if (outcome.kind === 'contended') for (const queued of batch) this.#tryAgain(queued)
      else {
        // Not awaited: the next batch is sent while the watch delivers this batch's changes.
        const delivery: Promise<void> = this.#resolveWhenDelivered(batch, outcome).finally(() =>
          this.#undelivered.delete(delivery),
        )
        this.#undelivered.add(delivery)
      }
    } catch (error) {
      this.#fail(batch, error)
      // Fail the queued transactions now, because each would wait for the same timeout and then get the same error.
      if (storeError.is(error, ...QUEUE_FATAL_CODES)) this.#queue.fail(error)
    }
    return batch.length
  }

  #fail(batch: readonly QueuedTransaction[], error: unknown): void {
    this.#options.metrics?.count('hanse.store.failed')
    for (const { reject } of batch) reject(error)
  }

  async #resolveWhenDelivered(batch: readonly QueuedTransaction[], { revision, changed }: Done): Promise<void> {
    try {
      const log = await this.#options.delivered(revision)
      const answered = (changed ?? log.has(revision)) ? revision : log.lastBatch
      for (const { resolve } of batch) resolve({ ok: true, revision: answered })
    } catch (error) {
      this.#fail(batch, error)
    }
  }

  /** Resolves the conflicting transactions with their conflicts, and requeues the others. */
  #resolveConflicts(
    batch: readonly QueuedTransaction[],
    keys: GenerationKeys,
    revisions: ReadonlyMap<string, number>,
  ): void {
    const again: QueuedTransaction[] = []
    for (const queued of batch) {
      const conflicts = findConflictingKeys(queued.transaction, keys, revisions)
      if (conflicts.length > 0) queued.resolve({ ok: false, conflicts })
      else again.push(queued)
    }
    this.#queue.requeueFront(again)
  }

  /**
   * Retries a contended transaction until the commit timeout expires. The transaction goes to the back of the queue, so
   * that it does not block other transactions.
   */
  #tryAgain(queued: QueuedTransaction): void {
    const now = this.#options.clock.nowMs()
    const sinceMs = this.#contended.get(queued) ?? now
    this.#contended.set(queued, sinceMs)
    if (now - sinceMs < COMMIT_TIMEOUT_MS) this.#queue.requeueBack(queued)
    else this.#fail([queued], storeError('STORE_CONTENDED', { seconds: COMMIT_TIMEOUT_MS / 1_000 }))
  }

  async #send(batch: readonly Transaction[]): Promise<Outcome> {
    const [first] = batch
    if (first !== undefined && batch.length === 1 && !fitsInBatch(first)) return this.#sendLarge(first)
    const token = this.#nextToken()
    const sent = await this.#sendFenced(encodeBatch(batch, this.#keys, token), token)
    if (sent === undefined) return this.#conflict(batch)
    const { revision, reply } = sent
    return { kind: 'done', revision, changed: reply && didChangeRecords(batch, reply) }
  }

  /**
   * Sends an etcd transaction that is conditional on this server's fencing token.
   *
   * @returns the commit revision and etcd's reply (absent if the reply was lost), or undefined if a comparison on a
   *   record failed
   * @throws STORE_REPLACED, STORE_WRITER_CLASH
   */
  async #sendFenced(
    request: EtcdTxn,
    token: FencingToken,
  ): Promise<{ readonly revision: number; readonly reply: EtcdTxnReply | undefined } | undefined> {
    let reply: EtcdTxnReply
    try {
      reply = await this.#call(request)
    } catch (error) {
      this.#token = undefined
      throw error
    }
    if (reply.succeeded) {
      const revision = reply.header?.revision ?? 0
      this.#token = revision
      return { revision, reply }
    }
    const found = keyValueFromTxnReply(reply, 0)
    if (found === undefined) throw await this.#replaced(reply)
    if (found.modRevision === token.expect) return undefined
    if (!found.value?.equals(token.value)) throw this.#clash()
    // An earlier attempt of this same request was applied.
    this.#token = found.modRevision
    return { revision: found.modRevision, reply: undefined }
  }

  async #sendLarge(transaction: Transaction): Promise<Outcome> {
    let fence: number | undefined
    if (hasTooManyConditions(transaction)) {
      const found = await this.#lookUp(transaction)
      if (found === undefined) return { kind: 'contended' }
      const { revision, revisions } = found
      if (findConflictingKeys(transaction, this.#keys, revisions).length > 0) return { kind: 'conflict', revisions }
      fence = revision
    }
    const token = this.#nextToken()
    const sent = await this.#sendFenced(encodeLargeTransaction(transaction, this.#keys, token, fence), token)
    if (sent) return { kind: 'done', revision: sent.revision, changed: undefined }
    return fence === undefined ? this.#conflict([transaction]) : { kind: 'contended' }
  }

  /**
   * Reads the mod revisions of all the transaction's keys, at the revision of the first read.
   *
   * @returns undefined if that revision was compacted before the last read
   */
  async #lookUp(
    transaction: Transaction,
  ): Promise<{ revision: number; revisions: ReadonlyMap<string, number> } | undefined> {
    let revision = 0
    const revisions = new Map<string, number>()
    try {
      for (const asked of chunkConditionKeys(transaction)) {
        const request = encodeModRevisionsRequest(asked, this.#keys, revision)
        const reply = await this.#call(request)
        revision ||= reply.header?.revision ?? 0
        for (const [key, found] of decodeModRevisionsReply(request, reply)) revisions.set(key, found)
      }
    } catch (error) {
      if (isCompactedRevisionError(error)) return undefined
      throw error
    }
    return { revision, revisions }
  }

  /**
   * Reads the batch's keys to find which comparisons failed. The keys are read only after a failure, so successful
   * batches (nearly all of them) need no extra reads. Transactions whose conditions hold by then are retried.
   */
  async #conflict(batch: readonly Transaction[]): Promise<Outcome> {
    const request = encodeModRevisionsRequest(preconditionKeys(batch), this.#keys)
    return { kind: 'conflict', revisions: decodeModRevisionsReply(request, await this.#call(request)) }
  }

  #nextToken(): FencingToken {
    const { writer, nonce } = this.#options
    this.#sequence++
    return {
      key: this.#keys.writer(writer),
      expect: this.#token ?? 0,
      value: Buffer.from(`${nonce} ${this.#sequence}`),
    }
  }

  /**
   * Advances the fencing token from its current revision, so that no in-flight write can succeed.
   *
   * @throws STORE_REPLACED, STORE_WRITER_CLASH
   */
  async #advanceToken(): Promise<number> {
    const { keyspace, client } = this.#options
    const { key, value } = this.#nextToken()
    for (let attempt = 0; attempt < MAX_TOKEN_ATTEMPTS; attempt++) {
      const { kvs } = await client.call(rangeRpc, rangeRequest(key), { timeoutMs: COMMIT_TIMEOUT_MS })
      const reply = await this.#call({
        compare: [
          expectValue(keyspace.generation, Buffer.from(String(this.#keys.number))),
          expectRevision(key, kvs?.[0]?.modRevision ?? 0),
        ],
        success: [etcdPutOp(key, value)],
        failure: [etcdReadOp(keyspace.generation), etcdReadOp(key)],
      })
      const revision = reply.header?.revision ?? 0
      if (reply.succeeded) return revision
      const [generation, token] = [keyValueFromTxnReply(reply, 0), keyValueFromTxnReply(reply, 1)]
      if (generation?.value?.toString() !== String(this.#keys.number)) throw await this.#replaced(reply)
      if (token?.value?.equals(value)) return token.modRevision
    }
    throw this.#clash()
  }

  #call(request: EtcdTxn): Promise<EtcdTxnReply> {
    return this.#options.client.call(txnRpc, request, { timeoutMs: COMMIT_TIMEOUT_MS })
  }

  async #replaced(reply: EtcdTxnReply): Promise<Error> {
    const revision = reply.header?.revision ?? 0
    await this.#options.onReplaced(revision)
    return storeError('STORE_REPLACED', { revision })
  }

  #clash(): Error {
    this.#token = undefined
    return storeError('STORE_WRITER_CLASH', { path: this.#options.client.endpointList, writer: this.#options.writer })
  }
}
