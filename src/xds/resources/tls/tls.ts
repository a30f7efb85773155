/**
 * mTLS settings for the mesh. Certificates are separate SDS resources, so that rotating a certificate changes no
 * listener or cluster and closes no connection.
 */
import { isIP } from 'node:net'
import { isL7Protocol, type MeshTlsParams, type ProxyLeafCertificate } from '#mesh'
import { CIPHER_SUITES } from '#net'
import { type Message, packAny } from '../../messages.ts'
import { upstreamTlsSocket } from '../cluster.ts'
import type { Secret, TransportSocket } from '../kinds.ts'
import { ADS_CONFIG_SOURCE, speaksHttp2 } from '../values.ts'

/** The name of the SDS secret with the CA roots that verify downstream and upstream certificates. */
export const ROOTS_SECRET_NAME = 'roots'
/** The name of the secret with a service's leaf certificate. */
export const leafSecretName = (service: string) => `leaf:${service}`

/**
 * Returns a proxy's SDS secrets: the leaf certificate of each service that the proxy represents, and the CA roots.
 * Secrets that are not available yet, for example while the CA initializes, are omitted: Envoy waits for a missing
 * secret, but would reject an empty secret.
 */
export function meshTlsSecrets(
  leafs: Readonly<Record<string, ProxyLeafCertificate>>,
  roots: readonly string[],
): Secret[] {
  const known = Object.entries(leafs).filter(([, { CertPEM, PrivateKeyPEM }]) => CertPEM !== '' && PrivateKeyPEM !== '')
  const own = known.map(([service, { CertPEM, PrivateKeyPEM }]) => ({
    name: leafSecretName(service),
    tls_certificate: { certificate_chain: { inline_string: CertPEM }, private_key: { inline_string: PrivateKeyPEM } },
  }))
  const pem = roots.join('')
  return pem === ''
    ? own
    : [...own, { name: ROOTS_SECRET_NAME, validation_context: { trusted_ca: { inline_string: pem } } }]
}

/** Refers to a secret that comes over the same ADS stream. */
export const sdsSecret = (name: string) => ({ name, sds_config: ADS_CONFIG_SOURCE })

export type CommonTlsContext = Message<'envoy.extensions.transport_sockets.tls.v3.CommonTlsContext'>

/** The mTLS settings common to client and server. */
const meshTlsContext = (
  service: string,
  params: MeshTlsParams | undefined,
  peers: SanMatchers,
  roots = ROOTS_SECRET_NAME,
): CommonTlsContext => ({
  tls_params: params ? tlsParameters(params) : {},
  tls_certificate_sds_secret_configs: [sdsSecret(leafSecretName(service))],
  combined_validation_context: {
    default_validation_context: { match_typed_subject_alt_names: peers },
    validation_context_sds_secret_config: sdsSecret(roots),
  },
})

export const commonTlsContextOf = (socket: TransportSocket | undefined) =>
  socket?.typed_config?.['common_tls_context'] as CommonTlsContext | undefined

/** Replaces fields of a TLS socket's common context. */
export const withCommonTlsFields = (socket: TransportSocket, fields: CommonTlsContext): TransportSocket => ({
  ...socket,
  typed_config: { ...socket.typed_config!, common_tls_context: { ...commonTlsContextOf(socket), ...fields } },
})

type TlsParameters = Message<'envoy.extensions.transport_sockets.tls.v3.TlsParameters'>

/**
 * TLS 1.2 cipher suites that OpenSSL supports and Envoy does not. Including any of these suites would make Envoy reject
 * the whole cipher suite list.
 */
const UNKNOWN_TO_ENVOY = /^ECDHE-.*-AES(128-SHA256|256-SHA384)$/
const VERSIONS = ['TLS_AUTO', 'TLSv1_0', 'TLSv1_1', 'TLSv1_2', 'TLSv1_3'] as const

/**
 * Converts the TLS settings of the `mesh` config entry. If Envoy supports none of the cipher suites, the list is sent
 * unchanged and Envoy rejects it.
 */
export function tlsParameters({ MinVersion, MaxVersion, CipherSuites }: MeshTlsParams): TlsParameters {
  const [min, max] = [MinVersion, MaxVersion].map((configured) => VERSIONS.find((version) => version === configured))
  const known = CipherSuites.flatMap((name) => CIPHER_SUITES[name] ?? []).filter((name) => !UNKNOWN_TO_ENVOY.test(name))
  return {
    ...(min ? { tls_minimum_protocol_version: min } : {}),
    ...(max ? { tls_maximum_protocol_version: max } : {}),
    ...(CipherSuites.length === 0 ? {} : { cipher_suites: known.length === 0 ? CipherSuites : known }),
  }
}

/** SAN matchers. A certificate must match at least one. */
export type SanMatchers = NonNullable<
  Message<'envoy.extensions.transport_sockets.tls.v3.CertificateValidationContext'>['match_typed_subject_alt_names']
>

export const exactSans = (san_type: SanMatchers[number]['san_type'], names: readonly string[]): SanMatchers =>
  names.map((exact) => ({ san_type, matcher: { exact } }))

/** Matches a certificate for a host name or an IP address. */
export const hostSans = (host: string): SanMatchers => exactSans(isIP(host) === 0 ? 'DNS' : 'IP_ADDRESS', [host])

/**
 * Builds the transport socket that accepts mTLS connections for a service.
 *
 * @param callers - the identities that the handshake admits
 */
export function downstreamMtlsSocket(
  service: string,
  protocols: readonly string[],
  params: MeshTlsParams | undefined,
  callers: SanMatchers,
): TransportSocket {
  return downstreamTlsSocket(meshTlsContext(service, params, callers), protocols, true)
}

export const downstreamTlsSocket = (
  common: CommonTlsContext,
  alpn: readonly string[],
  requiresClientCert: boolean,
) => ({
  name: 'tls',
  typed_config: packAny('envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext', {
    common_tls_context: { ...common, ...(alpn.length > 0 && { alpn_protocols: alpn }) },
    require_client_certificate: requiresClientCert,
  }),
})

/** The ALPN protocols that an L7 listener offers. */
export const alpnProtocols = (protocol: string, offersHttp2 = false): readonly string[] =>
  !isL7Protocol(protocol) ? [] : offersHttp2 || speaksHttp2(protocol) ? ['h2', 'http/1.1'] : ['http/1.1']

/**
 * Builds the transport socket for mTLS connections to a mesh service.
 *
 * @param spiffeIds - the identities accepted in the upstream's certificate
 * @param roots - the secret that verifies it, if not the mesh's roots
 */
export function upstreamMtlsSocket(
  service: string,
  sni: string,
  spiffeIds: readonly string[],
  params?: MeshTlsParams,
  roots?: string,
): TransportSocket {
  return upstreamTlsSocket({
    common_tls_context: meshTlsContext(service, params, exactSans('URI', spiffeIds), roots),
    sni,
  })
}

/** Makes a cluster send an endpoint's host name as the SNI. In a DNS cluster, that would be the name that it resolves. */
export const sendingHostSni = (socket: TransportSocket, auto_host_sni = true): TransportSocket => ({
  ...socket,
  typed_config: { ...socket.typed_config!, auto_host_sni },
})

export const sendsHostSni = (socket: TransportSocket): boolean => socket.typed_config?.['auto_host_sni'] === true

/** The CAs that verify a server outside the mesh. */
export type TrustedRoots = Pick<
  Message<'envoy.extensions.transport_sockets.tls.v3.CertificateValidationContext'>,
  'trusted_ca' | 'ca_certificate_provider_instance'
>

/** The system CA bundle, at the path that most distributions and images use. */
export const SYSTEM_ROOTS: TrustedRoots = { trusted_ca: { filename: '/etc/ssl/certs/ca-certificates.crt' } }

/** Builds the transport socket for a server outside the mesh, and verifies its host name or IP address. */
export function externalServerTlsSocket(host: string, roots = SYSTEM_ROOTS): TransportSocket {
  const validation_context = { ...roots, match_typed_subject_alt_names: hostSans(host) }
  return upstreamTlsSocket({ common_tls_context: { validation_context }, ...(isIP(host) === 0 && { sni: host }) })
}
