/**
 * Checks the constraints that a CA certificate imposes on its chain. Node.js checks these constraints only during a TLS
 * handshake.
 *
 * Source: RFC 5280 §4.2.1.9, §4.2.1.10, §4.2.1.12, §6.1.
 */
import type { X509Certificate } from 'node:crypto'
import { DER_TAG, type DerItem, derOid, parseDerItems } from './der.ts'
import { OID } from './x509-build.ts'
import { parseCertificateExtensions, summarizeCertificate } from './x509-read.ts'

/** Extensions that TLS libraries recognize. TLS libraries reject a chain that contains any other critical extension. */
const KNOWN_EXTENSIONS = [
  OID.keyUsage,
  OID.subjectAltName,
  OID.basicConstraints,
  OID.nameConstraints,
  OID.extendedKeyUsage,
  // CRL distribution points, certificate policies, policy mappings, policy constraints, inhibit anyPolicy.
  ...['2.5.29.31', '2.5.29.32', '2.5.29.33', '2.5.29.36', '2.5.29.54'],
].map(derOid)

const PERMITTED_TAG = 0xa0
const EXCLUDED_TAG = 0xa1
const DNS_TAG = 0x82
const URI_TAG = 0x86

/** Returns the items of an extension whose value is a SEQUENCE, or undefined if the extension is absent. */
function itemsOf(certificate: X509Certificate, oid: string): DerItem[] | undefined {
  const found = parseCertificateExtensions(certificate.raw).find((each) => each.oid.equals(derOid(oid)))
  return found && parseDerItems(parseDerItems(found.value)[0]?.content ?? Buffer.alloc(0))
}

/** Returns how many intermediates may follow a CA certificate. @throws X509_BAD_DER */
export function readPathLenConstraint(certificate: X509Certificate): number {
  const limit = itemsOf(certificate, OID.basicConstraints)?.find(({ tag }) => tag === DER_TAG.integer)
  return limit ? limit.content.reduce((sum, byte) => sum * 256 + byte, 0) : Number.POSITIVE_INFINITY
}

/** Returns a CA certificate's name constraints for one type of name. */
function constraintsOf(ca: X509Certificate, nameTag: number) {
  const subtrees = itemsOf(ca, OID.nameConstraints) ?? []
  const hostsIn = (listTag: number) =>
    subtrees
      .filter(({ tag }) => tag === listTag)
      .flatMap(({ content }) => parseDerItems(content))
      .flatMap(({ content }) => parseDerItems(content).slice(0, 1))
      .filter(({ tag }) => tag === nameTag)
      .map(({ content }) => content.toString('latin1').toLowerCase())
  return { permitted: hostsIn(PERMITTED_TAG), excluded: hostsIn(EXCLUDED_TAG) }
}

/** Returns a test for whether a CA's name constraints permit a lower-case DNS name, and all that a wildcard matches. */
export function dnsNamePredicate(ca: X509Certificate): (name: string) => boolean {
  const { permitted, excluded } = constraintsOf(ca, DNS_TAG)
  return (name) => {
    const contains = (tree: string) =>
      tree === '' || tree === name || name.endsWith(tree.startsWith('.') ? tree : `.${tree}`)
    const overlaps = (tree: string) => contains(tree) || tree.replace(/^[^.]+/, '*') === name
    return !excluded.some(overlaps) && (permitted.length === 0 || permitted.some(contains))
  }
}

/** Returns the first URI that violates the name constraints of a CA certificate. */
function forbiddenUri(ca: X509Certificate, uris: readonly string[]): string | undefined {
  const { permitted, excluded } = constraintsOf(ca, URI_TAG)
  return uris.find((uri) => {
    const host = URL.parse(uri)?.hostname.toLowerCase() ?? ''
    const matches = (constraint: string) =>
      constraint.startsWith('.') ? host.endsWith(constraint) : host === constraint
    return excluded.some(matches) || (permitted.length > 0 && !permitted.some(matches))
  })
}

/**
 * Returns the reason why an mTLS peer would reject a chain under this root, or undefined if the chain is valid. Dates
 * are not checked.
 *
 * @param chain - the leaf first, then the intermediates, without the root
 * @throws X509_BAD_DER
 */
export function findCertChainProblem(chain: readonly X509Certificate[], root: X509Certificate): string | undefined {
  const isSigned = chain.every((certificate, at) => {
    const issuer = chain[at + 1] ?? root
    return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
  })
  if (!isSigned) return 'certificates that it signs do not verify'
  const isUnknown = (oid: Buffer) => !KNOWN_EXTENSIONS.some((known) => known.equals(oid))
  if (parseCertificateExtensions(root.raw).some(({ oid, critical }) => critical && isUnknown(oid))) {
    return 'it has a critical extension that TLS libraries do not support'
  }
  const limit = readPathLenConstraint(root)
  if (limit < chain.length - 1) return `its path length constraint (pathlen:${limit}) allows no intermediate CA`
  const purposes = itemsOf(root, OID.extendedKeyUsage)
  const isAllowed = (purpose: string) => purposes?.some(({ whole }) => whole.equals(derOid(purpose))) ?? true
  if (![OID.serverAuth, OID.clientAuth].every(isAllowed)) {
    return 'its extended key usage does not include both serverAuth and clientAuth'
  }
  const uri = forbiddenUri(
    root,
    chain.flatMap((certificate) => summarizeCertificate(certificate).uris),
  )
  return uri === undefined ? undefined : `its name constraints do not permit "${uri}"`
}
