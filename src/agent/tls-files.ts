/**
 * Certificates from files: what the server port shows and trusts, checked when it is read, read again at a reload.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Clock, messageOf } from '#base'
import { checkTlsIdentity, pemTextOf } from '#codec'
import type { TlsIdentity } from '#net'
import { agentError } from './agent-errors.ts'
import type { TlsInterfaceConfig } from './config/runtime.ts'

/**
 * Reads a file that a TLS setting names. A `ca_file` may not be empty: an empty CA stands for none, and with none the
 * runtime trusts every public one.
 *
 * @throws TLS_FILE_UNREADABLE naming the setting
 */
export function readTlsFile(setting: string, path: string): string {
  const text = readPem(setting, path)
  if (setting.endsWith('ca_file') && text.trim() === '') {
    throw agentError('TLS_FILE_UNREADABLE', { setting, path, reason: 'it is empty, and must hold a certificate' })
  }
  return text
}

function readPem(setting: string, path: string): string {
  try {
    return pemTextOf(readFileSync(path), path)
  } catch (error) {
    throw agentError('TLS_FILE_UNREADABLE', { setting, path, reason: messageOf(error) }, error)
  }
}

/** The CAs of an interface; empty only where it names none. */
function readAuthorities({ caFile, caPath }: TlsInterfaceConfig): string {
  if (caFile !== '') return readTlsFile('ca_file', caFile)
  if (caPath === '') return ''
  const text = readDirectory(caPath)
  if (text.trim() !== '') return text
  const reason = 'it has no certificate in a file named *.pem or *.crt'
  throw agentError('TLS_FILE_UNREADABLE', { setting: 'ca_path', path: caPath, reason })
}

/** All PEM files of `ca_path`, in the order of their names. */
function readDirectory(path: string): string {
  try {
    const names = readdirSync(path).filter((name) => /\.(pem|crt)$/.test(name))
    return names
      .sort()
      .map((name) => readPem('ca_path', join(path, name)))
      .join('\n')
  } catch (error) {
    throw agentError('TLS_FILE_UNREADABLE', { setting: 'ca_path', path, reason: messageOf(error) }, error)
  }
}

/**
 * The identity of one interface.
 *
 * @param names - names that the certificate must carry; empty: any
 * @returns undefined when no certificate is configured
 * @throws TLS_FILE_UNREADABLE; X509_ codes of #codec naming the file that is wrong
 */
export function loadIdentity(
  config: TlsInterfaceConfig,
  names: readonly string[],
  clock: Clock,
): TlsIdentity | undefined {
  const { caFile, caPath, certFile, keyFile } = config
  if (certFile === '' || keyFile === '') return undefined
  const identity = {
    caPem: readAuthorities(config),
    certPem: readTlsFile('cert_file', certFile),
    keyPem: readTlsFile('key_file', keyFile),
    minVersion: config.minVersion,
    cipherSuites: config.cipherSuites,
  }
  const sources = { ca: caFile || caPath, cert: certFile, key: keyFile }
  checkTlsIdentity(identity, { nowMs: clock.wallMs(), names, sources })
  return identity
}
