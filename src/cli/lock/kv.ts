/**
 * The key/value and session operations that `hanse lock` uses.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { errorMessageOf, RetryLoop, type RetryPolicy, systemClock, systemRandom } from '#base'
import { encodePathSegment, type HttpClient, type QueryParams, type SendQuery, watchBlockingQuery } from '#client'
import { type DirEntry, string, struct } from '#codec'
import { conditionalWriteSucceeded, kvEntriesResource, kvPath } from '../kv/entries.ts'

/** Wait time of each blocking query. */
const WAIT = '15s'
/** Session TTL. If `hanse lock` crashes, the lock is released after at most twice the TTL. */
const TTL_MS = 15_000
const CREATE_SESSION = { path: '/v1/session/create', kind: struct('Session', { ID: string }) } as const
const NOT_FOUND = 404

/** A key, or a key prefix if `recurse` is set. */
export interface WatchedKeys {
  readonly key: string
  readonly recurse: boolean
}

/** Reads, watches and writes the keys of a lock. */
export class LockKvClient {
  readonly #client: HttpClient

  constructor(client: HttpClient) {
    this.#client = client
  }

  async read({ key, recurse }: WatchedKeys): Promise<readonly DirEntry[]> {
    return (await this.#client.find(kvEntriesResource(key), { query: { recurse, consistent: true } })) ?? []
  }

  /** Yields the current entries, then uses blocking queries to yield the entries again after each change. */
  async *watch({ key, recurse }: WatchedKeys, signal: AbortSignal): AsyncGenerator<readonly DirEntry[]> {
    const ask: SendQuery = (path, query) => this.#client.getAllowingNotFound(path, { query, signal })
    const question = kvEntriesResource(key)
    const followed = { path: question.path, query: { recurse, consistent: true }, wait: WAIT }
    for await (const { response: answer } of watchBlockingQuery(followed, { ask, clock: systemClock, signal })) {
      yield this.#client.decodeIfFound(question, answer) ?? []
    }
  }

  /** Writes a key. @returns whether the query's condition (cas, acquire or release) was met */
  async put(key: string, query: QueryParams, body: string | Buffer = ''): Promise<boolean> {
    return conditionalWriteSucceeded(await this.#client.expect('PUT', kvPath(key), { query, body }))
  }

  /** Deletes an entry with check-and-set. */
  async remove({ Key, ModifyIndex }: DirEntry): Promise<boolean> {
    return conditionalWriteSucceeded(await this.#client.expect('DELETE', kvPath(Key), { query: { cas: ModifyIndex } }))
  }
}

/** A session that is renewed until it is destroyed. */
export class LockSession {
  readonly id: string
  readonly #client: HttpClient
  readonly #expired = new AbortController()
  readonly #timer: NodeJS.Timeout
  #renewedAtMs = systemClock.nowMs()

  private constructor(client: HttpClient, id: string) {
    this.#client = client
    this.id = id
    this.#timer = setInterval(() => void this.#renew(), TTL_MS / 2)
  }

  static async create(
    client: HttpClient,
    given: { readonly Name: string; readonly Behavior: 'release' | 'delete' },
    signal: AbortSignal,
  ): Promise<LockSession> {
    const body = { ...given, TTL: `${TTL_MS / 1000}s` }
    const { ID } = await client.send('PUT', CREATE_SESSION, { body, signal })
    return new LockSession(client, ID)
  }

  /** A signal that aborts when the session has expired, or may have expired because renewals failed. */
  get expired(): AbortSignal {
    return this.#expired.signal
  }

  async #renew(): Promise<void> {
    try {
      const path = `/v1/session/renew/${encodePathSegment(this.id)}`
      const { status } = await this.#client.request('PUT', path, { timeoutMs: TTL_MS / 2 })
      if (status === 200) this.#renewedAtMs = systemClock.nowMs()
      else if (status === NOT_FOUND) this.#expired.abort(new Error('the session has expired'))
    } catch {
      // Retry the session renewal at the next interval, until the TTL has passed.
    }
    if (systemClock.nowMs() - this.#renewedAtMs > TTL_MS)
      this.#expired.abort(new Error('the session could not be renewed'))
  }

  async destroy(): Promise<void> {
    clearInterval(this.#timer)
    await this.#client.expect('PUT', `/v1/session/destroy/${encodePathSegment(this.id)}`)
  }
}

/**
 * Delay before the next attempt to acquire a lock that looked free but was not granted, either because a lock-delay
 * applied or because another client was faster.
 */
const ACQUIRE_RETRY_MS = 1_000
/** Delay between polls while the agent returns errors. Consul's CLI also uses one second. */
const RETRY: RetryPolicy = { name: 'lock', minMs: 1_000, maxMs: 1_000 }

/** Waits before the next attempt to acquire a lock. */
export function waitBeforeRetry(signal: AbortSignal): Promise<void> {
  return pause(ACQUIRE_RETRY_MS, undefined, { signal })
}

/**
 * Waits until a held lock is lost.
 *
 * @param retries - number of consecutive agent errors to tolerate
 * @returns the reason why the lock was lost
 */
export async function waitUntilLockLost(
  kv: LockKvClient,
  watched: WatchedKeys & { isHeld(entries: readonly DirEntry[]): boolean },
  { retries, signal }: { readonly retries: number; readonly signal: AbortSignal },
): Promise<string> {
  const loop = new RetryLoop(RETRY, { clock: systemClock, random: systemRandom })
  const attempt = async () => {
    for await (const entries of kv.watch(watched, signal)) {
      if (!watched.isHeld(entries)) return 'done'
      loop.reset()
    }
    return 0
  }
  try {
    await loop.run(signal, attempt, ({ error, count }) => {
      if (count > retries) throw error
    })
    return signal.aborted ? 'it was released' : 'another client may hold the lock now'
  } catch (error) {
    return errorMessageOf(error)
  }
}
