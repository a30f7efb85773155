/**
 * Parses user-supplied PEM certificates and keys, and summarizes certificates for display and validation.
 *
 * Node's X509Certificate does the parsing. DER is read directly only for values that X509Certificate does not expose:
 * the raw subject and the key identifier, which a signer must copy byte for byte.
 *
 * Source: RFC 7468 (PEM), RFC 5280 §4.1.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { errorMessageOf } from '#base'
import { DER_TAG, type DerItem, derOid, parseDerItems } from './der.ts'
import { x509Error } from './x509-errors.ts'

/** Maximum certificates per file. A bundle of system roots has about 150. */
export const MAX_PEM_CERTIFICATES = 512
const SUBJECT_KEY_ID_OID = derOid('2.5.29.14')
const AUTHORITY_KEY_ID_OID = derOid('2.5.29.35')

/** Returns the last part of a crypto error message, dropping the library and routine names before it. */
export function cryptoErrorMessage(error: unknown): string {
  return errorMessageOf(error).split(':').at(-1)?.trim() ?? 'unreadable'
}

/** Returns all PEM blocks with this label, in order, each with a final newline. */
export function splitPem(text: string, label = 'CERTIFICATE'): string[] {
  const blocks: string[] = []
  const begin = `-----BEGIN ${label}-----`
  const end = `-----END ${label}-----`
  for (let at = text.indexOf(begin); at >= 0; at = text.indexOf(begin, at + 1)) {
    const stop = text.indexOf(end, at)
    if (stop < 0) break
    blocks.push(`${text.slice(at, stop + end.length)}\n`)
    at = stop
  }
  return blocks
}

/**
 * Parses the certificates in a PEM text. There must be at least one.
 *
 * @param source - the file or setting name for error messages
 * @throws X509_NOT_PEM, X509_BAD_CERTIFICATE
 */
export function certificatesFromPem(text: string, source: string): X509Certificate[] {
  const blocks = splitPem(text)
  if (blocks.length === 0) throw x509Error('X509_NOT_PEM', { source, label: 'CERTIFICATE' })
  if (blocks.length > MAX_PEM_CERTIFICATES) {
    throw x509Error('X509_BAD_CERTIFICATE', { source, reason: `more than ${MAX_PEM_CERTIFICATES} certificates` })
  }
  return blocks.map((block) => readCertificate(block, source))
}

function readCertificate(block: string, source: string): X509Certificate {
  let certificate: X509Certificate
  try {
    certificate = new X509Certificate(block)
  } catch (error) {
    throw x509Error('X509_BAD_CERTIFICATE', { source, reason: cryptoErrorMessage(error) })
  }
  // Validate the dates here, because OpenSSL accepts any bytes as a timestamp and all later checks rely on valid dates.
  const { notBeforeMs, notAfterMs } = summarizeCertificate(certificate)
  if (Number.isNaN(notBeforeMs) || Number.isNaN(notAfterMs)) {
    throw x509Error('X509_BAD_CERTIFICATE', { source, reason: 'invalid validity dates' })
  }
  return certificate
}

/**
 * Parses the private key in a PEM text.
 *
 * @param source - the file or setting name for error messages
 * @throws X509_NOT_PEM, X509_KEY_ENCRYPTED, X509_BAD_KEY
 */
export function privateKeyFromPem(text: string, source: string): KeyObject {
  if (!/-----BEGIN (?:[A-Z]+ )?PRIVATE KEY-----/.test(text)) {
    throw x509Error('X509_NOT_PEM', { source, label: 'PRIVATE KEY' })
  }
  // There is no way to prompt for a passphrase, and the runtime's own error for a missing passphrase is unhelpful.
  if (/-----BEGIN ENCRYPTED PRIVATE KEY-----|^Proc-Type: 4,ENCRYPTED/m.test(text)) {
    throw x509Error('X509_KEY_ENCRYPTED', { source })
  }
  try {
    return createPrivateKey(text)
  } catch (error) {
    throw x509Error('X509_BAD_KEY', { source, reason: cryptoErrorMessage(error) })
  }
}

/** A summary of a certificate, for display, logs and validation. */
export interface CertificateSummary {
  /** For example "CN=server.dc1.consul". Multiple components are joined by ", ". Empty for mesh leaf certificates. */
  readonly subject: string
  readonly issuer: string
  readonly notBeforeMs: number
  readonly notAfterMs: number
  readonly dnsNames: readonly string[]
  readonly ipAddresses: readonly string[]
  readonly uris: readonly string[]
  readonly isCa: boolean
  /** SHA-256 of the whole certificate, "AB:CD:…". */
  readonly fingerprint: string
  readonly serial: string
}

/**
 * Extracts the SANs of one type from the subjectAltName string of Node.js, such as `DNS:a, IP Address:1.2.3.4,
 * URI:"quoted, text"`.
 */
function alternativeNames(text: string, kind: string): string[] {
  const found: string[] = []
  for (const match of text.matchAll(/(?:^|, )([A-Za-z ]+):("(?:[^"\\]|\\.)*"|[^,]*)/g)) {
    if (match[1] !== kind || match[2] === undefined) continue
    found.push(match[2].startsWith('"') ? unquoted(match[2]) : match[2])
  }
  return found
}

function unquoted(text: string): string {
  try {
    return String(JSON.parse(text))
  } catch {
    return text
  }
}

/**
 * Returns the timestamp of `date`, or NaN if the time is invalid. Validity is determined from `text`, because for an
 * invalid time Node.js leaves `date` with an uninitialized value.
 */
function timeOf(text: string, date: Date): number {
  return Number.isNaN(Date.parse(text)) ? Number.NaN : date.getTime()
}

/** Summarizes one certificate. */
export function summarizeCertificate(certificate: X509Certificate): CertificateSummary {
  const names = certificate.subjectAltName ?? ''
  return {
    subject: (certificate.subject ?? '').replaceAll('\n', ', '),
    issuer: (certificate.issuer ?? '').replaceAll('\n', ', '),
    notBeforeMs: timeOf(certificate.validFrom, certificate.validFromDate),
    notAfterMs: timeOf(certificate.validTo, certificate.validToDate),
    dnsNames: alternativeNames(names, 'DNS'),
    ipAddresses: alternativeNames(names, 'IP Address'),
    uris: alternativeNames(names, 'URI'),
    isCa: certificate.ca,
    fingerprint: certificate.fingerprint256,
    serial: certificate.serialNumber,
  }
}

/** The fields that a CA copies from its own certificate into the certificates that it signs. */
export interface RawSubjectAndKeyIds {
  /** The subject's Name including tag and length, as needed for an issuer field. */
  readonly subject: Buffer
  readonly subjectKeyId: Buffer | undefined
  /** Key identifier of the issuer. */
  readonly authorityKeyId: Buffer | undefined
}

function child(item: DerItem | undefined, what: string): DerItem[] {
  if (!item) throw x509Error('X509_BAD_DER', { reason: `it has no ${what}` })
  return parseDerItems(item.content)
}

/**
 * Returns the keyIdentifier of an AuthorityKeyIdentifier. The field is optional, because the issuer can be identified
 * in other ways.
 */
function keyIdIn(value: Buffer): Buffer | undefined {
  return child(parseDerItems(value)[0], 'authority key identifier').find(({ tag }) => tag === 0x80)?.content
}

function contentOf(der: Buffer): DerItem[] {
  return child(child(parseDerItems(der)[0], 'certificate')[0], 'content')
}

/** One extension of a certificate. */
export interface RawCertificateExtension {
  /** The extension's OID in DER, including tag and length. */
  readonly oid: Buffer
  readonly critical: boolean
  readonly value: Buffer
}

/** The extensions of a certificate in DER. @throws X509_BAD_DER */
export function parseCertificateExtensions(der: Buffer): RawCertificateExtension[] {
  const holder = contentOf(der).find((item) => item.tag === 0xa3)
  return (holder ? child(parseDerItems(holder.content)[0], 'extensions') : []).flatMap((extension) => {
    const parts = parseDerItems(extension.content)
    const [oid, value] = [parts[0], parts.at(-1)]
    const critical = parts.some(({ tag, content }) => tag === DER_TAG.boolean && content[0] !== 0)
    return oid && value ? [{ oid: oid.whole, critical, value: value.content }] : []
  })
}

/**
 * Extracts the raw subject and key identifiers from a DER certificate.
 *
 * @throws X509_BAD_DER
 */
export function parseRawSubjectAndKeyIds(der: Buffer): RawSubjectAndKeyIds {
  const content = contentOf(der)
  const first = content[0]?.tag === 0xa0 ? 1 : 0
  const subject = content[first + 4]
  if (!subject) throw x509Error('X509_BAD_DER', { reason: 'it has no subject' })
  let subjectKeyId: Buffer | undefined
  let authorityKeyId: Buffer | undefined
  for (const { oid, value } of parseCertificateExtensions(der)) {
    if (oid.equals(SUBJECT_KEY_ID_OID)) subjectKeyId = parseDerItems(value)[0]?.content
    if (oid.equals(AUTHORITY_KEY_ID_OID)) authorityKeyId = keyIdIn(value)
  }
  return { subject: subject.whole, subjectKeyId, authorityKeyId }
}
