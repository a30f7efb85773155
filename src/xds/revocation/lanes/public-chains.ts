/**
 * Takes the intentions out of a public filter chain, so that they can change without draining it. HTTP policies are
 * only in RDS, the network RBAC filter is in ECDS, and the handshake's SAN matchers are in SDS.
 */
import { CALLER_IP_STATE } from '../../caller-ip.ts'
import { packAny } from '../../messages.ts'
import { httpRbacFilter, NETWORK_RBAC_STAT_PREFIX } from '../../resources/authorization/intentions.ts'
import { intentionLuaFilter } from '../../resources/authorization/request-reader.ts'
import { challengeFilter } from '../../resources/authorization/token-checks.ts'
import type { ExtensionConfig, Filter, FilterChain, Secret } from '../../resources/kinds.ts'
import { mapTerminalFilters } from '../../resources/listener-settings.ts'
import { handshakeSecretName } from '../../resources/tls/issuer-secrets.ts'
import { commonTlsContextOf, sdsSecret, withCommonTlsFields } from '../../resources/tls/tls.ts'
import { discoveredFilter } from '../../stability/filter-discovery.ts'

/** The filter state with the caller's SPIFFE ID. */
export const CALLER_STATE_KEY = 'hanse.lane_caller'
/** How much the TCP proxy buffers before it stops reading, while it waits for its lane. */
const EARLY_DATA_BYTES = 16_384

const callerFilter = (...more: readonly (typeof CALLER_IP_STATE)[]): Filter => ({
  name: 'hanse_lane_caller',
  typed_config: packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {
    on_downstream_tls_handshake: [
      {
        object_key: CALLER_STATE_KEY,
        // A hashable value gives each caller its own connection pool.
        factory_key: 'envoy.hashable_string',
        format_string: { text_format_source: { inline_string: '%DOWNSTREAM_PEER_URI_SAN%' } },
        shared_with_upstream: 'ONCE',
      },
      ...more,
    ],
  }),
})

/** Makes a public filter chain pass the caller's identity to the lanes, and optionally its IP. */
export const storingCaller = (chain: FilterChain, withIP: boolean): FilterChain => ({
  ...chain,
  filters: [withIP ? callerFilter(CALLER_IP_STATE) : callerFilter(), ...(chain.filters ?? [])],
})

/** These filters deny every request, unless the route table overrides them (route-rbac.ts). */
const DENY_ALL = [
  intentionLuaFilter([]),
  challengeFilter(),
  httpRbacFilter({ Rules: [], DefaultAllow: false, Protocol: 'http', JwtProviders: [] }),
]

/** An entry cluster's endpoint has an internal address. In a sidecar, its host name is the application's address. */
const loggingApplication = <T extends object>(filter: T): T =>
  'access_log' in filter && filter.access_log
    ? {
        ...filter,
        access_log: JSON.parse(
          JSON.stringify(filter.access_log).replace(/%UPSTREAM_(HOST|REMOTE_ADDRESS)%/g, '%UPSTREAM_HOST_NAME%'),
        ),
      }
    : filter

/** Returns an L7 filter chain that does not depend on intentions. */
export function constantHttpChain(chain: FilterChain): FilterChain {
  const { filters } = mapTerminalFilters(chain, (manager) => ({
    ...loggingApplication(manager),
    http_filters: (manager.http_filters ?? []).map((own) => DENY_ALL.find(({ name }) => name === own.name) ?? own),
  }))
  return { ...chain, filters }
}

/**
 * Returns an L4 filter chain that does not depend on intentions, and the resources that have them instead.
 *
 * @param cluster - the entry cluster of the port's lanes
 */
export function constantTcpChain(chain: FilterChain, service: string, cluster: string, secrets: readonly Secret[]) {
  const waitsForCaller = {
    upstream_connect_mode: 'ON_DOWNSTREAM_TLS_HANDSHAKE',
    max_early_data_bytes: EARLY_DATA_BYTES,
  }
  const proxied = mapTerminalFilters(
    chain,
    (manager) => manager,
    (proxy) => ({ ...loggingApplication(proxy), cluster, ...waitsForCaller }),
  )
  const extensionConfigs: ExtensionConfig[] = []
  const filters = proxied.filters.map((own) => {
    if (own.typed_config?.['stat_prefix'] !== NETWORK_RBAC_STAT_PREFIX || !own.typed_config['rules']) return own
    const { filter, resource } = discoveredFilter(`${NETWORK_RBAC_STAT_PREFIX}:${service}`, own.typed_config)
    extensionConfigs.push(resource)
    return filter
  })
  const name = handshakeSecretName(service)
  const combined = commonTlsContextOf(chain.transport_socket)?.combined_validation_context
  const trusted = secrets.find((each) => each.name === combined?.validation_context_sds_secret_config?.name)
  const validation_context = { ...trusted?.validation_context, ...combined?.default_validation_context }
  const transport_socket = withCommonTlsFields(chain.transport_socket!, {
    combined_validation_context: {
      default_validation_context: {},
      validation_context_sds_secret_config: sdsSecret(name),
    },
  })
  return {
    chain: { ...chain, filters, transport_socket },
    extensionConfigs,
    secrets: trusted ? [{ name, validation_context }] : [],
  }
}
