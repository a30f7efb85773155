/**
 * The names under which a metric is exported, after `metrics_prefix`, the host name and `prefix_filter`.
 *
 * Source: Consul's public configuration reference; the names that Consul 1.7.3 exports.
 */

/** The telemetry settings that rename or drop metrics. */
export interface MetricNaming {
  /** Replaces `consul` at the start of a name. */
  readonly prefix: string
  /** Follows the prefix in the gauges of the HTTP API, unless it is empty. */
  readonly hostname: string
  /** Prefixes of names, each after `+` to allow or `-` to block. */
  readonly filters: readonly string[]
  readonly allowsByDefault: boolean
}

const RECORDED_PREFIX = 'consul.'

/** Returns the name, or none if a filter blocks it. @param original - the name in this format without the settings */
export function exportedNames(naming: MetricNaming | undefined, name: string, host = '', original = name): string[] {
  if (!naming) return [original]
  const renamed = name.startsWith(RECORDED_PREFIX)
    ? [naming.prefix, host, name.slice(RECORDED_PREFIX.length)].filter(Boolean).join('.')
    : original
  return isAllowed(naming, renamed) ? [renamed] : []
}

/** The longest matching prefix decides, and blocking wins a tie. */
function isAllowed({ filters, allowsByDefault }: MetricNaming, name: string): boolean {
  const longest = (sign: string) =>
    filters.reduce((most, filter) => (`${sign}${name}`.startsWith(filter) ? Math.max(most, filter.length) : most), 0)
  const [allowing, blocking] = [longest('+'), longest('-')]
  return allowing + blocking === 0 ? allowsByDefault : allowing > blocking
}
