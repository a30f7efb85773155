/**
 * Informer: a local cache of one resource's objects, kept current by list and watch. It relists (resyncs) when the
 * watch's resource version has expired. Informers of the same kind and scope share their watch (shared-watch.ts).
 *
 * With `trim`, the cache holds only the trimmed objects, and an update that changes none of their fields is not
 * reported.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Clock, type Logger, type Random, RetryLoop, type RetryPolicy, raceWithAbort, sleep } from '#base'
import type { FailingWatch } from '#codec'
import type { KubeApi, KubeObject, KubeResourceType, ListOptions } from './kube-api.ts'
import { awaitWithWatchdogPaused } from './progress.ts'
import { GONE, isAtLeast, statusOf, type WatchEvent } from './shared-watch.ts'
import type { TrackedWatch, WatchSet } from './watch-set.ts'

const RETRY: RetryPolicy = { name: 'informer', minMs: 200, maxMs: 10_000 }
/** A watch ends a failure only if it stays open this long, because an API server may accept it and then send an error. */
const PROVEN_AFTER_MS = 2_000
const CATCH_UP_POLL_MS = 50
/** A watch that has not delivered a known change after this long is replaced. */
const LAGGING_AFTER_MS = 3_000
const FORBIDDEN = 403
const NOT_FOUND = 404

export interface InformerOptions<T> extends ListOptions<T> {
  readonly resource: KubeResourceType
  /** Restricts the informer to one namespace. By default, the informer watches all namespaces. */
  readonly namespace?: string
  /** Called after every change, and after the initial list. */
  readonly onChange: () => void
  /** Called before `onChange` for each object that was added (no `before`), changed, or deleted (no `now`). */
  readonly onObject?: (now: T | undefined, before: T | undefined) => void
  /** If set, the informer stops and calls this when the API server does not serve the resource. */
  readonly onNotServed?: () => void
  /** Called each time the API server denies a request. The informer keeps trying. */
  readonly onForbidden?: (error: unknown) => void
}

export interface InformerDependencies {
  readonly api: KubeApi
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly signal: AbortSignal
  /** If set, the informer is in it while it runs. */
  readonly watches?: WatchSet
}

export class Informer<T extends KubeObject> implements TrackedWatch {
  readonly #options: InformerOptions<T>
  readonly #dependencies: InformerDependencies
  readonly #listed = Promise.withResolvers<void>()
  readonly #ready: Promise<void>
  readonly #objects = new Map<string, T>()
  readonly #loop: RetryLoop
  /** The resource version up to which the cache has all changes; empty if it needs a list. */
  #version = ''
  #heardMs: number
  #failure: { readonly sinceMs: number; readonly reason: string } | undefined
  #watching: { readonly stop: AbortController; openedMs?: number } | undefined
  #hasListed = false
  #isTracked = false

  constructor(options: InformerOptions<T>, dependencies: InformerDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#ready = raceWithAbort(this.#listed.promise, dependencies.signal)
    this.#ready.catch(() => undefined)
    this.#loop = new RetryLoop(RETRY, dependencies)
    this.#heardMs = dependencies.clock.nowMs()
    this.#track(true)
    void this.#listAndWatch().finally(() => this.#track(false))
  }

  /**
   * Resolves once the initial list has been loaded. Rejects with the abort reason if the informer's signal aborts
   * first.
   */
  get ready(): Promise<void> {
    return awaitWithWatchdogPaused(this.#ready)
  }

  get all(): readonly T[] {
    return [...this.#objects.values()]
  }

  get(name: string, namespace = this.#options.namespace ?? ''): T | undefined {
    return this.#objects.get(`${namespace}/${name}`)
  }

  get kind(): string {
    return this.#options.resource.kind
  }

  get ageMs(): number {
    return this.#dependencies.clock.nowMs() - this.#heardMs
  }

  get failure(): FailingWatch | undefined {
    if (this.#failure === undefined || this.#isProven) return undefined
    const AgeMs = Math.ceil(this.#dependencies.clock.nowMs() - this.#failure.sinceMs)
    return { Kind: this.kind, AgeMs, Error: this.#failure.reason }
  }

  /**
   * Resolves once the cache has every change that was made before the call. A quiet watch proves nothing, so this
   * compares the cache with a list of the objects' metadata.
   *
   * @throws KUBE_STATUS, KUBE_UNREACHABLE, or the signal's reason
   */
  async catchUp(signal: AbortSignal): Promise<void> {
    if (!this.#isTracked) return
    const { api, clock } = this.#dependencies
    const { resource, namespace, labelSelector = '', fieldSelector = '' } = this.#options
    const keys = new Set<string>()
    let newest = '0'
    const filter = (object: KubeObject) => {
      const { resourceVersion = '' } = object.metadata
      if (isAtLeast(resourceVersion, newest)) newest = resourceVersion
      keys.add(keyOf(object))
      return false
    }
    const query = { labelSelector, fieldSelector, filter, isMetadataOnly: true }
    const { metadata } = await api.until(signal).list(resource, namespace, query)
    // The list's own version also counts changes of other kinds, which this watch never reports.
    const isCurrent = () =>
      isAtLeast(this.#version, metadata.resourceVersion) ||
      (isAtLeast(this.#version, newest) && [...this.#objects.keys()].every((key) => keys.has(key)))
    if (!isCurrent()) this.#loop.wake()
    for (let waitedMs = CATCH_UP_POLL_MS; this.#isTracked && !isCurrent(); waitedMs += CATCH_UP_POLL_MS) {
      if (waitedMs === LAGGING_AFTER_MS) this.#watching?.stop.abort(new Error('the watch lags behind'))
      await sleep(clock, CATCH_UP_POLL_MS, signal)
    }
  }

  get #isProven(): boolean {
    const openedMs = this.#watching?.openedMs
    return openedMs !== undefined && this.#dependencies.clock.nowMs() - openedMs >= PROVEN_AFTER_MS
  }

  #track(isTracked: boolean): void {
    this.#isTracked = isTracked
    if (isTracked) this.#dependencies.watches?.add(this)
    else this.#dependencies.watches?.delete(this)
  }

  async #listAndWatch(): Promise<void> {
    const { clock, log, signal } = this.#dependencies
    const { resource, onNotServed, onForbidden } = this.#options
    const attempt = async () => {
      try {
        if (this.#version === '') this.#version = await this.#list()
        await this.#watch()
        return 0
      } catch (error) {
        if (signal.aborted || statusOf(error) !== NOT_FOUND || !onNotServed) throw error
        onNotServed()
        return 'done'
      }
    }
    await this.#loop.run(signal, attempt, ({ error, reason }) => {
      this.#failure = { sinceMs: this.#failure?.sinceMs ?? clock.nowMs(), reason }
      if (statusOf(error) === FORBIDDEN && onForbidden) {
        onForbidden(error)
        // The caller knows that these objects are unknown, and reports it.
        if (!this.#hasListed) this.#track(false)
      }
      // 410 Gone: the resource version has expired, so relist to pick up missed changes.
      if (statusOf(error) === GONE) this.#version = ''
      else log.warn('failed to watch Kubernetes objects', { kind: resource.kind, error: reason })
    })
  }

  async #watch(): Promise<void> {
    const { resource, namespace, labelSelector = '', fieldSelector = '' } = this.#options
    const { api, clock, signal } = this.#dependencies
    const stop = new AbortController()
    const end = () => stop.abort()
    const onOpen = () => {
      this.#heardMs = clock.nowMs()
      this.#watching = { stop, openedMs: this.#watching?.openedMs ?? this.#heardMs }
    }
    const onEvent = ({ type, object }: WatchEvent<T>) => {
      this.#version = object.metadata.resourceVersion ?? this.#version
      this.#heardMs = clock.nowMs()
      this.#failure = undefined
      this.#loop.reset()
      if (type !== 'BOOKMARK') this.#applyEvent(type === 'DELETED', object)
    }
    const options = {
      labelSelector,
      fieldSelector,
      onOpen,
      onEvent,
      signal: stop.signal,
      ...(namespace && { namespace }),
    }
    signal.throwIfAborted()
    signal.addEventListener('abort', end)
    this.#watching = { stop }
    try {
      await api.watch<T>(resource, this.#version, options)
    } finally {
      signal.removeEventListener('abort', end)
      if (this.#isProven) this.#failure = undefined
      this.#watching = undefined
    }
  }

  async #list(): Promise<string> {
    const { resource, namespace } = this.#options
    const { metadata, items } = await this.#dependencies.api.list<T>(resource, namespace, this.#options)
    const listed = new Set(items.map(keyOf))
    for (const key of this.#objects.keys()) if (!listed.has(key)) this.#store(key, undefined)
    for (const object of items) this.#store(keyOf(object), object)
    this.#heardMs = this.#dependencies.clock.nowMs()
    this.#hasListed = true
    if (!this.#isTracked) this.#failure = undefined
    this.#track(true)
    this.#listed.resolve()
    this.#options.onChange()
    return metadata.resourceVersion
  }

  #applyEvent(isDeleted: boolean, object: T): void {
    const { filter, trim, onChange } = this.#options
    const isKept = !isDeleted && filter?.(object) !== false
    if (this.#store(keyOf(object), isKept ? (trim?.(object) ?? object) : undefined)) onChange()
  }

  /** Caches an object, or removes it if `now` is undefined. @returns whether the cache changed */
  #store(key: string, now: T | undefined): boolean {
    const before = this.#objects.get(key)
    if (now === before || (this.#options.trim && isDeepStrictEqual(now, before))) return false
    if (now === undefined) this.#objects.delete(key)
    else this.#objects.set(key, now)
    this.#options.onObject?.(now, before)
    return true
  }
}

const keyOf = ({ metadata }: KubeObject): string => `${metadata.namespace ?? ''}/${metadata.name}`
