/**
 * What is worked out when it is first asked for, once for all who ask.
 */

/** Returns a function that gives what `make` gave at the first call. */
export function onFirstUse<T extends object>(make: () => T): () => T {
  let made: T | undefined
  return () => {
    made ??= make()
    return made
  }
}
