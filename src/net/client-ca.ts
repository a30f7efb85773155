/**
 * Determines which CA signed a client certificate, on a port that trusts both the servers' CA and the mesh CA.
 *
 * Node.js verifies the certificate but does not report which root the certificate chains to, so this module examines
 * the issuer name instead. Mesh certificates are signed by a mesh root or by an intermediate with an empty subject.
 * Every other CA has a non-empty subject (RFC 5280 §4.1.2.6), which must appear as the issuer of the certificates that
 * it signs. An empty issuer therefore always means the mesh CA.
 */
import { certificatesFromPem } from '#codec'

/** The subject names of the mesh's root certificates, which distinguish mesh certificates from server certificates. */
export type MeshRoots = ReadonlySet<string>

const certificatesIn = (pem: string) => (pem.trim() === '' ? [] : certificatesFromPem(pem, 'CA'))

/**
 * Extracts the subject names of the mesh roots.
 *
 * @param serversCaPem - the servers' CA; a root that appears in both PEM texts counts as the servers' CA
 */
export function meshRootsIn(meshCaPem: string, serversCaPem: string): MeshRoots {
  const servers = certificatesIn(serversCaPem).map(({ subject }) => subject)
  const mesh = certificatesIn(meshCaPem).map(({ subject }) => subject)
  return new Set(mesh.filter((name) => !servers.includes(name)))
}

/** Whether a TLS-verified certificate with this issuer was signed by the mesh CA. */
export function isSignedByMeshCa(issuer: string | undefined, roots: MeshRoots): boolean {
  return !issuer || roots.has(issuer)
}
