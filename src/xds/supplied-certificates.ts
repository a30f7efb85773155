/**
 * The certificates that users supply to a gateway, as its Envoy serves them. An inline certificate is known from the
 * config that Envoy has ACKed. A server cannot read a gateway's files, so their expiry comes from Envoy's statistics.
 */
import { X509Certificate } from 'node:crypto'
import { MINUTE_MS } from '#base'
import type { SuppliedCertificate } from '#ca'
import type { ProxyConfig } from '#mesh'
import type { Nack } from './delta/types.ts'

/** Longer than two flush intervals of a minute. */
const REPORT_VALID_MS = 2.5 * MINUTE_MS
const SECRET_PREFIX = 'certificate:'
const CA_FILE_PREFIX = 'authority:'
const INLINE_ENTRY_PREFIX = 'inline-certificate/'

/** The name of the SDS secret with one of an ingress or API gateway's certificates. */
export const certificateSecretName = (certificate: string) => SECRET_PREFIX + certificate

/** The expiry of the certificate in each SDS secret, as Envoy has reported it. */
export interface CertificateReport {
  readonly atMs: number
  readonly notAfterMs: ReadonlyMap<string, number>
}

type Facts = Omit<SuppliedCertificate, 'gateway' | 'name'>

const parsed = new WeakMap<object, Facts>()

function readInline(certificate: { readonly Certificate: string }): Facts {
  let facts = parsed.get(certificate)
  if (facts) return facts
  try {
    const { validFromDate, validToDate } = new X509Certificate(certificate.Certificate)
    facts = { notBeforeMs: validFromDate.getTime(), notAfterMs: validToDate.getTime() }
  } catch {
    facts = { unknownReason: 'the server cannot parse it' }
  }
  parsed.set(certificate, facts)
  return facts
}

/** What a server has observed of one Envoy. */
export interface GatewayObservations {
  /** The last config whose secrets Envoy has ACKed or NACKed. */
  readonly trusted?: ProxyConfig | undefined
  readonly refusals: readonly Nack[]
  /** The names of the file-based secrets. */
  readonly fileSecrets: readonly string[]
  readonly certificateReport?: CertificateReport | undefined
}

export function listSuppliedCertificates(envoy: GatewayObservations, nowMs: number): readonly SuppliedCertificate[] {
  const { trusted: config, fileSecrets, certificateReport: report } = envoy
  if (!config || config.Kind === 'connect-proxy' || config.Kind === 'mesh-gateway') return []
  // Envoy may update the statistic before it rejects a certificate, and go on serving the previous one.
  const rejected = new Set(envoy.refusals.flatMap(({ kind, names }) => (kind === 'secrets' ? names : [])))
  const describe = (secret: string, facts: Facts, isAdvisory: boolean): SuppliedCertificate => ({
    isAdvisory,
    gateway: config.Service,
    name: secret.startsWith(SECRET_PREFIX) ? secret.slice(SECRET_PREFIX.length) : secret,
    ...(rejected.has(secret) ? { unknownReason: 'Envoy has rejected it, and may serve an earlier one' } : facts),
  })
  const readFile = (secret: string): Facts => {
    const notAfterMs = report && nowMs - report.atMs < REPORT_VALID_MS ? report.notAfterMs.get(secret) : undefined
    return notAfterMs
      ? { notAfterMs }
      : { unknownReason: "it is in a file, and Envoy's traffic reports do not have it" }
  }
  const inline = 'Certificates' in config ? config.Certificates.filter(({ AreFiles }) => !AreFiles) : []
  return [
    // The release's own Secrets are mounted, so any other Secret may be a tenant's, who must not fail the status.
    ...inline.map((each) =>
      describe(certificateSecretName(each.Name), readInline(each), !each.Name.startsWith(INLINE_ENTRY_PREFIX)),
    ),
    // The CA that expires in a bundle may be unused.
    ...fileSecrets.map((secret) => describe(secret, readFile(secret), secret.startsWith(CA_FILE_PREFIX))),
  ]
}
