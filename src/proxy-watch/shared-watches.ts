/**
 * Reference-counted watches that several proxy configs share, such as the watch on the instances of a widely used
 * upstream.
 */
import type { WatchHandle } from './watches.ts'

/** Reports a change. It is urgent if it may deny a caller. */
export type OnChange = (isUrgent?: boolean) => void

/**
 * One reference to a shared watch. To save memory, a reference does not retain the watch's inputs: there are many
 * references.
 */
export class WatchRef<P extends WatchHandle> implements WatchHandle {
  readonly part: P
  readonly onChange: OnChange
  readonly #leave: (use: WatchRef<P>) => void

  constructor(part: P, onChange: OnChange, leave: (use: WatchRef<P>) => void) {
    this.part = part
    this.onChange = onChange
    this.#leave = leave
  }

  end(): void {
    this.#leave(this)
  }
}

interface Common<P extends WatchHandle> {
  readonly part: P
  readonly uses: Set<WatchRef<P>>
  readonly leave: (use: WatchRef<P>) => void
}

/** Keeps each shared watch alive for as long as a proxy config references it. */
export class SharedWatches<P extends WatchHandle> {
  readonly #all = new Map<string, Common<P>>()

  /**
   * Returns a reference to the shared watch for a key.
   * @param key - must identify all inputs of the watch
   * @param onChange - called when the watched value changes
   * @param make - creates the watch if this is the first reference
   */
  use(key: string, onChange: OnChange, make: (onChange: OnChange) => P): WatchRef<P> {
    const { part, uses, leave } = this.#all.get(key) ?? this.#make(key, make)
    const use = new WatchRef(part, onChange, leave)
    uses.add(use)
    return use
  }

  #make(key: string, make: (onChange: OnChange) => P): Common<P> {
    const uses = new Set<WatchRef<P>>()
    const part = make((isUrgent) => {
      for (const { onChange } of uses) onChange(isUrgent)
    })
    const leave = (use: WatchRef<P>) => {
      if (!uses.delete(use) || uses.size > 0) return
      this.#all.delete(key)
      part.end()
    }
    const common = { part, uses, leave }
    this.#all.set(key, common)
    return common
  }
}
