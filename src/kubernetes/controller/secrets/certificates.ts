/**
 * Creates and renews a Helm release's TLS certificates: the CA, the server certificate and the admission webhook's
 * certificate.
 *
 * The CA certificate and its private key are stored in the same Secret, so that a controller crash cannot leave one
 * without the other. A second Secret holds just the CA certificate, for distribution.
 */
import { X509Certificate } from 'node:crypto'
import type { Clock } from '#base'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import type { SecretNames } from '../../api/object-names.ts'
import { kubernetesError } from '../../errors.ts'
import type { ControllerSettings } from '../settings.ts'
import { readRotatedCa } from './local-ca.ts'
import { checkOwnServerCertificate } from './own-certificate.ts'
import type { KubeSecretStore } from './secrets.ts'

/**
 * Validity period of the server certificate. It need not be long, because servers reload a renewed certificate without
 * a restart.
 */
const SERVER_DAYS = 365
const WEBHOOK_DAYS = 365
/**
 * A certificate is renewed when less than this fraction of its lifetime remains: four months for a one-year
 * certificate.
 */
const RENEW_FRACTION = 1 / 3

export interface CertificatesDependencies {
  readonly secrets: KubeSecretStore
  readonly clock: Clock
}

interface ServerCertificatesDependencies extends CertificatesDependencies {
  /** Whether a server pod has started with the CA's Secret mounted. */
  readonly isCaInUse?: () => Promise<boolean>
}

/** The issuer and SANs that a certificate must have to avoid being reissued. */
interface CertificateNames {
  readonly caPem: string
  readonly commonName: string
  readonly dnsNames: readonly string[]
  readonly ipAddresses: readonly string[]
  /** Whether a renewal uses the same CA, and so cannot extend a certificate that ends with it. */
  readonly isCaKept?: boolean
}

/**
 * Reconciles the Hanse servers' TLS certificate. Also reconciles the CA, unless the Helm values provide a CA. A
 * certificate from `server.serverCert` is only checked.
 *
 * @throws SECRET_MISSING while a Secret named in the values does not exist; CA_KEY_LOST; SERVER_CERT_UNUSABLE;
 *   X509_* for invalid contents
 */
export async function reconcileServerCertificates(
  settings: ControllerSettings,
  names: SecretNames,
  dependencies: ServerCertificatesDependencies,
): Promise<void> {
  const { secrets, clock } = dependencies
  if (!settings.servers.certificates) return
  if (settings.serverCert.secretName !== '')
    return checkOwnServerCertificate(settings, (key) => secrets.value(key), clock.wallMs())
  const configured = await ensureCa(settings, names, dependencies)
  const ca = readRotatedCa(names, secrets)?.signer ?? { ...configured, chain: [] }
  const wanted = {
    caPem: ca.certPem,
    commonName: `server.${settings.datacenter}.${settings.domain}`,
    ...serverAddresses(settings),
  }
  const { serverCert } = names
  const held = secrets.value({ secretName: serverCert, secretKey: 'tls.crt' })
  if (held !== undefined && isUpToDate(held, { ...wanted, isCaKept: true }, clock.wallMs())) return
  const { certPem, keyPem } = createCertificate({ ca, ...wanted, days: SERVER_DAYS }, { clock })
  await secrets.write(serverCert, { 'tls.crt': certPem + ca.chain.join(''), 'tls.key': keyPem }, 'kubernetes.io/tls')
}

async function ensureCa(
  { tls, domain }: ControllerSettings,
  { caCert, caKey }: SecretNames,
  { secrets, clock, isCaInUse }: ServerCertificatesDependencies,
): Promise<PemCertAndKey> {
  if (tls.caCert.secretName === '' && tls.caKey.secretName === '') {
    const isLost = !secrets.has(caKey.secretName) && (secrets.has(caCert.secretName) || (await isCaInUse?.()))
    if (isLost) throw kubernetesError('CA_KEY_LOST', { secret: caKey.secretName, certSecret: caCert.secretName })
    await secrets.ensure(caKey.secretName, () => {
      const made = createCertificateAuthority({ domain, commonName: 'Consul Agent CA' }, { clock })
      return { 'tls.key': made.keyPem, 'tls.crt': made.certPem }
    })
    const certPem = secrets.value({ ...caKey, secretKey: 'tls.crt' })
    if (certPem !== undefined) await secrets.write(caCert.secretName, { 'tls.crt': certPem })
  }
  return { certPem: secrets.required(caCert), keyPem: secrets.required(caKey) }
}

/**
 * The SANs of the server certificate: every name under which a server is dialed, whether by components, by other
 * servers or by the CLI inside the server's pod.
 */
function serverAddresses({ name, namespace, datacenter, domain, tls }: ControllerSettings) {
  const service = `${name}-server`
  const inCluster = [service, `${service}.${namespace}`, `${service}.${namespace}.svc`]
  return {
    dnsNames: [
      `server.${datacenter}.${domain}`,
      `*.server.${datacenter}.${domain}`,
      ...inCluster.flatMap((host) => [host, `*.${host}`]),
      `${service}.${namespace}.svc.cluster.local`,
      'localhost',
      ...(tls.dnsNames ?? []),
    ],
    ipAddresses: ['127.0.0.1', '::1', ...(tls.ipAddresses ?? [])],
  }
}

function isUpToDate(
  certPem: string,
  { caPem, dnsNames, ipAddresses, isCaKept }: CertificateNames,
  nowMs: number,
): boolean {
  const certificate = parsed(certPem)
  const ca = parsed(caPem)
  if (certificate === undefined || ca === undefined || !certificate.verify(ca.publicKey)) return false
  const [fromMs, toMs] = [certificate.validFromDate.getTime(), certificate.validToDate.getTime()]
  const canExtend = !isCaKept || toMs < ca.validToDate.getTime()
  if (fromMs > nowMs || (canExtend && toMs - nowMs < (toMs - fromMs) * RENEW_FRACTION)) return false
  const names = certificate.subjectAltName?.split(', ') ?? []
  return (
    dnsNames.every((name) => names.includes(`DNS:${name}`)) &&
    ipAddresses.every((address) => certificate.checkIP(address) !== undefined)
  )
}

function parsed(pem: string): X509Certificate | undefined {
  try {
    return new X509Certificate(pem)
  } catch {
    return undefined
  }
}

/**
 * Reconciles the webhook's serving certificate, which is issued by a dedicated CA that signs nothing else.
 *
 * @returns undefined if a new certificate had to be written; the resulting Secret change triggers another run
 */
export async function reconcileWebhookCertificate(
  { name, namespace }: ControllerSettings,
  { webhookCert }: SecretNames,
  { secrets, clock }: CertificatesDependencies,
): Promise<(PemCertAndKey & { readonly caPem: string }) | undefined> {
  const host = `${name}-controller-webhook.${namespace}.svc`
  const value = (secretKey: string) => secrets.value({ secretName: webhookCert, secretKey })
  const [certPem, keyPem, caPem] = [value('tls.crt'), value('tls.key'), value('ca.crt')]
  const isGood =
    certPem !== undefined &&
    caPem !== undefined &&
    isUpToDate(certPem, { caPem, commonName: host, dnsNames: [host], ipAddresses: [] }, clock.wallMs())
  if (isGood && keyPem !== undefined) return { certPem, keyPem, caPem }
  const ca = createCertificateAuthority({ commonName: 'Hanse webhook CA', days: WEBHOOK_DAYS }, { clock })
  const made = createCertificate({ ca, commonName: host, dnsNames: [host], days: WEBHOOK_DAYS }, { clock })
  await secrets.write(
    webhookCert,
    { 'tls.crt': made.certPem, 'tls.key': made.keyPem, 'ca.crt': ca.certPem },
    'kubernetes.io/tls',
  )
  return undefined
}
