/**
 * Makes a gateway's Envoy read its certificate files again at intervals.
 *
 * Envoy's own watch notices only a rename: not a symlink that is created again, a file that is overwritten, or a change
 * on a network file system. But Envoy reads the files whenever their secret changes, so the stream alternates between
 * two spellings of the paths. That replaces the TLS context, and closes no connection.
 *
 * Envoy forgets a changed secret before it reads the files. If they are unusable, running TLS contexts keep their
 * certificate, but new ones get none.
 */
import { basename, dirname } from 'node:path'
import type { ProxyConfig } from '#mesh'
import { RESOURCE_KINDS, type Secret } from '../resources/kinds.ts'
import { withoutKubeletLink } from '../resources/tls/certificate-files.ts'
import type { ResourceEncoder } from './encoder.ts'
import { LayeredTable } from './resource-table.ts'
import type { EncodedResources, Nack } from './types.ts'
import { extractMessageBytes } from './wire.ts'

export const REREAD_INTERVAL_MS = 30_000

/** The operating system replaces these by a rename. They are slow to parse, and often keep expired CAs. */
const SYSTEM_BUNDLE =
  /^\/etc\/(?:ssl|pki)\/(?:.+\/)?(?:ca-certificates\.crt|ca-bundle\.crt|tls-ca-bundle\.pem|cert\.pem)$/

/** Returns the paths of a gateway's certificates and CAs as they are configured, which a secret may spell differently. */
export function configuredCertificatePaths(config: ProxyConfig): readonly string[] {
  if (config.Kind === 'terminating-gateway')
    return config.Services.flatMap(({ CAFile, CertFile }) => [CAFile, CertFile])
  return 'Certificates' in config ? config.Certificates.flatMap((each) => (each.AreFiles ? each.Certificate : [])) : []
}

const pathOf = ({ tls_certificate, validation_context }: Secret): string =>
  (tls_certificate?.certificate_chain ?? validation_context?.trusted_ca)?.filename ?? ''

/** The spelling differs from that of the secret's substitute too (certificate-files.ts). */
function respelled(secret: Secret): Secret {
  const path = pathOf(secret)
  const file = { filename: `${dirname(path)}/././${basename(path)}` }
  return secret.tls_certificate
    ? { ...secret, tls_certificate: { ...secret.tls_certificate, certificate_chain: file } }
    : { ...secret, validation_context: { ...secret.validation_context, trusted_ca: file } }
}

/** The file-based secrets of one stream. */
export class FileRereads {
  #secrets: readonly Secret[] = []
  #respelled: ReadonlySet<string> = new Set()

  /** The names of the secrets whose files users maintain. */
  get names(): readonly string[] {
    return this.#secrets.map(({ name = '' }) => name)
  }

  /** Returns the desired resources with the current spellings. */
  apply(desired: EncodedResources, encoder: ResourceEncoder): EncodedResources {
    this.#secrets = [...desired.secrets.values()]
      .filter(({ readsFiles }) => readsFiles)
      .map(({ bytes }): Secret => encoder.messages.decoded(RESOURCE_KINDS.secrets.message, extractMessageBytes(bytes)))
      .filter((secret) => !SYSTEM_BUNDLE.test(pathOf(secret)))
    const changed = this.#secrets.filter(({ name = '' }) => this.#respelled.has(name)).map(respelled)
    if (changed.length === 0) return desired
    const encoded = encoder.encodeKind('secrets', changed, undefined, () => undefined)
    return { ...desired, secrets: new LayeredTable(desired.secrets, encoded) }
  }

  /**
   * Switches the spellings. A rejected secret keeps its own: the stream retries it anyway, and the other spelling is the
   * version that Envoy has accepted, which would clear the NACK without a read.
   */
  next(nacks: readonly Nack[], configuredPaths: readonly string[]): void {
    // The kubelet always renames, so a listener with its files can keep its TLS sessions.
    const mounted = new Set(configuredPaths.filter((path) => withoutKubeletLink(path) !== path).map(withoutKubeletLink))
    const rejected = new Set(nacks.flatMap(({ kind, names }) => (kind === 'secrets' ? names : [])))
    const polled = this.#secrets
      .filter((secret) => !mounted.has(withoutKubeletLink(pathOf(secret))))
      .map(({ name = '' }) => name)
    this.#respelled = new Set(polled.filter((name) => this.#respelled.has(name) === rejected.has(name)))
  }
}
