/**
 * Holds a lock as Patroni does with its default timings, and counts what would demote its primary.
 */
import { setTimeout as delay } from 'node:timers/promises'

/** Half of Patroni's `ttl`, because Consul expires a session after twice its TTL. */
const SESSION = JSON.stringify({ TTL: '15s', LockDelay: '1ms', Behavior: 'delete' })
export const LOOP_WAIT_MS = 10_000
const RETRY_TIMEOUT_MS = 10_000
const REQUEST_TIMEOUT_MS = Math.round(RETRY_TIMEOUT_MS / 3)
const RETRY_DELAY_MS = 500

export class LockHolder {
  /** Sessions that the servers invalidated. */
  lostLocks = 0
  /** Cycles in which the read or the renewal failed for the whole `retry_timeout`. */
  demotions = 0
  failedRequests = 0
  readonly #address: string
  readonly #key: string
  #session = ''

  constructor(address: string, key: string) {
    this.#address = address
    this.#key = key
  }

  async acquire(): Promise<void> {
    this.#session = JSON.parse((await this.#request('PUT', 'session/create', SESSION)) ?? '').ID
    await this.#request('PUT', `kv/${this.#key}/leader?acquire=${this.#session}`)
  }

  /** Runs a cycle every `loop_wait`, and a last one when the signal is aborted. */
  async hold(firstWaitMs: number, signal: AbortSignal): Promise<void> {
    for (let dueMs = performance.now() + firstWaitMs; !signal.aborted;) {
      await delay(Math.max(0, dueMs - performance.now()), undefined, { signal }).catch(() => {})
      dueMs = performance.now() + LOOP_WAIT_MS
      await this.#cycle().catch(() => this.demotions++)
    }
  }

  async #cycle(): Promise<void> {
    await this.#request('GET', `kv/${this.#key}/?recurse`)
    if ((await this.#request('PUT', `session/renew/${this.#session}`)) === undefined) {
      await this.acquire()
      this.lostLocks++
    }
    // Only a failure to update the lock demotes a primary.
    await this.#request('PUT', `kv/${this.#key}/status`, String(Date.now())).catch(() => {})
  }

  /** @returns undefined for status 404 */
  async #request(method: string, path: string, body: string | null = null): Promise<string | undefined> {
    const deadlineMs = performance.now() + RETRY_TIMEOUT_MS
    for (;;) {
      try {
        const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS)
        const response = await fetch(`http://${this.#address}/v1/${path}`, { method, body, signal })
        const text = await response.text()
        if (response.status === 404) return undefined
        if (!response.ok) throw new Error(text)
        return text
      } catch (error) {
        this.failedRequests++
        if (performance.now() + RETRY_DELAY_MS >= deadlineMs) throw error
        await delay(RETRY_DELAY_MS)
      }
    }
  }
}
