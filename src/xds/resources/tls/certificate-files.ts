/**
 * Makes Envoy load a gateway's certificate files even if they were missing when Envoy first received the secret.
 *
 * Envoy rejects such a secret but remembers its hash, so it ACKs the same secret later without reading the files. The
 * stream therefore alternates between the secret and a substitute that spells the same paths differently.
 */
import { basename, dirname } from 'node:path'
import type { Secret } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'

/** Whether Envoy reads a secret from files. */
export const isFileBackedSecret = ({ tls_certificate, validation_context }: Secret): boolean =>
  Boolean(tls_certificate?.private_key?.filename || validation_context?.trusted_ca?.filename)

/** Returns the top-level path of a file that is named through the `..data` symlink of a kubelet's volume. */
export const withoutKubeletLink = (path: string): string => path.replace(/\/\.\.data(\/[^/]+)$/, '$1')

/** Returns the builders of a secret's file references and directory watch for one Envoy. */
export function secretFileFields({ envoy, isFallback }: Pick<RenderContext, 'envoy' | 'isFallback'>) {
  // Without `watched_directory`, Envoy watches each file's parent directory, but only after reading the files.
  const isWatchSafe = envoy.watchedDirectory
  return {
    watch: (path: string) => (isWatchSafe ? { watched_directory: { path } } : {}),
    file(configured: string) {
      // Without `..data`, the parent directory is the volume root. The kubelet updates a volume by replacing the
      // `..data` symlink, and never changes the directory that the symlink points to.
      const path = isWatchSafe ? configured : withoutKubeletLink(configured)
      return { filename: isFallback ? `${dirname(path)}/./${basename(path)}` : path }
    },
  }
}
