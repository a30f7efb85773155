/**
 * The writing side of a server on etcd: one batch of transactions after the other, each exactly once.
 *
 * Every server has a key of its own (its fencing token) that each of its batches compares and writes. When an answer is lost,
 * the same batch is sent again: if the first one happened, the fencing token has moved on, and its value says that it was this
 * batch. A batch that is given up is fenced off by moving the fencing token, before anything else is written.
 *
 * The fencing tokens of all servers together tell as well whether anything was committed since a revision, which is all that a
 * transaction expects that is too large for its keys to be compared one by one (large.ts).
 */
import type { Clock, Metrics } from '#base'
import type { EtcdTxn, EtcdTxnReply } from '#codec'
import { BatchDelay } from '../batch-delay.ts'
import { CommitQueue, type QueuedTransaction } from '../commit-queue.ts'
import type { Transaction } from '../engine.ts'
import { storeError } from '../errors.ts'
import { type EtcdClient, isCompacted } from './client.ts'
import type { Generation, Keyspace } from './keyspace.ts'
import { encodeLarge, needsFence, questionsOf } from './large.ts'
import { range, txn } from './methods.ts'
import { expectRevision, expectValue, foundBy, putOf, rangeOf, readOf } from './operations.ts'
import {
  batchRule,
  changedRecords,
  conflictsOf,
  encodeBatch,
  encodeQuestion,
  expectedKeys,
  type FencingToken,
  fitsInBatch,
  revisionsIn,
} from './write-batch.ts'

/** How long a batch may take, all attempts together: longer than an election of etcd's. */
export const COMMIT_MS = 10_000
/** Write batches that may wait for their changes while the next is sent. */
const MAX_ANSWERING = 8
/** Errors that all who wait would meet as well. */
const HOPELESS = ['STORE_UNREACHABLE', 'STORE_REPLACED', 'STORE_OTHER_ETCD'] as const
/** Attempts to write the fencing token while it keeps changing. */
const MAX_MARK_ATTEMPTS = 4

export interface CommitsOptions {
  readonly client: EtcdClient
  readonly keyspace: Keyspace
  readonly clock: Clock
  readonly metrics: Metrics | undefined
  /** This server's node ID, which no other has. */
  readonly writer: string
  /** Tells this process from an earlier one of the same server. */
  readonly nonce: string
  /** Resolves when every subscriber has what was changed up to a revision; then tells the last batch's revision. */
  readonly delivered: (revision: number) => Promise<{ readonly lastBatch: number; has(revision: number): boolean }>
  /** Called when the generation was gone at a revision. @throws where something else is the matter */
  readonly onReplaced: (revision: number) => Promise<void>
}

/** What became of a batch. `changed` is undefined where it is not known whether it changed anything. */
interface Done {
  readonly kind: 'done'
  readonly revision: number
  readonly changed: boolean | undefined
}
type Outcome =
  | Done
  | { readonly kind: 'conflict'; readonly revisions: ReadonlyMap<string, number> }
  /** Another server has committed something between the look at a large transaction's keys and the write. */
  | { readonly kind: 'contended' }

export class Commits {
  readonly #options: CommitsOptions
  readonly #queue = new CommitQueue()
  readonly #delay: BatchDelay
  #keys: Generation
  /** The mod revision of this server's fencing token; undefined when that is not known. */
  #token: number | undefined
  #sequence = 0
  #pumping: Promise<void> | undefined
  /** Resolves when the batch that is being sent, or whatever must not run beside one, is done. */
  #turn = Promise.resolve()
  /** Since when a large transaction has been tried. */
  readonly #contended = new WeakMap<QueuedTransaction, number>()
  /** Batches that are written, and not delivered yet. */
  readonly #answering = new Set<Promise<void>>()

  constructor(options: CommitsOptions, keys: Generation) {
    this.#options = options
    this.#keys = keys
    this.#delay = new BatchDelay(options.clock)
  }

  /**
   * Begins, in a turn, to write into a generation: moves the fencing token, and so fences off what an earlier process of this
   * server may still have on its way.
   *
   * @param token - the fencing token's revision, if it was just written
   * @returns the fencing token's revision
   */
  async start(keys: Generation, token?: number): Promise<number> {
    this.#keys = keys
    this.#token = undefined
    this.#token = token ?? (await this.#raiseToken())
    return this.#token
  }

  /** The value for the fencing token of a generation that is about to be published. */
  newToken(): Buffer {
    return this.#nextToken().value
  }

  /** Runs `task` while nothing is being written. */
  async inTurn<T>(task: () => Promise<T>): Promise<T> {
    const before = this.#turn
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#turn = promise
    try {
      await before
      return await task()
    } finally {
      resolve()
    }
  }

  /** Refuses all that waits. */
  refuse(error: unknown): void {
    this.#queue.fail(error)
  }

  /** @throws STORE_BUSY, through the queue */
  add(queued: QueuedTransaction): void {
    this.#queue.add(queued)
    this.#delay.waiting(this.#queue.length)
    this.#pumping ??= this.#pump()
  }

  /** Resolves when nothing waits. */
  async idle(): Promise<void> {
    await this.#pumping
    await Promise.all(this.#answering)
  }

  async #pump(): Promise<void> {
    const { clock } = this.#options
    await new Promise((resolve) => setImmediate(resolve))
    while (this.#queue.length > 0) {
      const startedMs = clock.nowMs()
      const sent = await this.inTurn(() => this.#commitNext())
      await this.#delay.next(sent, this.#queue.length, clock.nowMs() - startedMs)
      while (this.#answering.size >= MAX_ANSWERING) await Promise.race(this.#answering)
    }
    this.#pumping = undefined
  }

  /** @returns how many were in the batch */
  async #commitNext(): Promise<number> {
    const batch = this.#queue.length > 0 ? this.#queue.takeAccepted(batchRule()) : []
    if (batch.length === 0) return 0
    try {
      this.#token ??= await this.#raiseToken()
      this.#options.metrics?.sample('hanse.store.batch', batch.length)
      const keys = this.#keys
      const outcome = await this.#send(batch.map(({ transaction }) => transaction))
      if (outcome.kind === 'conflict') this.#sortOut(batch, keys, outcome.revisions)
      else if (outcome.kind === 'contended') for (const queued of batch) this.#tryAgain(queued)
      else {
        // Not waited for: the next batch is on its way to etcd while the changes of this one come from there.
        const answering: Promise<void> = this.#answer(batch, outcome).finally(() => this.#answering.delete(answering))
        this.#answering.add(answering)
      }
    } catch (error) {
      this.#fail(batch, error)
      // Who waits behind would wait as long for the same answer.
      if (storeError.is(error, ...HOPELESS)) this.#queue.fail(error)
    }
    return batch.length
  }

  #fail(batch: readonly QueuedTransaction[], error: unknown): void {
    this.#options.metrics?.count('hanse.store.failed')
    for (const { reject } of batch) reject(error)
  }

  async #answer(batch: readonly QueuedTransaction[], { revision, changed }: Done): Promise<void> {
    try {
      const log = await this.#options.delivered(revision)
      const answered = (changed ?? log.has(revision)) ? revision : log.lastBatch
      for (const { resolve } of batch) resolve({ ok: true, revision: answered })
    } catch (error) {
      this.#fail(batch, error)
    }
  }

  /** Answers those whose expectations do not hold, and has the others tried again. */
  #sortOut(batch: readonly QueuedTransaction[], keys: Generation, revisions: ReadonlyMap<string, number>): void {
    const again: QueuedTransaction[] = []
    for (const queued of batch) {
      const conflicts = conflictsOf(queued.transaction, keys, revisions)
      if (conflicts.length > 0) queued.resolve({ ok: false, conflicts })
      else again.push(queued)
    }
    this.#queue.putBack(again)
  }

  /** Queues it behind all others, which it must not hold up, for as long as a commit may take. */
  #tryAgain(queued: QueuedTransaction): void {
    const now = this.#options.clock.nowMs()
    const sinceMs = this.#contended.get(queued) ?? now
    this.#contended.set(queued, sinceMs)
    if (now - sinceMs < COMMIT_MS) this.#queue.putLast(queued)
    else this.#fail([queued], storeError('STORE_CONTENDED', { seconds: COMMIT_MS / 1_000 }))
  }

  async #send(batch: readonly Transaction[]): Promise<Outcome> {
    const [first] = batch
    if (first !== undefined && batch.length === 1 && !fitsInBatch(first)) return this.#sendLarge(first)
    const token = this.#nextToken()
    const sent = await this.#sendFenced(encodeBatch(batch, this.#keys, token), token)
    if (sent === undefined) return this.#conflict(batch)
    const { revision, reply } = sent
    return { kind: 'done', revision, changed: reply && changedRecords(batch, reply) }
  }

  /**
   * @returns undefined if an expectation other than that of the fencing token did not hold; else where it was written, with the
   *   reply unless that was lost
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
    const found = foundBy(reply, 0)
    if (found === undefined) throw await this.#replaced(reply)
    if (found.modRevision === token.expect) return undefined
    if (!found.value?.equals(token.value)) throw this.#clash()
    // An earlier sending of this very request happened.
    this.#token = found.modRevision
    return { revision: found.modRevision, reply: undefined }
  }

  async #sendLarge(transaction: Transaction): Promise<Outcome> {
    let fence: number | undefined
    if (needsFence(transaction)) {
      const found = await this.#lookUp(transaction)
      if (found === undefined) return { kind: 'contended' }
      const { revision, revisions } = found
      if (conflictsOf(transaction, this.#keys, revisions).length > 0) return { kind: 'conflict', revisions }
      fence = revision
    }
    const token = this.#nextToken()
    const sent = await this.#sendFenced(encodeLarge(transaction, this.#keys, token, fence), token)
    if (sent) return { kind: 'done', revision: sent.revision, changed: undefined }
    return fence === undefined ? this.#conflict([transaction]) : { kind: 'contended' }
  }

  /**
   * The mod revisions of all its keys, as of the revision at which the first question was answered.
   *
   * @returns undefined where that revision was compacted away before the last question
   */
  async #lookUp(
    transaction: Transaction,
  ): Promise<{ revision: number; revisions: ReadonlyMap<string, number> } | undefined> {
    let revision = 0
    const revisions = new Map<string, number>()
    try {
      for (const asked of questionsOf(transaction)) {
        const question = encodeQuestion(asked, this.#keys, revision)
        const reply = await this.#call(question)
        revision ||= reply.header?.revision ?? 0
        for (const [key, found] of revisionsIn(question, reply)) revisions.set(key, found)
      }
    } catch (error) {
      if (isCompacted(error)) return undefined
      throw error
    }
    return { revision, revisions }
  }

  /**
   * Finds out why nothing of the batch was written. Asking afterwards spares the batches that succeed, nearly all, the question.
   * Transactions whose expectations hold by then are tried again.
   */
  async #conflict(batch: readonly Transaction[]): Promise<Outcome> {
    const question = encodeQuestion(expectedKeys(batch), this.#keys)
    return { kind: 'conflict', revisions: revisionsIn(question, await this.#call(question)) }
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
   * Writes the fencing token, whatever its revision, so that nothing that is still on its way can succeed.
   *
   * @throws STORE_REPLACED, STORE_WRITER_CLASH
   */
  async #raiseToken(): Promise<number> {
    const { keyspace, client } = this.#options
    const { key, value } = this.#nextToken()
    for (let attempt = 0; attempt < MAX_MARK_ATTEMPTS; attempt++) {
      const { kvs } = await client.call(range, rangeOf(key), { timeoutMs: COMMIT_MS })
      const reply = await this.#call({
        compare: [
          expectValue(keyspace.generation, Buffer.from(String(this.#keys.number))),
          expectRevision(key, kvs?.[0]?.modRevision ?? 0),
        ],
        success: [putOf(key, value)],
        failure: [readOf(keyspace.generation), readOf(key)],
      })
      const revision = reply.header?.revision ?? 0
      if (reply.succeeded) return revision
      const [generation, token] = [foundBy(reply, 0), foundBy(reply, 1)]
      if (generation?.value?.toString() !== String(this.#keys.number)) throw await this.#replaced(reply)
      if (token?.value?.equals(value)) return token.modRevision
    }
    throw this.#clash()
  }

  #call(request: EtcdTxn): Promise<EtcdTxnReply> {
    return this.#options.client.call(txn, request, { timeoutMs: COMMIT_MS })
  }

  async #replaced(reply: EtcdTxnReply): Promise<Error> {
    const revision = reply.header?.revision ?? 0
    await this.#options.onReplaced(revision)
    return storeError('STORE_REPLACED', { revision })
  }

  #clash(): Error {
    this.#token = undefined
    return storeError('STORE_WRITER_CLASH', { path: this.#options.client.place, writer: this.#options.writer })
  }
}
