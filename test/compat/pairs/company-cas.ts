/**
 * A primary's server CA and mesh CA as intermediates of a company's root, as in docs/reference/own-pki.md.
 */
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createCertificateAuthority } from '#codec'
import { intermediateOf, mountPair } from '../../support/company-pki.ts'
import type { Settings } from '../../support/etcd-datacenter.ts'

const USES = ['server', 'mesh'] as const
type Use = (typeof USES)[number]

export class CompanyCas {
  readonly #root = createCertificateAuthority({ commonName: 'Example Corp Root' })
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
    this.renew()
  }

  /** Replaces the files as cert-manager does: with the same subjects, and new keys. */
  renew(): void {
    for (const use of USES)
      mountPair(join(this.#directory, use), intermediateOf(this.#root, `Hanse ${use} CA`, { days: 365 }))
  }

  files(use: Use) {
    return { cert_file: join(this.#directory, use, 'tls.crt'), key_file: join(this.#directory, use, 'tls.key') }
  }

  certificate(use: Use): X509Certificate {
    return new X509Certificate(readFileSync(this.files(use).cert_file))
  }

  get settings(): Settings {
    const { cert_file: ca_cert_file, key_file: ca_key_file } = this.files('mesh')
    return {
      connect: { enabled: true, enable_mesh_gateway_wan_federation: true, ca_cert_file, ca_key_file },
      federation: { server_ca: this.files('server') },
    }
  }
}
