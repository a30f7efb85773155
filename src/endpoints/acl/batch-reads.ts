/**
 * Reads ACL objects from another datacenter in batches, to keep each response small.
 */

const OBJECTS_PER_READ = 100

/** Reads each distinct ID once and returns the objects that exist. */
export async function readByIdInBatches<T>(
  ids: Iterable<string>,
  read: (some: readonly string[]) => Promise<readonly T[] | null>,
): Promise<readonly T[]> {
  const [all, found]: [string[], T[]] = [[...new Set(ids)], []]
  for (let from = 0; from < all.length; from += OBJECTS_PER_READ) {
    found.push(...((await read(all.slice(from, from + OBJECTS_PER_READ))) ?? []))
  }
  return found
}
