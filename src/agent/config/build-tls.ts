/**
 * Builds and validates the TLS settings of each interface (HTTPS, gRPC, internal RPC). The keys in an interface's
 * section take precedence over `tls.defaults`, which in turn takes precedence over the legacy top-level keys.
 */
import { CIPHER_SUITES } from '#net'
import type { ConfigTreeReader } from './read.ts'
import type { RuntimeConfig, TlsConfig, TlsInterfaceConfig } from './runtime.ts'
import type { ImpliedSwitches } from './switches.ts'

const OLD_MIN_VERSIONS: Readonly<Record<string, string>> = { tls12: 'TLSv1_2', tls13: 'TLSv1_3' }

/** Values of `tls_min_version` for unsupported TLS versions. They are treated as TLS 1.2. */
export const UNSUPPORTED_TLS_VERSIONS: readonly string[] = ['TLSv1_0', 'TLSv1_1', 'tls10', 'tls11']
/** Accepted values of `tls_min_version`, in the current and legacy spellings. */
export const TLS_MIN_VERSION_VALUES: readonly string[] = [
  ...['TLSv1_2', 'TLSv1_3', 'TLS_AUTO', 'tls12', 'tls13', ''],
  ...UNSUPPORTED_TLS_VERSIONS,
]

export function buildTlsConfig(reader: ConfigTreeReader, implied: ImpliedSwitches): TlsConfig {
  return {
    internalRpc: buildInterface(reader, 'internal_rpc', 'verify_incoming_rpc', implied.tls),
    https: buildInterface(reader, 'https', 'verify_incoming_https'),
    grpc: buildInterface(reader, 'grpc'),
  }
}

function buildInterface(
  reader: ConfigTreeReader,
  name: string,
  oldVerifyIncoming?: string,
  verifiesByDefault = false,
): TlsInterfaceConfig {
  const text = (key: string) =>
    reader.string(`tls.${name}.${key}`) ?? reader.string(`tls.defaults.${key}`) ?? reader.text(key)
  const flag = (key: string, otherwise: boolean) =>
    reader.bool(`tls.${name}.${key}`, reader.bool(`tls.defaults.${key}`, reader.bool(key, otherwise)))
  const isRpc = name === 'internal_rpc'
  const verifyOutgoing = flag('verify_outgoing', verifiesByDefault)
  const verifyServerHostname = isRpc && flag('verify_server_hostname', verifiesByDefault && verifyOutgoing)
  const hasOldKey = oldVerifyIncoming !== undefined && reader.has(oldVerifyIncoming)
  const version = text('tls_min_version')
  return {
    caFile: caSetting(reader, name, 'ca_file', 'ca_path'),
    caPath: caSetting(reader, name, 'ca_path', 'ca_file'),
    certFile: text('cert_file'),
    keyFile: text('key_file'),
    verifyIncoming:
      flag('verify_incoming', verifiesByDefault && !hasOldKey) ||
      (hasOldKey && !reader.has(`tls.${name}.verify_incoming`) && reader.bool(oldVerifyIncoming)),
    // Hostname verification implies certificate verification.
    verifyOutgoing: verifyOutgoing || verifyServerHostname,
    verifyServerHostname,
    minVersion: (OLD_MIN_VERSIONS[version] ?? version) === 'TLSv1_3' ? 'TLSv1.3' : 'TLSv1.2',
    cipherSuites: cipherSuitesOf(text('tls_cipher_suites')),
  }
}

/**
 * Returns `ca_file` or `ca_path`. The two keys are inherited from `tls.defaults` as a pair, so that a default `ca_file`
 * cannot override the `ca_path` set for one interface.
 */
function caSetting(reader: ConfigTreeReader, name: string, key: string, other: string): string {
  for (const level of [`tls.${name}.`, 'tls.defaults.']) {
    const own = reader.string(level + key)
    if (own !== undefined || reader.text(level + other) !== '') return own ?? ''
  }
  return reader.text(key)
}

/** Splits the value of `tls_cipher_suites` into names. */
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

/** Checks that the cipher suites are supported, and that every interface that verifies certificates has a CA. */
export function validateTlsConfig(
  { tls, ports, optionalPorts, server }: RuntimeConfig,
  reader: ConfigTreeReader,
  faults: Faults,
): void {
  for (const key of ['tls_cipher_suites', ...INTERFACES.map((name) => `tls.${name}.tls_cipher_suites`)]) {
    for (const suite of cipherSuitesOf(reader.text(key))) {
      if (Object.hasOwn(CIPHER_SUITES, suite)) continue
      const known = Object.keys(CIPHER_SUITES).join(', ')
      faults.invalid(key, `"${suite.slice(0, 80)}" is not a supported TLS 1.2 cipher suite (supported: ${known})`)
    }
  }
  const served = [
    ...(server ? [['internal_rpc', tls.internalRpc] as const] : []),
    ...(ports.https < 0 ? [] : [['https', tls.https] as const]),
    // Skip the gRPC TLS port if the user did not configure that port. In that case a missing CA is not a configuration
    // error, and the port simply rejects all clients.
    ...(ports.grpcTls < 0 || optionalPorts.includes('grpcTls') ? [] : [['grpc', tls.grpc] as const]),
  ]
  // Require a CA for `verify_incoming`: without one, Node would accept client certificates from every public CA.
  for (const [name, { verifyIncoming, caFile, caPath }] of served) {
    if (!verifyIncoming || caFile !== '' || caPath !== '') continue
    faults.conflict(`"tls.${name}.verify_incoming"`, `verification requires a CA: set "tls.${name}.ca_file"`)
  }
  validateOutgoing(tls.internalRpc, server, faults)
}

/**
 * Validates the settings for verifying outgoing RPC connections. A server uses TLS only if a CA, a certificate and its
 * key are all configured. A client agent needs only the CA.
 */
function validateOutgoing(rpc: TlsInterfaceConfig, isServer: boolean, faults: Faults): void {
  if (!rpc.verifyOutgoing) return
  const key = `"tls.internal_rpc.${rpc.verifyServerHostname ? 'verify_server_hostname' : 'verify_outgoing'}"`
  if (rpc.caFile === '' && rpc.caPath === '') {
    faults.conflict(key, 'verification requires a CA: set "tls.internal_rpc.ca_file"')
  } else if (isServer && (rpc.certFile === '' || rpc.keyFile === '')) {
    faults.warn(`${key} has no effect without "cert_file" and "key_file": connections to other servers do not use TLS`)
  }
}
