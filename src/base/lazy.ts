/**
 * Lazy initialization: computes a value on first use and memoizes it.
 */

/** Returns a function that calls `make` once and then returns its cached result. */
export function lazy<T extends object>(make: () => T): () => T {
  let made: T | undefined
  return () => {
    made ??= make()
    return made
  }
}
