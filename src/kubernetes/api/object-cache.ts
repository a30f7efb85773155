/**
 * The objects of one resource as they are now: listed once, then followed by a watch, and listed again where the watch
 * lost its place.
 */
import { Backoff, type Clock, HanseError, type Logger, messageOf, type Random, untilAborted } from '#base'
import type { KubeApi, KubeObject, ListOptions, Resource } from './kube-api.ts'
import { externalWait } from './progress.ts'

const RETRY = { minMs: 200, maxMs: 10_000 }
const GONE = 410

export interface ObjectCacheOptions<T> extends ListOptions<T> {
  readonly resource: Resource
  /** The only namespace that is looked at; without it all are. */
  readonly namespace?: string
  /** Something is other than before; also once after the first list. */
  readonly onChange: () => void
}

export interface ObjectCacheDependencies {
  readonly api: KubeApi
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly signal: AbortSignal
}

export class ObjectCache<T extends KubeObject> {
  readonly #options: ObjectCacheOptions<T>
  readonly #dependencies: ObjectCacheDependencies
  readonly #listed = Promise.withResolvers<void>()
  readonly #ready: Promise<void>
  #objects = new Map<string, T>()

  constructor(options: ObjectCacheOptions<T>, dependencies: ObjectCacheDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#ready = untilAborted(this.#listed.promise, dependencies.signal)
    this.#ready.catch(() => undefined)
    void this.#follow()
  }

  /** Resolves when the objects that exist are here; rejects with the signal's reason. */
  get ready(): Promise<void> {
    return externalWait(this.#ready)
  }

  get all(): readonly T[] {
    return [...this.#objects.values()]
  }

  get(name: string, namespace = this.#options.namespace ?? ''): T | undefined {
    return this.#objects.get(`${namespace}/${name}`)
  }

  async #follow(): Promise<void> {
    const { log, signal } = this.#dependencies
    const backoff = new Backoff(RETRY, this.#dependencies)
    let version = ''
    while (!signal.aborted) {
      try {
        if (version === '') version = await this.#list()
        for await (const { type, object } of this.#watch(version)) {
          version = object.metadata.resourceVersion ?? version
          backoff.reset()
          if (type !== 'BOOKMARK') this.#take(type === 'DELETED', object)
        }
      } catch (error) {
        if (signal.aborted) return
        // Whatever was missed while the place was lost is found by listing.
        if (error instanceof HanseError && error.facts['statusCode'] === GONE) version = ''
        else
          log.warn('objects of Kubernetes are not followed', {
            kind: this.#options.resource.kind,
            error: messageOf(error),
          })
        await backoff.pause(signal)
      }
    }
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
    this.#objects = new Map(items.map((object) => [keyOf(object), object]))
    this.#listed.resolve()
    this.#options.onChange()
    return metadata.resourceVersion
  }

  #take(isDeleted: boolean, object: T): void {
    if (!isDeleted && this.#options.isKept?.(object) !== false) this.#objects.set(keyOf(object), object)
    else if (!this.#objects.delete(keyOf(object))) return
    this.#options.onChange()
  }
}

const keyOf = ({ metadata }: KubeObject): string => `${metadata.namespace ?? ''}/${metadata.name}`
