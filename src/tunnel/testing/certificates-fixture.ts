/**
 * Test fixture: a mesh CA with one issuer for each datacenter.
 */
import { generateKeyPairSync } from 'node:crypto'
import { DAY_MS, systemClock, systemRandom } from '#base'
import {
  createCertificateAuthority,
  encodeMeshSubject,
  issueMeshCertificate,
  type PemCertAndKey,
  signerFromPem,
} from '#codec'
import type { ProxyLeafCertificate, TunnelConfig } from '#mesh'

/** Issues a leaf if there is a URI, and a CA otherwise. */
function issue(ca: PemCertAndKey, name: string, uris: readonly string[] = []): PemCertAndKey {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const nowMs = systemClock.wallMs()
  const certPem = issueMeshCertificate(
    {
      ...{ serial: BigInt(1 + systemRandom.int(2 ** 31)), subject: encodeMeshSubject(name), publicKey },
      ...{ notBeforeMs: nowMs - DAY_MS, notAfterMs: nowMs + DAY_MS, dnsNames: [], uris, urisCritical: false },
      use: uris.length === 0 ? { authority: true } : { authority: false },
    },
    signerFromPem(ca.certPem, ca.keyPem, 'the test CA'),
  )
  return { certPem, keyPem: privateKey.export({ type: 'sec1', format: 'pem' }).toString() }
}

export class TestMeshCa {
  /** The fields of a config that make an agent trust all datacenters. */
  readonly trust: Pick<TunnelConfig, 'Roots' | 'IssuerPolicy'>
  readonly #issuers: ReadonlyMap<string, PemCertAndKey>

  constructor(datacenters: readonly string[], { isIntermediate = false } = {}) {
    const top = createCertificateAuthority({ days: 2, domain: 'consul' }, { clock: systemClock, random: systemRandom })
    const root = isIntermediate ? issue(top, 'Example Corp Mesh CA') : top
    this.#issuers = new Map(datacenters.map((name) => [name, issue(root, `${name}.1`)]))
    const Issuers = [...this.#issuers].map(([Datacenter, { certPem }]) => ({
      Datacenter,
      Subject: `CN=${Datacenter}.1`,
      CertPEM: certPem,
    }))
    this.trust = {
      Roots: [root.certPem],
      IssuerPolicy: { Enforced: true, Issuers, RevokedSubjects: [], RevokedDatacenters: [] },
    }
  }

  leaf(datacenter: string, service = 'mesh-gateway', issuedBy = datacenter): ProxyLeafCertificate {
    const issuer = this.#issuers.get(issuedBy)!
    const { certPem, keyPem } = issue(issuer, service, [
      `spiffe://trust.consul/ns/default/dc/${datacenter}/svc/${service}`,
    ])
    return { CertPEM: certPem + issuer.certPem, PrivateKeyPEM: keyPem, ValidBefore: '' }
  }
}
