/**
 * A company's PKI: a root, and intermediate CAs as cert-manager issues them, without a URI SAN.
 */
import { createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import {
  createCertificateAuthority,
  encodeMeshSubject,
  issueMeshCertificate,
  type PemCertAndKey,
  signerFromPem,
} from '#codec'

const DAY_MS = 86_400_000

export class CompanyPki {
  readonly root = createCertificateAuthority({ commonName: 'Example Corp Root' })
  #serial = 0n

  /** Issues a CA for the mesh. `certPem` is a chain that ends with the company's root. */
  meshCa({
    maxPathLength = 1,
    key = newKey(),
    nowMs = Date.now(),
    days = 90,
  } = {}): PemCertAndKey & { key: KeyObject } {
    const certPem = issueMeshCertificate(
      {
        serial: ++this.#serial,
        subject: encodeMeshSubject('Example Corp Mesh CA'),
        publicKey: createPublicKey(key),
        notBeforeMs: nowMs - 60_000,
        notAfterMs: nowMs + days * DAY_MS,
        use: { authority: true, maxPathLength },
        uris: [],
        urisCritical: false,
      },
      signerFromPem(this.root.certPem, this.root.keyPem, 'root'),
    )
    return {
      certPem: certPem + this.root.certPem,
      keyPem: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
      key,
    }
  }
}

function newKey(): KeyObject {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
}
