/**
 * TLS settings per interface: the interface's own, else `tls.defaults`, else the old keys of the top level; and their
 * rules.
 */
import { CIPHER_SUITES } from '#net'
import type { TreeReader } from './read.ts'
import type { RuntimeConfig, TlsConfig, TlsInterfaceConfig } from './runtime.ts'

const OLD_MIN_VERSIONS: Readonly<Record<string, string>> = { tls12: 'TLSv1_2', tls13: 'TLSv1_3' }

/** Values of `tls_min_version` for versions that are not spoken: they count as TLS 1.2. */
export const RETIRED_VERSIONS: readonly string[] = ['TLSv1_0', 'TLSv1_1', 'tls10', 'tls11']
/** Values of `tls_min_version` that are taken, in both spellings. */
export const MIN_VERSIONS: readonly string[] = [
  ...['TLSv1_2', 'TLSv1_3', 'TLS_AUTO', 'tls12', 'tls13', ''],
  ...RETIRED_VERSIONS,
]

export function buildTls(reader: TreeReader): TlsConfig {
  return {
    internalRpc: buildInterface(reader, 'internal_rpc', 'verify_incoming_rpc'),
    https: buildInterface(reader, 'https', 'verify_incoming_https'),
    grpc: buildInterface(reader, 'grpc'),
  }
}

function buildInterface(reader: TreeReader, name: string, oldVerifyIncoming?: string): TlsInterfaceConfig {
  const text = (key: string) =>
    reader.string(`tls.${name}.${key}`) ?? reader.string(`tls.defaults.${key}`) ?? reader.text(key)
  const flag = (key: string) => reader.bool(`tls.${name}.${key}`, reader.bool(`tls.defaults.${key}`, reader.bool(key)))
  const isRpc = name === 'internal_rpc'
  const verifyServerHostname = isRpc && flag('verify_server_hostname')
  const version = text('tls_min_version')
  return {
    caFile: authority(reader, name, 'ca_file', 'ca_path'),
    caPath: authority(reader, name, 'ca_path', 'ca_file'),
    certFile: text('cert_file'),
    keyFile: text('key_file'),
    verifyIncoming:
      flag('verify_incoming') ||
      (oldVerifyIncoming !== undefined && !reader.has(`tls.${name}.verify_incoming`) && reader.bool(oldVerifyIncoming)),
    // Checking the name of a server implies that its certificate is checked.
    verifyOutgoing: flag('verify_outgoing') || verifyServerHostname,
    verifyServerHostname,
    minVersion: (OLD_MIN_VERSIONS[version] ?? version) === 'TLSv1_3' ? 'TLSv1.3' : 'TLSv1.2',
    cipherSuites: cipherSuitesOf(text('tls_cipher_suites')),
  }
}

/** One of the two keys that name the CAs. They are inherited as a pair, or a general file would hide an own directory. */
function authority(reader: TreeReader, name: string, key: string, other: string): string {
  for (const level of [`tls.${name}.`, 'tls.defaults.']) {
    const own = reader.string(level + key)
    if (own !== undefined || reader.text(level + other) !== '') return own ?? ''
  }
  return reader.text(key)
}

/** The names in a value of `tls_cipher_suites`. */
function cipherSuitesOf(list: string): string[] {
  return list
    .split(',')
    .map((suite) => suite.trim())
    .filter((suite) => suite !== '')
}

const INTERFACES = ['defaults', 'internal_rpc', 'https', 'grpc'] as const

interface Faults {
  invalid(key: string, problem: string): void
  conflict(keys: string, problem: string): void
  warn(line: string): void
}

/** Checks cipher suites, and that there is a CA where certificates are verified. */
export function validateTls({ tls, ports, optionalPorts }: RuntimeConfig, reader: TreeReader, faults: Faults): void {
  for (const key of ['tls_cipher_suites', ...INTERFACES.map((name) => `tls.${name}.tls_cipher_suites`)]) {
    for (const suite of cipherSuitesOf(reader.text(key))) {
      if (Object.hasOwn(CIPHER_SUITES, suite)) continue
      const known = Object.keys(CIPHER_SUITES).join(', ')
      faults.invalid(key, `"${suite.slice(0, 80)}" is no cipher suite of TLS 1.2 that is known: ${known}`)
    }
  }
  const served = [
    ['internal_rpc', tls.internalRpc] as const,
    ...(ports.https < 0 ? [] : [['https', tls.https] as const]),
    // A port that is open by default only refuses everybody then.
    ...(ports.grpcTls < 0 || optionalPorts.includes('grpcTls') ? [] : [['grpc', tls.grpc] as const]),
  ]
  // Without a CA of our own the runtime would trust every public one.
  for (const [name, { verifyIncoming, caFile, caPath }] of served) {
    if (!verifyIncoming || caFile !== '' || caPath !== '') continue
    faults.conflict(`"tls.${name}.verify_incoming"`, `there is no CA to verify by: set "tls.${name}.ca_file"`)
  }
  validateOutgoing(tls.internalRpc, faults)
}

/** Other servers are called with TLS only where there are a CA, a certificate and its key. */
function validateOutgoing(rpc: TlsInterfaceConfig, faults: Faults): void {
  if (!rpc.verifyOutgoing) return
  const key = `"tls.internal_rpc.${rpc.verifyServerHostname ? 'verify_server_hostname' : 'verify_outgoing'}"`
  if (rpc.caFile === '' && rpc.caPath === '') {
    faults.conflict(key, 'there is no CA to verify by: set "tls.internal_rpc.ca_file"')
  } else if (rpc.certFile === '' || rpc.keyFile === '') {
    faults.warn(`${key} has no effect without "cert_file" and "key_file": other servers are called without TLS`)
  }
}
