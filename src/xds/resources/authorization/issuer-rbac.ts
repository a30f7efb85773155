/**
 * RBAC rules that compare the issuer of a caller's certificate with the datacenter in its SPIFFE ID, and reject revoked
 * issuers. RBAC cannot read the issuer, so a `set_filter_state` filter stores it first.
 *
 * A change of issuers or of federated datacenters must not change a listener, because Envoy would drain the listener's
 * connections. The L7 rules are therefore only in the route table (revocation/route-rbac.ts). The L4 rule is in ECDS for a
 * sidecar with lanes. Elsewhere it lists no datacenters, and Envoy compiles three regexes for each connection instead.
 */
import { escapeRegex } from '#base'
import { type EnvoyFeatures, type ProxyConfig, type ProxyIssuerPolicy, podFactsIn } from '#mesh'
import { type AnyMessage, type EnvoyMessageName, type Message, packAny, typeUrlOf } from '../../messages.ts'
import { discoveredFilter } from '../../stability/filter-discovery.ts'
import type { ExtensionConfig, Filter, HttpFilter } from '../kinds.ts'

type Principal = Message<'envoy.config.rbac.v3.Principal'>

/** The name of the filter that stores the issuer. */
export const ISSUER_FILTER_NAME = 'hanse_mesh_issuer'
export const ISSUER_STAT_PREFIX = 'issuer'
/**
 * The names of the L4 filters if the rule is in ECDS. Release 0.6.0 knows them from gateways, and lets connections stay
 * on a chain that has them. Other names would make a rollback close those connections.
 */
export const DISCOVERED_ISSUER_FILTERS = { state: 'hanse_access', rbac: 'hanse_access_claims' }
/** The filter state of a connection that was accepted while the issuer policy was not enforced. */
const ISSUER = { key: 'mesh_issuer', format: '%DOWNSTREAM_PEER_ISSUER%' }
/**
 * The filter state of a connection that was accepted while the issuer policy was enforced. It includes every URI and
 * DNS SAN, because an intention's principal can match a certificate through any one of these SANs.
 */
const CALLER = {
  key: 'mesh_caller',
  format: 'issuer=%DOWNSTREAM_PEER_ISSUER% %DOWNSTREAM_PEER_URI_SAN% %DOWNSTREAM_PEER_DNS_SAN%',
}

const matches = (key: string, regex: string): Principal => ({
  filter_state: { key, string_match: { safe_regex: { regex } } },
})
const startsWith = (key: string, prefix: string): Principal => ({ filter_state: { key, string_match: { prefix } } })

/** Matches a certificate that `issuer` signed and that has exactly one SPIFFE ID, for a service in `datacenter`. */
const issuedTo = (trustDomain: string, issuer: string, datacenter: string): Principal =>
  matches(
    CALLER.key,
    `issuer=${issuer} spiffe://${escapeRegex(trustDomain)}/ns/default/dc/${datacenter}/svc/[^/, ]+ [^/]*`,
  )

/**
 * Returns a regex that matches an issuer's subject with any generation number (the `7` in `CN=dc2.7`), so that open
 * connections keep working after the issuer is rotated. For new connections, the TLS handshake checks that the issuer
 * is current.
 */
const anyGeneration = (subject: string) => escapeRegex(subject).replace(/\\\.\d+$/, '\\.\\d+')

/**
 * Returns one principal per datacenter. It matches certificates whose issuer and SPIFFE ID both belong to that
 * datacenter.
 */
function matchingIssuerPrincipals(trustDomain: string, issuers: ProxyIssuerPolicy['Issuers']): Principal[] {
  return [...Map.groupBy(issuers, ({ Datacenter }) => Datacenter)].map(([datacenter, own]) => {
    const subjects = new Set(own.map(({ Subject }) => anyGeneration(Subject)))
    return issuedTo(trustDomain, `(?:${[...subjects].join('|')})`, `(?i:${escapeRegex(datacenter)})`)
  })
}

/**
 * Matches escaped or plain whitespace around an issuer name. X.509 chain building ignores such padding and letter case,
 * so the revocation check must ignore them too.
 */
const PADDING = '(?:\\\\[0-9a-f]{2}|\\\\? )*'

const revokedIssuers = ({ RevokedSubjects }: ProxyIssuerPolicy): Principal[] =>
  RevokedSubjects.map((subject) =>
    matches(ISSUER.key, `(?i)${escapeRegex(subject).replace('=', () => `=${PADDING}`)}${PADDING}`),
  )

/** Whether the policy requires inbound filter chains to check the issuer of client certificates. */
export const requiresIssuerCheck = (policy: ProxyIssuerPolicy): boolean =>
  policy.Enforced || policy.RevokedSubjects.length > 0

/**
 * Returns the RBAC principal for callers with a revoked or mismatched issuer. Their HTTP requests are denied regardless
 * of intentions. A connection without the filter state does not match. Such a connection predates the issuer policy,
 * and Envoy is already draining it.
 */
export function rejectedIssuerPrincipal(trustDomain: string, policy: ProxyIssuerPolicy): Principal {
  const revoked = revokedIssuers(policy)
  if (!policy.Enforced) return { or_ids: { ids: revoked } }
  const mismatched = matchingIssuerPrincipals(trustDomain, policy.Issuers).map((not_id) => ({ not_id }))
  return {
    or_ids: {
      ids: [
        { and_ids: { ids: [startsWith(CALLER.key, 'issuer='), ...mismatched] } },
        ...policy.RevokedSubjects.map((subject) => startsWith(CALLER.key, `issuer=${subject} `)),
        ...revoked,
      ],
    },
  }
}

function filterState({ Enforced }: ProxyIssuerPolicy) {
  const { key, format } = Enforced ? CALLER : ISSUER
  const format_string = { text_format_source: { inline_string: format } }
  return [{ object_key: key, factory_key: 'envoy.string', format_string }]
}

/** Builds the HTTP filter that stores the issuer for rejectedIssuerPrincipal(). */
export const httpIssuerFilter = (policy: ProxyIssuerPolicy): HttpFilter => ({
  name: ISSUER_FILTER_NAME,
  typed_config: packAny('envoy.extensions.filters.http.set_filter_state.v3.Config', {
    on_request_headers: filterState(policy),
  }),
})

/**
 * Whether all of a proxy's mesh filter chains check the client certificate once, after the handshake. Adding those
 * filters to a running proxy would close its connections, so they need proof that the proxy does not predate them. A
 * fixed identity is that proof, because both came with 0.3.
 */
export const checksCertificatePerConnection = (
  { Config }: Pick<ProxyConfig, 'Config'>,
  envoy: EnvoyFeatures,
): boolean => envoy.handshakeFilters && podFactsIn(Config).isFixedIdentity

/**
 * Wraps a message in a TypedStruct, so that it can have fields that the generated definitions lack. Envoy converts the
 * message from JSON.
 */
export const typedStruct = (name: EnvoyMessageName, value: object): AnyMessage => ({
  '@type': 'type.googleapis.com/xds.type.v3.TypedStruct',
  type_url: typeUrlOf(name),
  value,
})

/** Builds the network filter that stores the issuer once, for the connection and all of its requests. */
export const connectionIssuerFilter = (policy: ProxyIssuerPolicy): Filter => ({
  name: ISSUER_FILTER_NAME,
  typed_config: typedStruct('envoy.extensions.filters.network.set_filter_state.v3.Config', {
    on_downstream_tls_handshake: filterState(policy),
  }),
})

/** Builds the network filters that check the issuer of an L4 connection. */
export function networkIssuerFilters(trustDomain: string, policy: ProxyIssuerPolicy): Filter[] {
  const rules = policy.Enforced
    ? { policies: l4Policies(trustDomain, policy) }
    : { action: 'DENY', policies: { revoked: { permissions: ANY, principals: revokedIssuers(policy) } } }
  return [
    connectionIssuerFilter(policy),
    {
      name: 'envoy.filters.network.rbac',
      typed_config: typedStruct('envoy.extensions.filters.network.rbac.v3.RBAC', {
        stat_prefix: ISSUER_STAT_PREFIX,
        rules,
      }),
    },
  ]
}

const ANY = [{ any: true }]

/** Like networkIssuerFilters() for an enforced policy, but with one principal for each datacenter, in ECDS. */
export function discoveredIssuerFilters(
  trustDomain: string,
  policy: ProxyIssuerPolicy,
): { readonly filters: readonly Filter[]; readonly resource: ExtensionConfig } {
  const principals = matchingIssuerPrincipals(trustDomain, policy.Issuers)
  // Envoy rejects a policy without principals. Without a policy, it denies all callers.
  const policies = { ...(principals.length > 0 && { own_datacenter: { permissions: ANY, principals } }) }
  const { filter, resource } = discoveredFilter(
    DISCOVERED_ISSUER_FILTERS.rbac,
    packAny('envoy.extensions.filters.network.rbac.v3.RBAC', { stat_prefix: ISSUER_STAT_PREFIX, rules: { policies } }),
  )
  return { filters: [{ ...connectionIssuerFilter(policy), name: DISCOVERED_ISSUER_FILTERS.state }, filter], resource }
}

function l4Policies(trustDomain: string, { Issuers }: ProxyIssuerPolicy): object {
  // The primary datacenter shortens datacenter names that are too long for a certificate subject. The generic
  // comparison fails for a shortened name, so each such datacenter needs an explicit rule.
  const shortened = Issuers.filter(({ Datacenter, Subject }) => Subject.replace(/\.\d+$/, '') !== `CN=${Datacenter}`)
  return {
    own_datacenter: {
      permissions: ANY,
      principals: [issuedTo(trustDomain, 'CN=[\\w.-]+', '[\\w.-]+')],
      condition: SAME_DATACENTER,
      cel_config: { enable_string_conversion: true },
    },
    ...(shortened.length > 0 && {
      long_name: { permissions: ANY, principals: matchingIssuerPrincipals(trustDomain, shortened) },
    }),
  }
}

/**
 * A CEL condition that the issuer and the SPIFFE ID have the same datacenter. A regex cannot check this, because RE2
 * has no backreferences. RBAC accepts CEL only as a syntax tree.
 */
const SAME_DATACENTER = (() => {
  let id = 0
  const call = (name: string, ...args: object[]) => ({ id: ++id, call_expr: { function: name, args } })
  const text = (string_value: string) => ({ id: ++id, const_expr: { string_value } })
  const state = () => call('_[_]', { id: ++id, ident_expr: { name: 'filter_state' } }, text(CALLER.key))
  const caller = () => call('string', state())
  // Turns `CN=dc2.7` into a regex for the SPIFFE IDs of dc2.
  const own = call(
    're.extract',
    caller(),
    text('^issuer=CN=(\\S+)\\.\\d+ '),
    text('/ns/default/dc/(?i:\\\\Q\\1\\\\E)/'),
  )
  return call('matches', caller(), own)
})()
