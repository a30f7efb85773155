/**
 * A distributed mutex: the key `<prefix>/.lock`, acquired by a session, as in Consul's leader election pattern.
 *
 * The key's Flags value distinguishes a lock from a semaphore with the same name. Consul's clients use the same value,
 * so they can compete for the same lock.
 */
import type { DirEntry } from '#codec'
import { cliError } from '../errors.ts'
import { type LockKvClient, type WatchedKeys, waitBeforeRetry, waitUntilLockLost } from './kv.ts'

const LOCK_FLAGS = 0x2ddccbc058a50c18n

/** The mutex or semaphore slot that is held while the child process runs. */
export interface HeldLock {
  /** Resolves once the lock is acquired. @throws the signal's reason; LOCK_CONFLICT */
  acquire(signal: AbortSignal): Promise<void>
  /** Resolves once the lock is lost, with the reason for the loss. */
  lost(options: { readonly retries: number; readonly signal: AbortSignal }): Promise<string>
  /** Releases the lock and deletes its keys if they are no longer used. */
  release(): Promise<void>
}

export class Mutex implements HeldLock {
  readonly #kv: LockKvClient
  readonly #key: string
  readonly #session: string

  constructor(kv: LockKvClient, prefix: string, session: string) {
    this.#kv = kv
    this.#key = `${prefix}/.lock`
    this.#session = session
  }

  get #watched(): WatchedKeys {
    return { key: this.#key, recurse: false }
  }

  async acquire(signal: AbortSignal): Promise<void> {
    for (;;) {
      for await (const entries of this.#kv.watch(this.#watched, signal)) {
        const holder = this.#checked(entries)?.Session ?? ''
        if (holder === this.#session) return
        if (holder === '') break
      }
      if (await this.#kv.put(this.#key, { acquire: this.#session, flags: String(LOCK_FLAGS) })) return
      await waitBeforeRetry(signal)
    }
  }

  #checked([entry]: readonly DirEntry[]): DirEntry | undefined {
    if (entry !== undefined && entry.Flags !== LOCK_FLAGS) {
      throw cliError('LOCK_CONFLICT', { key: this.#key, reason: 'the key is in use, but not as a lock' })
    }
    return entry
  }

  lost(options: { readonly retries: number; readonly signal: AbortSignal }): Promise<string> {
    const isHeld = ([entry]: readonly DirEntry[]) => entry?.Session === this.#session
    return waitUntilLockLost(this.#kv, { ...this.#watched, isHeld }, options)
  }

  async release(): Promise<void> {
    await this.#kv.put(this.#key, { release: this.#session, flags: String(LOCK_FLAGS) })
    const [entry] = await this.#kv.read(this.#watched)
    if (entry !== undefined && entry.Session === '' && entry.Flags === LOCK_FLAGS) await this.#kv.remove(entry)
  }
}
