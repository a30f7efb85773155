/**
 * Mutual TLS of the mesh. Certificates are resources of their own, so that a new one changes no listener and no cluster, and no
 * connection is closed for it.
 */
import { isIP } from 'node:net'
import type { RulesetLeaf, TlsDemands } from '#mesh'
import { CIPHER_SUITES } from '#net'
import { type Message, typed } from '../messages.ts'
import type { Secret, TransportSocket } from './kinds.ts'
import { ADS } from './values.ts'

/** The roots that callers and called services are checked by. */
export const ROOTS = 'roots'
/** The certificate of a service. */
export const leafName = (service: string) => `leaf:${service}`

/**
 * The certificates that a proxy has: the leaf of each service that it speaks for, and the roots. Those that are not known yet, as while a
 * datacenter gets its authority, are left out: Envoy waits for them, and would refuse empty ones.
 */
export function secretsOf(leafs: Readonly<Record<string, RulesetLeaf>>, roots: readonly string[]): Secret[] {
  const known = Object.entries(leafs).filter(([, { CertPEM, PrivateKeyPEM }]) => CertPEM !== '' && PrivateKeyPEM !== '')
  const own = known.map(([service, { CertPEM, PrivateKeyPEM }]) => ({
    name: leafName(service),
    tls_certificate: { certificate_chain: { inline_string: CertPEM }, private_key: { inline_string: PrivateKeyPEM } },
  }))
  const authorities = roots.join('')
  return authorities === ''
    ? own
    : [...own, { name: ROOTS, validation_context: { trusted_ca: { inline_string: authorities } } }]
}

/** What both ends of a connection do. */
type CommonContext = Message<'envoy.extensions.transport_sockets.tls.v3.CommonTlsContext'>
const ownLeaf = (service: string, demands: TlsDemands | undefined): CommonContext => ({
  tls_params: demands ? tlsParameters(demands) : {},
  tls_certificate_sds_secret_configs: [{ name: leafName(service), sds_config: ADS }],
})

type TlsParameters = Message<'envoy.extensions.transport_sockets.tls.v3.TlsParameters'>

/** Suites of TLS 1.2 that OpenSSL has and Envoy has not; with one of them it would take no suite at all. */
const UNKNOWN_TO_ENVOY = /^ECDHE-.*-AES(128-SHA256|256-SHA384)$/
const VERSIONS = ['TLS_AUTO', 'TLSv1_0', 'TLSv1_1', 'TLSv1_2', 'TLSv1_3'] as const

/** What the config entry `mesh` says of TLS. Suites of which Envoy knows none are told as they are, and refused. */
export function tlsParameters({ MinVersion, MaxVersion, CipherSuites }: TlsDemands): TlsParameters {
  const [min, max] = [MinVersion, MaxVersion].map((said) => VERSIONS.find((version) => version === said))
  const known = CipherSuites.flatMap((name) => CIPHER_SUITES[name] ?? []).filter((name) => !UNKNOWN_TO_ENVOY.test(name))
  return {
    ...(min ? { tls_minimum_protocol_version: min } : {}),
    ...(max ? { tls_maximum_protocol_version: max } : {}),
    ...(CipherSuites.length === 0 ? {} : { cipher_suites: known.length === 0 ? CipherSuites : known }),
  }
}

/** Whom a certificate has to name, one of them. */
export type SubjectNames = NonNullable<
  Message<'envoy.extensions.transport_sockets.tls.v3.CertificateValidationContext'>['match_typed_subject_alt_names']
>

/**
 * Takes calls of the mesh for a service.
 *
 * @param callers - the identities that the handshake admits
 */
export function downstreamTls(
  service: string,
  protocols: readonly string[],
  demands: TlsDemands | undefined,
  callers: SubjectNames,
): TransportSocket {
  return {
    name: 'tls',
    typed_config: typed('envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext', {
      common_tls_context: {
        ...ownLeaf(service, demands),
        combined_validation_context: {
          default_validation_context: { match_typed_subject_alt_names: callers },
          validation_context_sds_secret_config: { name: ROOTS, sds_config: ADS },
        },
        ...(protocols.length === 0 ? {} : { alpn_protocols: protocols }),
      },
      require_client_certificate: true,
    }),
  }
}

/**
 * Calls a service of the mesh.
 *
 * @param spiffeIds - the only identities that may answer
 */
export function upstreamTls(
  service: string,
  sni: string,
  spiffeIds: readonly string[],
  demands?: TlsDemands,
): TransportSocket {
  return {
    name: 'tls',
    typed_config: typed('envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext', {
      common_tls_context: {
        ...ownLeaf(service, demands),
        combined_validation_context: {
          default_validation_context: {
            match_typed_subject_alt_names: spiffeIds.map((exact) => ({ san_type: 'URI', matcher: { exact } })),
          },
          validation_context_sds_secret_config: { name: ROOTS, sds_config: ADS },
        },
      },
      sni,
    }),
  }
}

/** By which authorities a server outside of the mesh is checked. */
export type TrustedRoots = Pick<
  Message<'envoy.extensions.transport_sockets.tls.v3.CertificateValidationContext'>,
  'trusted_ca' | 'ca_certificate_provider_instance'
>

/** The authorities of the machine, where most distributions and images have them. */
const SYSTEM_ROOTS: TrustedRoots = { trusted_ca: { filename: '/etc/ssl/certs/ca-certificates.crt' } }

/** Calls a server outside of the mesh, which has to prove its name or address. */
export function publicTls(host: string, roots = SYSTEM_ROOTS): TransportSocket {
  const isNamed = isIP(host) === 0
  return {
    name: 'tls',
    typed_config: typed('envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext', {
      common_tls_context: {
        validation_context: {
          ...roots,
          match_typed_subject_alt_names: [{ san_type: isNamed ? 'DNS' : 'IP_ADDRESS', matcher: { exact: host } }],
        },
      },
      ...(isNamed ? { sni: host } : {}),
    }),
  }
}
