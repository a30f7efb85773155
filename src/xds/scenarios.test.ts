/**
 * Compares xDS resources with Consul's in recorded scenarios, by name and structure.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { IDENTITY_HEADERS } from '#codec'
import { REMOTE_GATEWAY_OUTLIER_DETECTION } from './resources/gateways/mesh-gateway.ts'
import { tcpProxyFilter } from './resources/http-manager.ts'
import { PERMISSIVE_STAT_PREFIX } from './resources/inbound/inbound.ts'
import type { BaseResourceKind } from './resources/kinds.ts'
import { ADS_CONFIG_SOURCE, NO_TIMEOUTS } from './resources/values.ts'
import { canonicalResources } from './testing/compared-fixture.ts'
import { readScenario, replay, SCENARIOS, type Scenario } from './testing/scenario-fixture.ts'

/**
 * The recorded resources, adjusted for Hanse's intended differences from Consul:
 * - Consul drops the second of two hosts on an API gateway.
 * - Hanse names the statistics of a prepared query's cluster as it does a service's.
 * - Hanse sends exposed gRPC checks over HTTP/2 regardless of the application's protocol, and also accepts them from
 *   the sidecar's own address, the source of same-host calls.
 * - Hanse's gateways serve a host whatever port the Host header has.
 * - Hanse's default log format omits a request's query.
 * - Consul appends to the XFCC header that a caller wrote.
 * - Hanse rediscovers the gateways of other datacenters after they move.
 * - Consul lets calls pass an unavailable authorization service, unless its extension has `Required`.
 */
function expected(scenario: Scenario, kind: BaseResourceKind): readonly object[] {
  const resources =
    withOutboundRds(JSON.parse(JSON.stringify(scenario.resources ?? {}).replaceAll('APPEND_FORWARD', 'SANITIZE_SET')))[
      kind
    ] ?? []
  const isAway = ({ name }: { readonly name?: unknown }) => String(name).startsWith('dc2.')
  if (scenario.proxy.includes('-gateway terminating') && kind === 'routes') return withoutDefaultTimeouts(resources)
  if (scenario.name === 'prepared-query' && kind === 'clusters') {
    const asOfServices = ({ name }: { readonly name?: unknown }) => ({ alt_stat_name: name })
    return resources.map((cluster) => (cluster['type'] === 'EDS' ? { ...cluster, ...asOfServices(cluster) } : cluster))
  }
  if (scenario.name === 'mesh-gateway-two-datacenters' && kind === 'clusters') {
    const remote = {
      connect_timeout: '2.5s',
      outlier_detection: REMOTE_GATEWAY_OUTLIER_DETECTION,
    }
    return resources.map((cluster) => (isAway(cluster) ? { ...cluster, ...remote } : cluster))
  }
  if (scenario.name === 'ingress-http' && kind === 'routes') {
    return JSON.parse(JSON.stringify(resources).replace('"api.example.com:8080"', '$&,"api.example.com:*"'))
  }
  if (scenario.name === 'access-logs-default') return withoutLoggedQueries(resources)
  if (scenario.name === 'extension-ext-authz-http')
    return JSON.parse(JSON.stringify(resources), (key, value) => (key === 'failure_mode_allow' ? undefined : value))
  if (scenario.name === 'inbound-l7-permissions') return withoutEarlierAllow(resources)
  if (scenario.name === 'inbound-expose-checks') return withGrpcCheck(resources, kind)
  if (scenario.name !== 'api-gateway-two-hosts' || kind !== 'routes') return resources
  return JSON.parse(JSON.stringify(resources), (key, value: unknown) => {
    if (key !== 'virtual_hosts') return value
    const second = JSON.stringify(value).replaceAll('a.example', 'b.example').replace('f06cb2ea', '4da6de24')
    return [...(value as readonly unknown[]), ...JSON.parse(second.replace('api.default', 'admin.default'))]
  })
}

type Recorded = NonNullable<Scenario['resources']>

/** Consul puts the route of a default chain into the upstream's listener. Hanse serves it by RDS, so that open connections see changes. */
function withOutboundRds(recorded: Recorded): Recorded {
  const routes = [...(recorded.routes ?? [])]
  const listeners = JSON.parse(JSON.stringify(recorded.listeners ?? []), (_, value) => {
    if (!value?.route_config || !value.stat_prefix.startsWith('upstream.')) return value
    const { route_config: inline, ...manager } = value
    routes.push({ ...inline, validate_clusters: true })
    return { ...manager, rds: { config_source: ADS_CONFIG_SOURCE, route_config_name: inline.name } }
  })
  return { ...recorded, listeners, routes }
}

/** Consul's terminating gateways time out a request after 15 s, regardless of the caller's route timeout. */
const withoutDefaultTimeouts = (routes: readonly object[]): readonly object[] =>
  JSON.parse(JSON.stringify(routes), (key, value) => (key === 'route' ? { ...NO_TIMEOUTS, ...value } : value))

const withoutLoggedQueries = (resources: readonly object[]): readonly object[] =>
  JSON.parse(JSON.stringify(resources), (_, value) =>
    value?.http_filters
      ? JSON.parse(JSON.stringify(value).replace('%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%', '%PATH(NQ:ORIG_OR_PATH)%'))
      : value,
  )

/** Consul excludes the requests of an earlier allow from a later allow, which changes no decision. */
const withoutEarlierAllow = (resources: readonly object[]): readonly object[] =>
  JSON.parse(JSON.stringify(resources), (key, value) =>
    key === 'rules' && Array.isArray(value) ? value.filter((rule) => !rule.not_rule?.and_rules) : value,
  )

function withGrpcCheck(resources: readonly object[], kind: BaseResourceKind): readonly object[] {
  const text = JSON.stringify(resources)
  if (kind === 'clusters') {
    const http2 = { explicit_http_config: { http2_protocol_options: {} } }
    const type = 'envoy.extensions.upstreams.http.v3.HttpProtocolOptions'
    const options = { [type]: { '@type': `type.googleapis.com/${type}`, ...http2 } }
    const [app] = JSON.parse(text.replaceAll('local_app', 'exposed_cluster_8080'))
    return [...resources, { ...app, typed_extension_protocol_options: options }]
  }
  const ofCheck = '{"path":"/grpc.health.v1.Health/Check"},"route":{"cluster":"'
  return JSON.parse(text.replace(`${ofCheck}local_app`, `${ofCheck}exposed_cluster_8080`), (key, value: unknown) =>
    key === 'source_prefix_ranges' && Array.isArray(value)
      ? [...value, { address_prefix: '10.1.0.10', prefix_len: 32 }]
      : value,
  )
}

/**
 * Returns Hanse's resources without what it adds where Consul leaves Envoy's defaults:
 * - HTTP/2 is balanced by least request.
 * - A terminating gateway verifies the host without an SNI too, and offers curl's TLS parameters.
 * - A transparent proxy closes connections to unlisted virtual IPs.
 * - Proxies remove identity headers, and so parse the requests to a permissive HTTP port.
 * - An `http-route` with a rewrite matches whole path segments.
 * - A permission with a JWT keeps only the requests without that token from later allows.
 */
function withoutOwnDefaults(resources: readonly object[], recorded: readonly object[]): readonly object[] {
  const nameOf = (each: object) => Object(each).name
  return resources
    .filter((each) => !nameOf(each)?.endsWith(':requests'))
    .map((resource) => {
      const ofConsul = JSON.stringify(recorded.find((each) => nameOf(each) === nameOf(resource)) ?? {})
      const unset = (key: string) => !new RegExp(`"${key}":(?!0)`).test(ofConsul)
      const originates = JSON.stringify(resource).includes('allow_renegotiation')
      return JSON.parse(JSON.stringify(resource), (key, value) => {
        if (key === 'lb_policy' && value === 'LEAST_REQUEST' && unset(key)) return undefined
        if (originates && key === 'tls_params') return {}
        if (key === 'request_headers_to_remove' && value.every((name: string) => IDENTITY_HEADERS.includes(name)))
          return undefined
        if (value?.typed_config?.stat_prefix === PERMISSIVE_STAT_PREFIX)
          return tcpProxyFilter('application', PERMISSIVE_STAT_PREFIX, { cluster: 'local_app' })
        if (key === 'allow_renegotiation') return undefined
        const [covered, tokenless] = (key === 'not_rule' && value.and_rules?.rules) || []
        if (JSON.stringify(tokenless?.not_rule)?.includes('jwt_authn')) return covered
        if (originates && key === 'match_typed_subject_alt_names' && unset('sni')) return undefined
        if (key === 'filter_chains') return value.filter(({ name }: { name?: string }) => name !== 'denied')
        if (key !== 'match' || !value.path_separated_prefix) return value
        const { path_separated_prefix: prefix, ...match } = value
        return { ...match, prefix }
      })
    })
}

/** Scenarios that `HANSE_SCENARIOS` names, or all. */
const only = process.env['HANSE_SCENARIOS']?.split(' ')
const names = readdirSync(SCENARIOS).flatMap((file) => (file.endsWith('.json') ? [file.slice(0, -5)] : []))

for (const name of names.filter((each) => only?.includes(each) ?? true)) {
  const scenario = readScenario(name)
  // Some scenarios cover only the bootstrap, which has its own test.
  const { resources } = scenario
  if (!resources) continue
  test(`${name}: ${scenario.what}`, async () => {
    const told = await replay(scenario)
    for (const kind of Object.keys(resources) as BaseResourceKind[]) {
      const recorded = expected(scenario, kind)
      const ours = withoutOwnDefaults(told[kind], recorded)
      assert.deepEqual(canonicalResources(kind, ours), canonicalResources(kind, recorded), kind)
    }
  })
}
