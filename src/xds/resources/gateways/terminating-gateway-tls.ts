/**
 * TLS origination from a terminating gateway to external services, using files on the gateway's host. Envoy reloads the
 * files when they change, and a missing file affects only the service that needs that file.
 */
import { isIP } from 'node:net'
import { dirname } from 'node:path'
import { canonicalHost } from '#base'
import { destinationFormOf, type LinkedServiceConfig, type LinkedServiceTarget } from '#mesh'
import { upstreamTlsSocket } from '../cluster.ts'
import type { Secret, TransportSocket } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { secretFileFields } from '../tls/certificate-files.ts'
import { type CommonTlsContext, hostSans, sdsSecret } from '../tls/tls.ts'
import { NO_HOST } from './terminating-gateway-exits.ts'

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

/** What curl offers, as far as BoringSSL has it. Envoy's default for clients is TLS 1.2 with six ciphers and two curves. */
const CURL_PARAMETERS: CommonTlsContext['tls_params'] = {
  tls_maximum_protocol_version: 'TLSv1_3',
  cipher_suites: [
    ...['ECDSA', 'RSA']
      .flatMap((key) =>
        ['AES128-GCM-SHA256', 'AES256-GCM-SHA384', 'CHACHA20-POLY1305', 'AES128-SHA', 'AES256-SHA'].map(
          (cipher) => `ECDHE-${key}-${cipher}`,
        ),
      )
      .sort((a, b) => Number(a.endsWith('-SHA')) - Number(b.endsWith('-SHA'))),
    ...['ECDHE-RSA-AES128-SHA256', 'AES128-GCM-SHA256', 'AES256-GCM-SHA384', 'AES128-SHA', 'AES256-SHA'],
  ],
  ecdh_curves: ['X25519', 'P-256', 'P-384', 'P-521'],
  signature_algorithms: [
    ...['ecdsa_secp256r1_sha256', 'ecdsa_secp384r1_sha384', 'ecdsa_secp521r1_sha512', 'ed25519'],
    ...['rsa_pss_rsae', 'rsa_pkcs1'].flatMap((kind) => [256, 384, 512].map((bits) => `${kind}_sha${bits}`)),
  ],
}

/** Whether the server must prove the host under a wildcard, or the IP in a CIDR, that the caller has chosen. */
export const takesNameFromCaller = ({ CAFile, SNI }: LinkedServiceConfig, { Exit }: LinkedServiceTarget): boolean =>
  CAFile !== '' && SNI === '' && Exit !== undefined && destinationFormOf(Exit.Address) !== 'host'

/** Returns the names of which the server must prove one. Envoy would take an empty list for any name. */
function expectedNames(service: LinkedServiceConfig, target: LinkedServiceTarget): readonly string[] {
  if (service.SNI !== '') return [service.SNI]
  // The filter that tells the exit where to connect also sets that name.
  if (takesNameFromCaller(service, target)) return []
  const hosts = (target.Exit ? [target.Exit] : target.Endpoints).map(({ Address }) => canonicalHost(Address))
  return hosts.length === 0 ? [NO_HOST] : [...new Set(hosts.map((host) => host.replace(/\.$/, '')))].sort()
}

/** Originates TLS to a target. Its certificate must be signed by the configured CA, and have an expected name. */
export function tlsOriginationSocket(service: LinkedServiceConfig, target: LinkedServiceTarget): TransportSocket {
  const { CertFile, SNI } = service
  const names = expectedNames(service, target)
  const hosts = names.filter((name) => isIP(name) === 0 && name !== NO_HOST)
  const sni = SNI || (names.length === 1 && hosts[0])
  return upstreamTlsSocket({
    common_tls_context: {
      tls_params: CURL_PARAMETERS,
      ...(CertFile === '' ? {} : { tls_certificate_sds_secret_configs: [sdsSecret(certificateName(service))] }),
      combined_validation_context: {
        default_validation_context:
          names.length === 0 ? {} : { match_typed_subject_alt_names: names.flatMap(hostSans) },
        validation_context_sds_secret_config: sdsSecret(caSecretName(service)),
      },
    },
    ...(sni ? { sni } : hosts.length > 0 && { auto_host_sni: true }),
    // A resumed session is not verified again, and Envoy would offer it to every host of the cluster.
    ...(takesNameFromCaller(service, target) && { max_session_keys: 0 }),
    allow_renegotiation: true,
  })
}
