/**
 * The short list of Envoy's statistics: those that Hanse, its dashboard and Envoy itself read, and the usual signs of
 * trouble. Envoy would otherwise create about 200 for each upstream, and run the tag regexes on each.
 *
 * The list has nothing that an idle upstream sets, such as `membership_healthy`, because Envoy sends every statistic
 * that was ever set in each traffic report.
 */
import { escapeRegex } from '#base'
import type { Message } from '../messages.ts'
import { WAIT_MARKER_CLUSTER } from '../resources/gateways/wait-marker.ts'
import { TERMINATING_CLUSTER } from '../resources/inbound/termination.ts'
import {
  CLUSTER_LIMIT_STATS,
  CLUSTER_STAT_FIELDS,
  INBOUND_LIMIT_STATS,
  PROTOCOL_ERROR_STAT,
  SUPPLIED_CERTIFICATE_SCOPE,
} from '../traffic/protocol.ts'

const anyOf = (...patterns: readonly string[]) => `(?:${patterns.join('|')})`

/** A cluster's whole name, so that the copies of its statistics under `.external` and `.retry` do not match. */
const CLUSTER = String.raw`cluster\.(?:[^.]+|.+\.consul|server\..+)\.`
/** Any listener's filter, except an upstream's, whose calls the upstream's cluster counts too. */
const FILTER = String.raw`(?:http|tcp)\.(?:[^.]+|mesh_gateway.+)\.`

const SHORT_LIST = anyOf(
  CLUSTER +
    anyOf(
      ...Object.keys({ ...CLUSTER_STAT_FIELDS, ...CLUSTER_LIMIT_STATS }),
      String.raw`upstream_rq_(?:\d..|active|retry)`,
      String.raw`grpc\..+\.\d+`,
      String.raw`ssl\.(?:handshake|fail_verify_(?:san|error))`,
      String.raw`outlier_detection\.ejections_enforced_total`,
    ),
  String.raw`cluster\..+${SUPPLIED_CERTIFICATE_SCOPE.source}`,
  // The health check filter that answers a `tcpSocket` probe reads these gauges (pod-listeners.ts).
  String.raw`cluster\.exposed_cluster_\d+_tcp\.membership_.+`,
  `${FILTER}downstream_${anyOf('cx_(?:total|active|no_route)', 'rq_(?:total|active|time|.xx)')}`,
  // These connections never reach the upstream's cluster.
  String.raw`http\.upstream\..+\.${PROTOCOL_ERROR_STAT}`,
  String.raw`.*(?:rbac|jwt_authn|ext_authz)\.(?:.+\.)?(?:denied|error)`,
  String.raw`listener\..+\.ssl\.(?:handshake|session_reused|connection_error|fail_verify_.+|certificate\..+)`,
  String.raw`listener\..+\.downstream_(?:global_)?cx_overflow`,
  String.raw`server\.(?:live|state|uptime|memory_allocated|total_connections|days_until_first_cert_expiring)`,
  String.raw`(?:control_plane|cluster_manager|listener_manager)\.[^.]+`,
  String.raw`.+\.update_rejected`,
  String.raw`overload\..+\.(?:pressure|scale_percent|shed_load_count)|envoy\.overload_actions\..+`,
  ...[TERMINATING_CLUSTER, WAIT_MARKER_CLUSTER].map((marker) => escapeRegex(`cluster.${marker}.membership_total`)),
  ...Object.keys(INBOUND_LIMIT_STATS).map(escapeRegex),
)

/**
 * Returns the matcher for the short list.
 *
 * @param extra - further statistics. Each is a whole name, in which `*` stands for any text.
 */
export function shortStatsMatcher(extra: readonly string[]): Message<'envoy.config.metrics.v3.StatsMatcher'> {
  const regexes = [SHORT_LIST, ...extra.map((name) => name.split('*').map(escapeRegex).join('.*'))]
  return { inclusion_list: { patterns: regexes.map((regex) => ({ safe_regex: { regex } })) } }
}
