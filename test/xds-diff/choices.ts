/**
 * Seeded choices for the scenario generators, and the names that the generators share.
 */
import { type Random, seededRandom, shuffled } from '#base'

/** Services with sidecars. `bank_ledger` is in the namespace `bank`. */
export const SERVICES = ['web', 'client', 'wiki', 'shop', 'bank_ledger']
/** Services behind the terminating gateway. */
export const EXTERNAL = ['pay', 'post']
export const PROTOCOLS = ['tcp', 'http', 'http2', 'grpc']

export class Choices {
  readonly random: Random

  constructor(seed: number) {
    this.random = seededRandom(seed)
  }

  oneIn(count: number): boolean {
    return this.random.int(count) === 0
  }

  pick<const T extends readonly unknown[]>(...values: T): T[number] {
    return values[this.random.int(values.length)]
  }

  /** Returns the value once in `count` calls. */
  maybe<T>(value: T, count = 2): T | undefined {
    return this.oneIn(count) ? value : undefined
  }

  /** Keeps one in `count` values, in random order. */
  subset<T>(values: readonly T[], count = 2): T[] {
    return shuffled(values, this.random).filter(() => this.oneIn(count))
  }

  /** Keeps one in `count` fields. */
  fields<T extends object>(all: T, count = 2): Partial<T> {
    return Object.fromEntries(this.subset(Object.entries(all), count)) as Partial<T>
  }

  /** Makes between 1 and `most` values. */
  some<T>(most: number, make: (index: number) => T): T[] {
    return Array.from({ length: 1 + this.random.int(most) }, (_, index) => make(index))
  }

  service(): string {
    return this.pick(...SERVICES)
  }
}
