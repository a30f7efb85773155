/**
 * Applies the `defaults` key: resolves the server's generation of defaults, and reports the certificates and keys that
 * the generation requires but the configuration lacks.
 */
import { DEFAULTS_GENERATIONS, type Defaults, defaultsError, resolveDefaults } from '#base'
import { type ConfigProblems, configError } from './errors.ts'
import type { ConfigTreeReader } from './read.ts'
import type { RuntimeConfig } from './runtime.ts'

export function buildDefaults(reader: ConfigTreeReader, dev: boolean, problems: ConfigProblems): Defaults {
  const generation = reader.string('defaults')
  try {
    return applyOwnSettings(resolveDefaults(generation), reader, dev)
  } catch (error) {
    if (!defaultsError.is(error)) throw error
    const problem = `"${generation}" is not one of ${DEFAULTS_GENERATIONS.join(', ')}`
    problems.add(configError('CONFIG_INVALID_VALUE', { key: 'defaults', place: reader.place('defaults'), problem }))
    return resolveDefaults()
  }
}

/** Overrides the options that components read directly. */
export function applyOwnSettings(defaults: Defaults, reader: ConfigTreeReader, dev: boolean): Defaults {
  return {
    ...defaults,
    acceptsClusters: reader.bool('accept_kubernetes_clusters', defaults.acceptsClusters),
    // A development server must start without certificates and keys.
    ...(dev && { tls: false, gossipEncryption: false }),
  }
}

/** Returns what the operator must supply or disable for the generation's TLS; undefined if nothing. */
export function findMissingCertificates({ tls, autoEncrypt }: RuntimeConfig, defaults: Defaults): string | undefined {
  const { caFile, caPath, certFile, keyFile, verifyIncoming, verifyOutgoing } = tls.internalRpc
  if (!defaults.tls || autoEncrypt.tls || !(verifyIncoming || verifyOutgoing)) return undefined
  const files = Object.entries({ ca_file: caFile || caPath, cert_file: certFile, key_file: keyFile })
  const missing = files.filter(([, path]) => path === '').map(([key]) => `"${key}"`)
  if (missing.length === 0) return undefined
  return `servers use mTLS, so set ${missing.join(', ')} in "tls.internal_rpc" (\`hanse tls\` creates the files), or opt out there with verify_incoming = false and verify_outgoing = false`
}

/** Returns what the operator must supply or disable for the generation's gossip encryption; undefined if nothing. */
export function findMissingGossipKey(reader: ConfigTreeReader, defaults: Defaults): string | undefined {
  if (!defaults.gossipEncryption || reader.has('encrypt')) return undefined
  return 'gossip is encrypted, so set "encrypt" (`hanse keygen` creates a key), or opt out with encrypt = ""'
}
