/**
 * Typed reads from the merged tree, by path. What is not set has the default of the table of keys.
 */
import { parseDuration } from '#base'
import type { KeySpec, KeyTable } from './spec.ts'
import { placeOf, type Tree, type TreeValue } from './tree.ts'

/** The merged tree with reads by path (`tls.defaults.ca_file`). */
export class TreeReader {
  readonly #root: Tree
  readonly #keys: KeyTable

  /** @param keys - the table of the keys that the tree may have, which names their defaults */
  constructor(root: Tree, keys: KeyTable) {
    this.#root = root
    this.#keys = keys
  }

  get(path: string): TreeValue | undefined {
    let value: TreeValue | undefined = this.#root
    for (const key of path.split('.')) {
      if (typeof value !== 'object' || Array.isArray(value)) return undefined
      value = Object.hasOwn(value, key) ? value[key] : undefined
    }
    return value
  }

  has(path: string): boolean {
    return this.get(path) !== undefined
  }

  /** Where the value came from, for messages. */
  place(path: string): string {
    const keys = path.split('.')
    const last = keys.pop() ?? ''
    const holder = keys.length === 0 ? this.#root : this.get(keys.join('.'))
    return typeof holder === 'object' && !Array.isArray(holder) ? placeOf(holder, last) : 'its default'
  }

  /** The text that is set, or undefined where none is: defaults do not count. */
  string(path: string): string | undefined {
    const value = this.get(path)
    return typeof value === 'string' ? value : undefined
  }

  /** The text that is set, else the default, else the empty text. Blanks alone are no text. */
  text(path: string): string {
    const given = this.string(path) ?? ''
    return given.trim() === '' ? String(this.#default(path) ?? '') : given
  }

  /** @param otherwise - what counts instead of the default */
  bool(path: string, otherwise = this.#default(path) === true): boolean {
    const value = this.get(path)
    return typeof value === 'boolean' ? value : otherwise
  }

  /** @param otherwise - what counts instead of the default */
  number(path: string, otherwise = Number(this.#default(path) ?? 0)): number {
    const value = this.get(path)
    return typeof value === 'number' ? value : otherwise
  }

  /** A duration in milliseconds. @param otherwiseMs - what counts instead of the default */
  durationMs(path: string, otherwiseMs = Number(this.#default(path) ?? 0)): number {
    const value = this.get(path)
    return typeof value === 'string' ? durationMs(value) : otherwiseMs
  }

  /** A duration in milliseconds for which zero and less stand for the default. */
  timeoutMs(path: string): number {
    const given = this.durationMs(path)
    return given > 0 ? given : Number(this.#default(path) ?? 0)
  }

  #default(path: string): KeySpec['default'] {
    let spec: KeySpec | undefined
    let keys: KeyTable | undefined = this.#keys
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

/** A duration text that decoding has accepted, in milliseconds. */
export function durationMs(text: string): number {
  return (parseDuration(text) ?? 0) / 1e6
}
