/**
 * Certificate expiry for status output and metrics: roots, intermediates, leaves, and an agent's TLS certificates with
 * the CAs that they depend on.
 */
import type { X509Certificate } from 'node:crypto'
import { DAY_MS } from '#base'
import {
  type CARoot,
  certificatePath,
  certificatesFromPem,
  lastToExpire,
  readPathLenConstraint,
  summarizeCertificate,
} from '#codec'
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
  | 'client'
  | 'auto_encrypt'
  | 'local CA'
  | 'etcd client'
  | 'etcd CA'
  | 'backup CA'
  | 'gateway'

/** When one certificate expires, and how urgently the certificate needs renewal. */
export interface CertificateExpiry {
  readonly kind: CertificateKind
  /** The certificate's common name, or else its URI SAN or DNS SAN. */
  readonly name: string
  readonly serial: string
  /** The subject key identifier, by which other certificates refer to this certificate. */
  readonly keyId: string
  readonly notBeforeMs: number
  /** The end of the certificate, or of a CA above it if that is earlier. */
  readonly notAfterMs: number
  readonly remainingMs: number
  /**
   * `soon` means that less than a tenth of the certificate's lifetime remains, so the certificate should already have
   * been renewed. For a CA in the TLS settings, it means six months, or a quarter of a shorter lifetime.
   */
  readonly state: 'ok' | 'soon' | 'expired'
  /** Whether the certificate is in use. A replaced root and its intermediates are not. */
  readonly active: boolean
  /** Whether its expiry is only a warning, and not a problem of the datacenter. */
  readonly isAdvisory?: boolean
  /** The key ID of the CA with which the certificate expires, if it does. */
  readonly endsWith?: string
}

/** The certificate and the trusted CAs of one use of TLS, as PEM. Either may be empty. */
export interface TlsCertificates {
  readonly kind: CertificateKind
  readonly caKind: CertificateKind
  readonly certPem: string
  readonly caPem: string
}

export interface CertificateExpirySources {
  readonly roots: readonly Pick<CARoot, 'RootCert' | 'IntermediateCerts' | 'Active' | 'SigningKeyID'>[]
  /** The leaf certificates as PEM. Only the first certificate of each chain is used. */
  readonly leafs?: readonly string[]
  /** A certificate or CA with several uses is listed for the first. */
  readonly tls?: readonly TlsCertificates[]
  /** The certificate that the primary has issued for connections between datacenters. */
  readonly wan?: string | undefined
  /** The CA certificate with which the primary signs the `wan` certificates. */
  readonly serverCa?: string | undefined
}

const EXPIRES_SOON_FRACTION = 0.1
/** Nothing renews a CA in the TLS settings, and its replacement can involve every machine. */
const CA_NOTICE = { maxMs: 180 * DAY_MS, fraction: 0.25 }
/** The kind of CA that issues a kind of certificate which is not configured in files. */
const ISSUERS: Readonly<Partial<Record<CertificateKind, readonly CertificateKind[]>>> = {
  leaf: ['root', 'intermediate'],
  intermediate: ['root'],
  wan: ['server CA'],
}

type Validity = Pick<CertificateExpiry, 'name' | 'serial' | 'keyId' | 'notBeforeMs' | 'notAfterMs'>
type ReadCertificate = Validity & {
  readonly subject: string
  readonly signsOnlyLeaves: boolean
}

function read(certificate: X509Certificate): ReadCertificate {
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

export function expiryOf(
  kind: CertificateKind,
  { name, serial, keyId, notBeforeMs, notAfterMs }: Validity,
  nowMs: number,
  active: boolean,
  noticeMs = (notAfterMs - notBeforeMs) * EXPIRES_SOON_FRACTION,
): CertificateExpiry {
  const remainingMs = notAfterMs - nowMs
  const state = remainingMs <= 0 ? 'expired' : remainingMs < noticeMs ? 'soon' : 'ok'
  return { kind, name, serial, keyId, notBeforeMs, notAfterMs, remainingMs, state, active }
}

/**
 * Returns a certificate and the CAs above it. Other CAs in the bundle are left out, because they sign nothing that is
 * known to be in use. Without a certificate, the bundle is usable until its last CA expires.
 */
function readPath({ kind, caKind, certPem, caPem }: TlsCertificates): readonly ReadCertificate[] {
  const trusted = caPem === '' ? [] : certificatesFromPem(caPem, caKind)
  if (certPem !== '') return certificatePath(certificatesFromPem(certPem, kind), trusted).map(read)
  const last = lastToExpire(trusted)
  return last ? certificatePath([last], trusted).map(read) : []
}

/** Returns the expiry of each certificate in a path, which is never later than that of its issuer. */
function expiriesOfPath(
  { kind, caKind, certPem }: TlsCertificates,
  path: readonly ReadCertificate[],
  nowMs: number,
): CertificateExpiry[] {
  const found: CertificateExpiry[] = []
  for (const [position, certificate] of [...path.entries()].reverse()) {
    const caNoticeMs = Math.min(
      CA_NOTICE.maxMs,
      (certificate.notAfterMs - certificate.notBeforeMs) * CA_NOTICE.fraction,
    )
    const own =
      position === 0 && certPem !== ''
        ? expiryOf(kind, certificate, nowMs, true)
        : expiryOf(caKind, certificate, nowMs, true, caNoticeMs)
    const [issuer] = found
    if (issuer === undefined || issuer.notAfterMs > own.notAfterMs) found.unshift(own)
    else {
      const { notAfterMs, remainingMs, state, endsWith = issuer.keyId } = issuer
      found.unshift({ ...own, notAfterMs, remainingMs, state, endsWith })
    }
  }
  return found
}

/** Lists certificate expiry times, and caches the parsed certificates between calls. */
export class CertificateExpiryTracker {
  /** Parsed certificates by PEM. Holds only the certificates from the last call of list(). */
  #known = new Map<string, readonly ReadCertificate[]>()

  /**
   * Returns the expiry of all certificates, soonest first. A cross-signed root is meant to expire and needs no action.
   *
   * @throws X509_NOT_PEM or X509_BAD_CERTIFICATE for input that is not a certificate
   */
  list({ roots, leafs = [], tls = [], wan, serverCa }: CertificateExpirySources, nowMs: number): CertificateExpiry[] {
    const seen = new Map<string, readonly ReadCertificate[]>()
    const found: CertificateExpiry[] = []
    const cached = (key: string, parse: () => readonly ReadCertificate[]) => {
      const certificates = seen.get(key) ?? this.#known.get(key) ?? parse()
      seen.set(key, certificates)
      return certificates
    }
    const first = (pem: string, source: string) =>
      cached(pem, () => certificatesFromPem(pem, source).slice(0, 1).map(read))[0]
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
      ['wan', wan],
      ['server CA', serverCa],
    ] as const) {
      const own = pem === undefined ? undefined : first(pem, kind)
      if (own) found.push(expiryOf(kind, own, nowMs, true))
    }
    const cas = found.filter(({ kind, active }) => active && kind !== 'leaf')
    const all = found.map((each) => {
      const ca = cas.find(({ kind, notAfterMs }) => ISSUERS[each.kind]?.includes(kind) && notAfterMs <= each.notAfterMs)
      return ca ? { ...each, endsWith: ca.keyId } : each
    })
    const configured = tls.flatMap((each) =>
      expiriesOfPath(
        each,
        cached(`${each.certPem}\0${each.caPem}`, () => readPath(each)),
        nowMs,
      ),
    )
    for (const [one] of Map.groupBy(configured, ({ keyId, serial }) => `${keyId} ${serial}`).values())
      if (one) all.push(one)
    this.#known = seen
    return all.sort((a, b) => a.notAfterMs - b.notAfterMs)
  }
}
