/**
 * Validity of a cached query result, for the caches that hold responses derived from it. Token validity
 * (`PerTokenResultValidity`) also tracks the permissions of the token that the result was filtered for.
 *
 * A `CacheValidity` holds no reference to the reply, because the response caches would retain that memory without
 * counting it against their limits. For the same reason, it drops its watch when the result is evicted: the watch
 * references everything that the query read (possibly every node).
 */
import type { Watch } from '#state'

/** Tracks whether data derived from a query result may still be served. */
export interface CacheValidity {
  /** True once the state that the query read has changed, or the result was evicted. */
  readonly invalidated: boolean
  /**
   * Calls back on invalidation, before any client can learn of the change. @returns a function that cancels the
   * subscription
   */
  onInvalidated(callback: () => void): () => void
}

const FIRED = {
  fired: true,
  onFire(callback: () => void): () => void {
    let isCancelled = false
    queueMicrotask(() => isCancelled || callback())
    return () => {
      isCancelled = true
    }
  },
}

interface Listener {
  readonly callback: () => void
  cancel: () => void
}

/** Validity of a cached result, shared by all tokens that use it. */
export class QueryResultValidity implements CacheValidity {
  #watch: Pick<Watch, 'fired' | 'onFire'>
  #listeners: Set<Listener> | undefined

  constructor(watch: Watch) {
    this.#watch = watch
  }

  get invalidated(): boolean {
    return this.#watch.fired
  }

  onInvalidated(callback: () => void): () => void {
    const listener = { callback, cancel: this.#watch.onFire(callback) }
    this.#listeners ??= new Set()
    this.#listeners.add(listener)
    return () => {
      this.#listeners?.delete(listener)
      listener.cancel()
    }
  }

  /** Invalidates the result because it was evicted. */
  end(): void {
    // If the watch has already fired, skip the listeners, because the watch notifies them.
    for (const listener of this.invalidated ? [] : (this.#listeners ?? [])) {
      listener.cancel()
      listener.cancel = FIRED.onFire(listener.callback)
    }
    this.#listeners = undefined
    this.#watch = FIRED
  }
}

/** Validity of the permissions that a result was computed for. */
export interface PermissionsValidity {
  /** Returns whether the token still has those permissions. */
  isCurrent(): boolean
  /** Calls back once the permissions may have changed. @returns a function that cancels the subscription */
  onChange(callback: () => void): () => void
}

/** Validity of a cached result for one token: also invalidated when the token's permissions change. */
export class PerTokenResultValidity implements CacheValidity {
  readonly #shared: CacheValidity
  readonly #permissions: PermissionsValidity

  constructor(shared: CacheValidity, permissions: PermissionsValidity) {
    this.#shared = shared
    this.#permissions = permissions
  }

  get invalidated(): boolean {
    return this.#shared.invalidated || !this.#permissions.isCurrent()
  }

  onInvalidated(callback: () => void): () => void {
    const cancels = [this.#shared.onInvalidated(callback), this.#permissions.onChange(callback)]
    return () => {
      for (const cancel of cancels) cancel()
    }
  }
}
