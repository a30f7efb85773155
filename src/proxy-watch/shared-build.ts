/**
 * A value that is built from watched inputs once, for all proxies whose tokens may read the same services and nodes.
 *
 * A shared build has no token. If it turns out to need one, for a query in another datacenter, each token gets a build
 * of its own, which still shares the parts that need none.
 */
import { AsyncMemo } from './async-memo.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import type { WatchHandle } from './watches.ts'

/** The result of a build. */
export interface Shareable {
  /** Whether the value lacks data that only a query with the proxy's token can fetch. */
  readonly needsToken: boolean
}

/** Builds a value from the watches that it creates with its factory. Builds never overlap. */
export interface Builder<T> extends WatchHandle {
  build(): Promise<T>
  /** Returns what build() would, if that is possible without waiting. */
  refresh?(): T | undefined
}

/** Describes a build. It outlives the proxy that asked first, so it must not refer to that proxy. */
export interface BuildSpec<A, T> {
  readonly builder: new (factory: WatchFactory, args: A) => Builder<T>
  /** Identifies `builder` and `args`. */
  readonly key: string
  readonly args: A
}

class SharedBuild<A, T> implements WatchHandle {
  readonly spec: BuildSpec<A, T>
  /** Undefined while the value is outdated. */
  current: T | undefined
  readonly #builder: Builder<T>
  readonly #memo = new AsyncMemo<T>()
  #changes = 0
  #hasNotified = false
  #isEnded = false

  constructor(spec: BuildSpec<A, T>, factory: WatchFactory) {
    this.spec = spec
    const onChange = (isUrgent = false) => {
      this.#changes++
      this.current = undefined
      this.#memo.invalidate()
      // Until one of them asks again, all users already know that the value is outdated.
      if (this.#hasNotified && !isUrgent) return
      this.#hasNotified = true
      factory.notify(isUrgent)
    }
    this.#builder = new spec.builder(factory.withOnChange(onChange), spec.args)
  }

  get(): Promise<T> {
    this.#hasNotified = false
    return this.#memo.get(() => this.#build())
  }

  refresh(): void {
    this.current ??= this.#builder.refresh?.()
    if (this.current) this.#hasNotified = false
  }

  end(): void {
    this.#isEnded = true
    this.#builder.end()
  }

  async #build(): Promise<T> {
    const changes = this.#changes
    try {
      const value = await this.#builder.build()
      // After a notification, the next user must go through get(), so that later changes are reported again.
      if (changes === this.#changes && !this.#hasNotified) this.current = value
      return value
    } finally {
      // The build may have started watches after end().
      if (this.#isEnded) this.#builder.end()
    }
  }
}

/** One user's reference to a shared build. */
export class SharedBuildRef<A, T extends Shareable> implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #shared: WatchRef<SharedBuild<A, T>>
  #own: WatchRef<SharedBuild<A, T>> | undefined
  #isEnded = false

  constructor(factory: WatchFactory, spec: BuildSpec<A, T>) {
    this.#factory = factory
    this.#shared = factory.viewWatch(spec.key, (shared) => new SharedBuild(spec, shared))
  }

  get key(): string {
    return this.#shared.part.spec.key
  }

  /** The value, if it needs no build. */
  get current(): T | undefined {
    const value = this.#shared.part.current
    if (value?.needsToken && this.#factory.canQueryRemotely) return this.#own?.part.current
    return this.#own ? undefined : value
  }

  /** Like `current`, but lets the builder catch up first. */
  refresh(): T | undefined {
    this.#shared.part.refresh()
    return this.current
  }

  async get(): Promise<T> {
    const { part } = this.#shared
    const value = part.current ?? (await part.get())
    if (value.needsToken && this.#factory.canQueryRemotely && !this.#isEnded) {
      this.#own ??= this.#factory.tokenWatch(part.spec.key, (own) => new SharedBuild(part.spec, own))
      return this.#own.part.get()
    }
    this.#own?.end()
    this.#own = undefined
    return value
  }

  end(): void {
    this.#isEnded = true
    this.#shared.end()
    this.#own?.end()
  }
}
