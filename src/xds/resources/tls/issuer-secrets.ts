/**
 * Enforces the issuer policy in the TLS handshake, by trusting the datacenters' intermediates instead of the roots.
 *
 * Each SDS secret keeps its name when issuers or federated datacenters are added or removed, so such a change replaces
 * no listener or cluster and closes no connection. Envoy builds a new TLS context from the changed secret, so earlier
 * TLS sessions cannot be resumed.
 */
import { ObjectIdentityMemo } from '#base'
import {
  type DatacenterIssuerCa,
  type InboundIntentionPolicy,
  IntentionDecisionTable,
  inboundPoliciesOf,
  type ProxyConfig,
  type ProxyIssuerPolicy,
  parseServiceSpiffeId,
} from '#mesh'
import type { Cluster, Secret, TransportSocket } from '../kinds.ts'
import { commonTlsContextOf, leafSecretName, ROOTS_SECRET_NAME, withCommonTlsFields } from './tls.ts'

/** The config of a proxy that terminates or originates mesh TLS. */
export type MeshTlsProxyConfig = Exclude<ProxyConfig, { readonly Kind: 'mesh-gateway' }>

type Caller = Pick<MeshTlsProxyConfig, 'Datacenter' | 'Roots'>

/** The name of the SDS secret that contains the issuing CAs of all datacenters. */
const ALL_ISSUERS = 'issuers'
const datacenterSecretName = (datacenter: string) => `issuers:${datacenter}`
const callersSecretName = (service: string) => `callers:${service}`
/** The name of the secret with both the trusted CAs and the allowed SANs of an L4 service with lanes. */
export const handshakeSecretName = (service: string) => `handshake:${service}`
/** Whether a secret has certificates of the mesh CA, as opposed to certificates that a user has configured. */
export const isMeshSecret = (name: string): boolean =>
  [ROOTS_SECRET_NAME, ALL_ISSUERS].includes(name) ||
  [leafSecretName, datacenterSecretName, callersSecretName, handshakeSecretName].some((nameOf) =>
    name.startsWith(nameOf('')),
  )

/** A SHA-256 hash that matches no certificate. Pinning it makes every handshake fail. */
const NO_CERTIFICATE = '0'.repeat(64)

/** Whether a transport socket verifies a mesh identity against the roots. */
export const isMeshTls = (socket: TransportSocket | undefined): socket is TransportSocket =>
  commonTlsContextOf(socket)?.combined_validation_context?.validation_context_sds_secret_config?.name ===
  ROOTS_SECRET_NAME

function trusting(socket: TransportSocket, name: string): TransportSocket {
  const combined = commonTlsContextOf(socket)?.combined_validation_context
  const validation_context_sds_secret_config = { ...combined?.validation_context_sds_secret_config, name }
  const combined_validation_context = { ...combined, validation_context_sds_secret_config }
  return withCommonTlsFields(socket, { combined_validation_context })
}

/**
 * Returns the datacenter in the SPIFFE ID that a cluster expects. Falls back to the local datacenter if there is no
 * such ID, as for a prepared query without a result.
 */
function datacenterOf({ Datacenter }: Caller, socket: TransportSocket): string {
  const validation = commonTlsContextOf(socket)?.combined_validation_context?.default_validation_context
  const uri = validation?.match_typed_subject_alt_names?.[0]?.matcher?.exact
  return (parseServiceSpiffeId(uri ?? '')?.datacenter ?? Datacenter).toLowerCase()
}

/** Makes a cluster trust only the issuers of the datacenter in its upstream's SPIFFE ID. */
export function trustUpstreamIssuers(config: Caller, cluster: Cluster): Cluster {
  const socket = cluster.transport_socket
  if (!isMeshTls(socket)) return cluster
  return { ...cluster, transport_socket: trusting(socket, datacenterSecretName(datacenterOf(config, socket))) }
}

/** Makes an L7 filter chain trust all issuers. The chain compares issuer and datacenter for each request. */
export const trustAllIssuers = (socket: TransportSocket): TransportSocket => trusting(socket, ALL_ISSUERS)

/**
 * Makes an L4 filter chain trust only the issuers of datacenters that have at least one allowed caller.
 *
 * A trusted issuer could still forge another datacenter's name, but would gain nothing: it can already issue a
 * certificate for its own allowed service, and an L4 application never sees the caller's identity.
 *
 * The check is in the TLS handshake because no other check runs before a server-first protocol sends its greeting, and
 * because Envoy 1.36 has no other way to check issuers at L4.
 */
export function trustAllowedCallerIssuers(
  config: MeshTlsProxyConfig,
  socket: TransportSocket,
  policyNameOf: (service: string) => string,
): TransportSocket {
  const leaf = commonTlsContextOf(socket)?.tls_certificate_sds_secret_configs?.[0]?.name
  const [service] = callerPolicies(config).find(([name]) => leafSecretName(name) === leaf) ?? []
  return trusting(socket, service === undefined ? ALL_ISSUERS : callersSecretName(policyNameOf(service)))
}

function callerPolicies(config: MeshTlsProxyConfig): readonly (readonly [service: string, InboundIntentionPolicy])[] {
  if (config.Kind === 'connect-proxy')
    return config.Services.flatMap(inboundPoliciesOf).map(({ name, listener }) => [name, listener])
  return config.Kind === 'terminating-gateway' ? config.Services.map((service) => [service.Name, service]) : []
}

const sharedSecrets = new ObjectIdentityMemo<readonly Secret[]>()

/**
 * Returns the SDS secrets with the trusted issuers: for all datacenters, for each datacenter, and for each service's
 * callers. Envoy subscribes only to those that it needs.
 *
 * @param clusters - the clusters before trustUpstreamIssuers()
 */
export function trustedIssuerSdsSecrets(
  config: MeshTlsProxyConfig,
  policy: ProxyIssuerPolicy,
  clusters: readonly Cluster[],
): Secret[] {
  const { Issuers, RevokedDatacenters } = policy
  const byDatacenter = Map.groupBy(Issuers, ({ Datacenter }) => Datacenter)
  // Provide a secret for every datacenter, even if no current cluster refers to it. Envoy keeps an old cluster while a
  // prepared query is pending, and ignores the removal of a secret, so that cluster's secret must stay up to date.
  const shared = sharedSecrets.get([policy], () =>
    [...byDatacenter, ['', Issuers] as const].flatMap(([datacenter, own]) =>
      own.length === 0 ? [] : [secretOf(datacenter ? datacenterSecretName(datacenter) : ALL_ISSUERS, own)],
    ),
  )
  const orClosed = (name: string, issuers: readonly DatacenterIssuerCa[]) =>
    issuers.length > 0 ? secretOf(name, issuers) : rejectAllSecret(name, config)
  return [
    ...shared,
    ...(Issuers.length === 0 ? [rejectAllSecret(ALL_ISSUERS, config)] : []),
    ...closedDatacenterSecrets(config, policy, clusters, RevokedDatacenters),
    ...callerPolicies(config).map(([service, intentions]) => {
      const callers = new IntentionDecisionTable(intentions)
      const isAdmitted = (datacenter: string) => [...callers.services].some((name) => callers.allows(name, datacenter))
      const admitted = [...byDatacenter].flatMap(([datacenter, own]) => (isAdmitted(datacenter) ? own : []))
      return orClosed(callersSecretName(service), admitted)
    }),
  ]
}

/**
 * Returns the secrets of the datacenters without an issuer, among `others` and those that the clusters call.
 *
 * @param clusters - the clusters before trustUpstreamIssuers()
 */
export function closedDatacenterSecrets(
  config: Caller,
  { Issuers }: ProxyIssuerPolicy,
  clusters: readonly Cluster[],
  others: readonly string[] = [],
): Secret[] {
  const called = clusters.flatMap(({ transport_socket: tls }) => (isMeshTls(tls) ? [datacenterOf(config, tls)] : []))
  return [...new Set([...called, ...others])]
    .filter((name) => !Issuers.some(({ Datacenter }) => Datacenter === name))
    .map((name) => rejectAllSecret(datacenterSecretName(name), config))
}

const secretOf = (name: string, issuers: readonly DatacenterIssuerCa[]): Secret => ({
  name,
  validation_context: {
    trusted_ca: { inline_string: issuers.map(({ CertPEM }) => `${CertPEM.trimEnd()}\n`).join('') },
    // BoringSSL ignores the path length constraint of a trust anchor. Without this limit, a datacenter could create a
    // subordinate CA with the subject of another datacenter's issuer.
    max_verify_depth: 1,
  },
})

/**
 * A secret that fails every handshake. Omitting the secret would make Envoy wait for it, and an empty CA list would
 * disable verification.
 */
const rejectAllSecret = (name: string, { Roots }: Caller): Secret => ({
  name,
  validation_context: { trusted_ca: { inline_string: Roots.join('') }, verify_certificate_hash: [NO_CERTIFICATE] },
})
