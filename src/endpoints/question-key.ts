/**
 * Cache keys for queries: the operation plus the arguments that the result depends on.
 *
 * Per-request options (index, wait, consistency, token, client address) are excluded, so that equivalent requests share
 * one cached result.
 */
import type { Kind, QueryOptions } from '#codec'

/** The fields of an operation that its cache key depends on. */
interface Questioned {
  readonly name: string
  readonly args: { readonly fields: Readonly<Record<string, Kind<unknown>>> }
  readonly route?: unknown
}

/** Per-request options. They are removed before the query runs, so that no result can depend on them. */
const NOT_ASKED = [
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
export type AnswerArgs<A> = Omit<A, (typeof NOT_ASKED)[number]>

/** Arguments that only filter or sort a result. */
const NARROWING = [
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
export type Named<A> = Omit<AnswerArgs<A>, (typeof NARROWING)[number]>

/** Also excluded from the key: the datacenter is always local, and only the source's node matters (askerOf). */
const NOT_IN_KEY: ReadonlySet<string> = new Set([...NOT_ASKED, 'Datacenter', 'Source'])

/** Returns the arguments without the per-request options. */
export function askedOf<A extends object>(args: A): AnswerArgs<A> {
  return without(args, NOT_ASKED)
}

/** Returns the arguments without the per-request options and the filters. */
export function namedOf<A extends object>(args: A): Named<A> {
  return without(without(args, NOT_ASKED), NARROWING)
}

function without<A extends object, K extends string>(args: A, fields: readonly K[]): Omit<A, K> {
  const rest = { ...args }
  for (const field of fields) Reflect.deleteProperty(rest, field)
  return rest
}

/** Returns whether the request has no filters and no sorting. */
export function wantsAll(args: object): boolean {
  return askerOf(args) === '' && NARROWING.every((field) => field === 'Source' || isEmpty(Reflect.get(args, field)))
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
function keyFields(operation: Omit<Questioned, 'name'>): KeyFields {
  const known = fieldsOf.get(operation)
  if (known !== undefined) return known
  // If another field routes the request, `Datacenter` is part of the query.
  const routedOtherwise = operation.route !== undefined
  const asked = Object.keys(operation.args.fields).filter(
    (field) => !NOT_IN_KEY.has(field) || (field === 'Datacenter' && routedOtherwise),
  )
  const fields = { asked, named: asked.filter((field) => !NARROWING.some((each) => each === field)) }
  fieldsOf.set(operation, fields)
  return fields
}

/** Returns the cache key of a query, including its filters. */
export function questionKey(operation: Questioned, args: object): string {
  return `${operation.name}${JSON.stringify([askerOf(args), ...valuesOf(keyFields(operation).asked, args)])}`
}

/** Returns the cache key of a query, ignoring its filters. */
export function namedKey(operation: Questioned, args: object): string {
  return `${operation.name} ${JSON.stringify(valuesOf(keyFields(operation).named, args))}`
}

function valuesOf(fields: readonly string[], args: object): unknown[] {
  const record: Readonly<Record<string, unknown>> = { ...args }
  return fields.map((field) => record[field])
}

/**
 * Returns the source node for sorting by distance, or an empty string if there is no sorting. Proxies and gateways also
 * send their node, but with `DisableNode`, which turns sorting off.
 */
export function askerOf(args: object): string {
  if (!('Source' in args) || typeof args.Source !== 'object' || args.Source === null) return ''
  if ('DisableNode' in args.Source && args.Source.DisableNode === true) return ''
  return 'Node' in args.Source && typeof args.Source.Node === 'string' ? args.Source.Node : ''
}
