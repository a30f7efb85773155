/**
 * TLS termination on ingress and API gateways. External clients do not have to present a client certificate.
 */
import { dirname } from 'node:path'
import { type IngressConfig, type IngressListenerConfig, isL7Protocol } from '#mesh'
import { typed } from '../messages.ts'
import type { Secret, TransportSocket } from './kinds.ts'
import { leafSecretName, ROOTS_SECRET_NAME, tlsParameters } from './tls.ts'
import { ADS, speaksHttp2 } from './values.ts'

/** The name of the SDS secret with one of the gateway's certificates. */
export const certificateSecretName = (certificate: string) => `certificate:${certificate}`

/**
 * Returns SDS secrets for the gateway's configured certificates. Envoy reads certificate files itself and reloads them
 * when they change.
 */
export const ingressSecrets = ({ Certificates }: IngressConfig): Secret[] =>
  Certificates.map(({ Name, AreFiles, Certificate, PrivateKey }) => ({
    name: certificateSecretName(Name),
    tls_certificate: AreFiles
      ? {
          certificate_chain: { filename: Certificate },
          private_key: { filename: PrivateKey },
          watched_directory: { path: dirname(Certificate) },
        }
      : { certificate_chain: { inline_string: Certificate }, private_key: { inline_string: PrivateKey } },
  }))

/** Terminates TLS with the listener's certificates, or with the gateway's leaf certificate if the listener has none. */
export function ingressTls({ Service }: IngressConfig, { Protocol, TLS }: IngressListenerConfig): TransportSocket {
  const names = TLS.Certificates.length === 0 ? [leafSecretName(Service)] : TLS.Certificates.map(certificateSecretName)
  const alpn = !isL7Protocol(Protocol) ? [] : speaksHttp2(Protocol) ? ['h2', 'http/1.1'] : ['http/1.1']
  return {
    name: 'tls',
    typed_config: typed('envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext', {
      common_tls_context: {
        tls_params: tlsParameters(TLS),
        tls_certificate_sds_secret_configs: names.map((name) => ({ name, sds_config: ADS })),
        // If the listener serves the gateway's leaf certificate, clients in the mesh may present a client certificate,
        // which is verified against the CA roots.
        ...(TLS.Certificates.length === 0
          ? { validation_context_sds_secret_config: { name: ROOTS_SECRET_NAME, sds_config: ADS } }
          : {}),
        ...(alpn.length === 0 ? {} : { alpn_protocols: alpn }),
      },
      require_client_certificate: false,
    }),
  }
}
