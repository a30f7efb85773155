/**
 * The `cache` and `forward` lines of a server block, for each CoreDNS version. No I/O.
 *
 * `serve_stale … immediate` would give a rare caller a day-old answer while the servers are up. With `verify`, a query
 * for an expired name waits for the servers instead. Two options remove that wait: prefetching discovers an outage
 * before the names in use expire, and `forward` then fails at once.
 *
 * Sources: https://coredns.io/plugins/cache/ and https://coredns.io/plugins/forward/
 */

/** Longer than the 6 seconds in which a prefetch and two health checks time out. */
const CACHE_TTL_SECONDS = 10
/** CoreDNS's default, which must be given in order to set a minimum TTL. */
const CACHE_CAPACITY = 9_984
const SERVE_STALE_DURATION = '24h'
const FAIL_FAST = 'failfast_all_unhealthy_upstreams'

/** The options that a CoreDNS accepts. It does not start with any other. */
export interface CoreDnsFeatures {
  readonly canVerify: boolean
  /** Prefetching needs `servfail 0`, or a server's error would replace the cached answer. */
  readonly canPrefetch: boolean
  readonly canFailFast: boolean
}

/**
 * Returns the features of a Deployment's images. If no tag has a version, CoreDNS is assumed to have `verify`, and the
 * options that its configuration already uses.
 */
export function resolveCoreDnsFeatures(images: readonly string[] = [], configuration = ''): CoreDnsFeatures {
  const versions = images.flatMap((image) => {
    const [, minor, patch] = /coredns[^:]*:v?1\.(\d+)\.(\d+)/.exec(image) ?? []
    return minor === undefined ? [] : { minor: Number(minor), patch: Number(patch) }
  })
  if (versions.length === 0) {
    const uses = (option: string) => configuration.split('\n').some((line) => line.trim() === option)
    return { canVerify: true, canPrefetch: uses(FAIL_FAST) || uses('servfail 0'), canFailFast: uses(FAIL_FAST) }
  }
  const since = (minor: number, patch: number) =>
    versions.every((each) => each.minor > minor || (each.minor === minor && each.patch >= patch))
  return { canVerify: since(9, 3), canPrefetch: since(10, 0), canFailFast: since(12, 1) }
}

const plugin = (line: string, options: readonly string[]): readonly string[] =>
  options.length === 0 ? [line] : [`${line} {`, ...options.map((option) => `    ${option}`), '}']

const PREFETCH_OPTIONS = [
  // The servers' TTL is 0 by default, which CoreDNS would raise to only 5 seconds. Resolvers also wait for the denial
  // of an AAAA query.
  ...['success', 'denial'].map((kind) => `${kind} ${CACHE_CAPACITY} ${CACHE_TTL_SECONDS} ${CACHE_TTL_SECONDS}`),
  // Any query refreshes an answer that is a second old.
  'prefetch 1 1m 90%',
  'servfail 0',
]

/** Returns the lines with which CoreDNS queries the Hanse servers. */
export function serverForwardingPlugins(
  { domain, address }: { readonly domain: string; readonly address: string },
  { canVerify, canPrefetch, canFailFast }: CoreDnsFeatures,
): readonly string[] {
  return [
    ...plugin(`cache ${CACHE_TTL_SECONDS}`, [
      ...(canVerify ? [`serve_stale ${SERVE_STALE_DURATION} verify`] : []),
      ...(canPrefetch ? PREFETCH_OPTIONS : []),
    ]),
    ...plugin(`forward . ${address}`, [
      // Conntrack ties a pooled socket to one server. If that server is gone, a query times out after 2 seconds, and
      // its retry must not take the next such socket.
      ...(canPrefetch ? ['expire 2s'] : []),
      // The default health check queries the root zone, and so would depend on the servers' recursors.
      ...(canFailFast ? ['max_fails 1', `health_check 100ms domain ${domain}`, FAIL_FAST] : []),
    ]),
  ]
}

/**
 * Returns the lines for NodeLocal DNSCache. Its image tag does not reveal its CoreDNS version, so it leaves stale
 * answers to cluster DNS. The short TTL lets cluster DNS see which names are in use, and prefetch them.
 */
export const nodeLocalPlugins = (upstreams: readonly string[]): readonly string[] => [
  'cache 2',
  `forward . ${upstreams.join(' ')}`,
]
