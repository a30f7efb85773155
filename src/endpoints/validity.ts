/**
 * Whether a shared answer is still good, for caches that keep what they have made of it.
 *
 * They count only their own bytes. So this holds neither the reply nor, once the answer is not kept any more, its watch, which names
 * all that was read: that may be every node.
 */
import type { Watch } from '#state'

/** How long what was made of an answer may be given again. */
export interface Validity {
  /** True once something that the answer has read has changed, or the answer has made room for others. */
  readonly outdated: boolean
  /** Calls back once it is outdated, before anybody can have heard of what has changed. @returns cancels */
  onOutdated(callback: () => void): () => void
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

/** That of an answer for all who share it. */
export class WatchedValidity implements Validity {
  #watch: Pick<Watch, 'fired' | 'onFire'>
  #listeners: Set<Listener> | undefined

  constructor(watch: Watch) {
    this.#watch = watch
  }

  get outdated(): boolean {
    return this.#watch.fired
  }

  onOutdated(callback: () => void): () => void {
    const listener = { callback, cancel: this.#watch.onFire(callback) }
    this.#listeners ??= new Set()
    this.#listeners.add(listener)
    return () => {
      this.#listeners?.delete(listener)
      listener.cancel()
    }
  }

  /** The answer is not kept any more. */
  end(): void {
    // A watch that has fired tells its listeners itself.
    for (const listener of this.outdated ? [] : (this.#listeners ?? [])) {
      listener.cancel()
      listener.cancel = FIRED.onFire(listener.callback)
    }
    this.#listeners = undefined
    this.#watch = FIRED
  }
}

/** The rights of one caller to an answer. */
export interface Standing {
  /** Whether the caller's rights are those that the answer was made for. */
  stands(): boolean
  /** Calls back once that may have changed. @returns cancels */
  onChange(callback: () => void): () => void
}

/** That of an answer for one caller. */
export class HeldValidity implements Validity {
  readonly #shared: Validity
  readonly #standing: Standing

  constructor(shared: Validity, standing: Standing) {
    this.#shared = shared
    this.#standing = standing
  }

  get outdated(): boolean {
    return this.#shared.outdated || !this.#standing.stands()
  }

  onOutdated(callback: () => void): () => void {
    const cancels = [this.#shared.onOutdated(callback), this.#standing.onChange(callback)]
    return () => {
      for (const cancel of cancels) cancel()
    }
  }
}
