/**
 * Memoizes the result of an asynchronous build until it is invalidated.
 */

const ignore = () => {}

/** A memoized asynchronous build. Builds run one at a time, because they share the same watches. */
export class AsyncMemo<T> {
  #built: Promise<T> | undefined
  /** Settles when the most recent build has finished. It must not retain an outdated result. */
  #last: Promise<void> = Promise.resolve()

  /** Returns the cached result, or starts a build. A failed build is not cached. */
  get(build: () => Promise<T>): Promise<T> {
    if (this.#built) return this.#built
    const built = this.#last.then(build)
    this.#built = built
    this.#last = built.then(ignore, () => {
      if (this.#built === built) this.#built = undefined
    })
    return built
  }

  /** Invalidates the result after an input has changed. */
  invalidate(): void {
    this.#built = undefined
  }
}
