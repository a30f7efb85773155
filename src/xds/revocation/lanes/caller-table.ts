/**
 * A table with a value for every possible caller, by datacenter and source. The most specific entry applies.
 */
import { hash } from 'node:crypto'
import { intentionWildcardRank, matchingIntentionPatterns, WeakValueMap } from '#base'
import { OTHERS } from './grants.ts'

/** Null stands for no value. A source is a case-folded service name, a namespace wildcard, or OTHERS. */
export type CallerTable<T> = ReadonlyMap<string, ReadonlyMap<string, T | null>>

function lookUpSource<T>(row: ReadonlyMap<string, T | null> | undefined, source: string): T | null {
  if (!row?.size) return null
  return row.get(matchingIntentionPatterns(source).find((each) => row.has(each)) ?? OTHERS) ?? null
}

/** Returns the value for a caller. */
export const lookUpCaller = <T>(table: CallerTable<T>, datacenter: string, source: string): T | null =>
  lookUpSource(table.get(datacenter) ?? table.get(OTHERS), source)

/** Returns the sources that a table distinguishes in a datacenter. */
export const sourcesIn = (table: CallerTable<unknown>, datacenter: string): Iterable<string> =>
  (table.get(datacenter) ?? table.get(OTHERS))?.keys() ?? []

/** All live tables by their content. The pods of a service have equal ones, and so do all lanes of one caller. */
const tables = new WeakValueMap<CallerTable<unknown>>()
/** Longer content is hashed, because the key would be as large as the table. */
const MAX_KEY_LENGTH = 128

/** Builds a table in a fixed order, least specific source first, without entries that repeat a wildcard's value. */
export function buildCallerTable<T>(
  datacenters: Iterable<string>,
  sourcesOf: (datacenter: string) => Iterable<string>,
  valueFor: (datacenter: string, source: string) => T | null,
): CallerTable<T> {
  const rowOf = (datacenter: string) => {
    const row = new Map<string, T | null>()
    const sources = [...new Set(sourcesOf(datacenter))].sort()
    for (const source of sources.sort((a, b) => intentionWildcardRank(b) - intentionWildcardRank(a))) {
      const value = valueFor(datacenter, source)
      const inherited = lookUpSource(row, source)
      if (value === inherited) continue
      if (inherited === null || JSON.stringify(value) !== JSON.stringify(inherited)) row.set(source, value)
    }
    return row
  }
  const rows = [...new Set(datacenters)].sort().map((datacenter) => [datacenter, rowOf(datacenter)] as const)
  const content = JSON.stringify(rows.map(([datacenter, row]) => [datacenter, ...row]))
  const key = content.length > MAX_KEY_LENGTH ? hash('sha256', content, 'base64') : content
  return tables.get(key, () => new Map(rows)) as CallerTable<T>
}
