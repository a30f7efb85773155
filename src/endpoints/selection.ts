/**
 * Filtering and sorting of result lists by node metadata, tags, filter expressions and distance.
 */
import { compileFilter, type FilterFields, type QuerySource } from '#codec'
import type { ReadContext } from './operation.ts'

type Metadata = Readonly<Record<string, string>> | null

/** Returns whether `meta` contains every wanted pair. A null or empty `wanted` matches everything. */
export function matchesMetadataFilter(wanted: Metadata, meta: Metadata): boolean {
  if (wanted === null) return true
  return Object.entries(wanted).every(
    ([key, value]) => meta !== null && Object.hasOwn(meta, key) && meta[key] === value,
  )
}

interface TagQuery {
  readonly TagFilter: boolean
  readonly ServiceTag: string
  readonly ServiceTags: readonly string[] | null
}

/** Returns a case-insensitive test for the requested tags. Legacy clients send `ServiceTag`. */
export function createTagMatcher(query: TagQuery): (tags: readonly string[] | null) => boolean {
  const requested = query.ServiceTags?.length ? query.ServiceTags : [query.ServiceTag]
  const wanted = requested.filter((tag) => tag !== '').map((tag) => tag.toLowerCase())
  if (!query.TagFilter || wanted.length === 0) return () => true
  return (tags) => {
    const present = new Set(tags?.map((tag) => tag.toLowerCase()))
    return wanted.every((tag) => present.has(tag))
  }
}

/** Applies a filter expression. @throws HanseError FILTER_INVALID, with Consul's text */
export function applyFilterExpression<T>(items: readonly T[], text: string, fields: FilterFields): readonly T[] {
  if (text === '') return items
  return items.filter(compileFilter(text, fields))
}

/**
 * Sorts items by distance from the source node. The order is unchanged if there is no source or the distances are
 * unknown.
 */
export function sortByNetworkDistance<T>(
  items: readonly T[],
  source: QuerySource,
  context: ReadContext,
  nodeOf: (item: T) => string,
): readonly T[] {
  const distanceS = context.distancesFrom(source)
  if (distanceS === undefined) return items
  return items
    .map((item) => ({ item, away: distanceS(nodeOf(item)) }))
    .sort((a, b) => (a.away === b.away ? 0 : a.away - b.away))
    .map(({ item }) => item)
}
