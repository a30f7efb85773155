/**
 * Creates and parses certificate signing requests (CSRs, PKCS #10).
 *
 * A CSR is accepted only after its signature is verified with the key it contains (proof of possession). Verification
 * is not authorization: the code in ca/ decides which SANs the requester may have.
 *
 * Source: RFC 2986, RFC 2985 §5.4.2; docs/protocol/federation.md §9.
 */
import { createPublicKey, type KeyObject, verify } from 'node:crypto'
import { bytesToIp, type HanseError } from '#base'
import { DER_TAG, type DerItem, derBoolean, derInteger, derOid, derSequence, derValue, parseDerItems } from './der.ts'
import {
  EMPTY_DISTINGUISHED_NAME,
  encodeExtension,
  encodeSubjectAltNames,
  OID,
  SAN_TAG,
  SIGNATURE_OID,
  type SignatureDigest,
  type SubjectAltNames,
  signAndEncodePem,
} from './x509-build.ts'
import { x509Error } from './x509-errors.ts'
import { cryptoErrorMessage } from './x509-read.ts'

/** Maximum length of a PEM CSR. A CSR with an 8192-bit RSA key has 3,000 characters. */
export const MAX_CSR_CHARACTERS = 16_384
export const MAX_CSR_SANS = 64
const MIN_RSA_BITS = 2048
/** Maximum RSA key size in a CSR. Verifying a signature from a larger key is too expensive for one request. */
const MAX_RSA_BITS = 8192
const MAX_RSA_EXPONENT = 0xffff_ffffn
const CURVES = ['secp224r1', 'prime256v1', 'secp384r1', 'secp521r1']

/** The contents of a CSR to create. The subject is always empty, because mesh identities are URIs. */
export interface CertificateRequestOptions extends SubjectAltNames {
  /** The private key, which is a secret. Only the public key is included in the CSR. */
  readonly key: KeyObject
  /** Request a CA certificate. */
  readonly authority?: boolean
}

/** The contents of a CSR whose signature has been verified. */
export interface CertificateRequest {
  readonly subject: Buffer
  readonly publicKey: KeyObject
  readonly uris: readonly string[]
  readonly dnsNames: readonly string[]
  readonly ipAddresses: readonly string[]
  /** Number of SANs of other types (email, directory, …), which are never granted. */
  readonly otherNames: number
  readonly authority: boolean
}

/**
 * Creates a CSR as PEM with a final newline.
 *
 * @throws X509_BAD_ARGUMENT for a name that is not valid in a certificate
 */
export function createCertificateRequest({ key, authority = false, ...wanted }: CertificateRequestOptions): string {
  const names = encodeSubjectAltNames(wanted)
  const extensions = [
    ...(authority ? [encodeExtension(OID.basicConstraints, true, derSequence(derBoolean(true)))] : []),
    ...(names ? [encodeExtension(OID.subjectAltName, true, names)] : []),
  ]
  const attribute = derSequence(derOid(OID.extensionRequest), derValue(DER_TAG.set, derSequence(...extensions)))
  const content = derSequence(
    derInteger(Buffer.from([0])),
    EMPTY_DISTINGUISHED_NAME,
    createPublicKey(key).export({ type: 'spki', format: 'der' }),
    derValue(0xa0, attribute),
  )
  return signAndEncodePem('CERTIFICATE REQUEST', content, key, 'sha256')
}

/**
 * Returns the contents that a CSR with these options would have. A CA in the process that holds the private key needs
 * no proof of possession, which costs more than the certificate.
 */
export function localCertificateRequest(options: CertificateRequestOptions): CertificateRequest {
  const { key, uris = [], dnsNames = [], ipAddresses = [], authority = false } = options
  const publicKey = createPublicKey(key)
  return { subject: EMPTY_DISTINGUISHED_NAME, publicKey, uris, dnsNames, ipAddresses, otherNames: 0, authority }
}

function invalidCsr(reason: string): HanseError {
  return x509Error('X509_BAD_REQUEST', { reason })
}

function requestDer(text: string): Buffer {
  if (text.length > MAX_CSR_CHARACTERS) throw invalidCsr(`it is longer than ${MAX_CSR_CHARACTERS} characters`)
  const match = /-----BEGIN (CERTIFICATE REQUEST|NEW CERTIFICATE REQUEST)-----([A-Za-z0-9+/=\s]+)-----END \1-----/.exec(
    text,
  )
  if (!match?.[2]) throw x509Error('X509_NO_PEM_DATA', {})
  return Buffer.from(match[2], 'base64')
}

function singleItem(bytes: Buffer, tag: number, what: string): Buffer {
  const items = parseDerItems(bytes)
  const first = items[0]
  if (items.length !== 1 || first?.tag !== tag) throw invalidCsr(`its ${what} is malformed`)
  return first.content
}

function publicKeyOf(spki: Buffer): KeyObject {
  let key: KeyObject
  try {
    key = createPublicKey({ key: spki, format: 'der', type: 'spki' })
  } catch (error) {
    throw invalidCsr(`its public key cannot be read: ${cryptoErrorMessage(error)}`)
  }
  const { namedCurve = '', modulusLength = 0, publicExponent = 0n } = key.asymmetricKeyDetails ?? {}
  if (key.asymmetricKeyType === 'ec' && CURVES.includes(namedCurve)) return key
  if (key.asymmetricKeyType !== 'rsa') throw invalidCsr('its key is neither RSA nor EC on a NIST curve')
  if (modulusLength < MIN_RSA_BITS || modulusLength > MAX_RSA_BITS || publicExponent > MAX_RSA_EXPONENT) {
    throw invalidCsr(`its RSA key is not between ${MIN_RSA_BITS} and ${MAX_RSA_BITS} bits`)
  }
  return key
}

function digestOf(algorithm: Buffer, key: KeyObject): SignatureDigest {
  const oid = parseDerItems(algorithm)[0]?.whole
  const table = SIGNATURE_OID[key.asymmetricKeyType === 'rsa' ? 'rsa' : 'ec']
  for (const digest of ['sha256', 'sha384', 'sha512'] as const) if (oid?.equals(derOid(table[digest]))) return digest
  throw invalidCsr('its signature algorithm does not match its key or is not supported')
}

function checkSignature(content: DerItem, algorithm: DerItem, signature: DerItem, key: KeyObject): void {
  const digest = digestOf(algorithm.content, key)
  let holds = false
  try {
    const bytes = signature.content.subarray(1)
    holds = verify(digest, content.whole, { key, dsaEncoding: 'der' }, bytes)
  } catch {
    holds = false
  }
  if (!holds) throw invalidCsr('its signature does not verify with its public key')
}

interface RequestedNames {
  readonly uris: string[]
  readonly dnsNames: string[]
  readonly ipAddresses: string[]
  otherNames: number
  authority: boolean
}

function addNames(wanted: RequestedNames, value: Buffer): void {
  const names = parseDerItems(singleItem(value, DER_TAG.sequence, 'list of names'))
  if (names.length > MAX_CSR_SANS) throw invalidCsr(`it requests more than ${MAX_CSR_SANS} names`)
  for (const { tag, content } of names) {
    const text = content.toString('latin1')
    const printable = /^[\x21-\x7e]+$/.test(text)
    if ((tag === SAN_TAG.uri || tag === SAN_TAG.dns) && !printable)
      throw invalidCsr('it contains a name that is not printable ASCII')
    if (tag === SAN_TAG.uri) wanted.uris.push(text)
    else if (tag === SAN_TAG.dns) wanted.dnsNames.push(text)
    else {
      const ip = tag === SAN_TAG.ip ? bytesToIp(content) : undefined
      if (ip === undefined) wanted.otherNames++
      else wanted.ipAddresses.push(ip)
    }
  }
}

function addExtension(wanted: RequestedNames, item: DerItem): void {
  const parts = parseDerItems(item.content)
  const [oid, value] = [parts[0]?.whole, parts.at(-1)]
  if (item.tag !== DER_TAG.sequence || parts.length < 2 || parts.length > 3 || value?.tag !== DER_TAG.octetString) {
    throw invalidCsr('it contains a malformed extension')
  }
  if (oid?.equals(derOid(OID.subjectAltName))) addNames(wanted, value.content)
  if (oid?.equals(derOid(OID.basicConstraints))) {
    const flag = parseDerItems(singleItem(value.content, DER_TAG.sequence, 'basic constraints'))[0]
    wanted.authority = flag?.tag === DER_TAG.boolean && flag.content[0] === 0xff
  }
}

function requestedNames(attributes: DerItem | undefined): RequestedNames {
  const wanted: RequestedNames = { uris: [], dnsNames: [], ipAddresses: [], otherNames: 0, authority: false }
  if (attributes?.tag !== 0xa0) return wanted
  for (const attribute of parseDerItems(attributes.content)) {
    const [oid, values] = parseDerItems(attribute.content)
    if (!oid?.whole.equals(derOid(OID.extensionRequest)) || !values) continue
    for (const extensions of parseDerItems(values.content)) {
      for (const item of parseDerItems(extensions.content)) addExtension(wanted, item)
    }
  }
  return wanted
}

function parse(der: Buffer): CertificateRequest {
  const [content, algorithm, signature, ...rest] = parseDerItems(singleItem(der, DER_TAG.sequence, 'outer structure'))
  if (!content || !algorithm || signature?.tag !== DER_TAG.bitString || rest.length > 0) {
    throw invalidCsr('its outer structure is malformed')
  }
  const [version, subject, spki, attributes] = parseDerItems(content.content)
  if (version?.whole.equals(derInteger(Buffer.from([0]))) !== true || subject?.tag !== DER_TAG.sequence || !spki) {
    throw invalidCsr('its content is malformed')
  }
  const publicKey = publicKeyOf(spki.whole)
  checkSignature(content, algorithm, signature, publicKey)
  return { subject: subject.whole, publicKey, ...requestedNames(attributes) }
}

/**
 * Parses a CSR and verifies that it was signed with the key it contains (proof of possession).
 *
 * @throws X509_NO_PEM_DATA, X509_BAD_REQUEST
 */
export function parseCertificateRequest(pem: string): CertificateRequest {
  const der = requestDer(pem)
  try {
    return parse(der)
  } catch (error) {
    if (x509Error.is(error, 'X509_BAD_DER')) throw invalidCsr(String(error.facts.reason))
    throw error
  }
}
