/**
 * Turns the health checks of lanes into long polls, so that an idle lane costs almost no CPU time.
 *
 * Before the loopback listener answers a check, a Lua filter calls the same listener through the queue cluster. That
 * cluster has one connection, and each call is delayed, so the checks wait in its queue of pending requests. While a
 * lane is revoked, nothing is held and all lanes poll:
 * - The queue cluster is replaced, upon which Envoy fails all its calls at once.
 * - The route table loses the delay, so the queue also empties if the cluster's update is late.
 *
 * Reasons: docs/decisions/0015-revocation.md.
 */
import { MINUTE_MS } from '#base'
import { packAny } from '../../messages.ts'
import { buildCluster } from '../../resources/cluster.ts'
import { luaFilter } from '../../resources/http-manager.ts'
import type { Cluster, ProxyResources, RouteConfiguration } from '../../resources/kinds.ts'
import { msToProtoDuration } from '../../resources/values.ts'
import type { EnforcingConfig } from '../enforcing-config.ts'
import { healthCheckListener, revocationHealthCheck } from '../health-checks.ts'

/** The name of the queue cluster, and the host of the checks that may be held. */
const HELD_CHECKS = 'held_checks'
const QUEUE_PATH = '/queue'
/** How long the call at the head of the queue takes. It must end before a revoked lane's last round does (lane.ts). */
export const QUEUE_DELAY_MS = 4_000
/** Further checks are answered at once. */
const MAX_HELD_CHECKS = 1_024
/** The filter then forgets all connections, which costs each lane one more check. */
const MAX_KNOWN_CONNECTIONS = 2 * MAX_HELD_CHECKS
const MAX_HOLD_MS = 2 * MINUTE_MS
const CHECK_TIMEOUT_MS = MAX_HOLD_MS + 10_000

/**
 * A connection's first check is never held: a new cluster warms until that check ends, and only a healthy lane can be
 * closed. Lua cannot store anything in a connection, so each worker has a table of them. httpCall() raises an error if
 * the cluster is missing.
 */
const HOLD_FILTER = luaFilter(`local lanes, count = {}, 0
function envoy_on_request(handle)
  if not handle:metadata():get("hold") then return end
  local client = handle:streamInfo():downstreamDirectRemoteAddress()
  local lane = tonumber(handle:headers():get(":path"):sub(2)) or 0
  if lanes[client] ~= lane then
    if count >= ${MAX_KNOWN_CONNECTIONS} then lanes, count = {}, 0 end
    lanes[client], count = lane, count + 1
    return
  end
  local request = {[":method"] = "GET", [":path"] = "${QUEUE_PATH}", [":authority"] = "${HELD_CHECKS}"}
  pcall(handle.httpCall, handle, "${HELD_CHECKS}", request, nil, ${MAX_HOLD_MS})
end`)

const FAULT = 'envoy.extensions.filters.http.fault.v3.HTTPFault'
const DELAY_FILTER = { name: 'envoy.filters.http.fault', typed_config: packAny(FAULT, {}) }
const DELAY = packAny(FAULT, {
  delay: { fixed_delay: msToProtoDuration(QUEUE_DELAY_MS), percentage: { numerator: 100 } },
})

/** The extensions that an Envoy needs to hold checks. Some builds have no Lua. */
export const HELD_CHECK_EXTENSIONS: readonly string[] = [HOLD_FILTER.name!, DELAY_FILTER.name]

const PASS = { status: 200 }
const HOLDING_HOST = {
  name: HELD_CHECKS,
  domains: [HELD_CHECKS],
  routes: [
    { match: { path: QUEUE_PATH }, direct_response: PASS, typed_per_filter_config: { [DELAY_FILTER.name]: DELAY } },
    {
      match: { prefix: '/' },
      direct_response: PASS,
      metadata: { filter_metadata: { [HOLD_FILTER.name!]: { hold: true } } },
    },
  ],
}

/** The queue's pending requests and overflows are not traffic, and must trigger no alert. */
const NO_STATISTICS = {
  typed_filter_metadata: {
    'envoy.stats_matcher': packAny('envoy.config.metrics.v3.StatsMatcher', { reject_all: true }),
  },
}

/** Gives a lane's cluster a health check that may be held. */
export function withHeldCheck(cluster: Cluster, subject = ''): Cluster {
  const check = revocationHealthCheck(subject)
  const http_health_check = { ...check.http_health_check, host: HELD_CHECKS }
  return { ...cluster, health_checks: [{ ...check, http_health_check, timeout: msToProtoDuration(CHECK_TIMEOUT_MS) }] }
}

/** Whether a cluster comes from withHeldCheck(). */
export const hasHeldCheck = ({ health_checks }: Cluster): boolean =>
  health_checks?.[0]?.http_health_check?.host === HELD_CHECKS

/**
 * Returns the loopback listener, its route table and the queue cluster.
 *
 * @param polling - the route table that answers every check at once
 */
export function heldCheckResources(
  config: EnforcingConfig,
  polling: RouteConfiguration,
  isRevoking: boolean,
): Pick<ProxyResources, 'clusters' | 'listeners' | 'routes'> {
  const listener = healthCheckListener(config, [HOLD_FILTER, DELAY_FILTER])
  const queue = buildCluster('internal', {
    name: HELD_CHECKS,
    endpoints: isRevoking ? [] : [{ address: listener.address! }],
    // Envoy still gives each worker a connection, and so a queue, of its own.
    circuit_breakers: { thresholds: [{ max_connections: 1, max_pending_requests: MAX_HELD_CHECKS }] },
    metadata: NO_STATISTICS,
  })
  return {
    clusters: [queue],
    // The reference makes a stream send the cluster as urgently as intentions (delta/references.ts).
    listeners: [{ ...listener, metadata: { filter_metadata: { hanse: { cluster: HELD_CHECKS } } } }],
    routes: [isRevoking ? polling : { ...polling, virtual_hosts: [...(polling.virtual_hosts ?? []), HOLDING_HOST] }],
  }
}
