/**
 * Watches the callers whose identity has changed, for all proxies of a server. Most changes of the federation states do
 * not affect them, and must not rebuild every proxy config.
 */
import { isDeepStrictEqual } from 'node:util'
import { readRenamedCallers } from '#endpoints'
import type { RenamedCaller } from '#mesh'
import type { State } from '#state'
import { StateWatch, type WatchHandle } from './watches.ts'

/** The renamed callers of the federation. */
export class RenamedCallersWatch implements WatchHandle {
  /** Stays the same object until its content changes. */
  current: readonly RenamedCaller[]
  readonly #watch: StateWatch<readonly RenamedCaller[]>
  #hasEnded = false

  constructor(state: State, here: string, onChange: () => void) {
    const read = () => this.#watch.get([], (tx) => readRenamedCallers(tx, here))
    // No debounce: the restriction must reach the destination no later than the new certificate reaches the caller.
    this.#watch = new StateWatch(state, () =>
      queueMicrotask(() => {
        if (this.#hasEnded || isDeepStrictEqual(read(), this.current)) return
        this.current = read()
        onChange()
      }),
    )
    this.current = read()
  }

  end(): void {
    this.#hasEnded = true
    this.#watch.end()
  }
}
