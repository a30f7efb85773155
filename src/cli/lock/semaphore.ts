/**
 * A distributed semaphore, compatible with Consul's. Each contender locks the key `<prefix>/<session>` with its
 * session. `<prefix>/.lock` lists the slot holders and is written only with check-and-set.
 */
import { errorMessageOf } from '#base'
import type { DirEntry } from '#codec'
import { cliError } from '../errors.ts'
import { type LockKvClient, type WatchedKeys, waitBeforeRetry, waitUntilLockLost } from './kv.ts'
import type { HeldLock } from './mutex.ts'

const SEMAPHORE_FLAGS = 0xe0f69a2baa414de0n
/** Upper limit for -n, which bounds the size of the holder list. */
export const MAX_SEMAPHORE_HOLDERS = 1024

/**
 * Maximum number of check-and-set attempts to release a slot under contention. If all attempts fail, the slot is freed
 * when the session is destroyed.
 */
const MAX_RELEASE_TRIES = 32

interface Slots {
  readonly Limit: number
  readonly Holders: readonly string[]
}

/** The semaphore's `.lock` entry, and the slot holders that still have a session. */
interface SemaphoreState {
  readonly entry: DirEntry | undefined
  readonly slots: Slots
}

/** Parses the limit and the holders in the `.lock` entry. @throws Error if the value is malformed */
function parseSlots(entry: DirEntry): Slots {
  const json: unknown = JSON.parse(entry.Value?.toString('utf8') ?? 'null')
  const { Limit, Holders } = { Limit: undefined, Holders: undefined, ...Object(json) }
  if (typeof Limit !== 'number') throw new Error('the semaphore entry has no limit')
  // Accept both forms of `Holders`: Consul's clients write a map from session ID to true, and older documentation shows
  // a list.
  const named: unknown[] = Array.isArray(Holders) ? Holders : Object.keys(Object(Holders))
  return { Limit, Holders: named.filter((each) => typeof each === 'string') }
}

function slotsText({ Limit, Holders }: Slots): string {
  return JSON.stringify({ Limit, Holders: Object.fromEntries(Holders.map((id) => [id, true])) })
}

export class Semaphore implements HeldLock {
  readonly #kv: LockKvClient
  readonly #prefix: string
  readonly #session: string
  readonly #limit: number

  constructor(kv: LockKvClient, prefix: string, session: string, limit: number) {
    this.#kv = kv
    this.#prefix = `${prefix}/`
    this.#session = session
    this.#limit = limit
  }

  get #watched(): WatchedKeys {
    return { key: this.#prefix, recurse: true }
  }

  get #lockKey(): string {
    return `${this.#prefix}.lock`
  }

  get #ownKey(): string {
    return `${this.#prefix}${this.#session}`
  }

  async acquire(signal: AbortSignal): Promise<void> {
    const flags = String(SEMAPHORE_FLAGS)
    if (!(await this.#kv.put(this.#ownKey, { acquire: this.#session, flags }))) {
      throw cliError('LOCK_CONFLICT', { key: this.#ownKey, reason: 'failed to lock the contender key' })
    }
    for (;;) {
      const { entry, slots } = await this.#waitForFreeSlot(signal)
      const next = { Limit: this.#limit, Holders: [...slots.Holders, this.#session] }
      if (await this.#kv.put(this.#lockKey, { cas: entry?.ModifyIndex ?? 0, flags }, slotsText(next))) return
      await waitBeforeRetry(signal)
    }
  }

  /** Waits until a slot is free. @throws LOCK_CONFLICT; the signal's reason */
  async #waitForFreeSlot(signal: AbortSignal): Promise<SemaphoreState> {
    for await (const entries of this.#kv.watch(this.#watched, signal)) {
      const look = this.#stateOf(entries)
      if (look.slots.Holders.length < this.#limit) return look
    }
    throw signal.reason
  }

  /** Returns the slot holders that still have a session. @throws LOCK_CONFLICT */
  #stateOf(entries: readonly DirEntry[]): SemaphoreState {
    const entry = entries.find(({ Key }) => Key === this.#lockKey)
    const conflict = (reason: string) => cliError('LOCK_CONFLICT', { key: this.#lockKey, reason })
    if (entry === undefined) return { entry, slots: { Limit: this.#limit, Holders: [] } }
    if (entry.Flags !== SEMAPHORE_FLAGS) throw conflict('the key is in use, but not as a semaphore')
    let slots: Slots
    try {
      slots = parseSlots(entry)
    } catch (error) {
      throw conflict(errorMessageOf(error))
    }
    if (slots.Limit !== this.#limit) {
      throw conflict(`semaphore limit conflict (lock: ${slots.Limit}, local: ${this.#limit})`)
    }
    const alive = new Set(entries.filter(({ Session }) => Session !== '').map(({ Session }) => Session))
    return { entry, slots: { ...slots, Holders: slots.Holders.filter((id) => alive.has(id)) } }
  }

  lost(options: { readonly retries: number; readonly signal: AbortSignal }): Promise<string> {
    const isHeld = (entries: readonly DirEntry[]) =>
      entries.some(({ Key, Session }) => Key === this.#ownKey && Session === this.#session) &&
      this.#stateOf(entries).slots.Holders.includes(this.#session)
    return waitUntilLockLost(this.#kv, { ...this.#watched, isHeld }, options)
  }

  async release(): Promise<void> {
    for (let tries = 0; tries < MAX_RELEASE_TRIES; tries++) {
      const { entry, slots } = this.#stateOf(await this.#kv.read(this.#watched))
      if (entry === undefined) return
      const Holders = slots.Holders.filter((id) => id !== this.#session)
      const query = { cas: entry.ModifyIndex, flags: String(SEMAPHORE_FLAGS) }
      // The last holder to release its slot deletes the `.lock` key.
      const done =
        Holders.length === 0
          ? await this.#kv.remove(entry)
          : await this.#kv.put(this.#lockKey, query, slotsText({ ...slots, Holders }))
      if (done) return
    }
  }
}
