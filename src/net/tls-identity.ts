/**
 * TLS identities (certificate, key, trusted CAs and protocol requirements), and the TLS 1.2 cipher suites by the IANA
 * names that configurations use.
 *
 * Cipher suites are configurable only for TLS 1.2. All TLS 1.3 suites are secure and always offered.
 *
 * Source: IANA's registry of TLS cipher suites; OpenSSL's ciphers(1) for the OpenSSL names.
 */
import { constants } from 'node:crypto'
import { createSecureContext, DEFAULT_CIPHERS, type SecureContext, type SecureContextOptions } from 'node:tls'

/** Certificate, key and trusted CAs as PEM text; `certPem` may be a chain, the leaf first. `keyPem` is a secret. */
export interface TlsIdentity {
  readonly caPem: string
  readonly certPem: string
  readonly keyPem: string
  /** The minimum TLS version. Defaults to TLSv1.2. */
  readonly minVersion?: 'TLSv1.2' | 'TLSv1.3'
  /** TLS 1.2 cipher suites, as keys of CIPHER_SUITES. Defaults to Node's selection. */
  readonly cipherSuites?: readonly string[]
}

/**
 * Maps the IANA names of TLS 1.2 cipher suites to their OpenSSL names. Suites without ECDHE have no forward secrecy.
 */
export const CIPHER_SUITES: Readonly<Record<string, string>> = {
  TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: 'ECDHE-ECDSA-AES128-GCM-SHA256',
  TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384: 'ECDHE-ECDSA-AES256-GCM-SHA384',
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: 'ECDHE-ECDSA-CHACHA20-POLY1305',
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256: 'ECDHE-ECDSA-AES128-SHA256',
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA: 'ECDHE-ECDSA-AES128-SHA',
  TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA: 'ECDHE-ECDSA-AES256-SHA',
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: 'ECDHE-RSA-AES128-GCM-SHA256',
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384: 'ECDHE-RSA-AES256-GCM-SHA384',
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256: 'ECDHE-RSA-CHACHA20-POLY1305',
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256: 'ECDHE-RSA-AES128-SHA256',
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA: 'ECDHE-RSA-AES128-SHA',
  TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA: 'ECDHE-RSA-AES256-SHA',
  TLS_RSA_WITH_AES_128_GCM_SHA256: 'AES128-GCM-SHA256',
  TLS_RSA_WITH_AES_256_GCM_SHA384: 'AES256-GCM-SHA384',
  TLS_RSA_WITH_AES_128_CBC_SHA: 'AES128-SHA',
  TLS_RSA_WITH_AES_256_CBC_SHA: 'AES256-SHA',
}

/** The TLS 1.3 suites. A custom cipher list must include them, or Node disables TLS 1.3 entirely. */
const TLS13_CIPHERS = DEFAULT_CIPHERS.split(':').filter((name) => name.startsWith('TLS_'))

/**
 * Converts an identity to Node's secure context options, for a client or server. Without a CA, `ca` is omitted, so a
 * caller that verifies peers must check for that case.
 */
export function toSecureContextOptions(identity: TlsIdentity): SecureContextOptions {
  const { caPem, certPem, keyPem, minVersion = 'TLSv1.2', cipherSuites = [] } = identity
  const chosen = cipherSuites.flatMap((name) => CIPHER_SUITES[name] ?? [])
  return {
    ...(caPem === '' ? {} : { ca: caPem }),
    ...(certPem === '' ? {} : { cert: certPem, key: keyPem }),
    minVersion,
    ...(chosen.length === 0 ? {} : { ciphers: [...TLS13_CIPHERS, ...chosen].join(':') }),
  }
}

/**
 * Secure context options for a server that requests client certificates. Session resumption is disabled, because each
 * resumed session yields a new ticket. By resuming repeatedly, a client could keep using the certificate from its first
 * handshake long after that certificate has expired.
 */
export function toClientAuthContextOptions(identity: TlsIdentity): SecureContextOptions {
  // Without `ca`, Node would accept the clients of every CA that it trusts by default.
  return { ca: [], ...toSecureContextOptions(identity), secureOptions: constants.SSL_OP_NO_TICKET }
}

const contexts = new WeakMap<TlsIdentity, SecureContext>()

/**
 * Returns the cached secure context of an identity, shared by all its connections. Each context keeps an off-heap copy
 * of its certificates, which the garbage collector is slow to free, so a context per connection would take hundreds of
 * MB.
 *
 * @param identity - must be the same object for as long as its content is unchanged
 * @throws Node's error for an unusable certificate, key or CA
 */
export function cachedSecureContext(identity: TlsIdentity): SecureContext {
  const known = contexts.get(identity)
  if (known) return known
  const made = createSecureContext(toSecureContextOptions(identity))
  contexts.set(identity, made)
  return made
}

/** Whether two identities produce the same secure context. */
export function isSameTlsIdentity(a: TlsIdentity, b: TlsIdentity): boolean {
  const fields = ({ caPem, certPem, keyPem, minVersion = 'TLSv1.2', cipherSuites = [] }: TlsIdentity) =>
    JSON.stringify([caPem, certPem, keyPem, minVersion, cipherSuites])
  return a === b || fields(a) === fields(b)
}
