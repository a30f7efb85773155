/**
 * Validates the CA configuration that operators write (`connect ca set-config`, `ca_config`) and converts it to typed
 * settings.
 *
 * Keys may use the API spelling or the configuration file spelling (`LeafCertTTL`, `leaf_cert_ttl`). A supplied private
 * key goes only into the settings: it is removed from the configuration that is stored and shown.
 *
 * Source: test/vectors/identities.json; the public reference of the built-in CA provider.
 */
import { formatDuration, HOUR_MS, NS_PER_MS, parseDuration } from '#base'
import { CAConfiguration, findConflictingSpellings } from '#codec'
import { caError } from './errors.ts'

export const BUILT_IN_CA_PROVIDER = 'consul'
export const VAULT_CA_PROVIDER = 'vault'
/** Minimum leaf TTL, which leaves time for renewal and rotation. */
export const MIN_LEAF_TTL_MS = HOUR_MS
/**
 * Minimum ratio of the intermediate TTL to the leaf TTL. An intermediate is renewed halfway through its lifetime, and a
 * leaf must not outlive the intermediate that signed it.
 */
const MIN_INTERMEDIATE_TO_LEAF_TTL_RATIO = 3
/** Maximum TTL: 100 years. A limit is needed because X.509 cannot represent dates after the year 9999. */
const MAX_TTL_MS = 100 * 8760 * HOUR_MS
const EC_BITS = [224, 256, 384, 521]
const RSA_BITS = [2048, 4096]
const DEFAULT_TTLS = { IntermediateCertTTL: '8760h', LeafCertTTL: '72h', RootCertTTL: '87600h' } as const

/** The type of a private key, and its size in bits. */
export interface PrivateKeySpec {
  readonly type: 'ec' | 'rsa'
  readonly bits: number
}

export interface CASettings {
  readonly leafTtlMs: number
  readonly intermediateTtlMs: number
  readonly rootTtlMs: number
  readonly key: PrivateKeySpec
  /** Maximum number of leaves signed per second; 0 means no limit. */
  readonly csrMaxPerSecond: number
  readonly forceWithoutCrossSigning: boolean
  /**
   * An operator-supplied root certificate and private key. If only the key is supplied, the CA creates a root
   * certificate for that key. The key is a secret.
   */
  readonly given: { readonly rootPem: string; readonly keyPem: string } | undefined
}

export interface ValidatedCAConfiguration {
  readonly settings: CASettings
  /** The configuration to store and show: without a private key, and without defaults, which would be drift to its writer. */
  readonly shown: CAConfiguration
}

/** The initial configuration of a federation. */
export const DEFAULT_CA_CONFIGURATION: CAConfiguration = CAConfiguration.of({
  Provider: BUILT_IN_CA_PROVIDER,
  Config: DEFAULT_TTLS,
})

const KEYS = [
  'LeafCertTTL',
  'IntermediateCertTTL',
  'RootCertTTL',
  'PrivateKeyType',
  'PrivateKeyBits',
  'PrivateKey',
  'RootCert',
  'CSRMaxPerSecond',
  'CSRMaxConcurrent',
  'SkipValidate',
  'RotationPeriod',
] as const
type Key = (typeof KEYS)[number]
const BY_SPELLING = new Map(KEYS.map((key) => [key.toLowerCase(), key]))

/** The keys of Consul's Vault provider. They include credentials, so they are never stored. */
const VAULT_KEYS = [
  'Address',
  'Token',
  'AuthMethod',
  'Namespace',
  'RootPKIPath',
  'RootPKINamespace',
  'IntermediatePKIPath',
  'IntermediatePKINamespace',
  'CAFile',
  'CAPath',
  'CertFile',
  'KeyFile',
  'TLSServerName',
  'TLSSkipVerify',
] as const
/** A key of Consul's Vault provider, in the API's spelling. */
export type VaultKey = (typeof VAULT_KEYS)[number]

/** Returns the Vault setting that a key names in either spelling. */
export function findVaultKey(spelling: string): VaultKey | undefined {
  return VAULT_KEYS.find((key) => key.toLowerCase() === spelling.toLowerCase().replaceAll('_', ''))
}

/** Returns the `Config` of a CA configuration without Vault's address, credentials, paths and TLS settings. */
export function withoutVaultSettings<V>(config: Readonly<Record<string, V>> | null | undefined): Record<string, V> {
  return Object.fromEntries(Object.entries(config ?? {}).filter(([spelling]) => !findVaultKey(spelling)))
}

type Values = Partial<Record<Key, NonNullable<CAConfiguration['Config']>[string]>>

function badConfig(reason: string) {
  return caError('CA_BAD_CONFIG', { reason })
}

function decodeProblem(problem: string) {
  return badConfig(`error decoding config: 1 error(s) decoding:\n\n* ${problem}`)
}

function valuesOf(config: CAConfiguration['Config']): Values {
  const values: Values = {}
  for (const [spelling, value] of Object.entries(config ?? {})) {
    const key = BY_SPELLING.get(spelling.toLowerCase().replaceAll('_', ''))
    if (key === undefined) throw decodeProblem(`'' has invalid keys: ${spelling}`)
    values[key] = value
  }
  return values
}

function textOf(values: Values, key: Key): string {
  const value = values[key] ?? ''
  if (typeof value !== 'string') throw decodeProblem(`'${key}' expected type 'string', got ${typeof value}`)
  return value
}

function numberOf(values: Values, key: Key, fallback: number): number {
  const value = values[key] ?? ''
  if (value === '') return fallback
  const number = typeof value === 'boolean' ? Number.NaN : Number(value)
  if (!Number.isFinite(number)) throw decodeProblem(`cannot parse '${key}' as a number`)
  return number
}

const GO_UNITS: ReadonlySet<string> = new Set(['ns', 'us', 'µs', 'μs', 'ms', 's', 'm', 'h'])

/** Reproduces Go's three error messages for an invalid duration, which clients display. */
function durationProblem(text: string): string {
  const number = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)$/
  if (number.test(text)) return `time: missing unit in duration ${JSON.stringify(text)}`
  const unit = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)([^\d.]+)/.exec(text)?.[1]
  // If the unit is valid, the problem is that the duration overflows 64 bits of nanoseconds.
  if (unit !== undefined && !GO_UNITS.has(unit))
    return `time: unknown unit ${JSON.stringify(unit)} in duration ${JSON.stringify(text)}`
  return `time: invalid duration ${JSON.stringify(text)}`
}

function ttlOf(values: Values, key: keyof typeof DEFAULT_TTLS): number {
  const text = textOf(values, key) || DEFAULT_TTLS[key]
  const ns = parseDuration(text)
  if (ns === undefined) throw decodeProblem(`error decoding '${key}': ${durationProblem(text)}`)
  const ms = Math.floor(ns / NS_PER_MS)
  if (ms > MAX_TTL_MS) throw badConfig(`${key} must be at most ${formatMs(MAX_TTL_MS)}`)
  return ms
}

function formatMs(ms: number): string {
  return formatDuration(ms * NS_PER_MS)
}

function ttlsOf(values: Values): Pick<CASettings, 'leafTtlMs' | 'intermediateTtlMs' | 'rootTtlMs'> {
  const leafTtlMs = ttlOf(values, 'LeafCertTTL')
  const intermediateTtlMs = ttlOf(values, 'IntermediateCertTTL')
  const rootTtlMs = ttlOf(values, 'RootCertTTL')
  if (leafTtlMs < MIN_LEAF_TTL_MS) {
    throw badConfig(`leaf cert TTL must be greater or equal than ${formatMs(MIN_LEAF_TTL_MS)}`)
  }
  const least = MIN_INTERMEDIATE_TO_LEAF_TTL_RATIO * leafTtlMs
  if (intermediateTtlMs < least) {
    throw badConfig(`intermediate cert TTL must be greater or equal than 3 * leaf cert TTL (${formatMs(least)})`)
  }
  if (rootTtlMs < intermediateTtlMs) {
    throw badConfig(
      `root cert TTL must be greater or equal than intermediate cert TTL (${formatMs(intermediateTtlMs)})`,
    )
  }
  return { leafTtlMs, intermediateTtlMs, rootTtlMs }
}

function keySpecOf(values: Values): PrivateKeySpec {
  const type = textOf(values, 'PrivateKeyType') || 'ec'
  if (type !== 'ec' && type !== 'rsa') throw badConfig("private key type must be either 'ec' or 'rsa'")
  const allowed = type === 'ec' ? EC_BITS : RSA_BITS
  const requested = numberOf(values, 'PrivateKeyBits', 0)
  const bits = requested === 0 ? (type === 'ec' ? 256 : 2048) : requested
  if (!allowed.includes(bits)) {
    throw badConfig(`${type.toUpperCase()} key length must be one of (${allowed.join(', ')}) bits`)
  }
  return { type, bits }
}

function givenOf(values: Values): CASettings['given'] {
  const [rootPem, keyPem] = [textOf(values, 'RootCert'), textOf(values, 'PrivateKey')]
  return rootPem === '' && keyPem === '' ? undefined : { rootPem, keyPem }
}

/**
 * Validates a configuration from an operator, a file or another datacenter.
 *
 * @throws CA_UNKNOWN_PROVIDER, CA_VAULT_SETTING, CA_BAD_CONFIG
 */
export function validateCAConfiguration(configuration: CAConfiguration): ValidatedCAConfiguration {
  const { Provider, Config, ForceWithoutCrossSigning } = configuration
  if (Provider !== BUILT_IN_CA_PROVIDER && Provider !== VAULT_CA_PROVIDER)
    throw caError('CA_UNKNOWN_PROVIDER', { provider: Provider })
  const vaultKeys = new Set(Object.keys(Config ?? {}).flatMap((spelling) => findVaultKey(spelling) ?? []))
  if (vaultKeys.size > 0) throw caError('CA_VAULT_SETTING', { keys: [...vaultKeys].join(', ') })
  const values = valuesOf(Config)
  if (Provider === VAULT_CA_PROVIDER && givenOf(values))
    throw badConfig('RootCert and PrivateKey cannot be set with the provider "vault", which holds the root')
  const csrMaxPerSecond = numberOf(values, 'CSRMaxPerSecond', 50)
  if (csrMaxPerSecond < 0) throw badConfig('CSRMaxPerSecond must not be negative')
  const settings: CASettings = {
    ...ttlsOf(values),
    key: keySpecOf(values),
    csrMaxPerSecond,
    forceWithoutCrossSigning: ForceWithoutCrossSigning,
    given: givenOf(values),
  }
  const { PrivateKey: _secret, ...kept } = values
  return {
    settings,
    shown: CAConfiguration.of({ ...configuration, Config: withoutEmpty(kept) }),
  }
}

/** Validates the configuration that a CA starts with. As in Consul, it shows all TTLs. */
export function validateInitialCAConfiguration(configuration: CAConfiguration): ValidatedCAConfiguration {
  const { settings, shown } = validateCAConfiguration(configuration)
  return { settings, shown: CAConfiguration.of({ ...shown, Config: { ...DEFAULT_TTLS, ...shown.Config } }) }
}

/**
 * Validates a configuration that a client has sent. Unlike configuration files, of which a later one overrides an earlier
 * one, a request may not set a field in two spellings.
 *
 * @throws CA_UNKNOWN_PROVIDER, CA_VAULT_SETTING, CA_BAD_CONFIG
 */
export function validateRequestedCAConfiguration(requested: CAConfiguration): ValidatedCAConfiguration {
  const [conflict] = findConflictingSpellings(requested.Config, '')
  if (conflict !== undefined) throw decodeProblem(conflict)
  return validateCAConfiguration(requested)
}

function withoutEmpty(values: Values): NonNullable<CAConfiguration['Config']> {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== '' && value !== null))
}
