/**
 * Makes Envoy load a gateway's certificate files even if they were missing when Envoy first received the secret.
 *
 * Envoy rejects such a secret but remembers its hash, so it ACKs the same secret later without reading the files. The
 * stream therefore alternates between the secret and a substitute that spells the same paths differently.
 */
import { basename, dirname } from 'node:path'
import type { ProxyResources, Secret } from './kinds.ts'
import { type EnvoyBuild, isVersionAtLeast } from './render-context.ts'

/**
 * Envoy 1.36 starts to watch a `watched_directory` before it reads the files, but sets the callback only afterwards. If
 * it cannot read them, the next change in the directory aborts the process. This is the oldest version known not to.
 */
const SURVIVES_MISSING_FILES = [1, 40]

/** Whether Envoy reads a secret from files. */
export const readsFiles = ({ tls_certificate, validation_context }: Secret): boolean =>
  Boolean(tls_certificate?.private_key?.filename || validation_context?.trusted_ca?.filename)

function withPaths(resources: ProxyResources, change: (path: string) => string, keepsWatch: boolean): ProxyResources {
  const changed = <T extends object>(fields: T): T =>
    // The cast is safe: an optional field goes, and a file's data source stays one.
    Object.fromEntries(
      Object.entries(fields)
        .filter(([key]) => keepsWatch || key !== 'watched_directory')
        .map(([key, value]) => [key, value?.filename ? { filename: change(value.filename) } : value]),
    ) as T
  const secrets = resources.secrets.map((secret): Secret => {
    if (!readsFiles(secret)) return secret
    const { tls_certificate: own, validation_context: ca = {} } = secret
    return own ? { ...secret, tls_certificate: changed(own) } : { ...secret, validation_context: changed(ca) }
  })
  return { ...resources, secrets }
}

/** Without `watched_directory`, Envoy watches the directory of each file once it has read them. */
export function withSafeFileWatches(resources: ProxyResources, { version }: EnvoyBuild): ProxyResources {
  if (version === '' || isVersionAtLeast(version, SURVIVES_MISSING_FILES)) return resources
  // The kubelet replaces the link `..data`, and changes nothing in the directory behind it.
  return withPaths(resources, (path) => path.replace(/\/\.\.data(\/[^/]+)$/, '$1'), false)
}

/** Returns the same files in secrets that Envoy takes for new ones. */
export const withRespelledFiles = (resources: ProxyResources): ProxyResources =>
  withPaths(resources, (path) => `${dirname(path)}/./${basename(path)}`, true)
