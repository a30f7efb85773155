/**
 * Reference-counted watches that several proxy configs share, such as the instances of a service with many callers.
 */
import type { Endable } from './parts.ts'

/** One reference to a shared watch. References are numerous, so they retain none of the watch's inputs. */
export class PartUse<P extends Endable> implements Endable {
  readonly part: P
  readonly onChange: () => void
  readonly #leave: (use: PartUse<P>) => void

  constructor(part: P, onChange: () => void, leave: (use: PartUse<P>) => void) {
    this.part = part
    this.onChange = onChange
    this.#leave = leave
  }

  end(): void {
    this.#leave(this)
  }
}

interface Common<P extends Endable> {
  readonly part: P
  readonly uses: Set<PartUse<P>>
  readonly leave: (use: PartUse<P>) => void
}

/** Keeps each shared watch alive for as long as a proxy config references it. */
export class CommonParts<P extends Endable> {
  readonly #all = new Map<string, Common<P>>()

  /**
   * @param key - must identify all inputs of the watch
   * @param onChange - called when the watched value changes
   * @param make - creates the watch if this is the first reference
   */
  use(key: string, onChange: () => void, make: (onChange: () => void) => P): PartUse<P> {
    const { part, uses, leave } = this.#all.get(key) ?? this.#make(key, make)
    const use = new PartUse(part, onChange, leave)
    uses.add(use)
    return use
  }

  #make(key: string, make: (onChange: () => void) => P): Common<P> {
    const uses = new Set<PartUse<P>>()
    const part = make(() => {
      for (const { onChange } of uses) onChange()
    })
    const leave = (use: PartUse<P>) => {
      if (!uses.delete(use) || uses.size > 0) return
      this.#all.delete(key)
      part.end()
    }
    const common = { part, uses, leave }
    this.#all.set(key, common)
    return common
  }
}
