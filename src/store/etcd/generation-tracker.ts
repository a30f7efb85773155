/**
 * Tracks the datacenter's current generation (its complete set of records in etcd; see keyspace.ts), and feeds the
 * generation's watch events into the change log.
 *
 * The tracker resyncs after a compaction, and switches to the next generation when any server replaces the store. Reads
 * and writes use it to wait until the watch has delivered a revision, even if the watch restarts meanwhile.
 */
import { type Clock, errorMessageOf, type Logger } from '#base'
import type { EtcdKeyValue } from '#codec'
import { ChangeLog } from '../change-log.ts'
import { storeError } from '../errors.ts'
import type { EtcdClient } from './client.ts'
import type { EtcdCommitter } from './committer.ts'
import { readCurrentGeneration, verifyStoreIdentity } from './identity.ts'
import type { GenerationKeys, GenerationRef, Keyspace } from './keyspace.ts'
import { type DraftGeneration, publishDraftGeneration } from './replacement.ts'
import { GenerationWatcher } from './watcher.ts'

/** Delay between attempts to watch a new generation or to resync after a gap. */
const WATCH_RETRY_MS = 500
/** How long the watch may take to deliver a change that etcd has acknowledged. */
const DELIVERY_TIMEOUT_MS = 10_000

export interface GenerationTrackerOptions {
  readonly client: EtcdClient
  readonly keyspace: Keyspace
  readonly datacenter: string
  readonly writer: string
  readonly clock: Clock
  readonly log: Logger
  /** The committer, which writes to the generation being watched. */
  readonly commits: () => EtcdCommitter
  /** Creates the error for calls after close(). */
  readonly closed: () => Error
}

export class GenerationTracker {
  readonly #options: GenerationTrackerOptions
  /**
   * The generation being watched. This object is replaced when a new generation becomes current, and after each resync.
   */
  #keys: GenerationKeys
  #log = new ChangeLog(0)
  #watcher: GenerationWatcher | undefined
  /** Resolves when the watch has been re-established. */
  #watchReady = Promise.resolve()
  /** Whether this server is in the middle of making a restored generation current. */
  #publishing = false
  /** The store's unique name, as recorded in etcd. */
  #store = ''
  #closed = false

  constructor(options: GenerationTrackerOptions) {
    this.#options = options
    this.#keys = options.keyspace.of({ number: 0, floor: 0 })
  }

  get keys(): GenerationKeys {
    return this.#keys
  }

  get log(): ChangeLog {
    return this.#log
  }

  /** Resolves when the watch is running. @throws the error that prevents the watch from starting */
  get ready(): Promise<void> {
    return this.#watchReady
  }

  /**
   * Records the store's unique name when the store is opened, so that `verify()` can detect a different store later.
   */
  setStoreName(store: string): void {
    this.#store = store
  }

  /** Verifies that etcd still contains the store that this server opened. @throws STORE_OTHER_ETCD and others */
  verify() {
    const { client, keyspace, datacenter } = this.#options
    return verifyStoreIdentity(client, keyspace, datacenter, this.#store)
  }

  /** Called when a write finds that the generation it targets is no longer current at `revision`. */
  async replaced(revision: number): Promise<void> {
    await this.verify()
    void this.#watcher?.replaced(revision)
  }

  /**
   * Starts watching the current generation. Must be called under the write lock. If set, `published` is the generation
   * that this engine has just published.
   */
  async begin(published?: GenerationRef): Promise<void> {
    const { clock, log } = this.#options
    if (published === undefined) await this.verify()
    const keys = this.#options.keyspace.of(
      published ?? (await readCurrentGeneration(this.#options.client, this.#options.keyspace)),
    )
    const revision = await this.#options.commits().start(keys, published?.floor)
    if (this.#closed) return
    const changes = new ChangeLog(revision)
    this.#keys = keys
    this.#log = changes
    const watcher = new GenerationWatcher(
      {
        client: this.#options.client,
        keys,
        log: changes,
        clock,
        logger: log,
        ownTokenKey: this.#ownTokenKey(keys),
        verify: () => this.verify(),
        onEnd: (error) => {
          changes.fail(error)
          if (this.#watcher !== watcher) return
          this.#watcher = undefined
          if (!this.#publishing) this.#restartWatch(error)
        },
      },
      revision,
    )
    this.#watcher = watcher
  }

  #ownTokenKey(keys: GenerationKeys): string {
    return keys.writer(this.#options.writer)
  }

  /**
   * Whether this server's fencing token is among a generation's tokens. A missing token means that the generation was
   * replaced.
   */
  hasOwnToken(tokens: readonly EtcdKeyValue[] | null, keys: GenerationKeys): boolean {
    const own = this.#ownTokenKey(keys)
    return tokens?.some(({ key }) => key === own) ?? false
  }

  /**
   * Restarts the watch after an etcd compaction or a snapshot restore. Subscribers have been notified and will reload.
   */
  #restartWatch(reason: unknown): void {
    const { clock, log } = this.#options
    if (this.#closed) return
    log.warn('the etcd change stream has a gap, restarting the watch', { reason: errorMessageOf(reason) })
    const attempt = () => {
      if (this.#closed) return
      this.#watchReady = this.#options.commits().withWriteLock(async () => {
        // A restore may have restarted the watch meanwhile. Do not restart it again: restarting needs a write, so reads
        // would fail if etcd is full.
        if (this.#watcher === undefined) await this.begin()
      })
      // Only log here. Code that awaits the promise still receives the error.
      this.#watchReady.catch((error: unknown) => {
        if (this.#closed) return
        log.warn('failed to watch etcd, retrying', { error: errorMessageOf(error) })
        clock.after(WATCH_RETRY_MS, attempt)
      })
    }
    attempt()
  }

  /** Returns the active watcher. @throws the error that prevents watching */
  async activeWatcher(): Promise<GenerationWatcher> {
    for (;;) {
      const following = this.#watchReady
      await following
      if (this.#watcher !== undefined) return this.#watcher
      if (following === this.#watchReady) throw this.#options.closed()
    }
  }

  /**
   * Resolves when subscribers have received all changes up to a revision. The wait has a timeout, because etcd may die
   * after acknowledging a write and before sending the watch event.
   *
   * @throws STORE_UNREACHABLE on timeout; any error that prevents delivery
   */
  async delivered(revision: number): Promise<void> {
    const { clock, client } = this.#options
    const { promise: late, reject } = Promise.withResolvers<never>()
    const reason = `its watch stream has not delivered the change at revision ${revision}`
    const timer = clock.after(DELIVERY_TIMEOUT_MS, () =>
      reject(storeError('STORE_UNREACHABLE', { path: client.endpointList, reason })),
    )
    try {
      await Promise.race([this.#reached(revision), late])
    } finally {
      timer.cancel()
    }
  }

  /**
   * Waits for a revision. If history was compacted meanwhile, subscribers receive the revision's changes by reloading.
   */
  async #reached(revision: number): Promise<void> {
    for (;;) {
      const watcher = await this.activeWatcher()
      try {
        return await watcher.reached(revision)
      } catch (error) {
        if (!storeError.is(error, 'STORE_HISTORY_GONE')) throw error
      }
    }
  }

  /**
   * Makes a draft (the records that a restore has written) the current generation, and starts watching that generation.
   * Must be called under the write lock.
   */
  async publish(draft: DraftGeneration): Promise<number> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#watchReady = promise
    this.#publishing = true
    const { client, keyspace, clock } = this.#options
    const token = { writer: this.#options.writer, value: this.#options.commits().newToken() }
    try {
      const floor = await publishDraftGeneration({ client, keyspace, clock }, draft, token)
      await this.#watcher?.replaced(floor)
      await this.begin({ number: draft.number, floor })
      this.#options.commits().rejectQueued(storeError('STORE_REPLACED', { revision: floor }))
      return floor
    } catch (error) {
      if (storeError.is(error, 'STORE_CHANGED') && this.#watcher !== undefined) throw error
      // The draft may have been published despite the error, so look up the current generation.
      this.#watcher?.end(error)
      this.#restartWatch(error)
      throw error
    } finally {
      this.#publishing = false
      resolve()
    }
  }

  close(): void {
    this.#closed = true
    this.#watcher?.end(this.#options.closed())
    this.#log.close()
  }
}
