/**
 * Stats tags for Envoy's metrics: the destination, extracted from cluster and listener names, and the source proxy.
 */
import type { Message } from '../messages.ts'

type TagSpecifier = Message<'envoy.config.metrics.v3.TagSpecifier'>

/** A regex for each component of a cluster name. The second group captures the component. */
const TARGET: Readonly<Record<string, string>> = {
  custom_hash: String.raw`((?:([^.]+)~)?(?:[^.]+\.)?[^.]+\.[^.]+\.(?:[^.]+\.)?[^.]+\.[^.]+\.[^.]+\.consul\.)`,
  service_subset: String.raw`((?:[^.]+~)?(?:([^.]+)\.)?[^.]+\.[^.]+\.(?:[^.]+\.)?[^.]+\.[^.]+\.[^.]+\.consul\.)`,
  service: String.raw`((?:[^.]+~)?(?:[^.]+\.)?([^.]+)\.[^.]+\.(?:[^.]+\.)?[^.]+\.[^.]+\.[^.]+\.consul\.)`,
  namespace: String.raw`((?:[^.]+~)?(?:[^.]+\.)?[^.]+\.([^.]+)\.(?:[^.]+\.)?[^.]+\.[^.]+\.[^.]+\.consul\.)`,
  partition: String.raw`((?:[^.]+~)?(?:[^.]+\.)?[^.]+\.[^.]+\.(?:([^.]+)\.)?[^.]+\.internal[^.]*\.[^.]+\.consul\.)`,
  datacenter: String.raw`((?:[^.]+~)?(?:[^.]+\.)?[^.]+\.[^.]+\.(?:[^.]+\.)?([^.]+)\.internal[^.]*\.[^.]+\.consul\.)`,
  peer: String.raw`([^.]+\.(?:[^.]+\.)?([^.]+)\.external\.[^.]+\.consul\.)`,
  routing_type: String.raw`((?:[^.]+~)?(?:[^.]+\.)?[^.]+\.[^.]+\.(?:[^.]+\.)?[^.]+\.([^.]+)\.[^.]+\.consul\.)`,
  trust_domain: String.raw`((?:[^.]+~)?(?:[^.]+\.)?[^.]+\.[^.]+\.(?:[^.]+\.)?[^.]+\.[^.]+\.([^.]+)\.consul\.)`,
  target: String.raw`(((?:[^.]+~)?(?:[^.]+\.)?[^.]+\.[^.]+\.(?:[^.]+\.)?[^.]+)\.[^.]+\.[^.]+\.consul\.)`,
  full_target: String.raw`(((?:[^.]+~)?(?:[^.]+\.)?[^.]+\.[^.]+\.(?:[^.]+\.)?[^.]+\.[^.]+\.[^.]+)\.consul\.)`,
}
const CLUSTER = String.raw`^cluster\.`
/**
 * Matches the optional prefix of a passthrough cluster's name. Peered services have no passthrough clusters, so their
 * cluster names never have this prefix.
 */
const PASSTHROUGH_PREFIX = '(?:passthrough~)?'
/**
 * Cluster name components that only have a `consul.destination.<name>` tag. These components were added after the tag
 * form `consul.<name>` was deprecated.
 */
const ONLY_AS_DESTINATION: ReadonlySet<string> = new Set(['partition', 'peer'])

/** A regex for each component of an upstream listener's stat prefix. */
const UPSTREAM: Readonly<Record<string, string>> = {
  service: String.raw`^(?:tcp|http)\.upstream(?:_peered)?\.(([^.]+)(?:\.[^.]+)?(?:\.[^.]+)?\.[^.]+\.)`,
  datacenter: String.raw`^(?:tcp|http)\.upstream\.([^.]+(?:\.[^.]+)?(?:\.[^.]+)?\.([^.]+)\.)`,
  peer: String.raw`^(?:tcp|http)\.upstream_peered\.([^.]+(?:\.[^.]+)?\.([^.]+)\.)`,
  namespace: String.raw`^(?:tcp|http)\.upstream(?:_peered)?\.([^.]+(?:\.([^.]+))?(?:\.[^.]+)?\.[^.]+\.)`,
  partition: String.raw`^(?:tcp|http)\.upstream\.([^.]+(?:\.[^.]+)?(?:\.([^.]+))?\.[^.]+\.)`,
}

/** Tags that are extracted from metric names, with Consul's regexes. */
export function statsTagExtractors({ omitDeprecated }: { readonly omitDeprecated: boolean }): TagSpecifier[] {
  const parts = Object.entries(TARGET)
  const destination = parts.map(([part, expression]) => ({
    regex: `${CLUSTER}${part === 'peer' ? '' : PASSTHROUGH_PREFIX}${expression}`,
    tag_name: `consul.destination.${part}`,
  }))
  const upstream = Object.entries(UPSTREAM).map(([part, regex]) => ({ regex, tag_name: `consul.upstream.${part}` }))
  const deprecated = parts
    .filter(([part]) => !ONLY_AS_DESTINATION.has(part))
    .map(([part, expression]) => ({ regex: `${CLUSTER}${expression}`, tag_name: `consul.${part}` }))
  return [...destination, ...upstream, ...(omitDeprecated ? [] : deprecated)]
}

/** Spelled out, because `std::regex` copies its whole state for each repetition of a quantifier. */
const UUID = [8, 4, 4, 4, 12].map((length) => '[^.]'.repeat(length)).join('-')
const OPTIONAL_LABEL = /\(\?:\(?\[\^\.\]\+\)?\\\.(?=\)\?)/g

/**
 * Rewrites the regexes of statsTagExtractors() so that they give the same tags with less backtracking. The optional
 * subset and partition give up as soon as too few labels remain, and not only at the end of the name.
 */
export function withLessBacktracking(extractors: readonly TagSpecifier[]): TagSpecifier[] {
  const end = String.raw`internal\.${UUID}\.consul\.`
  return extractors.flatMap(({ regex, ...rest }) => {
    if (regex === undefined) return rest
    // Envoy tries a regex on every statistic, unless it starts with a literal label.
    if (!regex.startsWith(CLUSTER))
      return ['tcp', 'http'].map((root) => ({ ...rest, regex: regex.replace('(?:tcp|http)', root) }))
    if (regex.includes('external')) return { ...rest, regex }
    const tooFew = [String.raw`default\.[^.]+\.${end}`, end]
    const faster = regex
      .replace(/\[\^\.\]\+(?=\)?\\\.consul)/, (label) => `(?:${UUID}|${label})`)
      .replace(OPTIONAL_LABEL, (label) => `${label}(?!${tooFew.shift()})`)
    return { ...rest, regex: faster }
  })
}

const LABEL = '[^.]+'
const PREFIX = `(?:${LABEL}~)?`
const SUBSET = String.raw`(?:${LABEL}\.)?`
/**
 * Matches a cluster name from the service label through the `default` namespace label. An external destination has one
 * extra label.
 */
const SERVICE = String.raw`${LABEL}\.(?:${LABEL}\.){0,2}?default\.`
/**
 * Ensures that only the last `internal` or `query` label is read as the routing type, because a datacenter may itself
 * be named `internal` or `query`.
 */
const LAST_ROUTING = String.raw`(?!\.(?:internal|query)\.)`
const ROUTING = `(?:internal|query)${LAST_ROUTING}`
const AFTER_SERVICE = String.raw`\.(?:${LABEL}\.)??default\.${LABEL}\.${ROUTING}\.`

/**
 * Faster versions of the TARGET regexes, which match only the cluster names that Hanse generates. Literal labels stop
 * backtracking early, and only two regexes read the long trust domain. Envoy removes from a metric's name whatever the
 * first group of any regex matches.
 */
const FAST_TARGET: Readonly<Record<string, string>> = {
  custom_hash: String.raw`((?:(${LABEL})~)?${SERVICE}${LABEL}\.${ROUTING}\.)`,
  service_subset: String.raw`(${PREFIX}(?:(${LABEL})\.)?${LABEL}${AFTER_SERVICE})`,
  service: `(${PREFIX}${SUBSET}(${LABEL})${AFTER_SERVICE})`,
  namespace: String.raw`(${SUBSET}${LABEL}\.(?=${SUBSET}default\.)(${LABEL})\.(?:default\.)??${LABEL}\.${ROUTING}\.)`,
  datacenter: String.raw`(${SERVICE}(${LABEL})\.internal${LAST_ROUTING}\.)`,
  routing_type: String.raw`(${SERVICE}${LABEL}\.(${ROUTING})\.)`,
  trust_domain: String.raw`(${SERVICE}${LABEL}\.${ROUTING}\.(${LABEL})\.consul\.)`,
  target: String.raw`((${SERVICE}${LABEL})\.${ROUTING}\.)`,
  full_target: String.raw`((${SERVICE}${LABEL}\.${ROUTING}\.${LABEL})\.consul\.)`,
}

/**
 * Returns cheaper tag extractors, for a proxy that may have thousands of clusters. Envoy runs the regexes with the slow
 * `std::regex` whenever it creates a statistic. Omits the deprecated tags. Also omits the destination partition tag,
 * because Hanse has no partitions, and the peer tags: a peer's name is part of the target tags.
 */
export function fastStatsTagExtractors(): TagSpecifier[] {
  const destination = Object.entries(FAST_TARGET).map(([part, expression]) => ({
    regex: `${CLUSTER}${PASSTHROUGH_PREFIX}${expression}`,
    tag_name: `consul.destination.${part}`,
  }))
  // Use separate regexes for `tcp` and `http`, because Envoy tries a regex on every statistic unless the regex starts
  // with a literal label.
  const upstream = Object.entries(UPSTREAM)
    .filter(([part]) => part !== 'peer')
    .flatMap(([part, regex]) =>
      ['tcp', 'http'].map((root) => ({
        regex: regex.replace('(?:tcp|http)', root),
        tag_name: `consul.upstream.${part}`,
      })),
    )
  return [...destination, ...upstream]
}

/** Tags that have the same value on all metrics of a proxy. */
export const fixedStatsTags = (tags: Readonly<Record<string, string>>): TagSpecifier[] =>
  Object.entries(tags).map(([tag_name, fixed_value]) => ({ tag_name, fixed_value }))
