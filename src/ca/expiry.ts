/**
 * Certificate expiry for status output and metrics: roots, intermediates, leaves, and the TLS certificates of this
 * server's ports.
 */
import { type CARoot, certificatesFromPem, readPathLenConstraint, summarizeCertificate } from '#codec'
import { formatColonHex, subjectKeyIdOf } from './certificates.ts'

/** A certificate's role, as named in status output and metrics. */
export type CertificateKind =
  | 'root'
  | 'cross-signed root'
  | 'intermediate'
  | 'leaf'
  | 'server'
  | 'https'
  | 'grpc'
  | 'wan'
  | 'server CA'

/** When one certificate expires, and how urgently the certificate needs renewal. */
export interface CertificateExpiry {
  readonly kind: CertificateKind
  /** The certificate's common name, or else its URI SAN or DNS SAN. */
  readonly name: string
  readonly serial: string
  /** The subject key identifier, by which other certificates refer to this certificate. */
  readonly keyId: string
  readonly notBeforeMs: number
  readonly notAfterMs: number
  readonly remainingMs: number
  /**
   * `soon` means that less than a tenth of the certificate's lifetime remains, so the certificate should already have
   * been renewed.
   */
  readonly state: 'ok' | 'soon' | 'expired'
  /** Whether the certificate is in use. A replaced root and its intermediates are not. */
  readonly active: boolean
}

export interface CertificateExpirySources {
  readonly roots: readonly Pick<CARoot, 'RootCert' | 'IntermediateCerts' | 'Active' | 'SigningKeyID'>[]
  /** The leaf certificates as PEM. Only the first certificate of each chain is used. */
  readonly leafs?: readonly string[]
  /** The certificate of the server RPC port. */
  readonly server?: string
  /** The certificate of the HTTPS port. Omitted from the expiry list if it is the same certificate as `server`. */
  readonly https?: string
  /**
   * The configured certificate of the gRPC TLS port. Omitted from the expiry list if it duplicates another port's
   * certificate.
   */
  readonly grpc?: string
  /** The certificate that the primary has issued for connections between datacenters. */
  readonly wan?: string | undefined
  /** The CA certificate with which the primary signs the `wan` certificates. */
  readonly serverCa?: string | undefined
}

const EXPIRES_SOON_FRACTION = 0.1

type ReadCertificate = Pick<CertificateExpiry, 'name' | 'serial' | 'keyId' | 'notBeforeMs' | 'notAfterMs'> & {
  readonly subject: string
  readonly signsOnlyLeaves: boolean
}

function read(pem: string, source: string): ReadCertificate | undefined {
  const [certificate] = certificatesFromPem(pem, source)
  if (!certificate) return undefined
  const { subject, uris, dnsNames, notBeforeMs, notAfterMs } = summarizeCertificate(certificate)
  return {
    subject,
    signsOnlyLeaves: readPathLenConstraint(certificate) === 0,
    name: /CN=([^,]+)/.exec(subject)?.[1] ?? uris[0] ?? dnsNames[0] ?? subject,
    serial: formatColonHex(Buffer.from(certificate.serialNumber, 'hex')),
    keyId: subjectKeyIdOf(certificate),
    notBeforeMs,
    notAfterMs,
  }
}

function expiryOf(
  kind: CertificateKind,
  { name, serial, keyId, notBeforeMs, notAfterMs }: ReadCertificate,
  nowMs: number,
  active: boolean,
): CertificateExpiry {
  const remainingMs = notAfterMs - nowMs
  const soon = remainingMs < (notAfterMs - notBeforeMs) * EXPIRES_SOON_FRACTION
  const state = remainingMs <= 0 ? 'expired' : soon ? 'soon' : 'ok'
  return { kind, name, serial, keyId, notBeforeMs, notAfterMs, remainingMs, state, active }
}

/** Lists certificate expiry times, and caches the parsed certificates between calls. */
export class CertificateExpiryTracker {
  /** Parsed certificates by PEM. Holds only the certificates from the last call of list(). */
  #known = new Map<string, ReadCertificate | undefined>()

  /**
   * Returns the expiry of all certificates, soonest first. A cross-signed root is meant to expire and needs no action.
   *
   * @throws X509_NOT_PEM or X509_BAD_CERTIFICATE for input that is not a certificate
   */
  list(
    { roots, leafs = [], server, https, grpc, wan, serverCa }: CertificateExpirySources,
    nowMs: number,
  ): CertificateExpiry[] {
    const seen = new Map<string, ReadCertificate | undefined>()
    const found: CertificateExpiry[] = []
    const first = (pem: string, source: string) => {
      const certificate = this.#known.get(pem) ?? read(pem, source)
      seen.set(pem, certificate)
      return certificate
    }
    for (const { RootCert, IntermediateCerts, Active, SigningKeyID } of roots) {
      const root = first(RootCert, 'root')
      if (root) found.push(expiryOf('root', root, nowMs, Active))
      for (const pem of IntermediateCerts ?? []) {
        const certificate = first(pem, 'intermediate')
        if (!certificate) continue
        // A subject alone does not identify a cross-signed root, because intermediates can also have one. An
        // intermediate differs in that it may sign only leaves.
        const crossSigned = certificate.subject !== '' && !certificate.signsOnlyLeaves
        const active = Active && (crossSigned || certificate.keyId === SigningKeyID)
        found.push(expiryOf(crossSigned ? 'cross-signed root' : 'intermediate', certificate, nowMs, active))
      }
    }
    for (const pem of leafs) {
      const leaf = first(pem, 'leaf')
      if (leaf) found.push(expiryOf('leaf', leaf, nowMs, true))
    }
    for (const [kind, pem] of [
      ['server', server],
      ['https', https === server ? undefined : https],
      ['grpc', grpc === server || grpc === https ? undefined : grpc],
      ['wan', wan],
      ['server CA', serverCa],
    ] as const) {
      const own = pem === undefined ? undefined : first(pem, kind)
      if (own) found.push(expiryOf(kind, own, nowMs, true))
    }
    this.#known = seen
    return found.sort((a, b) => a.notAfterMs - b.notAfterMs)
  }
}
