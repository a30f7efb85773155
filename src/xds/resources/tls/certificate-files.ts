/**
 * Makes Envoy load a gateway's certificate files even if they were missing when Envoy first received the secret.
 *
 * Envoy rejects such a secret but remembers its hash, so it ACKs the same secret later without reading the files. The
 * stream therefore alternates between the secret and a substitute that spells the same paths differently.
 */
import { basename, dirname } from 'node:path'
import type { ProxyResources, Secret } from '../kinds.ts'
import { type EnvoyBuild, isVersionAtLeast } from '../render-context.ts'

/**
 * The oldest Envoy version known to survive missing files in a `watched_directory`. Envoy 1.36 starts the watch before
 * it reads the files, but sets the callback only afterwards. If the read fails, the next change in the directory
 * crashes Envoy.
 */
const MIN_WATCHED_DIRECTORY_VERSION = [1, 40]

/** Whether Envoy reads a secret from files. */
export const isFileBackedSecret = ({ tls_certificate, validation_context }: Secret): boolean =>
  Boolean(tls_certificate?.private_key?.filename || validation_context?.trusted_ca?.filename)

function withPaths(resources: ProxyResources, change: (path: string) => string, keepsWatch: boolean): ProxyResources {
  const changed = <T extends object>(fields: T): T =>
    // The cast is safe: only an optional field is removed, and the other fields keep their types.
    Object.fromEntries(
      Object.entries(fields)
        .filter(([key]) => keepsWatch || key !== 'watched_directory')
        .map(([key, value]) => [key, value?.filename ? { filename: change(value.filename) } : value]),
    ) as T
  const secrets = resources.secrets.map((secret): Secret => {
    if (!isFileBackedSecret(secret)) return secret
    const { tls_certificate: own, validation_context: ca = {} } = secret
    return own ? { ...secret, tls_certificate: changed(own) } : { ...secret, validation_context: changed(ca) }
  })
  return { ...resources, secrets }
}

/**
 * Removes `watched_directory` from secrets for Envoy versions that it can crash. Envoy then watches each file's parent
 * directory instead, but only after reading the files.
 */
export function withSafeFileWatches(resources: ProxyResources, { version }: EnvoyBuild): ProxyResources {
  if (version === '' || isVersionAtLeast(version, MIN_WATCHED_DIRECTORY_VERSION)) return resources
  // Remove `..data` from the path, so that Envoy watches the volume root. The kubelet updates a volume by replacing the
  // `..data` symlink, and never changes the directory that the symlink points to.
  return withPaths(resources, (path) => path.replace(/\/\.\.data(\/[^/]+)$/, '$1'), false)
}

/**
 * Rewrites each file path in the secrets from `dir/file` to `dir/./file`, so that Envoy treats the secrets as new and
 * reads the files again.
 */
export const withAlternateSecretPaths = (resources: ProxyResources): ProxyResources =>
  withPaths(resources, (path) => `${dirname(path)}/./${basename(path)}`, true)
