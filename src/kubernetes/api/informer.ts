/**
 * Informer: a local cache of one resource's objects, kept current by list and watch. It relists (resyncs) when the
 * watch's resource version has expired.
 *
 * With `trim`, the cache holds only the trimmed objects, and an update that changes none of their fields is not
 * reported.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Clock, HanseError, type Logger, type Random, RetryLoop, type RetryPolicy, raceWithAbort } from '#base'
import type { KubeApi, KubeObject, KubeResourceType, ListOptions } from './kube-api.ts'
import { awaitWithWatchdogPaused } from './progress.ts'

const RETRY: RetryPolicy = { name: 'informer', minMs: 200, maxMs: 10_000 }
const GONE = 410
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
}

export class Informer<T extends KubeObject> {
  readonly #options: InformerOptions<T>
  readonly #dependencies: InformerDependencies
  readonly #listed = Promise.withResolvers<void>()
  readonly #ready: Promise<void>
  readonly #objects = new Map<string, T>()

  constructor(options: InformerOptions<T>, dependencies: InformerDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#ready = raceWithAbort(this.#listed.promise, dependencies.signal)
    this.#ready.catch(() => undefined)
    void this.#listAndWatch()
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

  async #listAndWatch(): Promise<void> {
    const { log, signal } = this.#dependencies
    const { resource, onNotServed, onForbidden } = this.#options
    const loop = new RetryLoop(RETRY, this.#dependencies)
    let version = ''
    const attempt = async () => {
      try {
        if (version === '') version = await this.#list()
        for await (const { type, object } of this.#watch(version)) {
          version = object.metadata.resourceVersion ?? version
          loop.reset()
          if (type !== 'BOOKMARK') this.#applyEvent(type === 'DELETED', object)
        }
        return 0
      } catch (error) {
        if (signal.aborted || statusOf(error) !== NOT_FOUND || !onNotServed) throw error
        onNotServed()
        return 'done'
      }
    }
    await loop.run(signal, attempt, ({ error, reason }) => {
      if (statusOf(error) === FORBIDDEN) onForbidden?.(error)
      // 410 Gone: the resource version has expired, so relist to pick up missed changes.
      if (statusOf(error) === GONE) version = ''
      else log.warn('failed to watch Kubernetes objects', { kind: resource.kind, error: reason })
    })
  }

  #watch(version: string) {
    const { resource, namespace, labelSelector, fieldSelector } = this.#options
    const { api, signal } = this.#dependencies
    return api.watch<T>(resource, version, {
      signal,
      ...(namespace === undefined ? {} : { namespace }),
      ...(labelSelector === undefined ? {} : { labelSelector }),
      ...(fieldSelector === undefined ? {} : { fieldSelector }),
    })
  }

  async #list(): Promise<string> {
    const { resource, namespace } = this.#options
    const { metadata, items } = await this.#dependencies.api.list<T>(resource, namespace, this.#options)
    const listed = new Set(items.map(keyOf))
    for (const key of this.#objects.keys()) if (!listed.has(key)) this.#store(key, undefined)
    for (const object of items) this.#store(keyOf(object), object)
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

const statusOf = (error: unknown) => (error instanceof HanseError ? error.facts['statusCode'] : undefined)

const keyOf = ({ metadata }: KubeObject): string => `${metadata.namespace ?? ''}/${metadata.name}`
