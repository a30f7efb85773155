/**
 * The storage engine interface: transactions on ordered keys, and one stream of the resulting changes.
 *
 * It is modelled on etcd (compare, put, delete, watch, lease), because etcd is the engine for high availability. The
 * embedded engine (sqlite-engine.ts) gives the same guarantees. `engineContract()` in engine-contract.ts tests this
 * contract, and any engine that passes can be used. Code outside this directory does not know which engine is running.
 *
 * Guarantees beyond the types:
 * - A transaction is atomic, and `commit()` resolves once it is durable.
 * - Revisions only increase, across deletes, restarts and crashes, and may have gaps. A transaction has a higher
 *   revision than all transactions acknowledged before it was submitted. Transactions in one batch may share a
 *   revision.
 * - Before `commit()` resolves, every subscriber has received all batches up to its revision. State built from the
 *   stream is therefore current when the writer continues.
 * - A transaction that changes nothing (it is empty or deletes missing keys) emits no batch and returns the current
 *   revision. A put of an unchanged value counts as a change.
 * - Keys are strings without lone surrogates, ordered by their UTF-8 bytes.
 * - Byte arrays passed in or out are shared, not copied, and must not be mutated afterwards.
 */

/** One key that a transaction writes. */
export interface KeyWrite {
  readonly key: string
  /** null deletes the key. */
  readonly value: Uint8Array | null
  /** The required mod revision of the key: 0 if the key must not exist, undefined for no condition. */
  readonly expect?: number | undefined
  /**
   * The decoded form of `value`, so that the server that writes the record need not decode it again. `record` is not
   * persisted. If the engine still has `record` in memory when it emits the resulting KeyChange, the KeyChange includes
   * `record`.
   */
  readonly record?: object | undefined
}

/** A precondition that a key is unchanged. The transaction does not write the key. */
export interface KeyPrecondition {
  readonly key: string
  readonly expect: number
}

/**
 * An atomic set of writes and conditions. A key may appear only once across both lists. See transaction.ts for limits.
 */
export interface Transaction {
  readonly writes: readonly KeyWrite[]
  readonly conditions?: readonly KeyPrecondition[]
}

/**
 * The outcome of a commit. `conflicts` lists every key whose expected revision did not match: writes first, then
 * conditions.
 */
export type CommitResult =
  { readonly ok: true; readonly revision: number } | { readonly ok: false; readonly conflicts: readonly string[] }

/** A record as `load()` returns it, with its create and mod revisions. */
export interface StoredRecord {
  readonly key: string
  readonly value: Uint8Array
  /** The revision that created the key. A key that is deleted and recreated gets a new create revision. */
  readonly createRevision: number
  /** The revision of the last write. */
  readonly modRevision: number
}

/** The result of `load()`: a consistent snapshot at one revision. */
export interface LoadResult {
  readonly revision: number
  /** Changes whenever any server replaces the whole store, even if this process missed the notification. */
  readonly generation: number
}

/** A key and its value, without revisions. */
export interface KeyValueRecord {
  readonly key: string
  readonly value: Uint8Array
}

/** A write or deletion of one key at one revision. */
export interface KeyChange {
  readonly key: string
  /** The new value, or null for a deletion. */
  readonly value: Uint8Array | null
  /** The revision that created the key, or 0 for a deletion. */
  readonly createRevision: number
  readonly modRevision: number
  /** The decoded form of `value`, if the writer supplied it. See KeyWrite. */
  readonly record?: object | undefined
}

/** All changes of one revision, with each key at most once. */
export interface ChangeBatch {
  readonly revision: number
  readonly changes: readonly KeyChange[]
}

/** Keys that must not have been written after a revision. A key that ends in a slash is a prefix. */
export interface ReplacementGuard {
  readonly revision: number
  readonly keys: readonly string[]
}

/** The holder name and TTL of a lease. */
export interface LeaseOptions {
  /**
   * How long the lease stays valid after the holder stops renewing it, in milliseconds. Single-process engines ignore
   * the TTL.
   */
  readonly ttlMs: number
  /** The name of the requesting server, which other servers see as the holder. */
  readonly holder: string
  /**
   * Asked about a holder that has missed its renewals. If its process has ended, the lease is taken before the TTL is
   * over. After a wrong answer, both hold the lease until the old holder reaches the store or its TTL is over.
   */
  readonly hasEnded?: (holder: string) => Promise<boolean>
}

/**
 * A named lock that one server holds at a time, as in leader election. Leases with the same name exclude each other,
 * even within one process.
 */
export interface Lease {
  readonly name: string
  /**
   * Waits until the lease is acquired. The returned signal is aborted when the lease is released or lost, or the engine
   * closes.
   *
   * @throws the abort reason of `signal`; STORE_CLOSED
   */
  acquire(signal?: AbortSignal): Promise<AbortSignal>
  /** Releases the lease, or cancels a pending acquire(). Does nothing if the lease is neither held nor requested. */
  release(): Promise<void>
  /** Returns the name of the server that currently holds the lease. */
  holder(): Promise<string | undefined>
}

/** How much of its size limit a store uses. */
export interface StoreUsage {
  readonly usedBytes: number
  /** Undefined if an external etcd does not reveal its quota. */
  readonly limitBytes: number | undefined
  /** Whether the store rejects writes because of its size. */
  readonly isFull: boolean
}

/** A key-value store. See the file header for the guarantees that every engine gives. */
export interface StoreEngine {
  /** 'sqlite', 'memory' or 'etcd'. For display only; do not branch on it. */
  readonly kind: string

  /**
   * Streams every record in key order, as of one revision. Continue with `subscribe(revision)`. Writes wait during the
   * load, unless the engine can read from a snapshot.
   *
   * @throws STORE_CORRUPT, STORE_CLOSED, STORE_FAILED
   */
  load(onRecords: (batch: readonly StoredRecord[]) => void): Promise<LoadResult>

  /** Reads one key's value, which may be outdated at once. Engines offer it only to save a caller a whole load. */
  peek?(key: string): Promise<Uint8Array | undefined>

  /**
   * Delivers every batch after `afterRevision`, in order and without gaps, starting with existing batches.
   *
   * `onLost` is called at most once and ends the subscription. The possible causes are:
   * - History was compacted (STORE_HISTORY_GONE). The subscriber must reload.
   * - The store was replaced (STORE_REPLACED). The subscriber must reload.
   * - The engine failed, or `onBatch` threw.
   *
   * Closing the engine or calling the returned function ends the subscription without calling `onLost`.
   */
  subscribe(afterRevision: number, onBatch: (batch: ChangeBatch) => void, onLost: (error: unknown) => void): () => void

  /**
   * Atomically checks the conditions and applies the writes.
   *
   * @throws STORE_BUSY (nothing was attempted), STORE_CONTENDED, STORE_REPLACED, STORE_TRANSACTION_TOO_LARGE,
   *   STORE_TRANSACTION_INVALID, STORE_FULL, STORE_FAILED, STORE_CORRUPT, STORE_CLOSED. Nothing was written, except
   *   after STORE_FAILED, where the outcome is unknown.
   */
  commit(transaction: Transaction): Promise<CommitResult>

  /**
   * Atomically replaces the entire store with these records, even across a crash. Records must arrive in ascending key
   * order, as from load(), and each must fit in one transaction. They all get the returned revision, which is higher
   * than any earlier one, as both create and mod revision.
   *
   * A transaction that is pending during the replacement fails with STORE_REPLACED and writes nothing. Every
   * subscription ends with STORE_REPLACED (on this engine, before the call resolves), and none can start at an earlier
   * revision. Leases are preserved. Writes may be blocked meanwhile, so the records should be readily available.
   *
   * `records` may depend on the current data. An engine either blocks writes, and has delivered all earlier ones, before
   * it reads the first record, or calls `guard` after the last record and fails with STORE_CHANGED if it does not hold.
   *
   * @throws any error from `records`; STORE_TRANSACTION_INVALID, STORE_TRANSACTION_TOO_LARGE, STORE_FULL, STORE_FAILED,
   *   STORE_CLOSED. The store is unchanged, except after STORE_FAILED, where it may hold either the old or the new
   *   data.
   */
  replaceAll(
    records: AsyncIterable<readonly KeyValueRecord[]>,
    guard?: () => ReplacementGuard | undefined,
  ): Promise<{ readonly revision: number }>

  /**
   * Marks the store with this Hanse version's storage format (version.ts), after which earlier Hanse versions cannot
   * open the store.
   *
   * @throws STORE_FULL, STORE_FAILED, STORE_CLOSED, STORE_UNREACHABLE
   */
  raiseVersion(): Promise<void>

  /**
   * Returns the revision that a linearizable read must wait for: at least the revision of every acknowledged
   * transaction.
   */
  barrier(): Promise<number>

  /**
   * Milliseconds since the change stream was last known to include every write acknowledged by any server. Always 0 for
   * a single-process engine.
   */
  staleMs(): number

  /** @throws STORE_UNREACHABLE, STORE_REFUSED, STORE_FAILED, STORE_CLOSED */
  usage?(): Promise<StoreUsage>

  lease(name: string, options: LeaseOptions): Lease

  /** Commits queued transactions, rejects later ones, and releases all leases. Idempotent. */
  close(): Promise<void>
}

/** Key prefix for metadata about the store itself (state schema, index base), which the state layer writes. */
export const STORE_META_PREFIX = 'meta/'
