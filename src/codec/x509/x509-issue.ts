/**
 * Issues mesh certificates: CA certificates (roots, intermediates, cross-signed roots) and leaf certificates. Fields,
 * order and critical flags match Consul's, so that certificates from both work in one federation.
 *
 * SANs are URIs, plus DNS names and IP addresses for agents. Key identifiers are the SHA-256 of the whole public key,
 * whereas the TLS tools hash only the key bits. ca/ decides who gets a certificate and for how long.
 *
 * Source: RFC 5280 §4, SPIFFE X.509-SVID §4; docs/protocol/federation.md §9.
 */
import { createHash, type KeyObject, X509Certificate } from 'node:crypto'
import { DER_TAG, derBitString, derBoolean, derInteger, derOid, derSequence } from './der.ts'
import {
  authorityKeyIdExtension,
  type CertificateBody,
  encodeDistinguishedName,
  encodeExtension,
  encodePublicKey,
  encodeSubjectAltNames,
  OID,
  type SignatureDigest,
  type SubjectAltNames,
  signCertificate,
  subjectKeyIdExtension,
} from './x509-build.ts'
import { x509Error } from './x509-errors.ts'
import { certificatesFromPem, parseRawSubjectAndKeyIds, privateKeyFromPem } from './x509-read.ts'

/**
 * The key usage of a CA: digitalSignature, keyCertSign and cRLSign (RFC 5280 §4.2.1.3; bit 0 is the most significant
 * bit).
 */
const CA_KEY_USAGE = derBitString(Buffer.from([0b1000_0110]), 1)
/** The key usage of a leaf certificate: digitalSignature, keyEncipherment, dataEncipherment, keyAgreement. */
const LEAF_KEY_USAGE = derBitString(Buffer.from([0b1011_1000]), 3)

/** The contents of a mesh certificate to issue. */
export interface MeshCertificateTemplate extends SubjectAltNames {
  readonly serial: bigint
  /** A Name in DER: `EMPTY_DISTINGUISHED_NAME`, `encodeDistinguishedName()`, or the exact subject bytes of another certificate. */
  readonly subject: Buffer
  readonly publicKey: KeyObject
  /** The subject key identifier to use. Set it to match an existing certificate for the same key. */
  readonly keyId?: Buffer | undefined
  readonly notBeforeMs: number
  readonly notAfterMs: number
  /** `authority` marks a CA certificate. A CA with `maxPathLength` 0 can sign only leaf certificates. */
  readonly use: { readonly authority: true; readonly maxPathLength?: number } | { readonly authority: false }
  readonly uris: readonly string[]
  /** Whether the SAN extension is marked critical. It must be critical if the subject is empty. */
  readonly urisCritical: boolean
}

/** The issuer's subject and key identifier, which are copied into the certificates that it signs. */
export interface IssuerSubjectAndKeyId {
  readonly subject: Buffer
  readonly keyId: Buffer
}

/** A CA certificate with its private key, parsed once and reused for signing. */
export interface CertificateSigner extends IssuerSubjectAndKeyId {
  /** The CA's private key, which is a secret. Printing a KeyObject shows no key material. */
  readonly key: KeyObject
  readonly certPem: string
  readonly notAfterMs: number
}

/** The key identifier of mesh certificates: SHA-256 of the whole public key (SubjectPublicKeyInfo). */
export function computeMeshKeyIdentifier(publicKey: KeyObject): Buffer {
  return createHash('sha256').update(encodePublicKey(publicKey)).digest()
}

/** Encodes a subject with a common name, as used by mesh roots. @throws X509_BAD_ARGUMENT */
export function encodeMeshSubject(commonName: string): Buffer {
  if (!/^[A-Za-z0-9 '()+,\-./:=?]+$/.test(commonName)) {
    const reason = 'it contains characters that a PrintableString does not allow'
    throw x509Error('X509_BAD_ARGUMENT', { argument: 'common name', value: commonName, reason })
  }
  return encodeDistinguishedName(commonName, DER_TAG.printableString)
}

/** A positive integer as big-endian bytes. */
export function serialNumberToBytes(serial: bigint): Buffer {
  const hex = serial.toString(16)
  return Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex')
}

function basicConstraints(use: MeshCertificateTemplate['use']): Buffer {
  if (!use.authority) return derSequence()
  if (use.maxPathLength === undefined) return derSequence(derBoolean(true))
  return derSequence(derBoolean(true), derInteger(Buffer.from([use.maxPathLength])))
}

/**
 * Builds the to-be-signed contents of a mesh certificate. The result depends only on the arguments.
 *
 * @throws X509_BAD_ARGUMENT for a name that is not valid in a certificate
 */
export function buildMeshCertificateBody(
  certificate: MeshCertificateTemplate,
  issuer: IssuerSubjectAndKeyId,
): CertificateBody {
  const { use, urisCritical, publicKey } = certificate
  const names = encodeSubjectAltNames(certificate)
  return {
    serial: serialNumberToBytes(certificate.serial),
    issuer: issuer.subject,
    subject: certificate.subject,
    notBeforeMs: certificate.notBeforeMs,
    notAfterMs: certificate.notAfterMs,
    publicKey,
    extensions: [
      encodeExtension(OID.keyUsage, true, use.authority ? CA_KEY_USAGE : LEAF_KEY_USAGE),
      ...(use.authority
        ? []
        : [encodeExtension(OID.extendedKeyUsage, false, derSequence(derOid(OID.clientAuth), derOid(OID.serverAuth)))]),
      encodeExtension(OID.basicConstraints, true, basicConstraints(use)),
      subjectKeyIdExtension(certificate.keyId ?? computeMeshKeyIdentifier(publicKey)),
      authorityKeyIdExtension(issuer.keyId),
      ...(names ? [encodeExtension(OID.subjectAltName, urisCritical, names)] : []),
    ],
  }
}

/**
 * Issues a certificate as PEM with a final newline. Like Consul, it signs with SHA-256 regardless of the signer's key.
 */
export function issueMeshCertificate(certificate: MeshCertificateTemplate, signer: CertificateSigner): string {
  return signCertificate(buildMeshCertificateBody(certificate, signer), signer.key, 'sha256')
}

/** Selects the digest for a self-signed root from its key size, as Consul does. */
export function digestForSelfSignedRoot(publicKey: KeyObject): SignatureDigest {
  const curve = publicKey.asymmetricKeyDetails?.namedCurve
  return curve === 'secp384r1' ? 'sha384' : curve === 'secp521r1' ? 'sha512' : 'sha256'
}

/** Issues a self-signed certificate as PEM. */
export function issueSelfSignedCertificate(certificate: MeshCertificateTemplate, key: KeyObject): string {
  const issuer = { subject: certificate.subject, keyId: computeMeshKeyIdentifier(certificate.publicKey) }
  return signCertificate(
    buildMeshCertificateBody(certificate, issuer),
    key,
    digestForSelfSignedRoot(certificate.publicKey),
  )
}

/**
 * Creates a signer from a user-supplied CA certificate and key.
 *
 * @param source - the file or setting name for error messages
 * @throws X509_NOT_PEM, X509_BAD_CERTIFICATE, X509_KEY_ENCRYPTED, X509_BAD_KEY, X509_NOT_A_CA, X509_KEY_MISMATCH
 */
export function signerFromPem(certPem: string, keyPem: string, source: string): CertificateSigner {
  const certificate = certificatesFromPem(certPem, source)[0]
  if (!certificate) throw x509Error('X509_NOT_PEM', { source, label: 'CERTIFICATE' })
  const key = privateKeyFromPem(keyPem, source)
  return createSigner(certificate, key, source)
}

/**
 * Creates a signer from a CA certificate and its key.
 *
 * @throws X509_NOT_A_CA, X509_KEY_MISMATCH
 */
export function createSigner(certificate: X509Certificate | string, key: KeyObject, source: string): CertificateSigner {
  const read = typeof certificate === 'string' ? new X509Certificate(certificate) : certificate
  const subject = (read.subject ?? '').replaceAll('\n', ', ')
  if (!read.ca) throw x509Error('X509_NOT_A_CA', { source, subject })
  if (!read.checkPrivateKey(key)) throw x509Error('X509_KEY_MISMATCH', { source, key: source, subject })
  const names = parseRawSubjectAndKeyIds(read.raw)
  return {
    subject: names.subject,
    keyId: names.subjectKeyId ?? computeMeshKeyIdentifier(read.publicKey),
    key,
    certPem: typeof certificate === 'string' ? certificate : certificate.toString(),
    notAfterMs: read.validToDate.getTime(),
  }
}
