/**
 * Converts Kubernetes quantities of CPU and memory to whole millicores and bytes, and back.
 */

export const RESOURCE_NAMES = ['cpu', 'memory'] as const
export type ResourceName = (typeof RESOURCE_NAMES)[number]
/** Helm values may have numbers, and null for an unset quantity. */
export type Quantities = Readonly<Partial<Record<ResourceName, string | number | null>>>

/** The `resources` of a container or a pod. */
export interface Resources {
  readonly requests?: Quantities
  readonly limits?: Quantities
}

export const MIB = 2 ** 20
const DECIMAL_SUFFIXES = ['n', 'u', 'm', '', 'k', 'M', 'G', 'T', 'P', 'E']
const BINARY_SUFFIXES = ['Ki', 'Mi', 'Gi', 'Ti', 'Pi', 'Ei']
const FACTORS = new Map([
  ...DECIMAL_SUFFIXES.map((suffix, index) => [suffix, 1_000 ** (index - 3)] as const),
  ...BINARY_SUFFIXES.map((suffix, index) => [suffix, 1_024 ** (index + 1)] as const),
])

/** Converts a quantity such as `500m` or `64Mi`; undefined for anything else. */
export function parseQuantity(quantity: unknown): number | undefined {
  const [, number, suffix = ''] = /^\+?([\d.]+(?:[eE][+-]?\d+)?)([a-zA-Z]{0,2})$/.exec(String(quantity)) ?? []
  const value = Number(number) * (FACTORS.get(suffix) ?? Number.NaN)
  return Number.isFinite(value) ? value : undefined
}

/** Returns millicores or bytes, rounded up as Kubernetes does. */
export function amountOf(quantities: Quantities | undefined, resource: ResourceName): number | undefined {
  const value = parseQuantity(quantities?.[resource])
  // The precision drops floating-point errors, which would otherwise be rounded up.
  return value === undefined ? undefined : Math.ceil(Number((value * (resource === 'cpu' ? 1_000 : 1)).toPrecision(15)))
}

/** Formats millicores or bytes as a Kubernetes quantity. */
export function formatAmount(amount: number, resource: ResourceName): string {
  if (resource === 'cpu') return `${amount}m`
  return amount % MIB === 0 ? `${amount / MIB}Mi` : String(amount)
}
