/**
 * Typed accessors for the merged configuration tree. Unset keys return the default from the key table.
 */
import { NS_PER_MS, parseDuration } from '#base'
import type { ConfigKeySpec, ConfigKeyTable } from './spec.ts'
import { type ConfigTree, type ConfigTreeValue, describeConfigKeySource } from './tree.ts'

/** Reads values from the merged tree by dotted path, such as `tls.defaults.ca_file`. */
export class ConfigTreeReader {
  readonly #root: ConfigTree
  readonly #keys: ConfigKeyTable

  /** Creates a reader for the tree `root`. @param keys - the key table, which supplies the defaults */
  constructor(root: ConfigTree, keys: ConfigKeyTable) {
    this.#root = root
    this.#keys = keys
  }

  get(path: string): ConfigTreeValue | undefined {
    let value: ConfigTreeValue | undefined = this.#root
    for (const key of path.split('.')) {
      if (typeof value !== 'object' || Array.isArray(value)) return undefined
      value = Object.hasOwn(value, key) ? value[key] : undefined
    }
    return value
  }

  has(path: string): boolean {
    return this.get(path) !== undefined
  }

  /** Returns the source position of a value, for messages. */
  place(path: string): string {
    const keys = path.split('.')
    const last = keys.pop() ?? ''
    const holder = keys.length === 0 ? this.#root : this.get(keys.join('.'))
    return typeof holder === 'object' && !Array.isArray(holder) ? describeConfigKeySource(holder, last) : 'its default'
  }

  /** Returns the explicitly set string, or undefined. Ignores defaults. */
  string(path: string): string | undefined {
    const value = this.get(path)
    return typeof value === 'string' ? value : undefined
  }

  /**
   * Returns the string at `path`. If the key is unset, returns the key's default, or '' if there is no default. A
   * whitespace-only value counts as unset.
   */
  text(path: string): string {
    const given = this.string(path) ?? ''
    return given.trim() === '' ? String(this.#default(path) ?? '') : given
  }

  /**
   * Returns the boolean at `path`.
   * @param otherwise - the value to return if the key is unset, instead of the key table's default
   */
  bool(path: string, otherwise = this.#default(path) === true): boolean {
    const value = this.get(path)
    return typeof value === 'boolean' ? value : otherwise
  }

  /**
   * Returns the number at `path`.
   * @param otherwise - the value to return if the key is unset, instead of the key table's default
   */
  number(path: string, otherwise = Number(this.#default(path) ?? 0)): number {
    const value = this.get(path)
    return typeof value === 'number' ? value : otherwise
  }

  /**
   * Returns a duration in milliseconds.
   * @param otherwiseMs - the value to return if the key is unset, instead of the key table's default
   */
  durationMs(path: string, otherwiseMs = Number(this.#default(path) ?? 0)): number {
    const value = this.get(path)
    return typeof value === 'string' ? durationStringToMs(value) : otherwiseMs
  }

  /** Returns a duration in milliseconds, using the default if the value is zero or negative. */
  timeoutMs(path: string): number {
    const given = this.durationMs(path)
    return given > 0 ? given : Number(this.#default(path) ?? 0)
  }

  #default(path: string): ConfigKeySpec['default'] {
    let spec: ConfigKeySpec | undefined
    let keys: ConfigKeyTable | undefined = this.#keys
    for (const key of path.split('.')) {
      spec = keys?.[key]
      keys = spec?.keys
    }
    return spec?.default
  }

  strings(path: string): string[] {
    const value = this.get(path)
    return Array.isArray(value) ? value.filter((item) => typeof item === 'string') : []
  }

  stringMap(path: string): Record<string, string> {
    const value = this.get(path)
    if (typeof value !== 'object' || Array.isArray(value)) return {}
    return Object.fromEntries(
      Object.entries(value).flatMap(([key, item]) => (typeof item === 'string' ? [[key, item] as const] : [])),
    )
  }
}

/** Converts an already validated duration string to milliseconds. */
export function durationStringToMs(text: string): number {
  return (parseDuration(text) ?? 0) / NS_PER_MS
}
