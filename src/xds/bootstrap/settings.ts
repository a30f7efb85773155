/**
 * Parses Envoy's bootstrap settings: the `envoy_…` keys in a proxy's `Config`, with defaults from `proxy-defaults`.
 */
import { type HostPort, parseHostPort } from '#base'
import { xdsError } from '../errors.ts'

/** Environment variables, which a setting may reference. */
export type Environment = Readonly<Record<string, string | undefined>>
type Fields = Readonly<Record<string, unknown>>

/** Reads one proxy's settings. All methods throw BOOTSTRAP_SETTING for an invalid value. */
export class BootstrapSettings {
  readonly #config: Fields
  readonly #environment: Environment

  constructor(config: Fields, environment: Environment) {
    this.#config = config
    this.#environment = environment
  }

  /** Reads a string setting; returns undefined if the setting is empty. */
  text(key: string): string | undefined {
    const value = this.#config[key]
    if (value === undefined || value === null || value === '') return undefined
    if (typeof value === 'string') return value
    throw invalidSettingError(key, 'expected a string')
  }

  /** Reads a boolean, which may be written as a string. */
  flag(key: string): boolean | undefined {
    const value = this.#config[key] ?? ''
    if (value === '') return undefined
    if (String(value) === 'true' || String(value) === 'false') return String(value) === 'true'
    throw invalidSettingError(key, 'expected true or false')
  }

  /** Reads an "ip:port" address. */
  address(key: string): HostPort | undefined {
    const text = this.text(key)
    if (text === undefined) return undefined
    const parsed = parseHostPort(text)
    if (parsed === undefined || parsed.port === 0)
      throw invalidSettingError(key, `"${text}" is not an address and a port`)
    return parsed
  }

  /** Reads a URL, or "$NAME" to take the URL from an environment variable. */
  url(key: string): URL | undefined {
    const text = this.text(key)
    if (text === undefined) return undefined
    const named = /^\$\{?(\w+)\}?$/.exec(text)?.[1]
    const url = named === undefined ? text : this.#environment[named]
    if (url === undefined || url === '')
      throw invalidSettingError(key, `the environment variable "${named}" is not set`)
    if (!URL.canParse(url)) throw invalidSettingError(key, `"${url}" is not a URL`)
    return new URL(url)
  }

  /** Reads a list of nonempty strings. */
  texts(key: string): readonly string[] {
    const value = this.#config[key] ?? []
    if (Array.isArray(value) && value.every((each) => typeof each === 'string' && each !== '')) return value
    throw invalidSettingError(key, 'expected a list of nonempty strings')
  }

  /** Reads a list of "name=value" tags. */
  tags(key: string): Readonly<Record<string, string>> {
    const value = this.#config[key] ?? []
    if (!Array.isArray(value)) throw invalidSettingError(key, 'expected a list')
    return Object.fromEntries(
      value.map((tag: unknown) => {
        const equals = typeof tag === 'string' ? tag.indexOf('=') : -1
        if (typeof tag !== 'string' || equals < 1)
          throw invalidSettingError(key, `${JSON.stringify(tag)} is not name=value`)
        return [tag.slice(0, equals), tag.slice(equals + 1)]
      }),
    )
  }

  /** Reads an Envoy message written as JSON. Envoy validates its content. */
  message(key: string): Fields | undefined {
    return this.messages(key)[0]
  }

  /** Reads comma-separated JSON messages. */
  messages(key: string): readonly Fields[] {
    const text = this.text(key)
    if (text === undefined) return []
    let parsed: unknown
    try {
      parsed = JSON.parse(`[${text}]`)
    } catch (error) {
      throw invalidSettingError(key, error instanceof Error ? error.message : String(error))
    }
    const messages = Array.isArray(parsed) ? parsed.flat() : []
    return messages.map((message: unknown) => {
      if (typeof message !== 'object' || message === null) throw invalidSettingError(key, 'expected a JSON object')
      return { ...message }
    })
  }
}

/** Returns the error for an invalid setting. */
export const invalidSettingError = (key: string, problem: string) => xdsError('BOOTSTRAP_SETTING', { key, problem })
