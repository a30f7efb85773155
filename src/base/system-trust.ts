/**
 * Adds the operating system's CAs to the ones that Node trusts by default.
 *
 * Node's `--use-system-ca` is not used: it parses the store in every process that loads node:tls, which slows down
 * commands that never need it, and it looks only in /etc/ssl.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { environment } from './environment.ts'
import { errorCodeOf } from './errors.ts'

/** The bundles of Debian, RHEL (two), SUSE and Alpine. */
const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
]
const DIRECTORIES = ['/etc/ssl/certs', '/etc/pki/tls/certs']
const MAX_FILE_BYTES = 16 * 1024 * 1024
const MAX_FILES = 10_000
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
const TEMPORARY_ERRORS = new Set(['EMFILE', 'ENFILE', 'ENOMEM', 'EIO', 'EAGAIN', 'EINTR', 'ESTALE', 'ETIMEDOUT'])

let isLoaded = false

/**
 * Makes this thread's TLS connections without a `ca` trust the system's store, also those of libraries. Call it before
 * such a connection. A connection with a `ca` trusts only that CA. The store is read once.
 *
 * @returns false after a temporary error, in which case the next call reads the store again
 */
export function trustSystemCas(): boolean {
  if (isLoaded) return true
  isLoaded = true
  const tls = process.getBuiltinModule('node:tls')
  const defaults = tls.getCACertificates('default')
  const keychain = process.platform === 'darwin' ? tls.getCACertificates('system') : []
  const keyOf = (pem: string) => pem.replace(/\s/g, '')
  const added = new Map([...keychain, ...storeFiles().flatMap(readCertificates)].map((pem) => [keyOf(pem), pem]))
  for (const pem of defaults) added.delete(keyOf(pem))
  const valid = [...added.values()].filter(isCertificate)
  if (valid.length > 0) tls.setDefaultCACertificates([...defaults, ...valid])
  return isLoaded
}

function skipUnreadable(error: unknown): string[] {
  if (TEMPORARY_ERRORS.has(errorCodeOf(error) ?? '')) isLoaded = false
  return []
}

/** As in Go, each variable replaces only its own list of paths. */
function storeFiles(): string[] {
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: directories } = environment()
  const inDirectories = (directories ? directories.split(':') : DIRECTORIES).flatMap((directory) => {
    try {
      return readdirSync(directory).map((name) => join(directory, name))
    } catch (error) {
      return skipUnreadable(error)
    }
  })
  return [...new Set([...(file ? [file] : BUNDLES), ...inDirectories])].slice(0, MAX_FILES)
}

function readCertificates(path: string): string[] {
  try {
    const stats = statSync(path)
    return stats.isFile() && stats.size <= MAX_FILE_BYTES ? (readFileSync(path, 'latin1').match(CERTIFICATE) ?? []) : []
  } catch (error) {
    return skipUnreadable(error)
  }
}

/** Node rejects the whole list if one certificate is damaged. */
function isCertificate(pem: string): boolean {
  try {
    return new (process.getBuiltinModule('node:crypto').X509Certificate)(pem).raw.length > 0
  } catch {
    return false
  }
}
