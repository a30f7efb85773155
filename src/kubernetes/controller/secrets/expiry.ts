/**
 * Reports the release's CA before it expires, and the webhook's certificate if the controller has failed to renew it.
 * The servers report their own certificate.
 */
import type { CertificateExpiryTracker } from '#ca'
import type { SecretNames } from '../../api/object-names.ts'
import { kubernetesError } from '../../errors.ts'
import { readRotatedCa } from './local-ca.ts'
import type { KubeSecretStore } from './secrets.ts'

/** @throws LOCAL_CA_ENDS, CERTIFICATE_NOT_RENEWED; X509_* for invalid contents */
export function checkCertificateExpiry(
  names: SecretNames,
  secrets: KubeSecretStore,
  tracker: CertificateExpiryTracker,
  nowMs: number,
): void {
  const certificateIn = (secretName: string) => secrets.value({ secretName, secretKey: 'tls.crt' }) ?? ''
  const caPem = [secrets.value(names.caCert), readRotatedCa(names, secrets)?.signer?.certPem].join('\n').trim()
  const tls = [
    { kind: 'server', caKind: 'local CA', certPem: certificateIn(names.serverCert), caPem },
    // The webhook's CA is replaced with its certificate.
    { kind: 'https', caKind: 'https', certPem: certificateIn(names.webhookCert), caPem: '' },
  ] as const
  const ending = tracker
    .list({ roots: [], tls }, nowMs)
    .find(({ kind, state, endsWith }) => kind !== 'server' && state !== 'ok' && !endsWith)
  if (ending === undefined) return
  const { kind, name, notAfterMs } = ending
  const end = new Date(notAfterMs).toISOString()
  if (kind === 'local CA') throw kubernetesError('LOCAL_CA_ENDS', { name, secret: names.caCert.secretName, end })
  throw kubernetesError('CERTIFICATE_NOT_RENEWED', { secret: names.webhookCert, end })
}
