/**
 * Stores a listener's filter chains in its xDS version. Envoy reports the version when it reconnects, so every server
 * can tell which chains Envoy has, and the servers store nothing.
 *
 * A version is `<content hash>~<plain|retaining>.<hash of the rendered chains>.<compressed history>`.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { FilterChain } from '../resources/kinds.ts'

/** The filter chains of one version of a listener. */
export interface ChainHistory {
  /** A hash of the listener-wide fields. */
  readonly fields: string
  /** The chains that get new connections. */
  readonly selected: readonly FilterChain[]
  /** The chains that only serve their open connections, most recently selected first. */
  readonly retained: readonly FilterChain[]
  /** The datacenters that could forge a caller's identity on the retained chains that check no issuer. */
  readonly unchecked: readonly string[]
}

/** The limits allow several thousand chains. A larger listener has no history, so a changed chain drains. */
const MAX_JSON_BYTES = 8 * 1024 * 1024
const MAX_VERSION_LENGTH = 512 * 1024

const GENERATION = /#v\d+$/
/** Returns a chain's name without its generation. */
export const baseChainName = (name = ''): string => name.replace(GENERATION, '')
/** Returns the name of a later generation of a chain. */
export const chainGenerationName = (base: string, generation: number): string => `${base}#v${generation}`

/** The text that the encoder appends to the content hash of a rendered listener. */
export const versionSuffixes = new WeakMap<object, string>()

/** Returns the part of a version that follows the content hash. */
export const versionSuffixOf = (version = ''): string =>
  version.includes('~') ? version.slice(version.indexOf('~')) : ''

/** Whether a version of a listener has retained or renamed chains. */
export const isRetaining = (version: string): boolean => versionSuffixOf(version).startsWith('~retaining.')

/** Returns the suffix of a version that has exactly the rendered chains; otherwise undefined. */
export function unchangedSuffix(version: string, renderedHash: string): string | undefined {
  const suffix = versionSuffixOf(version)
  return version.length <= MAX_VERSION_LENGTH && suffix.startsWith(`~plain.${renderedHash}.`) ? suffix : undefined
}

/** Matches the fields of an escape-hatch listener that Envoy redacts in its config dump, which shows the version. */
const SENSITIVE =
  /"(?:private_key\w*|password|pkcs12|session_ticket_keys|\w*secret|secret_access_key|credentials|users)":/

/** Returns the version suffix for a history; empty if the history cannot be stored. */
export function encodeHistory(history: ChainHistory, renderedHash: string): string {
  const json = JSON.stringify(history)
  if (json.length > MAX_JSON_BYTES || SENSITIVE.test(json)) return ''
  const isPlain = history.retained.length === 0 && !history.selected.some(({ name = '' }) => GENERATION.test(name))
  const compressed = deflateRawSync(json, { level: 3 }).toString('base64url')
  return compressed.length > MAX_VERSION_LENGTH
    ? ''
    : `~${isPlain ? 'plain' : 'retaining'}.${renderedHash}.${compressed}`
}

/**
 * Returns the history in a version, if it has one. The version comes from the client, and the result is not validated.
 *
 * @throws if the history is corrupt or too large
 */
export function decodeHistory(version: string): ChainHistory | undefined {
  const [, , compressed] = version.length <= MAX_VERSION_LENGTH ? version.split('.', 3) : []
  if (!compressed) return undefined
  return JSON.parse(
    inflateRawSync(Buffer.from(compressed, 'base64url'), { maxOutputLength: MAX_JSON_BYTES }).toString(),
  )
}
