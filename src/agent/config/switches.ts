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

const tlsKeys = (key: string) => [`tls.internal_rpc.${key}`, `tls.defaults.${key}`, key]
const INCOMING_KEYS = [...tlsKeys('verify_incoming'), 'verify_incoming_rpc']
const OUTGOING_KEYS = tlsKeys('verify_outgoing')
const HOSTNAME_KEYS = tlsKeys('verify_server_hostname')
const POLICY_KEYS = ['acl.default_policy', 'acl_default_policy']
const PROTECTION_KEYS = [
  ...['encrypt', 'acl.enabled', 'acl_datacenter', ...POLICY_KEYS],
  ...[...INCOMING_KEYS, ...OUTGOING_KEYS, ...HOSTNAME_KEYS, 'verify_incoming_https'],
  ...['ca_file', 'ca_path', 'cert_file'].flatMap((key) => [...tlsKeys(key), `tls.https.${key}`, `tls.grpc.${key}`]),
]

/** Whether valid settings turn any protection on or off. */
export const mentionsProtection = (reader: ConfigTreeReader): boolean =>
  isShorthandOn(reader.string('defaults')) || PROTECTION_KEYS.some((key) => reader.has(key))

/** The settings that make up the switches. Data directories store these names. */
export const SWITCH_NAMES = [
  'tls.internal_rpc.verify_incoming',
  'tls.internal_rpc.verify_outgoing',
  'tls.internal_rpc.verify_server_hostname',
  'acl.enabled',
  'acl.default_policy',
  'encrypt',
] as const

interface Switch {
  readonly name: (typeof SWITCH_NAMES)[number]
  /** `omitted` is off without a setting that asks for it. */
  readonly state: 'on' | 'off' | 'omitted'
  /** The values that turn it on and off. */
  readonly on: string
  readonly off: string
}

export function readSwitches(config: RuntimeConfig, reader: ConfigTreeReader, hasKeyring: boolean): readonly Switch[] {
  const stateOf = (isOn: boolean, keys: readonly string[], parent?: Switch['state']) =>
    isOn ? 'on' : parent === 'off' || keys.some((key) => reader.has(key)) ? 'off' : 'omitted'
  const { verifyIncoming, verifyOutgoing, verifyServerHostname } = config.tls.internalRpc
  const { enabled, defaultPolicy } = config.acl
  const outgoing = stateOf(verifyOutgoing, OUTGOING_KEYS)
  const acls = stateOf(enabled, ['acl.enabled'])
  const flag = (name: Switch['name'], state: Switch['state']) => ({ name, state, on: 'true', off: 'false' })
  const policy = stateOf(enabled && defaultPolicy === 'deny', POLICY_KEYS, acls)
  return [
    // A client agent has no RPC port.
    ...(config.server ? [flag('tls.internal_rpc.verify_incoming', stateOf(verifyIncoming, INCOMING_KEYS))] : []),
    flag('tls.internal_rpc.verify_outgoing', outgoing),
    flag('tls.internal_rpc.verify_server_hostname', stateOf(verifyServerHostname, HOSTNAME_KEYS, outgoing)),
    flag('acl.enabled', acls),
    { name: 'acl.default_policy', state: policy, on: '"deny"', off: '"allow"' },
    { name: 'encrypt', state: stateOf(config.encrypt !== undefined || hasKeyring, ['encrypt']), on: 'KEY', off: '""' },
  ]
}
