/**
 * Describes the limits that this datacenter's proxies have recently reached, each with the setting that raises it.
 *
 * They are not federation problems: a circuit breaker that trips must not fail the scripts that check a federation.
 */
import type { ReachedLimit } from '#codec'
import { isProxyLimit, type ProxyLimit } from '#traffic'
import type { ReachedLimitStatus } from './status.ts'

/** Maximum number of limits in a status. */
const MAX_LISTED = 100

function circuitBreakerHint({ Service, Kind, Limit, Upstream }: ReachedLimit): string {
  if (Upstream !== '' && Kind === 'connect-proxy')
    return `raise Limits.${Limit} in the UpstreamConfig of service-defaults "${Service}", or in the upstream's Config`
  if (Upstream !== '' && Kind === 'ingress-gateway')
    return `raise ${Limit} for the service, or under Defaults, in the ingress-gateway entry "${Service}"`
  if (Kind === 'terminating-gateway') return 'restart the gateway with this version of Hanse, which removes the limit'
  return "raise the circuit breaker threshold in the proxy's upstream limits, escape hatch or Envoy extension"
}

const HINTS: Readonly<Record<ProxyLimit, (reached: ReachedLimit) => string>> = {
  MaxConnections: circuitBreakerHint,
  MaxConcurrentRequests: circuitBreakerHint,
  MaxPendingRequests: (reached) =>
    `${circuitBreakerHint(reached)}. Older Envoys also report MaxConcurrentRequests under this name`,
  MaxInboundConnections: ({ Service }) =>
    `raise MaxInboundConnections in service-defaults "${Service}", or max_inbound_connections in the proxy's Config`,
  RateLimits: ({ Service }) => `raise RateLimits.InstanceLevel in service-defaults "${Service}"`,
  BuiltInConnections: () => "the built-in proxy's connection limit is fixed: add instances, or use Envoy",
  BuiltInHandshakes: () =>
    "the built-in proxy's limit for pending TLS handshakes is fixed: look for clients that stall, or add instances",
  JwtKeys: () =>
    "check the jwt-provider's Remote.URI and trusted CA, and that the proxy can resolve and reach that host",
  Lanes: ({ Service }) =>
    `some callers share a lane, so a deny of one also closes the others' connections. Allow the important callers of "${Service}" by name, or allow fewer`,
}

/** Describes the first records. Omits limits that only a newer server knows. */
export const describeReachedLimits = (records: readonly ReachedLimit[]): readonly ReachedLimitStatus[] =>
  records.slice(0, MAX_LISTED).flatMap((reached) => {
    const { Service, Limit, Upstream, Count, LastMs } = reached
    if (!isProxyLimit(Limit)) return []
    const LastAt = new Date(LastMs).toISOString()
    const upstream = Upstream === '' ? '' : ` for upstream "${Upstream}"`
    const Message =
      Limit === 'Lanes'
        ? `Service "${Service}" has more callers than lanes, last seen at ${LastAt}`
        : Limit === 'JwtKeys'
          ? `Service "${Service}" denied requests because its proxy cannot fetch the keys for their JWTs, last at ${LastAt}`
          : `Service "${Service}" reached ${Limit}${upstream} ${Count === 1 ? 'once' : `${Count} times`}, last at ${LastAt}`
    return { Service, Limit, Upstream, Count, LastAt, Message, Hint: HINTS[Limit](reached) }
  })
