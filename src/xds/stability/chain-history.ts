/**
 * Stores a listener's filter chains in its xDS version. Envoy reports the version when it reconnects, so every server
 * can tell which chains Envoy has, and the servers store nothing.
 *
 * A version is `<content hash>~<plain|retaining|switching>.<hash of the rendered chains>.<compressed history>`.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { FilterChain } from '../resources/kinds.ts'
import { jsonWithChains } from './chain-json.ts'

/**
 * The chains that a name migration may remove, each with the chain that serves its port under the other name. That is
 * empty if there is none (chain-aliases.ts).
 */
export type ChainAliases = readonly (readonly [name: string, alias: string])[]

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
  /** A hash of the revocations against which the retained chains were checked. */
  readonly revocations?: string
  /** Omitted if empty. */
  readonly aliases?: ChainAliases
}

/** Envoy reports all listener versions in one request. If that exceeded gRPC's 4 MiB, Envoy could never reconnect. */
const MAX_VERSION_BYTES = 1024 * 1024

/** Most results have about 1 kB. A chunk of this size comes from Node's buffer pool. */
const DEFLATE_OPTIONS = { level: 3, chunkSize: 2048 }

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
export const isRetaining = (version: string): boolean => /^~(?:retaining|switching)\./.test(versionSuffixOf(version))

/** Whether a version is the first to retain a chain, whose HTTP clients can reconnect once Envoy has ACKed it. */
export const isSwitching = (version: string): boolean => versionSuffixOf(version).startsWith('~switching.')

/** Whether a version's history already accounts for the rendered chains. */
export const isVersionOf = (version: string, renderedHash: string): boolean => version.split('.', 2)[1] === renderedHash

/** Matches the fields of an escape-hatch listener that Envoy redacts in its config dump, which shows the version. */
const SENSITIVE =
  /"(?:private_key\w*|password|pkcs12|session_ticket_keys|\w*secret|secret_access_key|credentials|users)":/

/** Reads and writes the histories of one render. Its limits apply to all listeners of the proxy together. */
export class HistoryCodec {
  #readableBytes: number
  #writableBytes: number
  #versionBytes = MAX_VERSION_BYTES

  /** @param maxBytes - the limit for the uncompressed histories */
  constructor(maxBytes: number) {
    this.#readableBytes = maxBytes
    this.#writableBytes = maxBytes
  }

  /** Returns the version suffix for a history; empty if the history cannot be stored. */
  encode(history: ChainHistory, renderedHash: string, switches = false): string {
    const json = jsonWithChains(history, 'selected')
    if (json.length > this.#writableBytes || SENSITIVE.test(json)) return ''
    this.#writableBytes -= json.length
    const isPlain = history.retained.length === 0 && !history.selected.some(({ name = '' }) => GENERATION.test(name))
    const compressed = deflateRawSync(json, DEFLATE_OPTIONS).toString('base64url')
    const state = isPlain ? 'plain' : 'retaining'
    return this.keep(`~${switches ? 'switching' : state}.${renderedHash}.${compressed}`)
  }

  /** Returns the suffix of a version whose history stays the same; empty if there is no room for it. */
  keep(version: string): string {
    const suffix = versionSuffixOf(version)
    if (suffix.length > this.#versionBytes) return ''
    this.#versionBytes -= suffix.length
    return suffix
  }

  /**
   * Returns the history in a version, if it has one. The version comes from the client, and the result is not validated.
   *
   * @throws if the history is corrupt or too large
   */
  decode(version: string): ChainHistory | undefined {
    const [, , compressed] = version.split('.', 3)
    const maxOutputLength = this.#readableBytes
    if (!compressed || maxOutputLength === 0) return undefined
    // A failed attempt may have cost as much as the limit allows.
    this.#readableBytes = 0
    const json = inflateRawSync(Buffer.from(compressed, 'base64url'), { maxOutputLength })
    this.#readableBytes = maxOutputLength - json.length
    return JSON.parse(json.toString())
  }
}
