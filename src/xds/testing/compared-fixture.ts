/**
 * Test fixture: converts Envoy resources to a canonical form in which equivalent resources compare equal.
 *
 * The Consul recordings from 2023 use fields that Envoy has since deprecated, and inline their certificates instead of
 * using SDS.
 */

import { isDeepStrictEqual } from 'node:util'
import { createFileRegistry, fromBinary, fromJson, type JsonValue, toJson } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import { DEFAULT_RETRY } from '#mesh'
import { DESCRIPTORS } from '../definitions/descriptors.ts'
import { RESOURCE_KINDS, type ResourceKind } from '../resources/kinds.ts'
import { RETRY_BUDGET } from '../resources/outbound/upstream-limits.ts'
import { DEFAULT_POLICIES } from '../resources/routes/hop-routes.ts'
import { withoutReadings } from '../resources/testing/readings-fixture.ts'
import { PASSTHROUGH_CLUSTER } from '../resources/values.ts'
import { withoutRefusalRetries, withoutServerSettings } from './hop-fixture.ts'

type Json = Readonly<Record<string, unknown>>

const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(DESCRIPTORS, 'base64')))

/** Returns canonical resources of one kind by name, as the protobuf library serializes them. */
export function canonicalResources(
  kind: ResourceKind,
  resources: readonly object[],
): Readonly<Record<string, unknown>> {
  const { message, key } = RESOURCE_KINDS[kind]
  const schema = registry.getMessage(message)!
  const options = { registry, useProtoFieldName: true }
  const entries = withoutLastResort(resources).map((resource) => {
    const own = kind === 'clusters' ? withoutServerSettings(resource) : withoutRefusalRetries(resource)
    const value = fromJson(schema, canonicalize(withoutReadings(withoutNames(own))) as JsonValue, options)
    return [String((resource as Json)[key]), inOrder(toJson(schema, value, options))] as const
  })
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** Consul has no last resort after its failover targets. */
const withoutLastResort = (resources: readonly object[]): readonly object[] =>
  JSON.parse(JSON.stringify(resources), (_, value) => {
    if (!Array.isArray(value)) return value
    return value.filter((each) => !/^failover-target~0\d/.test(each?.name ?? each?.cluster_name ?? each))
  })

/** Consul fetches JWKS preferring IPv6, without checking the server's name, and truncates timeouts to whole seconds. */
function withoutNames(resource: object): unknown {
  if (!('name' in resource) || !String(resource.name).startsWith('jwks_cluster_')) return resource
  return JSON.parse(JSON.stringify(resource), (key, value: unknown) =>
    ['sni', 'match_typed_subject_alt_names', 'dns_lookup_family'].includes(key) ? undefined : value,
  )
}

/** Lists whose order is irrelevant. */
const SETS = new Set([
  'ids',
  'principals',
  'filter_chains',
  'lb_endpoints',
  'prefix_ranges',
  'source_prefix_ranges',
  'virtual_hosts',
])

/** Sorts object keys and unordered lists recursively. */
function inOrder(value: unknown, key = ''): unknown {
  if (Array.isArray(value)) {
    const all = value.map((each) => inOrder(each))
    return SETS.has(key) ? all.sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1)) : all
  }
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value)
      .map(([name, each]) => [name, inOrder(each, name)] as const)
      .sort(([a], [b]) => (a < b ? -1 : 1)),
  )
}

const HEADER_MATCHES: Readonly<Record<string, string>> = {
  exact_match: 'exact',
  prefix_match: 'prefix',
  suffix_match: 'suffix',
  contains_match: 'contains',
  safe_regex_match: 'safe_regex',
}

/**
 * Fields that Hanse sets and Consul does not. Paths are normalized before intentions are evaluated. HTTP destinations
 * match only plaintext requests, with any port in the `host` header, and leave other traffic on their port alone. Only
 * their ports are inspected, because inspection would stall server-first protocols.
 */
const HANSE_ONLY_FIELDS = new Set([
  'normalize_path',
  'application_protocols',
  'transport_protocol',
  'ignore_port_in_host_matching',
  'filter_disabled',
])
const isHanseOnly = (value: unknown) =>
  typeof value === 'object' &&
  value !== null &&
  'domains' in value &&
  'name' in value &&
  value.name === PASSTHROUGH_CLUSTER
/** Consul parses the caller's identity for every request, even if nothing uses the result. */
const isIdentityParser = (value: unknown) =>
  typeof value === 'object' &&
  value !== null &&
  'name' in value &&
  value.name === 'envoy.filters.http.header_to_metadata'

function canonicalize(value: unknown): unknown {
  if (Array.isArray(value))
    return value
      .filter((each) => !isFallbackChain(each) && !isHanseOnly(each) && !isIdentityParser(each))
      .map(canonicalize)
  if (typeof value !== 'object' || value === null) return value
  const result: Record<string, unknown> = {}
  for (const [key, each] of Object.entries(value)) {
    const matcher = HEADER_MATCHES[key]
    // Consul's ingress gateways set this to 0 by default, and so never eject an instance.
    if (key === 'max_ejection_percent' && each === 0) continue
    // Consul relies on Envoy ejecting a target's only endpoint, which current Envoy does only if configured to.
    if (key === 'max_ejection_percent' && each === 100) continue
    // Consul lists unready endpoints, and so must disable panic mode.
    if (key === 'common_lb_config') continue
    if (key === 'lb_endpoints') {
      result[key] = canonicalize(each.filter((endpoint: Json) => endpoint['health_status'] !== 'UNHEALTHY'))
      continue
    }
    // By default Consul does not retry a request that failed to connect, and relies on the gateways of other
    // datacenters.
    if (key === 'retry_policy' && DEFAULT_POLICIES.some((policy) => isDeepStrictEqual(each, policy))) continue
    // Consul ejects an instance with sessions after five errors, as it does any other.
    if (key === 'consecutive_5xx' && each === 20) continue
    if (key === 'split_external_local_origin_errors' || key === 'consecutive_local_origin_failure') continue
    // Consul sets no condition for NumRetries alone, so Envoy retries nothing. Hanse retries connection failures.
    if (key === 'retry_on' && each === DEFAULT_RETRY.conditions) continue
    // Consul sets neither: its Envoys eject nothing from a small cluster, and fail over while a target still has healthy instances.
    if (key === 'always_eject_one_host' || (key === 'policy' && 'cluster_name' in value)) continue
    if (key === 'retry_host_predicate' || key === 'host_selection_retry_max_attempts') continue
    if (key === 'outlier_detection' && isOfGateways(each)) {
      result[key] = {}
      continue
    }
    if (key === 'circuit_breakers' && hasNoLimits(each)) continue
    if (key === 'retry_budget') continue
    // Has no effect on an aggregate cluster.
    if (key === 'outlier_detection' && 'cluster_type' in value) continue
    if (key === 'google_re2' || key === 'total_weight' || HANSE_ONLY_FIELDS.has(key)) continue
    // Consul's denies match a path only in the case in which it is written.
    if (key === 'url_path') {
      const { ignore_case: _, ...path } = each.path
      result[key] = canonicalize({ path })
      continue
    }
    // Hanse uses Envoy's default DNS refresh rate, and falls back to IPv6 if there is no IPv4 address.
    if (key === 'dns_refresh_rate') continue
    // Consul gives up on a connection after one address fails.
    if (key === 'max_connect_attempts') continue
    if (key === 'dns_lookup_family') {
      result[key] = 'V4_PREFERRED'
      continue
    }
    // Consul does not pass these to Envoy even if they are configured.
    if (key === 'clock_skew_seconds' || key === 'jwt_cache_config') continue
    if (key === 'allowed_headers' && 'http_service' in value) continue
    if (key === 'http_service' && 'allowed_headers' in value) {
      const authorization_request = { ...each.authorization_request, allowed_headers: value.allowed_headers }
      result[key] = canonicalize({ ...each, authorization_request })
    } else if (matcher !== undefined) result['string_match'] = { [matcher]: canonicalize(each) }
    else if (key === 'append' && 'header' in value)
      result['append_action'] = each ? 'APPEND_IF_EXISTS_OR_ADD' : 'OVERWRITE_IF_EXISTS_OR_ADD'
    else if (key === 'match_subject_alt_names') {
      const matchers = canonicalize(each) as readonly unknown[]
      result['match_typed_subject_alt_names'] = matchers.map((matcher) => ({
        san_type: JSON.stringify(matcher).includes('spiffe:') ? 'URI' : 'DNS',
        matcher,
      }))
    } else if (key === 'regex') result[key] = String(each).replace(/\(\?i:(.*?)\)/, '$1')
    else if (key === 'inline_code') result['default_source_code'] = { inline_string: each }
    else if (key === 'http_uri') result[key] = { ...(canonicalize(each) as Json), timeout: wholeSeconds(each as Json) }
    else if (key === 'and_rules' || key === 'and_ids') result[key] = flattenAnd(key, canonicalize(each))
    // Consul's TLS accepts any client certificate that a trusted CA signed.
    else if (key === 'common_tls_context' && 'require_client_certificate' in value) result[key] = withoutCallers(each)
    else result[key] = canonicalize(each)
  }
  return withCertificates(result)
}

const hasNoLimits = (breakers: unknown): boolean =>
  isDeepStrictEqual(breakers, {}) || isDeepStrictEqual(breakers, { thresholds: [RETRY_BUDGET] })

const isOfGateways = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && 'split_external_local_origin_errors' in value && 'interval' in value

const withoutCallers = (context: unknown): unknown =>
  JSON.parse(JSON.stringify(canonicalize(context)), (key, value: unknown) =>
    key === 'match_typed_subject_alt_names' ? undefined : value,
  )

const wholeSeconds = ({ timeout }: Json) => `${Math.floor(Number.parseFloat(String(timeout)))}s`

/** Flattens nested AND conditions into one list and drops those that always match. */
function flattenAnd(key: 'and_rules' | 'and_ids', value: unknown): unknown {
  const [name, all] = Object.entries(value as Record<string, readonly Json[]>)[0]!
  const inner = (each: Json): readonly Json[] => {
    const nested = each[key] as Record<string, readonly Json[]> | undefined
    return nested ? Object.values(nested).flatMap((list) => list.flatMap(inner)) : each['any'] ? [] : [each]
  }
  return { [name]: all.flatMap(inner) }
}

const PEM = { inline_string: '<cert pem>' }
const CERTIFICATES = [{ certificate_chain: PEM, private_key: { inline_string: '[redacted]' } }]

/**
 * Detects a terminating gateway's filter chain for connections that match no linked service. Consul forwards them to
 * the cluster named in the SNI, for any client; Hanse closes them.
 */
const isFallbackChain = (chain: unknown): boolean =>
  /^{"filters":\[.*("terminating_gateway.default"|filters.network.direct_response)/.test(JSON.stringify(chain) ?? '')

/** Replaces SDS references with inline certificates. */
function withCertificates(result: Record<string, unknown>): Record<string, unknown> {
  const {
    tls_certificate_sds_secret_configs: leafs,
    validation_context_sds_secret_config: roots,
    combined_validation_context: combined,
    ...rest
  } = result
  // Consul has file paths here, which Envoy never reloads.
  if (rest['tls_certificates']) rest['tls_certificates'] = CERTIFICATES
  const own = rest['validation_context'] as Json | undefined
  if (own?.['trusted_ca']) rest['validation_context'] = { ...own, trusted_ca: PEM }
  if (leafs) rest['tls_certificates'] = CERTIFICATES
  if (combined) {
    const { default_validation_context: own } = combined as { readonly default_validation_context: Json }
    rest['validation_context'] = { trusted_ca: PEM, ...own }
  } else if (roots && leafs) rest['validation_context'] = { trusted_ca: PEM }
  return rest
}
