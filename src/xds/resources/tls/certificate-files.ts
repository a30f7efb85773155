/**
 * Makes Envoy load a gateway's certificate files even if they were missing when Envoy first received the secret.
 *
 * Envoy rejects such a secret but remembers its hash, so it ACKs the same secret later without reading the files. The
 * stream therefore alternates between the secret and a substitute that spells the same paths differently.
 */
import { basename, dirname } from 'node:path'
import type { Secret } from '../kinds.ts'
import { isVersionAtLeast, type RenderContext } from '../render-context.ts'

/**
 * The oldest Envoy version known to survive missing files in a `watched_directory`. Envoy 1.36 starts the watch before
 * it reads the files, but sets the callback only afterwards. If the read fails, the next change in the directory
 * crashes Envoy.
 */
const MIN_WATCHED_DIRECTORY_VERSION = [1, 40]

/** Whether Envoy reads a secret from files. */
export const isFileBackedSecret = ({ tls_certificate, validation_context }: Secret): boolean =>
  Boolean(tls_certificate?.private_key?.filename || validation_context?.trusted_ca?.filename)

/** Returns the builders of a secret's file references and directory watch for one Envoy. */
export function secretFileFields({ envoy: { version }, isFallback }: Pick<RenderContext, 'envoy' | 'isFallback'>) {
  // Without `watched_directory`, Envoy watches each file's parent directory, but only after reading the files.
  const isWatchSafe = version === '' || isVersionAtLeast(version, MIN_WATCHED_DIRECTORY_VERSION)
  return {
    watch: (path: string) => (isWatchSafe ? { watched_directory: { path } } : {}),
    file(configured: string) {
      // Without `..data`, the parent directory is the volume root. The kubelet updates a volume by replacing the
      // `..data` symlink, and never changes the directory that the symlink points to.
      const path = isWatchSafe ? configured : configured.replace(/\/\.\.data(\/[^/]+)$/, '$1')
      return { filename: isFallback ? `${dirname(path)}/./${basename(path)}` : path }
    },
  }
}
