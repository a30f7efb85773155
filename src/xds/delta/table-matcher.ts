/**
 * Matches the names and versions in a request against a shared table, without decoding them.
 *
 * A reconnecting Envoy lists thousands of resources in any order, and nearly all of them are current. Comparing their
 * bytes is several times as fast as creating strings and looking those up, and leaves nothing to store.
 */

import { CONNECTION_REVOCATION_LISTENER } from '../revocation/health-checks.ts'
import { LANE_NAME } from '../revocation/lanes/ledger.ts'
import type { ResourceTable } from './resource-table.ts'
import type { EncodedResource } from './types.ts'

interface TableIndex {
  readonly resources: readonly EncodedResource[]
  /** The name and then the version of each resource. */
  readonly texts: DataView
  /** Where each of those texts starts, and where the last one ends. */
  readonly offsets: Uint32Array
  /** The position of a resource by the hash of its name. After a collision, one name takes the slow path. */
  readonly positions: ReadonlyMap<number, number>
}

const indexes = new WeakMap<ResourceTable, TableIndex>()
const viewOf = ({ buffer, byteOffset, length }: Uint8Array) => new DataView(buffer, byteOffset, length)

function hashOf(bytes: DataView, start: number, end: number): number {
  let hash = 0
  let at = start
  for (; at + 4 <= end; at += 4) hash = Math.imul(hash ^ (hash >>> 15) ^ bytes.getInt32(at, true), 0x2c1b3c6d)
  for (; at < end; at++) hash = Math.imul(hash ^ (hash >>> 15) ^ bytes.getUint8(at), 0x2c1b3c6d)
  return hash
}

function buildIndex(table: ResourceTable): TableIndex {
  const resources = [...table.values()]
  const strings = resources.flatMap(({ name, version }) => [name, version])
  const offsets = new Uint32Array(strings.length + 1)
  for (const [at, text] of strings.entries()) offsets[at + 1] = offsets[at]! + Buffer.byteLength(text)
  const texts = viewOf(Buffer.from(strings.join('')))
  const positions = new Map<number, number>()
  for (const [at, { name }] of resources.entries()) {
    // Revocation reads the reported versions of these resources, so they must be decoded.
    if (name === CONNECTION_REVOCATION_LISTENER || LANE_NAME.test(name)) continue
    positions.set(hashOf(texts, offsets[2 * at]!, offsets[2 * at + 1]!), at)
  }
  return { resources, texts, offsets, positions }
}

/** Records which of a table's resources one list of a request contains. Arguments are byte offsets in the request. */
export class TableMatcher {
  readonly #index: TableIndex
  readonly #request: DataView
  readonly #matched: Uint8Array

  constructor(table: ResourceTable, request: Uint8Array) {
    this.#index = indexes.get(table) ?? buildIndex(table)
    indexes.set(table, this.#index)
    this.#request = viewOf(request)
    this.#matched = new Uint8Array(table.size)
  }

  /** Records a name, or a name with a version. @returns false if the table has no such resource */
  match(nameStart: number, nameEnd: number, versionStart = -1, versionEnd = -1): boolean {
    const at = this.#index.positions.get(hashOf(this.#request, nameStart, nameEnd))
    if (at === undefined || !this.#equals(2 * at, nameStart, nameEnd)) return false
    if (versionStart >= 0 && !this.#equals(2 * at + 1, versionStart, versionEnd)) return false
    this.#matched[at] = 1
    return true
  }

  /**
   * If most of the table has matched, returns the other names. Otherwise passes each match to `onMatch`, and returns
   * undefined.
   */
  finish(onMatch: (resource: EncodedResource) => void): readonly string[] | undefined {
    const { resources } = this.#index
    const unmatched = resources.filter((_, at) => this.#matched[at] === 0)
    if (2 * unmatched.length < resources.length) return unmatched.map(({ name }) => name)
    for (const each of resources.filter((_, at) => this.#matched[at] === 1)) onMatch(each)
    return undefined
  }

  #equals(text: number, start: number, end: number): boolean {
    const { texts, offsets } = this.#index
    const request = this.#request
    const shift = offsets[text]! - start
    if (offsets[text + 1] !== end + shift) return false
    let at = start
    for (; at + 4 <= end; at += 4) if (request.getInt32(at, true) !== texts.getInt32(at + shift, true)) return false
    for (; at < end; at++) if (request.getUint8(at) !== texts.getUint8(at + shift)) return false
    return true
  }
}
