/**
 * What a namespace's LimitRanges and ResourceQuotas require of a container, and how to meet that. No I/O.
 */
import type { KubeObject } from '../api/kube-api.ts'
import type { InjectablePod } from './pods.ts'
import {
  amountOf,
  formatAmount,
  parseQuantity,
  type Quantities,
  type ResourceName,
  type Resources,
} from './quantities.ts'

type LimitField = 'min' | 'max' | 'default' | 'defaultRequest' | 'maxLimitRequestRatio'

/** The fields of a LimitRange that the injector reads. */
export interface LimitRange extends KubeObject {
  readonly spec?: {
    readonly limits?: readonly ({ readonly type: string } & Partial<Record<LimitField, Quantities>>)[] | null
  }
}

interface QuotaScope {
  readonly scopeName: string
  readonly operator?: string
  readonly values?: readonly string[]
}

/** The fields of a ResourceQuota that the injector reads. */
export interface ResourceQuota extends KubeObject {
  readonly spec?: {
    readonly hard?: Readonly<Record<string, string>>
    readonly scopes?: readonly string[]
    readonly scopeSelector?: { readonly matchExpressions?: readonly QuotaScope[] }
  }
  readonly status?: { readonly used?: Readonly<Record<string, string>> }
}

/** A namespace's LimitRanges and ResourceQuotas. */
export interface ResourcePolicies {
  readonly limitRanges: readonly LimitRange[]
  readonly quotas: readonly ResourceQuota[]
}

export const NO_RESOURCE_POLICIES: ResourcePolicies = { limitRanges: [], quotas: [] }

/** A request and a limit of one resource, in millicores or bytes. */
export interface Amounts {
  readonly request?: number | undefined
  readonly limit?: number | undefined
}

/** The requirements for one resource. `max` and `ratio` are infinite if unset. */
export interface Bounds {
  readonly resource: ResourceName
  readonly min: number
  readonly max: number
  readonly ratio: number
  readonly defaults: Amounts
  readonly needsRequest: boolean
  readonly needsLimit: boolean
}

/** Combines the policies that apply to each of a pod's containers, or to their total. */
export function boundsOf(
  pod: InjectablePod,
  { limitRanges, quotas }: ResourcePolicies,
  resource: ResourceName,
  type: 'Container' | 'Pod' = 'Container',
): Bounds {
  const items = limitRanges.flatMap(({ spec }) => spec?.limits ?? []).filter((item) => item.type === type)
  const all = (field: LimitField) => items.flatMap((item) => amountOf(item[field], resource) ?? [])
  const max = Math.min(...all('max'))
  const ratio = Math.min(...items.flatMap((item) => parseQuantity(item.maxLimitRequestRatio?.[resource]) ?? []))
  const applying = type === 'Pod' ? [] : quotas.filter((quota) => appliesTo(pod, quota))
  const counted = new Set(applying.flatMap(({ spec }) => Object.keys(spec?.hard ?? {})))
  // A quota requires of each container only the amounts that the pod does not set for itself.
  const own = amountsOf(pod.spec.resources, resource)
  return {
    resource,
    min: Math.max(0, ...all('min')),
    max,
    ratio,
    defaults: { request: all('defaultRequest')[0], limit: all('default')[0] },
    needsRequest: own.request === undefined && (counted.has(resource) || counted.has(`requests.${resource}`)),
    needsLimit:
      (own.limit === undefined && counted.has(`limits.${resource}`)) || Number.isFinite(max) || Number.isFinite(ratio),
  }
}

/** What a quota allows of the requests or the limits of one resource, and how much of that is taken. */
export function allowancesOf({ spec, status }: ResourceQuota, resource: ResourceName) {
  return [resource, `requests.${resource}`, `limits.${resource}`].flatMap((key) => {
    const [hard, used = 0] = [spec?.hard, status?.used].map((all) =>
      amountOf({ [resource]: all?.[key] ?? null }, resource),
    )
    const field: keyof Amounts = key.startsWith('limits.') ? 'limit' : 'request'
    return hard === undefined ? [] : [{ key, resource, field, hard, used }]
  })
}

/** The most that the quotas would allow a pod if it were alone; infinite if unset. */
export function quotaSizeOf(
  pod: InjectablePod,
  { quotas }: ResourcePolicies,
  resource: ResourceName,
  of: keyof Amounts,
): number {
  const allowances = quotas.filter((quota) => appliesTo(pod, quota)).flatMap((quota) => allowancesOf(quota, resource))
  return Math.min(...allowances.filter(({ field }) => field === of).map(({ hard }) => hard))
}

/** Whether a pod is in all of a quota's scopes. */
export const appliesTo = (pod: InjectablePod, { spec }: ResourceQuota): boolean =>
  (spec?.scopes ?? []).every((scopeName) => isInScope(pod, { scopeName })) &&
  (spec?.scopeSelector?.matchExpressions ?? []).every((scope) => isInScope(pod, scope))

/** Other scopes count as not matching, which leaves the pod as it is. */
function isInScope({ spec }: InjectablePod, { scopeName, operator = 'Exists', values = [] }: QuotaScope): boolean {
  const { activeDeadlineSeconds, priorityClassName = '' } = spec
  if (scopeName === 'Terminating') return activeDeadlineSeconds !== undefined
  if (scopeName === 'NotTerminating') return activeDeadlineSeconds === undefined
  if (scopeName !== 'PriorityClass') return scopeName === 'NotBestEffort'
  if (operator === 'In' || operator === 'NotIn') return values.includes(priorityClassName) === (operator === 'In')
  return (priorityClassName !== '') === (operator === 'Exists')
}

/** Applies defaults in the API server's order. It does so again after a webhook has added containers. */
export function amountsOf(resources: Resources | undefined, resource: ResourceName, defaults: Amounts = {}): Amounts {
  const limit = amountOf(resources?.limits, resource)
  return {
    request: amountOf(resources?.requests, resource) ?? limit ?? defaults.request,
    limit: limit ?? defaults.limit,
  }
}

export function isWithin({ request, limit }: Amounts, { min, max, ratio, needsRequest, needsLimit }: Bounds): boolean {
  const requested = request ?? 0
  if ((needsRequest && request === undefined) || requested < min || requested > max) return false
  if (limit === undefined) return !needsLimit
  return requested <= limit && limit <= max && (!Number.isFinite(ratio) || limit / requested <= ratio)
}

/** The amounts to choose from for a container that lacks them. */
export interface Sizes {
  readonly request: number
  readonly limit: number
  /** The limit if the request must rise with it, which takes room on the node. */
  readonly reservedLimit: number
  /** A rejected pod is easier to diagnose than one that runs with less than this. */
  readonly leastLimit: number
}

const clamp = (value: number, min: number, max: number): number => Math.min(Math.max(value, min), max)

/** Lowers the limits to choose from to `most`, but not below the least limit. */
export const sizesUpTo = (sizes: Sizes, most = sizes.limit): Sizes => ({
  ...sizes,
  limit: clamp(most, sizes.leastLimit, sizes.limit),
  reservedLimit: clamp(most, sizes.leastLimit, sizes.reservedLimit),
})

/**
 * Returns resources within the bounds. Returns `given` itself if it is within them already, or cannot be made to fit.
 * @param fixed - the amounts that must not change
 */
export function fitResources(
  given: Resources | undefined,
  bounds: Bounds,
  sizes: Sizes,
  fixed: Amounts = {},
): Resources | undefined {
  const { resource, min, max, ratio, defaults } = bounds
  const present = amountsOf(given, resource, defaults)
  if (isWithin(present, bounds)) return given
  const wanted = fixed.request ?? clamp(present.request || sizes.request, min, max)
  if (isWithin({ ...present, request: wanted }, bounds)) return withAmounts(given, resource, { request: wanted })
  // Ignore the default limit here: it is often the LimitRange's maximum, which is far too much to reserve.
  const own = amountOf(given?.limits, resource)
  const byRatio = Number.isFinite(ratio) ? Math.floor(wanted * ratio) : ratio
  const preferred = own ?? clamp(byRatio, sizes.reservedLimit, sizes.limit)
  const limit = fixed.limit ?? clamp(preferred, wanted, fixed.request === undefined ? max : Math.min(max, byRatio))
  const fitted = { request: fixed.request ?? clamp(wanted, Math.ceil(limit / ratio), limit), limit }
  const isUsable = limit >= Math.min(sizes.leastLimit, own ?? sizes.leastLimit)
  return isUsable && isWithin(fitted, bounds) ? withAmounts(given, resource, fitted) : given
}

/** Sets the amounts that are defined and differ. */
export function withAmounts(
  given: Resources | undefined,
  resource: ResourceName,
  { request, limit }: Amounts,
): Resources {
  const changed = (field: keyof Resources, amount: number | undefined) =>
    amount === undefined || amount === amountOf(given?.[field], resource)
      ? {}
      : { [field]: { ...given?.[field], [resource]: formatAmount(amount, resource) } }
  return { ...given, ...changed('requests', request), ...changed('limits', limit) }
}
