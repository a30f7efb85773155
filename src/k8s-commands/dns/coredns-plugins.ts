/**
 * The `cache` and `forward` lines of a server block, for each CoreDNS version. No I/O.
 *
 * `serve_stale … immediate` would give a rare caller a day-old answer while the servers are up, such as the virtual IP
 * of a Service that has since been recreated. With `verify`, a query for an expired name waits for the servers instead.
 * Two things remove that wait: prefetching discovers an outage before the names in use expire, and `forward` then skips
 * to a fallback upstream, which fails at once. The fallback is a second server block in the same CoreDNS.
 *
 * `failfast_all_unhealthy_upstreams` would need CoreDNS 1.12.1, and retries for 5 seconds until the outage is known.
 *
 * Sources: https://coredns.io/plugins/cache/ and https://coredns.io/plugins/forward/
 */

/** Longer than the 6 seconds in which a prefetch and two health checks time out. */
const CACHE_TTL_SECONDS = 10
/** CoreDNS's default, which must be given in order to set a minimum TTL. */
const CACHE_CAPACITY = 9_984
const SERVE_STALE_DURATION = '24h'
const NO_SERVFAIL_CACHING = 'servfail 0'
/** Unprivileged, and below the ephemeral ports. */
const FALLBACK_PORT = 28_653
export const FALLBACK_IP = '127.0.0.1'

/** A domain and the IP of the DNS Service that serves it. */
export interface ForwardedDomain {
  readonly domain: string
  readonly address: string
}

/** The parts of a CoreDNS pod's spec that decide which rule it can load. */
export interface CoreDnsPodSpec {
  readonly containers: readonly { readonly image: string }[]
  readonly hostNetwork?: boolean
}

/** The options that a CoreDNS accepts. It does not start with any other. */
export interface CoreDnsFeatures {
  readonly canVerify: boolean
  readonly canFailFast: boolean
}

/** The contents of a domain's server blocks. */
export interface ForwardingRule {
  /** The `cache` and `forward` lines. */
  readonly plugins: readonly string[]
  /** The port of the fallback upstream, if `forward` has one. */
  readonly fallbackPort?: number
}

/**
 * Returns the features that all the pods have. A pod without a version in an image tag is assumed to have `verify`, and
 * the options that its configuration already uses.
 */
export function resolveCoreDnsFeatures(pods: readonly CoreDnsPodSpec[] = [], configuration = ''): CoreDnsFeatures {
  const versions = pods.map(({ containers }) =>
    containers.flatMap(({ image }) => {
      const [, minor, patch] = /coredns[^:]*:v?1\.(\d+)\.(\d+)/.exec(image) ?? []
      return minor === undefined ? [] : { minor: Number(minor), patch: Number(patch) }
    }),
  )
  const since = (minor: number, patch: number) =>
    versions.flat().every((each) => each.minor > minor || (each.minor === minor && each.patch >= patch))
  const isKnown = versions.length > 0 && versions.every(({ length }) => length > 0)
  const usesNewestOption = configuration.split('\n').some((line) => line.trim() === NO_SERVFAIL_CACHING)
  // On the host network, another program could hold the fallback's port, and CoreDNS would not start.
  const ownsPorts = !pods.some(({ hostNetwork }) => hostNetwork)
  return { canVerify: since(9, 3), canFailFast: since(10, 0) && (isKnown || usesNewestOption) && ownsPorts }
}

const plugin = (line: string, options: readonly string[]): readonly string[] =>
  options.length === 0 ? [line] : [`${line} {`, ...options.map((option) => `    ${option}`), '}']

const PREFETCH_OPTIONS = [
  // The servers' TTL is 0 by default, which CoreDNS would raise to only 5 seconds. Resolvers also wait for the denial
  // of an AAAA query.
  ...['success', 'denial'].map((kind) => `${kind} ${CACHE_CAPACITY} ${CACHE_TTL_SECONDS} ${CACHE_TTL_SECONDS}`),
  // Any query refreshes an answer that is a second old.
  'prefetch 1 1m 90%',
  // An error must not replace the cached answer.
  NO_SERVFAIL_CACHING,
]

/** Returns the rule with which CoreDNS queries the Hanse servers. */
export function serverForwardingRule(
  { domain, address }: ForwardedDomain,
  { canVerify, canFailFast }: CoreDnsFeatures,
  fallbackPort = FALLBACK_PORT,
): ForwardingRule {
  const cache = `cache ${CACHE_TTL_SECONDS}`
  const serveStale = canVerify ? [`serve_stale ${SERVE_STALE_DURATION} verify`] : []
  if (!canFailFast) return { plugins: [...plugin(cache, serveStale), `forward . ${address}`] }
  const plugins = [
    ...plugin(cache, [...serveStale, ...PREFETCH_OPTIONS]),
    ...plugin(`forward . ${address} ${FALLBACK_IP}:${fallbackPort}`, [
      'policy sequential',
      // Until an outage is known, each query starts a prefetch that holds a goroutine and a socket.
      'max_concurrent 1000',
      // Conntrack ties a pooled socket to one server. If that server is gone, a query times out after 2 seconds, and
      // the client's retry must not take the next such socket.
      'expire 2s',
      'max_fails 1',
      // The default health check queries the root zone, and so would depend on the servers' recursors.
      `health_check 100ms domain ${domain}`,
    ]),
  ]
  return { plugins, fallbackPort }
}

/**
 * Returns the lines for NodeLocal DNSCache. Its image tag does not reveal its CoreDNS version, so it leaves stale
 * answers to cluster DNS. The short TTL lets cluster DNS see which names are in use, and prefetch them.
 */
export const nodeLocalPlugins = (upstreams: readonly string[]): readonly string[] => [
  'cache 2',
  // As in the cache's own blocks: over UDP, a packet that conntrack drops costs a timeout.
  ...plugin(`forward . ${upstreams.join(' ')}`, ['force_tcp']),
]
