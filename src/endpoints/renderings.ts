/**
 * What was rendered from one answer: a few formats at a time, because callers choose these, and their names, as they like.
 */

/** Renderings that are kept of one answer; the one that was used longest ago goes. */
export const MAX_RENDERINGS = 8

/** The memory that a text may take. */
export const textBytes = (text: string): number => 2 * text.length

/** Bytes, or those that are still being written. */
export type Rendered = Buffer | Promise<Buffer>

const lengthOf = (rendered: Rendered): number => (rendered instanceof Promise ? 0 : rendered.length)

export class Renderings {
  readonly #made = new Map<string, Rendered>()
  readonly #onGrowth: (byBytes: number) => void

  /** @param onGrowth - is told how many bytes more, or less, are kept */
  constructor(onGrowth: (byBytes: number) => void) {
    this.#onGrowth = onGrowth
  }

  /** What `make` gives, from the last time that it was asked for in this format. */
  get(format: string, make: () => Rendered): Rendered {
    const known = this.#made.get(format)
    if (known !== undefined) {
      this.#made.delete(format)
      this.#made.set(format, known)
      return known
    }
    const made = make()
    this.#made.set(format, made)
    let byBytes = textBytes(format) + lengthOf(made)
    const [oldest] = this.#made.size > MAX_RENDERINGS ? this.#made : []
    if (oldest !== undefined) {
      const [name, bytes] = oldest
      this.#made.delete(name)
      byBytes -= textBytes(name) + lengthOf(bytes)
    }
    this.#onGrowth(byBytes)
    if (made instanceof Promise) {
      // Whoever waits for it is told why it has failed.
      made.then(
        (bytes) => this.#settle(format, made, bytes),
        () => this.#settle(format, made, undefined),
      )
    }
    return made
  }

  #settle(format: string, awaited: Rendered, bytes: Buffer | undefined): void {
    if (this.#made.get(format) !== awaited) return
    if (bytes === undefined) this.#made.delete(format)
    else this.#made.set(format, bytes)
    this.#onGrowth(bytes?.length ?? -textBytes(format))
  }
}
