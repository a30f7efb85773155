/**
 * Replaces all data in etcd, for a restore. The records are written to a draft generation that nothing reads, and one
 * transaction then makes the draft current. That transaction also deletes the old generation's fencing tokens, so that
 * no server can write to the old generation and every server notices the switch.
 *
 * While a draft is being written, it has a marker key that is attached to an etcd lease. A draft without a marker was
 * left by a crash, and `deleteUnusedGenerations()` deletes it. Every write to a draft requires the marker to be
 * unchanged; otherwise a retried call that etcd applies late could write to a generation that is live by then.
 */
import { type Clock, sleep } from '#base'
import type { EtcdOperation } from '#codec'
import type { KeyValueRecord, ReplacementGuard } from '../engine.ts'
import { storeError } from '../errors.ts'
import { MAX_TRANSACTION_BYTES, newKeyOrderCursor, validateReplacementRecords } from '../transaction.ts'
import type { EtcdClient } from './client.ts'
import { readCurrentGeneration } from './identity.ts'
import { type Keyspace, parseGenerationNumber, prefixRangeEnd } from './keyspace.ts'
import { leaseGrantRpc, leaseKeepAliveRpc, leaseRevokeRpc, rangeRpc, txnRpc } from './methods.ts'
import {
  etcdDeleteOp,
  etcdPutOp,
  etcdReadOp,
  expectNoWritesAfter,
  expectRevision,
  expectValue,
  keyValueFromTxnReply,
  prefixRangeRequest,
} from './operations.ts'
import { ETCD_MAX_TXN_OPS } from './write-batch.ts'

const CALL_TIMEOUT_MS = 10_000
/** TTL of a draft's marker key: how long an unfinished restore is protected from cleanup after its server dies. */
const DRAFT_TTL_SECONDS = 60
const RENEW_INTERVAL_MS = 15_000
/** Timeout for renewing the draft's etcd lease, and the delay before retrying on another member. */
const RENEW_TIMEOUT_MS = 5_000
const RENEW_RETRY_MS = 500
/** Maximum attempts to publish a draft. An attempt fails if a concurrent restore publishes its draft first. */
const MAX_PUBLISH_ATTEMPTS = 8

export interface EtcdRestoreDependencies {
  readonly client: EtcdClient
  readonly keyspace: Keyspace
  readonly clock: Clock
}

/** The records that a restore has written to etcd, as a new generation that is not current yet. */
export interface DraftGeneration {
  readonly number: number
  /** The mod revision of the draft's marker key. */
  readonly markerRevision: number
  readonly lease: bigint
  readonly guard?: ReplacementGuard | undefined
}

/**
 * Writes the records to a new draft generation. @throws the errors of StoreEngine.replaceAll(), after discarding the
 * draft
 */
export async function writeDraftGeneration(
  options: EtcdRestoreDependencies,
  records: AsyncIterable<readonly KeyValueRecord[]>,
): Promise<DraftGeneration> {
  const { client, clock } = options
  const draft = await begin(options)
  const done = new AbortController()
  const renewal = keepDraftAlive(client, clock, draft.lease, done.signal)
  try {
    const keys = options.keyspace.of({ number: draft.number, floor: 0 })
    const ascent = newKeyOrderCursor()
    let operations: EtcdOperation[] = []
    let bytes = 0
    const flush = async () => {
      if (operations.length === 0) return
      const compare = [expectRevision(options.keyspace.draft(draft.number), draft.markerRevision)]
      const { succeeded } = await client.call(
        txnRpc,
        { compare, success: operations, failure: [] },
        { timeoutMs: CALL_TIMEOUT_MS },
      )
      if (!succeeded) throw draftExpiredError(client)
      operations = []
      bytes = 0
    }
    for await (const batch of records) {
      validateReplacementRecords(batch, ascent)
      for (const { key, value } of batch) {
        const own = Buffer.byteLength(key) + value.byteLength
        if (operations.length === ETCD_MAX_TXN_OPS || bytes + own > MAX_TRANSACTION_BYTES) await flush()
        operations.push(etcdPutOp(keys.record(key), value))
        bytes += own
      }
    }
    await flush()
    return draft
  } catch (error) {
    await cleanUpAfterRestore(options, draft).catch(() => {})
    throw error
  } finally {
    done.abort()
    await renewal
  }
}

async function begin({ client, keyspace }: EtcdRestoreDependencies): Promise<DraftGeneration> {
  const limits = { timeoutMs: CALL_TIMEOUT_MS }
  const { id: lease } = await client.call(leaseGrantRpc, { ttlSeconds: DRAFT_TTL_SECONDS }, limits)
  // etcd revisions are unique, so use a revision as the new generation's number.
  const { header } = await client.call(
    txnRpc,
    { compare: [], success: [etcdPutOp(keyspace.drafts, Buffer.of())], failure: [] },
    limits,
  )
  const number = header?.revision ?? 0
  const name = keyspace.draft(number)
  const reply = await client.call(
    txnRpc,
    { compare: [expectRevision(name, 0)], success: [etcdPutOp(name, Buffer.of(), lease)], failure: [etcdReadOp(name)] },
    limits,
  )
  // If the marker already exists, an earlier attempt of this same request created it.
  const markerRevision = (reply.succeeded ? reply.header?.revision : keyValueFromTxnReply(reply, 0)?.modRevision) ?? 0
  return { number, markerRevision, lease }
}

function draftExpiredError({ endpointList: place }: EtcdClient): Error {
  return storeError('STORE_FAILED', { path: place, reason: 'writing the new records took too long' })
}

/** Renews the draft's lease until `done`, failing over to another member if one does not respond. */
async function keepDraftAlive(client: EtcdClient, clock: Clock, lease: bigint, done: AbortSignal): Promise<void> {
  try {
    for (;;) await sleep(clock, (await renew(client, clock, lease, done)) ? RENEW_INTERVAL_MS : RENEW_RETRY_MS, done)
  } catch {
    // Stop renewing the lease: the draft is complete, or the client is closed.
  }
}

/** Sends one keepalive for an etcd lease. @returns whether a member responded */
async function renew(client: EtcdClient, clock: Clock, lease: bigint, done: AbortSignal): Promise<boolean> {
  const { stream, avoid } = client.stream(leaseKeepAliveRpc)
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const stop = () => resolve(false)
  stream.on('data', () => resolve(true))
  stream.on('error', stop)
  stream.on('end', stop)
  done.addEventListener('abort', stop, { once: true })
  const timer = clock.after(RENEW_TIMEOUT_MS, stop)
  stream.write({ id: lease })
  const responded = await promise
  timer.cancel()
  done.removeEventListener('abort', stop)
  stream.cancel()
  if (!responded && !done.aborted) avoid()
  return responded
}

/**
 * Makes the draft the datacenter's current generation.
 *
 * @returns the revision of the switch
 * @throws STORE_FAILED if the draft has been deleted as abandoned; STORE_UNREACHABLE, in which case the outcome is
 *   unknown
 */
export async function publishDraftGeneration(
  { client, keyspace }: EtcdRestoreDependencies,
  draft: DraftGeneration,
  token: { readonly writer: string; readonly value: Buffer },
): Promise<number> {
  const number = Buffer.from(String(draft.number))
  for (let attempt = 0; attempt < MAX_PUBLISH_ATTEMPTS; attempt++) {
    const current = await readCurrentGeneration(client, keyspace)
    if (current.number === draft.number) return current.floor
    const old = keyspace.of(current)
    const { keys = [], revision = 0 } = draft.guard ?? {}
    if (keys.length > 0 && current.floor > revision) throw storeError('STORE_CHANGED', {})
    const next = keyspace.of({ number: draft.number, floor: 0 })
    const reply = await client.call(
      txnRpc,
      {
        compare: [
          expectValue(keyspace.generation, Buffer.from(String(current.number))),
          expectRevision(keyspace.draft(draft.number), draft.markerRevision),
          ...keys.map((key) => expectNoWritesAfter(old.record(key), revision)),
        ],
        success: [
          etcdPutOp(keyspace.generation, number),
          etcdPutOp(next.writer(token.writer), token.value),
          etcdDeleteOp(old.writers, prefixRangeEnd(old.writers)),
          etcdDeleteOp(keyspace.draft(draft.number)),
        ],
        failure: [etcdReadOp(keyspace.generation), etcdReadOp(keyspace.draft(draft.number))],
      },
      { timeoutMs: CALL_TIMEOUT_MS },
    )
    if (reply.succeeded) return reply.header?.revision ?? 0
    const [now, markerRevision] = [keyValueFromTxnReply(reply, 0), keyValueFromTxnReply(reply, 1)]
    if (now?.value?.equals(number)) return now.modRevision
    if (markerRevision?.modRevision !== draft.markerRevision) throw draftExpiredError(client)
    if (keys.length > 0) throw storeError('STORE_CHANGED', {})
  }
  throw storeError('STORE_FAILED', {
    path: client.endpointList,
    reason: 'every attempt to replace the data conflicted with a concurrent restore',
  })
}

/**
 * Cleans up after a restore: revokes the draft's lease and deletes unused generations. If the draft was not published,
 * it is deleted too and can no longer be published.
 */
export async function cleanUpAfterRestore(options: EtcdRestoreDependencies, draft: DraftGeneration): Promise<void> {
  await options.client.call(leaseRevokeRpc, { id: draft.lease }, { timeoutMs: CALL_TIMEOUT_MS }).catch(() => {})
  await deleteUnusedGenerations(options)
}

/** Deletes generations that are neither current nor being written. Keys that Hanse did not create are skipped. */
export async function deleteUnusedGenerations({ client, keyspace }: EtcdRestoreDependencies): Promise<void> {
  const limits = { timeoutMs: CALL_TIMEOUT_MS }
  let after = keyspace.generations
  let last: string | undefined
  for (;;) {
    const request = { ...prefixRangeRequest(keyspace.generations), key: after, limit: 1, keysOnly: true }
    const { kvs } = await client.call(rangeRpc, request, limits)
    const part = keyspace.generationSegment(kvs?.[0]?.key ?? '')
    // The scan cannot advance past a key that is not valid UTF-8, so stop when the same segment is found twice.
    if (part === undefined || part === last) return
    last = part
    const prefix = `${keyspace.generations}${part}/`
    const found = parseGenerationNumber(part)
    const current = await readCurrentGeneration(client, keyspace)
    if (found !== undefined && found !== current.number) {
      await client.call(
        txnRpc,
        {
          compare: [
            expectValue(keyspace.generation, Buffer.from(String(current.number))),
            expectRevision(keyspace.draft(found), 0),
          ],
          success: [etcdDeleteOp(prefix, prefixRangeEnd(prefix))],
          failure: [],
        },
        limits,
      )
    }
    after = prefixRangeEnd(prefix)
  }
}
