/**
 * Live data: hooks that refresh API resources with blocking queries, and pause while the page is hidden.
 *
 * A browser allows six connections per server. So each resource is fetched once and shared by all components that show
 * it, and resources without blocking queries are polled every few seconds, three at a time.
 */
import { effect, type Signal, signal } from '@preact/signals'
import { useEffect, useMemo } from 'preact/hooks'
import { apiRequest, currentAclToken, RequestError, withQueryParams, writeCounter } from './request.ts'
import { uiSettings } from './settings.ts'

const WAIT = '50s'
const POLL_MS = 3_000
const RETRY_MS = 1_000
const MAX_RETRY_MS = 10_000
const MAX_CONCURRENT_POLLS = 3
/**
 * Minimum time between two responses, which throttles re-rendering. GAP_PER_ENTRY_MS is added for each item of a list.
 */
const GAP_MS = 250
const GAP_PER_ENTRY_MS = 0.4
const LINGER_MS = 500

/** The state of a resource; empty while it is loading. */
export interface LiveQueryState<T> {
  readonly value?: T
  /** The error of the last request. If `error` is set, `value` is from an earlier response. */
  readonly error?: RequestError
  /** Whether the result may be filtered by ACLs. */
  readonly isPartial?: boolean
}

class Resource {
  readonly state: Signal<LiveQueryState<unknown>> = signal({})
  readonly #key: string
  readonly #path: string
  readonly #polls: boolean
  #users = 0
  #isWatched = false
  #stop = new AbortController()

  constructor(key: string, path: string, polls: boolean) {
    this.#key = key
    this.#path = path
    this.#polls = polls
  }

  /**
   * Subscribes to the resource and returns an unsubscribe function. Fetching stops shortly after the last subscriber
   * leaves.
   */
  use(): () => void {
    if (this.#users++ === 0 && !this.#isWatched) {
      this.#isWatched = true
      // Put the resource back in the cache if it was evicted between a component's render and its subscription.
      if (!resources.has(this.#key)) resources.set(this.#key, this)
      this.#stop = new AbortController()
      void this.#watch(this.#stop.signal)
    }
    return () => {
      this.#users--
      // Delay the cleanup, because the next page may use the same resource but has not mounted yet.
      setTimeout(() => {
        if (this.#users > 0 || !this.#isWatched) return
        this.#isWatched = false
        this.#stop.abort()
        if (resources.get(this.#key) === this) resources.delete(this.#key)
      }, LINGER_MS)
    }
  }

  async #watch(ended: AbortSignal): Promise<void> {
    let index = 0
    let failures = 0
    while (!ended.aborted) {
      await untilVisible(ended)
      const leave = new AbortController()
      const onHidden = () => document.hidden && leave.abort()
      document.addEventListener('visibilitychange', onHidden)
      try {
        index = await this.#fetch(index, AbortSignal.any([ended, leave.signal]))
        failures = 0
        if (uiSettings.value.isLive) await pause(index === 0 ? POLL_MS : this.#gapMs(), ended)
        else index = await changed(ended)
      } catch (thrown) {
        if (ended.aborted || leave.signal.aborted) continue
        const error = thrown instanceof RequestError ? thrown : new RequestError(0, 'Failed to parse the response')
        this.state.value = { ...this.state.value, error }
        index = 0
        await pause(Math.min(MAX_RETRY_MS, RETRY_MS * 2 ** failures++), ended)
      } finally {
        document.removeEventListener('visibilitychange', onHidden)
      }
    }
  }

  /**
   * The delay before the next request. The delay grows with the length of the returned list, because long lists cost
   * the server more, and users cannot read a long list as fast as it would refresh.
   */
  #gapMs(): number {
    const { value } = this.state.value
    return GAP_MS + (Array.isArray(value) ? value.length * GAP_PER_ENTRY_MS : 0)
  }

  /** Fetches the resource once. Returns the index for the next blocking query, or 0 if the response has no index. */
  async #fetch(index: number, stop: AbortSignal): Promise<number> {
    const isWait = index > 0
    if (!isWait) await acquirePollSlot()
    try {
      stop.throwIfAborted()
      const response = await apiRequest(withQueryParams(this.#path, isWait ? { index, wait: WAIT } : {}), {
        signal: stop,
      })
      const value: unknown = await response.json()
      const { headers } = response
      const isHidden = currentAclToken.value === '' && headers.get('X-Consul-Default-Acl-Policy') === 'deny'
      const isPartial = isHidden || headers.get('X-Consul-Results-Filtered-By-Acls') === 'true'
      this.state.value = { value, isPartial }
      const next = this.#polls ? 0 : Number(headers.get('X-Consul-Index') ?? 0)
      // The index goes backwards after a snapshot restore. In that case, restart from index 0.
      return next < index ? 0 : next
    } finally {
      if (!isWait) releasePollSlot()
    }
  }
}

const resources = new Map<string, Resource>()

function resourceOf(key: string, path: string, polls: boolean): Resource {
  const known = resources.get(key)
  if (known !== undefined) return known
  const made = new Resource(key, path, polls)
  resources.set(key, made)
  return made
}

/**
 * Watches resources while the component is mounted.
 *
 * @param options.polls - poll every few seconds instead of holding one of the browser's few connections per resource
 */
export function useLiveQueries<T>(paths: readonly string[], { polls = false } = {}): readonly LiveQueryState<T>[] {
  const keyOf = (path: string) => `${currentAclToken.value} ${polls} ${path}`
  // Memoized, so that the returned results come from the same resource objects that the component subscribes to.
  const shown = useMemo(() => paths.map((path) => resourceOf(keyOf(path), path, polls)), [paths.map(keyOf).join('\n')])
  useEffect(() => {
    const ends = shown.map((resource) => resource.use())
    return () => {
      for (const end of ends) end()
    }
  }, [shown])
  // The cast is unchecked: the caller specifies the response type for its paths.
  return shown.map(({ state }) => state.value as LiveQueryState<T>)
}

/** Watches one resource, or nothing if the path is undefined. */
export function useLiveQuery<T>(path: string | undefined, { polls = false } = {}): LiveQueryState<T> {
  return useLiveQueries<T>(path === undefined ? [] : [path], { polls })[0] ?? {}
}

let activePolls = 0
const waiting: (() => void)[] = []

async function acquirePollSlot(): Promise<void> {
  if (activePolls >= MAX_CONCURRENT_POLLS) await new Promise<void>((resolve) => waiting.push(resolve))
  activePolls++
}

function releasePollSlot(): void {
  activePolls--
  waiting.shift()?.()
}

/** Waits until the page is visible. */
async function untilVisible(ended: AbortSignal): Promise<void> {
  while (document.hidden && !ended.aborted) {
    await new Promise<void>((resolve) => {
      document.addEventListener('visibilitychange', () => resolve(), { once: true, signal: ended })
      ended.addEventListener('abort', () => resolve(), { once: true })
    })
  }
}

/**
 * While live updates are off, waits until the user either makes a change in this UI or turns live updates on.
 * @returns index 0, so that the next request is not a blocking query
 */
async function changed(ended: AbortSignal): Promise<0> {
  const before = writeCounter.value
  let stop = () => {}
  await new Promise<void>((resolve) => {
    ended.addEventListener('abort', () => resolve(), { once: true })
    stop = effect(() => {
      if (writeCounter.value !== before || uiSettings.value.isLive) resolve()
    })
  })
  stop()
  return 0
}

function pause(ms: number, ended: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer)
      // Remove the listener, or every pause would leak one on a signal that lives as long as the page.
      ended.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(end, ms)
    ended.addEventListener('abort', end)
  })
}
