/**
 * Reads typed values from an auth method's opaque `Config`. Keys are case-insensitive. An unknown key is rejected,
 * because a misspelt key would silently disable a check.
 */
import { type HanseError, parseDuration } from '#base'
import { type ACLAuthMethod, certificatesFromPem } from '#codec'
import { aclError } from './errors.ts'

type Config = NonNullable<ACLAuthMethod['Config']>
type ConfigValue = Config[string]

export function authMethodConfigError(problem: string): HanseError {
  return aclError('AUTH_METHOD_INVALID', { problem })
}

/** Reads config values by key, and rejects values of the wrong type. */
export class AuthMethodConfigReader {
  readonly #values = new Map<string, ConfigValue>()

  /** Creates a reader for `config`. @throws HanseError AUTH_METHOD_UNKNOWN_KEY if a key is not in `known` */
  constructor(config: Config | null, known: readonly string[]) {
    for (const [key, value] of Object.entries(config ?? {})) {
      const name = known.find((candidate) => candidate.toLowerCase() === key.toLowerCase())
      if (name === undefined) throw aclError('AUTH_METHOD_UNKNOWN_KEY', { key })
      this.#values.set(name, value)
    }
  }

  /** Returns a string, which is empty if unset. */
  text(key: string): string {
    const value = this.#values.get(key) ?? ''
    if (typeof value !== 'string') throw authMethodConfigError(`Config.${key} should be a string`)
    return value
  }

  flag(key: string, unset: boolean): boolean {
    const value = this.#values.get(key) ?? unset
    if (typeof value !== 'boolean') throw authMethodConfigError(`Config.${key} should be true or false`)
    return value
  }

  /** Returns a reader for a nested object, or undefined if it is unset. */
  section(key: string, known: readonly string[]): AuthMethodConfigReader | undefined {
    const value = this.#values.get(key) ?? undefined
    if (value === undefined) return undefined
    if (typeof value !== 'object' || isList(value) || value instanceof Uint8Array) {
      throw authMethodConfigError(`Config.${key} should be an object`)
    }
    return new AuthMethodConfigReader(value, known)
  }

  texts(key: string): readonly string[] {
    const value = this.#values.get(key) ?? []
    if (!isList(value)) throw authMethodConfigError(`Config.${key} should be a list of strings`)
    return value.map((item) => {
      if (typeof item !== 'string') throw authMethodConfigError(`Config.${key} should be a list of strings`)
      return item
    })
  }

  /** Returns validated PEM certificates unchanged, or undefined if unset. */
  certificates(key: string): string | undefined {
    const pem = this.text(key)
    if (pem === '') return undefined
    try {
      certificatesFromPem(pem, key)
      return pem
    } catch {
      throw authMethodConfigError(`error parsing Config.${key}: it contains no valid PEM certificate`)
    }
  }

  /** Returns a map of strings, such as claim names to variable names. */
  mapping(key: string): ReadonlyMap<string, string> {
    const value = this.#values.get(key) ?? {}
    if (typeof value !== 'object' || isList(value) || value instanceof Uint8Array) {
      throw authMethodConfigError(`Config.${key} should be a map of strings`)
    }
    return new Map(
      Object.entries(value).map(([from, to]) => {
        if (typeof to !== 'string') throw authMethodConfigError(`Config.${key} should be a map of strings`)
        return [from, to]
      }),
    )
  }

  /** Returns a duration in nanoseconds, or 0 if unset. A plain number is in nanoseconds. */
  duration(key: string): number {
    const value = this.#values.get(key) ?? 0
    const ns = typeof value === 'string' ? (value === '' ? 0 : parseDuration(value)) : Number(value)
    if (ns === undefined || !Number.isFinite(ns)) throw authMethodConfigError(`Config.${key} should be a duration`)
    return ns
  }
}

function isList(value: ConfigValue): value is readonly ConfigValue[] {
  return Array.isArray(value)
}
