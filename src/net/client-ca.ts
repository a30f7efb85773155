/**
 * Determines which CA signed a client certificate, on a port that trusts both the servers' CA and the mesh CA.
 *
 * Node.js verifies the certificate but does not report which root the certificate chains to, so this module examines
 * the issuer name instead. Mesh certificates are signed by a mesh root, by an intermediate with an empty subject, or by
 * an intermediate that the primary has named `<datacenter>.<generation>`. Every other CA has a non-empty subject
 * (RFC 5280 §4.1.2.6), which must appear as the issuer of the certificates that it signs. An empty issuer therefore
 * always means the mesh CA.
 */
import { certificatesFromPem } from '#codec'

/**
 * Subject names of the mesh root CAs and of the server TLS CAs, used to determine which CA issued a client certificate.
 */
export interface CaSubjectNames {
  readonly mesh: ReadonlySet<string>
  readonly servers: ReadonlySet<string>
}

/**
 * Matches the `.<generation>` part of a mesh intermediate CA's subject. The pattern is deliberately not anchored. TLS
 * ignores case and extra whitespace in names, so an intermediate CA could evade an exact match by varying the issuer
 * name in the certificates that it signs.
 */
const GENERATION = /\.\d{10}/

const certificatesIn = (pem: string) => (pem.trim() === '' ? [] : certificatesFromPem(pem, 'CA'))

/**
 * Extracts the subject names of the mesh root CAs and of the server TLS CAs.
 *
 * @param serversCaPem - the servers' CA; a root that appears in both PEM texts counts as the servers' CA
 */
export function extractCaSubjectNames(meshCaPem: string, serversCaPem: string): CaSubjectNames {
  const servers = certificatesIn(serversCaPem).map(({ subject }) => subject)
  const mesh = certificatesIn(meshCaPem).map(({ subject }) => subject)
  return { mesh: new Set(mesh), servers: new Set(servers) }
}

/** Whether a TLS-verified certificate with this issuer was signed by the mesh CA. */
export function isSignedByMeshCa(issuer: string | undefined, roots: CaSubjectNames): boolean {
  return !issuer || (!roots.servers.has(issuer) && (roots.mesh.has(issuer) || GENERATION.test(issuer)))
}
