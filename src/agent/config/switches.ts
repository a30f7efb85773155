/**
 * The switches for TLS, ACLs and gossip encryption. An omitted one is off, as in Consul, unless the shorthand `defaults`
 * turns it on. No I/O.
 */
import { defaultsError, isShorthandOn, SHORTHAND } from '#base'
import { type ConfigProblems, configError } from './errors.ts'
import type { ConfigTreeReader } from './read.ts'
import type { RuntimeConfig } from './runtime.ts'

/** Whether each switch is on if the settings omit it. */
export interface ImpliedSwitches {
  readonly tls: boolean
  readonly acls: boolean
  readonly gossipEncryption: boolean
}

export function readImpliedSwitches(reader: ConfigTreeReader, dev: boolean, problems: ConfigProblems): ImpliedSwitches {
  const value = reader.string('defaults')
  let isOn = false
  try {
    isOn = isShorthandOn(value)
  } catch (error) {
    if (!defaultsError.is(error)) throw error
    const problem = `"${value}" is unknown: use "${SHORTHAND}", or set the switches for TLS, ACLs and gossip encryption instead`
    problems.add(configError('CONFIG_INVALID_VALUE', { key: 'defaults', place: reader.place('defaults'), problem }))
  }
  // A development server must start without certificates and keys.
  return { tls: isOn && !dev, acls: isOn, gossipEncryption: isOn && !dev }
}

/** Returns what the operator must supply or disable for the shorthand's TLS; undefined if nothing. */
export function findMissingCertificates(
  { tls, autoEncrypt }: RuntimeConfig,
  implied: ImpliedSwitches,
): string | undefined {
  const { caFile, caPath, certFile, keyFile, verifyIncoming, verifyOutgoing } = tls.internalRpc
  if (!implied.tls || autoEncrypt.tls || !(verifyIncoming || verifyOutgoing)) return undefined
  const files = Object.entries({ ca_file: caFile || caPath, cert_file: certFile, key_file: keyFile })
  const missing = files.filter(([, path]) => path === '').map(([key]) => `"${key}"`)
  if (missing.length === 0) return undefined
  return `servers use mTLS, so set ${missing.join(', ')} in "tls.internal_rpc" (\`hanse tls\` creates the files), or opt out there with verify_incoming = false and verify_outgoing = false`
}

/** Returns what the operator must supply or disable for the shorthand's gossip encryption; undefined if nothing. */
export function findMissingGossipKey(reader: ConfigTreeReader, implied: ImpliedSwitches): string | undefined {
  if (!implied.gossipEncryption || reader.has('encrypt')) return undefined
  return 'gossip is encrypted, so set "encrypt" (`hanse keygen` creates a key), or opt out with encrypt = ""'
}
