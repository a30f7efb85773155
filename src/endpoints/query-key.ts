/**
 * Cache keys for queries: the operation plus the arguments that the result depends on.
 *
 * Per-request options (index, wait, consistency, token, client address) are excluded, so that equivalent requests share
 * one cached result.
 */
import type { Kind, QueryOptions } from '#codec'

/** The fields of an operation that its cache key depends on. */
interface KeyedOperation {
  readonly name: string
  readonly args: { readonly fields: Readonly<Record<string, Kind<unknown>>> }
  readonly route?: unknown
}

/** Per-request options. They are removed before the query runs, so that no result can depend on them. */
const REQUEST_OPTION_FIELDS = [
  'Token',
  'MinQueryIndex',
  'MaxQueryTime',
  'AllowStale',
  'RequireConsistent',
  'UseCache',
  'MaxStaleDuration',
  'MaxAge',
  'MustRevalidate',
  'StaleIfError',
  'AllowNotModifiedResponse',
] as const satisfies readonly (keyof QueryOptions)[]

/** The arguments that a result is computed from. */
export type QueryArgs<A> = Omit<A, (typeof REQUEST_OPTION_FIELDS)[number]>

/** Arguments that only filter or sort a result. */
const FILTER_FIELDS = [
  'Filter',
  'NodeMetaFilters',
  'ServiceTag',
  'ServiceTags',
  'TagFilter',
  'ServiceAddress',
  'HealthFilterType',
  'Source',
] as const

/** The arguments that select the data, without the filters, which are applied after ACL filtering. */
export type QueryArgsWithoutFilters<A> = Omit<QueryArgs<A>, (typeof FILTER_FIELDS)[number]>

/**
 * The fields that are left out of the cache key. Besides the per-request options, these are `Datacenter`, which is
 * always the local datacenter, and `Source`, of which only the node matters (sourceNodeForDistanceSort).
 */
const NOT_IN_KEY: ReadonlySet<string> = new Set([...REQUEST_OPTION_FIELDS, 'Datacenter', 'Source'])

/** Returns the arguments without the per-request options. */
export function omitRequestOptions<A extends object>(args: A): QueryArgs<A> {
  return without(args, REQUEST_OPTION_FIELDS)
}

/** Returns the arguments without the per-request options and the filters. */
export function omitRequestOptionsAndFilters<A extends object>(args: A): QueryArgsWithoutFilters<A> {
  return without(without(args, REQUEST_OPTION_FIELDS), FILTER_FIELDS)
}

function without<A extends object, K extends string>(args: A, fields: readonly K[]): Omit<A, K> {
  const rest = { ...args }
  for (const field of fields) Reflect.deleteProperty(rest, field)
  return rest
}

/** Returns whether the request has no filters and no sorting. */
export function isUnfilteredQuery(args: object): boolean {
  return (
    sourceNodeForDistanceSort(args) === '' &&
    FILTER_FIELDS.every((field) => field === 'Source' || isEmpty(Reflect.get(args, field)))
  )
}

function isEmpty(value: unknown): boolean {
  return typeof value === 'object' && value !== null ? Object.keys(value).length === 0 : !value
}

interface KeyFields {
  readonly asked: readonly string[]
  readonly named: readonly string[]
}

const fieldsOf = new WeakMap<object, KeyFields>()

/** Returns the argument fields that belong in the key, memoized per operation. */
function keyFields(operation: Omit<KeyedOperation, 'name'>): KeyFields {
  const known = fieldsOf.get(operation)
  if (known !== undefined) return known
  // If the operation routes requests by a field other than `Datacenter`, then `Datacenter` selects the data and so
  // belongs in the cache key.
  const routedOtherwise = operation.route !== undefined
  const all = Object.keys(operation.args.fields).filter(
    (field) => !NOT_IN_KEY.has(field) || (field === 'Datacenter' && routedOtherwise),
  )
  const fields = { asked: all, named: all.filter((field) => !FILTER_FIELDS.some((each) => each === field)) }
  fieldsOf.set(operation, fields)
  return fields
}

/** Returns the cache key of a query, including its filters. */
export function queryCacheKey(operation: KeyedOperation, args: object): string {
  return `${operation.name}${JSON.stringify([sourceNodeForDistanceSort(args), ...valuesOf(keyFields(operation).asked, args)])}`
}

/** Returns the cache key of a query, ignoring its filters. */
export function unfilteredQueryCacheKey(operation: KeyedOperation, args: object): string {
  return `${operation.name} ${JSON.stringify(valuesOf(keyFields(operation).named, args))}`
}

function valuesOf(fields: readonly string[], args: object): unknown[] {
  return fields.map((field) => Reflect.get(args, field))
}

/**
 * Returns the source node for sorting by distance, or an empty string if there is no sorting. Proxies and gateways also
 * send their node, but with `DisableNode`, which turns sorting off.
 */
export function sourceNodeForDistanceSort(args: object): string {
  if (!('Source' in args) || typeof args.Source !== 'object' || args.Source === null) return ''
  if ('DisableNode' in args.Source && args.Source.DisableNode === true) return ''
  return 'Node' in args.Source && typeof args.Source.Node === 'string' ? args.Source.Node : ''
}
