/**
 * One watch request to the API server, shared by all informers of a kind and scope.
 *
 * Each informer lists and caches for itself, because each keeps other fields and no cache holds whole objects for a later
 * one. So subscribers join at different resource versions: the request is reopened at the oldest, and each subscriber
 * gets only the changes that it lacks.
 */
import { setImmediate } from 'node:timers/promises'
import { HanseError } from '#base'

/** The status for a resource version that has expired. */
export const GONE = 410

interface WatchedObject {
  readonly metadata: { readonly resourceVersion?: string; readonly labels?: Readonly<Record<string, string>> }
}

/** One event of a watch stream. */
export interface WatchEvent<T> {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK' | 'ERROR'
  readonly object: T
}

export interface WatchSubscriber<T = WatchedObject> {
  /** Each ends this subscription alone. */
  readonly signals: readonly AbortSignal[]
  readonly isSelected: (object: WatchedObject) => boolean
  /** Called each time the API server has accepted the request. */
  readonly onOpen: () => void
  /** The subscriber owns the event. An exception ends this subscription alone. */
  onEvent(event: WatchEvent<T>): void
}

type OpenWatch = (since: string, signal: AbortSignal, onOpen: () => void) => AsyncIterable<WatchEvent<WatchedObject>>

interface Subscription {
  /** The resource version up to which the subscriber has all changes. */
  version: string
  readonly done: PromiseWithResolvers<void>
}

export class SharedWatch {
  readonly #open: OpenWatch
  readonly #onUnused: () => void
  readonly #subscriptions = new Map<WatchSubscriber, Subscription>()
  #request = new AbortController()

  /** @param onUnused - called when the last subscription has ended */
  constructor(open: OpenWatch, onUnused: () => void) {
    this.#open = open
    this.#onUnused = onUnused
  }

  /**
   * Delivers the changes since a resource version, until the API server closes the stream.
   * @throws the request's error, the subscriber's exception, or a signal's reason
   */
  subscribe(version: string, subscriber: WatchSubscriber): Promise<void> {
    const { signals } = subscriber
    const done = Promise.withResolvers<void>()
    const leave = () => this.#end(subscriber, { error: signals.find(({ aborted }) => aborted)?.reason })
    for (const signal of signals) signal.addEventListener('abort', leave)
    this.#subscriptions.set(subscriber, { version, done })
    // Reopen even if the request is not ahead of the subscriber: it may have stalled, or RBAC may no longer allow it.
    this.#request.abort()
    this.#request = new AbortController()
    void this.#stream(this.#request.signal)
    return done.promise.finally(() => {
      for (const signal of signals) signal.removeEventListener('abort', leave)
    })
  }

  async #stream(signal: AbortSignal): Promise<void> {
    // When the API server closes the stream, all subscribers return at once.
    await setImmediate()
    if (signal.aborted) return
    const subscriptions = [...this.#subscriptions]
    let position = subscriptions.map(([, { version }]) => version).reduce((a, b) => (isAtLeast(a, b) ? b : a))
    const onOpen = () => {
      for (const subscriber of this.#subscriptions.keys()) subscriber.onOpen()
    }
    let failure: { readonly error: unknown } | undefined
    try {
      for await (const event of this.#open(position, signal, onOpen)) {
        if (signal.aborted) return
        for (const [subscriber] of subscriptions) this.#deliver(subscriber, event, position)
        position = event.object.metadata.resourceVersion ?? position
      }
    } catch (error) {
      failure = { error }
    }
    if (signal.aborted) return
    // Only the stream's position has expired. A subscriber that is ahead of it returns without a new list.
    const hasExpired = statusOf(failure?.error) === GONE
    for (const [subscriber, { version }] of subscriptions)
      this.#end(subscriber, hasExpired && !isAtLeast(position, version) ? undefined : failure)
  }

  /** @param position - the resource version of the stream before this event */
  #deliver(subscriber: WatchSubscriber, { type, object }: WatchEvent<WatchedObject>, position: string): void {
    const subscription = this.#subscriptions.get(subscriber)
    if (subscription === undefined) return
    const { version } = subscription
    const { resourceVersion = version } = object.metadata
    try {
      if (version !== position && isAtLeast(version, resourceVersion)) {
        // The subscriber's list included this change, which only shows that the watch is alive.
        subscriber.onEvent({ type: 'BOOKMARK', object: { metadata: { resourceVersion: version } } })
        return
      }
      subscription.version = resourceVersion
      subscriber.onEvent({
        // The API server also reports an object that no longer matches a selector as deleted.
        type: type === 'BOOKMARK' || subscriber.isSelected(object) ? type : 'DELETED',
        object: this.#subscriptions.size > 1 ? structuredClone(object) : object,
      })
    } catch (error) {
      this.#end(subscriber, { error })
    }
  }

  #end(subscriber: WatchSubscriber, failure: { readonly error: unknown } | undefined): void {
    const done = this.#subscriptions.get(subscriber)?.done
    if (!this.#subscriptions.delete(subscriber)) return
    if (failure) done?.reject(failure.error)
    else done?.resolve()
    if (this.#subscriptions.size > 0) return
    this.#request.abort()
    this.#onUnused()
  }
}

export const statusOf = (error: unknown) => (error instanceof HanseError ? error.facts['statusCode'] : undefined)

/** Compares resource versions, which are decimal numbers of any length. */
export const isAtLeast = (version: string, other: string): boolean =>
  version.length === other.length ? version >= other : version.length > other.length

/**
 * Returns the test for a label selector of the terms `key`, `!key`, `key=value`, `key!=value` and `key in (a,b)`.
 * @throws for any other term
 */
export function parseLabelSelector(selector: string): (object: WatchedObject) => boolean {
  const terms = (selector.match(/(?:\([^)]*\)|[^,])+/g) ?? []).map((term) => {
    const [, lacks, key, equals, value, values] =
      /^(!)?([\w./-]+)(?:(!?=)([\w.-]*)| in \(([\w.,-]+)\))?$/.exec(term) ?? []
    if (key === undefined) throw new Error(`the label selector "${selector}" is not supported`)
    const wanted = values?.split(',') ?? (value === undefined ? undefined : [value])
    const isNegated = lacks !== undefined || equals === '!='
    return (labels: Readonly<Record<string, string>>) =>
      (Object.hasOwn(labels, key) && (wanted?.includes(labels[key] ?? '') ?? true)) !== isNegated
  })
  return ({ metadata }) => terms.every((matches) => matches(metadata.labels ?? {}))
}
