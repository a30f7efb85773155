/**
 * JWT authentication: Envoy's jwt_authn filter verifies any tokens that it finds, and the RBAC filter for intentions
 * then checks their claims. Only the RBAC filter rejects a request without a token, because the intentions determine
 * which requests need a token.
 */
import { isIP } from 'node:net'
import { NS_PER_MS, withoutBrackets } from '#base'
import type { JwtClaim, JwtProvider, JwtRequirement } from '#codec'
import type { PublicListener } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import { buildCluster, inlineEndpoints } from '../cluster.ts'
import type { Cluster, HttpFilter } from '../kinds.ts'
import { dnsClusterSettings } from '../outbound/discovery.ts'
import { externalServerTlsSocket, type TrustedRoots } from '../tls/tls.ts'
import { buildEnvoyAddress, msToProtoDuration } from '../values.ts'

type MetadataMatcher = Message<'envoy.type.matcher.v3.MetadataMatcher'>
type ValueMatcher = Message<'envoy.type.matcher.v3.ValueMatcher'>
type Provider = Message<'envoy.extensions.filters.http.jwt_authn.v3.JwtProvider'>
type Requirement = Message<'envoy.extensions.filters.http.jwt_authn.v3.JwtRequirement'>
type RemoteKeys = NonNullable<NonNullable<JwtProvider['JSONWebKeySet']>['Remote']>

export const JWT_FILTER_NAME = 'envoy.filters.http.jwt_authn'
/** The default clock skew allowed between issuer and proxy. */
const CLOCK_SKEW_SECONDS = 30
const FETCH_TIMEOUT_MS = 5_000
/** The cluster discovery types that need no further configuration. STRICT_DNS works for any host name. */
const DISCOVERY = ['STRICT_DNS', 'LOGICAL_DNS', 'STATIC'] as const

const payloadOf = (provider: string) => `jwt_payload_${provider}`
const headerOf = (provider: string) => `jwt_header_${provider}`
/** The metadata key with the reason why a provider has rejected a token. */
export const failureOf = (provider: string) => `jwt_failure_${provider}`
const clusterOf = (provider: string) => `jwks_cluster_${provider}`

/** Verifies the tokens of each provider, and rejects no request. */
export function lenientJwtRequirement(providers: readonly string[]): Requirement {
  const each = providers.map((provider_name) => ({
    requires_any: { requirements: [{ provider_name }, { allow_missing_or_failed: {} }] },
  }))
  return each.length === 1 ? each[0]! : { requires_all: { requirements: each } }
}

/** Returns the jwt_authn filter for the providers that the intentions reference; empty if there are none. */
export function jwtAuthnFilter({ JwtProviders }: Pick<PublicListener, 'JwtProviders'>): HttpFilter[] {
  if (JwtProviders.length === 0) return []
  const requires = lenientJwtRequirement(JwtProviders.map(({ Name }) => Name))
  return [
    {
      name: JWT_FILTER_NAME,
      typed_config: packAny('envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication', {
        providers: Object.fromEntries(JwtProviders.map((provider) => [provider.Name, buildJwtProvider(provider)])),
        rules: [{ match: { prefix: '/' }, requires }],
      }),
    },
  ]
}

/** Builds Envoy's form of a provider. A verified token's claims go to the metadata that the claim matchers read. */
export function buildJwtProvider(provider: JwtProvider): Provider {
  const { Name, Issuer, Audiences, Forwarding, CacheConfig, ClockSkewSeconds } = provider
  const locations = (provider.Locations ?? []).filter((place) => place !== null)
  const headers = locations.flatMap(({ Header }) => Header ?? [])
  const parameters = locations.flatMap(({ QueryParam }) => QueryParam?.Name ?? [])
  const cookies = locations.flatMap(({ Cookie }) => Cookie?.Name ?? [])
  return {
    ...(Issuer === '' ? { header_in_metadata: headerOf(Name) } : { issuer: Issuer }),
    ...(Audiences?.length ? { audiences: Audiences } : {}),
    ...keysOf(provider),
    ...(headers.some(({ Forward }) => Forward) ? { forward: true } : {}),
    ...(headers.length === 0
      ? {}
      : {
          from_headers: headers.map(({ Name: name, ValuePrefix }) => ({
            name,
            ...(ValuePrefix === '' ? {} : { value_prefix: ValuePrefix }),
          })),
        }),
    ...(parameters.length === 0 ? {} : { from_params: parameters }),
    ...(cookies.length === 0 ? {} : { from_cookies: cookies }),
    ...(Forwarding?.HeaderName ? { forward_payload_header: Forwarding.HeaderName } : {}),
    ...(Forwarding?.PadForwardPayloadHeader ? { pad_forward_payload_header: true } : {}),
    ...(CacheConfig?.Size ? { jwt_cache_config: { jwt_cache_size: CacheConfig.Size } } : {}),
    payload_in_metadata: payloadOf(Name),
    clock_skew_seconds: ClockSkewSeconds || CLOCK_SKEW_SECONDS,
  }
}

function keysOf({ Name, JSONWebKeySet: keys }: JwtProvider): Pick<Provider, 'local_jwks' | 'remote_jwks'> {
  const local = keys?.Local
  if (local?.Filename) return { local_jwks: { filename: local.Filename } }
  const remote = keys?.Remote
  if (!remote) return { local_jwks: { inline_string: Buffer.from(local?.JWKS ?? '', 'base64').toString('utf8') } }
  const cacheMs = Number(remote.CacheDuration) / NS_PER_MS
  const retry = remote.RetryPolicy
  return {
    remote_jwks: {
      http_uri: {
        uri: remote.URI,
        cluster: clusterOf(Name),
        timeout: msToProtoDuration(remote.RequestTimeoutMs || FETCH_TIMEOUT_MS),
      },
      ...(cacheMs > 0 ? { cache_duration: msToProtoDuration(cacheMs) } : {}),
      ...(remote.FetchAsynchronously ? { async_fetch: { fast_listener: true } } : {}),
      ...(retry ? { retry_policy: { num_retries: retry.NumRetries, ...backOff(retry.RetryPolicyBackOff) } } : {}),
    },
  }
}

function backOff(
  configured: NonNullable<RemoteKeys['RetryPolicy']>['RetryPolicyBackOff'],
): Pick<Message<'envoy.config.core.v3.RetryPolicy'>, 'retry_back_off'> {
  const [base, max] = [
    Number(configured?.BaseInterval ?? 0) / NS_PER_MS,
    Number(configured?.MaxInterval ?? 0) / NS_PER_MS,
  ]
  if (base <= 0) return {}
  return {
    retry_back_off: {
      base_interval: msToProtoDuration(base),
      ...(max > 0 ? { max_interval: msToProtoDuration(max) } : {}),
    },
  }
}

/** Returns the clusters for remote JWKS endpoints. */
export const jwksClusters = ({ JwtProviders }: Pick<PublicListener, 'JwtProviders'>): Cluster[] =>
  JwtProviders.flatMap(({ Name, JSONWebKeySet }) => {
    const remote = JSONWebKeySet?.Remote
    return remote && URL.canParse(remote.URI) ? [jwksCluster(clusterOf(Name), new URL(remote.URI), remote)] : []
  })

function jwksCluster(
  name: string,
  { protocol, hostname, port }: URL,
  { JWKSCluster: configured }: RemoteKeys,
): Cluster {
  const host = withoutBrackets(hostname)
  const isSecure = protocol === 'https:'
  const wanted = DISCOVERY.find((type) => type === configured?.DiscoveryType) ?? DISCOVERY[0]
  const address = buildEnvoyAddress({ Address: host, Port: Number(port) || (isSecure ? 443 : 80) })
  return buildCluster('auxiliary', {
    name,
    // A host name needs DNS, even if STATIC is configured.
    discovery:
      isIP(host) === 0
        ? dnsClusterSettings(wanted === 'STATIC' ? DISCOVERY[0] : wanted, inlineEndpoints(name, [{ address }]))
        : { type: wanted },
    connectTimeoutMs: Number(configured?.ConnectTimeout || 0) / NS_PER_MS,
    endpoints: [{ address }],
    // Keys are accepted only from a JWKS endpoint whose certificate is valid for this host.
    ...(isSecure ? { transport_socket: externalServerTlsSocket(host, rootsOf(configured)) } : {}),
  })
}

/** Returns the CAs that are configured for a JWKS endpoint. */
function rootsOf(cluster: RemoteKeys['JWKSCluster']): TrustedRoots | undefined {
  const { TrustedCA: ca, CaCertificateProviderInstance: instance } = cluster?.TLSCertificates ?? {}
  if (instance) {
    return {
      ca_certificate_provider_instance: {
        instance_name: instance.InstanceName || 'default',
        certificate_name: instance.CertificateName,
      },
    }
  }
  if (ca?.InlineString) return { trusted_ca: { inline_string: ca.InlineString } }
  if (ca?.InlineBytes?.length) return { trusted_ca: { inline_bytes: Buffer.from(ca.InlineBytes).toString('base64') } }
  if (ca?.EnvironmentVariable) return { trusted_ca: { environment_variable: ca.EnvironmentVariable } }
  return ca?.Filename ? { trusted_ca: { filename: ca.Filename } } : undefined
}

/**
 * Returns the conditions on a verified JWT, one list per provider. A JWT is accepted if it meets all conditions of at
 * least one provider. An unknown provider matches no JWT, so if all providers are unknown, nothing matches.
 */
export const jwtConditionsByProvider = (
  requirement: JwtRequirement,
  providers: readonly JwtProvider[],
): readonly (readonly MetadataMatcher[])[] =>
  (requirement.Providers ?? []).flatMap((wanted) => {
    const provider = providers.find(({ Name }) => Name === wanted?.Name)
    if (!wanted || !provider) return []
    const claims = (wanted.VerifyClaims ?? []).filter((claim) => claim !== null)
    const isVerified: MetadataMatcher =
      provider.Issuer === ''
        ? jwtMetadataMatcher([headerOf(provider.Name), 'alg'], { present_match: true })
        : jwtMetadataMatcher([payloadOf(provider.Name), 'iss'], { string_match: { exact: provider.Issuer } })
    return [
      [
        isVerified,
        ...claims.map((claim) =>
          jwtMetadataMatcher([payloadOf(provider.Name), ...(claim.Path ?? [])], claimMatcher(claim)),
        ),
      ],
    ]
  })

/** The claims that are lists of words. In others, such as a group's name, a space separates nothing. */
const SCOPE_CLAIMS = ['scope', 'scp']

function claimMatcher({ Path, Value, Match }: JwtClaim): ValueMatcher {
  const exact = { string_match: { exact: Value } }
  if (Match !== 'contains') return exact
  const forms: ValueMatcher[] = [exact]
  if (Value === 'true' || Value === 'false') forms.push({ bool_match: Value === 'true' })
  // Envoy reads numbers as doubles, in which larger integers equal their neighbours.
  const number = Number(Value)
  if (String(number) === Value && Math.abs(number) <= Number.MAX_SAFE_INTEGER) {
    forms.push({ double_match: { exact: number } })
  }
  const words = SCOPE_CLAIMS.includes(Path?.at(-1) ?? '')
    ? [{ prefix: `${Value} ` }, { suffix: ` ${Value}` }, { contains: ` ${Value} ` }]
    : []
  const value_matchers = [
    ...forms,
    ...forms.map((one_of) => ({ list_match: { one_of } })),
    ...words.map((string_match) => ({ string_match })),
  ]
  return { or_match: { value_matchers } }
}

/** Matches what the filter has recorded about a request's tokens. */
export const jwtMetadataMatcher = (path: readonly string[], value: ValueMatcher): MetadataMatcher => ({
  filter: JWT_FILTER_NAME,
  path: path.map((key) => ({ key })),
  value,
})
