/**
 * Loads and validates a listener's certificate, key and trusted CAs from files, at startup and on reload.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Clock, errorMessageOf } from '#base'
import { checkTlsIdentity, decodePemFileText, type PemCertAndKey } from '#codec'
import type { TlsIdentity } from '#net'
import { agentError } from './agent-errors.ts'
import type { RuntimeConfig, TlsInterfaceConfig } from './config/runtime.ts'

/**
 * Reads the file of a TLS setting. An empty `ca_file` is rejected, because Node would treat it as "no CA configured"
 * and trust every public CA.
 *
 * @throws TLS_FILE_UNREADABLE, which names the setting
 */
export function readTlsFile(setting: string, path: string): string {
  const text = readPem(setting, path)
  if (setting.endsWith('ca_file') && text.trim() === '') {
    throw agentError('TLS_FILE_UNREADABLE', {
      setting,
      path,
      reason: 'the file is empty, but must contain a certificate',
    })
  }
  return text
}

function readPem(setting: string, path: string): string {
  try {
    return decodePemFileText(readFileSync(path), path)
  } catch (error) {
    throw agentError('TLS_FILE_UNREADABLE', { setting, path, reason: errorMessageOf(error) }, error)
  }
}

/** Reads an interface's CA certificates. Returns '' only if none are configured. */
function readCaCertificates({ caFile, caPath }: TlsInterfaceConfig): string {
  if (caFile !== '') return readTlsFile('ca_file', caFile)
  if (caPath === '') return ''
  const text = readDirectory(caPath)
  if (text.trim() !== '') return text
  const reason = 'the directory has no certificate in a *.pem or *.crt file'
  throw agentError('TLS_FILE_UNREADABLE', { setting: 'ca_path', path: caPath, reason })
}

/** Concatenates the PEM files in `ca_path`, in name order. */
function readDirectory(path: string): string {
  try {
    const names = readdirSync(path).filter((name) => /\.(pem|crt)$/.test(name))
    return names
      .sort()
      .map((name) => readPem('ca_path', join(path, name)))
      .join('\n')
  } catch (error) {
    throw agentError('TLS_FILE_UNREADABLE', { setting: 'ca_path', path, reason: errorMessageOf(error) }, error)
  }
}

/** Loads an interface's CAs and protocol requirements, without a certificate. @throws TLS_FILE_UNREADABLE */
export function loadTlsTrust(config: TlsInterfaceConfig): TlsIdentity {
  const { minVersion, cipherSuites } = config
  return { caPem: readCaCertificates(config), certPem: '', keyPem: '', minVersion, cipherSuites }
}

/** Returns an identity with the same CAs and protocol requirements, and another certificate. */
export function withCertificate(base: TlsIdentity, { certPem, keyPem }: PemCertAndKey): TlsIdentity {
  return { ...base, certPem, keyPem }
}

/**
 * Loads the TLS identity of one interface.
 *
 * @param names - DNS SANs that the certificate must have; empty for no requirement
 * @param derive - may replace the identity before it is validated
 * @param remedy - how to get a certificate with `names`
 * @returns undefined if no certificate is configured
 * @throws TLS_FILE_UNREADABLE; X509_ codes of #codec, which name the invalid file
 */
export function loadTlsIdentity(
  config: TlsInterfaceConfig,
  names: readonly string[],
  clock: Clock,
  derive = (configured: TlsIdentity) => configured,
  remedy = '',
): TlsIdentity | undefined {
  const { caFile, caPath, certFile, keyFile } = config
  if (certFile === '' || keyFile === '') return undefined
  const identity = derive({
    ...loadTlsTrust(config),
    certPem: readTlsFile('cert_file', certFile),
    keyPem: readTlsFile('key_file', keyFile),
  })
  const sources = { ca: caFile || caPath, cert: certFile, key: keyFile }
  checkTlsIdentity(identity, { nowMs: clock.wallMs(), names, sources, remedy })
  return identity
}

/**
 * Returns the advice for a server whose RPC certificate lacks a name. The command has every name that the server needs, so
 * that its certificate does not fail the next check.
 */
export function describeServerCertificateRemedy({ connect, datacenter, domain, nodeName }: RuntimeConfig): string {
  const flags = [
    `-dc ${datacenter}`,
    domain !== 'consul' && `-domain ${domain}`,
    connect.enableMeshGatewayWanFederation && `-node ${nodeName}`,
  ]
  return `To create the certificate, run this in the directory with ${domain}-agent-ca.pem and its key: hanse tls cert create -server ${flags.filter(Boolean).join(' ')}`
}
