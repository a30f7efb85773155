/**
 * Keeps the primary's name current in objects that a server builds once. A promotion or an invitation changes the
 * primary while the server runs, and copying or spreading `primaryDatacenter` would freeze the old name.
 */

interface HasPrimary {
  readonly primaryDatacenter: string
}

/** Returns a copy of `fields` whose `primaryDatacenter` is always that of `source`. */
export function withLivePrimary<T extends object>(source: HasPrimary, fields: T): T & HasPrimary {
  return {
    ...fields,
    get primaryDatacenter() {
      return source.primaryDatacenter
    },
  }
}
