/**
 * Duplicate detection in linear time, for lists whose length a user chooses.
 */

/** Returns every item that equals an earlier one. */
export function findDuplicates<T>(items: readonly T[]): T[] {
  const seen = new Set<T>()
  return items.filter((item) => seen.size === seen.add(item).size)
}
