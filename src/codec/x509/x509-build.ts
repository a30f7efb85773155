/**
 * Building blocks for certificates and CSRs: names, extensions, key identifiers, signatures and PEM.
 *
 * Pure except for signing. The issuer decides what a certificate contains (x509.ts for TLS identities, x509-issue.ts
 * for the mesh).
 *
 * Source: RFC 5280 §4, RFC 7468.
 */
import { createHash, type KeyObject, sign } from 'node:crypto'
import { ipToBytes } from '#base'
import {
  DER_TAG,
  derBitString,
  derBoolean,
  derInteger,
  derOid,
  derSequence,
  derTime,
  derValue,
  parseDerItems,
} from './der.ts'
import { x509Error } from './x509-errors.ts'

export const OID = {
  commonName: '2.5.4.3',
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  nameConstraints: '2.5.29.30',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
  extensionRequest: '1.2.840.113549.1.9.14',
} as const

/** The hash algorithm of a signature. */
export type SignatureDigest = 'sha256' | 'sha384' | 'sha512'

/** The supported signature algorithms, by key type and digest. */
export const SIGNATURE_OID = {
  ec: { sha256: '1.2.840.10045.4.3.2', sha384: '1.2.840.10045.4.3.3', sha512: '1.2.840.10045.4.3.4' },
  rsa: { sha256: '1.2.840.113549.1.1.11', sha384: '1.2.840.113549.1.1.12', sha512: '1.2.840.113549.1.1.13' },
} as const

/** The DER tags of the subject alternative name (SAN) types (RFC 5280 §4.2.1.6). */
export const SAN_TAG = { dns: 0x82, uri: 0x86, ip: 0x87 } as const

/** An empty Name, the subject of the mesh's leaf and intermediate certificates. */
export const EMPTY_DISTINGUISHED_NAME = derSequence()

/**
 * Encodes an X.509 Name with only a common name. The mesh CA encodes the common name as a PrintableString, whereas the
 * `tls` CLI commands use a UTF8String.
 */
export function encodeDistinguishedName(commonName: string, tag: number = DER_TAG.utf8String): Buffer {
  const pair = derSequence(derOid(OID.commonName), derValue(tag, Buffer.from(commonName)))
  return derSequence(derValue(DER_TAG.set, pair))
}

/** Encodes an extension. A verifier must reject a certificate with a critical extension that it does not recognize. */
export function encodeExtension(oid: string, critical: boolean, value: Buffer): Buffer {
  const wrapped = derValue(DER_TAG.octetString, value)
  return critical ? derSequence(derOid(oid), derBoolean(true), wrapped) : derSequence(derOid(oid), wrapped)
}

/**
 * Validates and encodes a name for use in a certificate.
 *
 * @throws X509_BAD_ARGUMENT
 */
export function encodeAsciiName(argument: string, value: string): Buffer {
  if (!/^[\x21-\x7e]+$/.test(value)) {
    throw x509Error('X509_BAD_ARGUMENT', {
      argument,
      value,
      reason: 'names must consist of printable ASCII characters',
    })
  }
  return Buffer.from(value, 'latin1')
}

/** A certificate's subject alternative names (SANs). */
export interface SubjectAltNames {
  readonly dnsNames?: readonly string[]
  readonly ipAddresses?: readonly string[]
  readonly uris?: readonly string[]
}

/** Encodes the value of a subjectAltName extension. Returns undefined if there are no SANs. */
export function encodeSubjectAltNames(options: SubjectAltNames): Buffer | undefined {
  const names = (options.dnsNames ?? []).map((dns) => derValue(SAN_TAG.dns, encodeAsciiName('DNS name', dns)))
  for (const uri of options.uris ?? []) names.push(derValue(SAN_TAG.uri, encodeAsciiName('URI', uri)))
  for (const ip of options.ipAddresses ?? []) {
    const bytes = ipToBytes(ip)
    if (!bytes)
      throw x509Error('X509_BAD_ARGUMENT', { argument: 'IP address', value: ip, reason: 'not a valid IP address' })
    names.push(derValue(SAN_TAG.ip, bytes))
  }
  return names.length === 0 ? undefined : derSequence(...names)
}

const publicKeys = new WeakMap<KeyObject, Buffer>()

/** Encodes a SubjectPublicKeyInfo. A certificate needs it twice, and OpenSSL takes longer to export than to sign. */
export function encodePublicKey(publicKey: KeyObject): Buffer {
  const der = publicKeys.get(publicKey) ?? publicKey.export({ type: 'spki', format: 'der' })
  publicKeys.set(publicKey, der)
  return der
}

/** SHA-256 of the public key bits, matching the key identifiers of Consul's TLS tools. */
export function computeKeyIdentifier(publicKey: KeyObject): Buffer {
  const spki = parseDerItems(encodePublicKey(publicKey))[0]
  const bits = spki && parseDerItems(spki.content)[1]
  return createHash('sha256')
    .update(bits?.content.subarray(1) ?? Buffer.alloc(0))
    .digest()
}

/** Encodes the Subject Key Identifier extension. */
export function subjectKeyIdExtension(id: Buffer): Buffer {
  return encodeExtension(OID.subjectKeyId, false, derValue(DER_TAG.octetString, id))
}

/** Encodes the Authority Key Identifier extension, which identifies the issuer's key. */
export function authorityKeyIdExtension(id: Buffer): Buffer {
  return encodeExtension(OID.authorityKeyId, false, derSequence(derValue(0x80, id)))
}

/** PEM text with lines of 64 characters and a final newline. */
export function encodePem(label: string, der: Uint8Array): string {
  const lines =
    Buffer.from(der)
      .toString('base64')
      .match(/.{1,64}/g) ?? []
  return `-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`
}

/** The signature AlgorithmIdentifier for a key type and digest. */
export function encodeSignatureAlgorithm(kind: 'ec' | 'rsa', digest: SignatureDigest): Buffer {
  const oid = derOid(SIGNATURE_OID[kind][digest])
  return kind === 'rsa' ? derSequence(oid, Buffer.from([0x05, 0x00])) : derSequence(oid)
}

/** Whether a key is RSA or ECDSA, the only supported types. */
export function keyAlgorithm(key: KeyObject): 'ec' | 'rsa' {
  return key.asymmetricKeyType === 'rsa' ? 'rsa' : 'ec'
}

/**
 * Signs `content` and encodes content, algorithm and signature as PEM: the outer structure of certificates and CSRs.
 */
export function signAndEncodePem(label: string, content: Buffer, signer: KeyObject, digest: SignatureDigest): string {
  const signature = sign(digest, content, keyAlgorithm(signer) === 'rsa' ? signer : { key: signer, dsaEncoding: 'der' })
  const algorithm = encodeSignatureAlgorithm(keyAlgorithm(signer), digest)
  return encodePem(label, derSequence(content, algorithm, derBitString(signature)))
}

/** The contents of a certificate, without the signature. */
export interface CertificateBody {
  /** The serial number, as a positive big-endian integer. */
  readonly serial: Uint8Array
  readonly issuer: Buffer
  readonly subject: Buffer
  readonly notBeforeMs: number
  readonly notAfterMs: number
  readonly publicKey: KeyObject
  readonly extensions: readonly Buffer[]
}

/** Encodes the TBSCertificate, the part of a certificate that is signed. */
export function encodeTbsCertificate(body: CertificateBody, algorithm: Buffer): Buffer {
  return derSequence(
    derValue(0xa0, derInteger(Buffer.from([2]))),
    derInteger(body.serial),
    algorithm,
    body.issuer,
    derSequence(derTime(body.notBeforeMs), derTime(body.notAfterMs)),
    body.subject,
    encodePublicKey(body.publicKey),
    derValue(0xa3, derSequence(...body.extensions)),
  )
}

/** The certificate as PEM, signed by `signer`. */
export function signCertificate(body: CertificateBody, signer: KeyObject, digest: SignatureDigest = 'sha256'): string {
  const content = encodeTbsCertificate(body, encodeSignatureAlgorithm(keyAlgorithm(signer), digest))
  return signAndEncodePem('CERTIFICATE', content, signer, digest)
}
