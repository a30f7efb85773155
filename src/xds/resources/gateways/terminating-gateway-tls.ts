/**
 * TLS origination from a terminating gateway to external services, using files on the gateway's host. Envoy reloads the
 * files when they change, and a missing file affects only the service that needs that file.
 */
import { dirname } from 'node:path'
import type { LinkedServiceConfig } from '#mesh'
import { upstreamTlsSocket } from '../cluster.ts'
import type { Secret, TransportSocket } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { secretFileFields } from '../tls/certificate-files.ts'
import { hostSans, sdsSecret } from '../tls/tls.ts'

const caSecretName = ({ Name }: LinkedServiceConfig) => `authority:${Name}`
const certificateName = ({ Name }: LinkedServiceConfig) => `client:${Name}`

/** Returns the SDS secrets for a service's CA file and client certificate. */
export function tlsOriginationSecrets(service: LinkedServiceConfig, context: RenderContext): Secret[] {
  const { CAFile, CertFile, KeyFile } = service
  if (CAFile === '') return []
  const { file, watch } = secretFileFields(context)
  const ca = { trusted_ca: file(CAFile), ...watch(dirname(CAFile)) }
  const own = { certificate_chain: file(CertFile), private_key: file(KeyFile), ...watch(dirname(CertFile)) }
  return [
    { name: caSecretName(service), validation_context: ca },
    ...(CertFile === '' ? [] : [{ name: certificateName(service), tls_certificate: own }]),
  ]
}

/**
 * Originates TLS to a service. The service's certificate must be signed by the configured CA, and must match the SNI if
 * one is set.
 */
export function tlsOriginationSocket(service: LinkedServiceConfig): TransportSocket {
  const { CertFile, SNI } = service
  return upstreamTlsSocket({
    common_tls_context: {
      tls_params: {},
      ...(CertFile === '' ? {} : { tls_certificate_sds_secret_configs: [sdsSecret(certificateName(service))] }),
      combined_validation_context: {
        default_validation_context: SNI === '' ? {} : { match_typed_subject_alt_names: hostSans(SNI) },
        validation_context_sds_secret_config: sdsSecret(caSecretName(service)),
      },
    },
    ...(SNI === '' ? {} : { sni: SNI }),
  })
}
