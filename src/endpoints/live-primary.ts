/**
 * Keeps `primaryDatacenter` up to date in objects that a server builds once at startup. The primary datacenter changes
 * at runtime when a secondary is promoted or when this datacenter joins by invitation, so a copied value would go
 * stale.
 */

interface HasPrimary {
  readonly primaryDatacenter: string
}

/** Returns a copy of `fields` with a `primaryDatacenter` getter that reads the current value from `source`. */
export function withPrimaryDatacenterGetter<T extends object>(source: HasPrimary, fields: T): T & HasPrimary {
  return {
    ...fields,
    get primaryDatacenter() {
      return source.primaryDatacenter
    },
  }
}
