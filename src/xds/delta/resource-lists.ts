/**
 * Decodes the two long lists of a delta xDS request: `resource_names_subscribe` and `initial_resource_versions`.
 */
import type { BinaryReader } from '@bufbuild/protobuf/wire'
import type { ResourceTable } from './resource-table.ts'
import { TableMatcher } from './table-matcher.ts'
import type { DeltaRequest } from './types.ts'

/** Skips the value of a length-delimited field, and returns the position where it started. */
export function skipValue(reader: BinaryReader): number {
  const length = reader.uint32()
  if (length > reader.len - reader.pos) throw new RangeError('premature EOF')
  reader.pos += length
  return reader.pos - length
}

/** Collects the lists of one request. */
export class ResourceListDecoder {
  readonly #request: Buffer
  readonly #table: ResourceTable | undefined
  readonly #subscribe: string[] = []
  readonly #initialVersions: Record<string, string> = Object.create(null)
  #names: TableMatcher | undefined
  #versions: TableMatcher | undefined

  /** @param table - the table that the lists probably repeat */
  constructor(request: Uint8Array, table?: ResourceTable) {
    this.#request = Buffer.from(request.buffer, request.byteOffset, request.length)
    this.#table = table
  }

  readName(reader: BinaryReader): void {
    const start = skipValue(reader)
    this.#names ??= this.#table && new TableMatcher(this.#table, this.#request)
    if (!this.#names?.match(start, reader.pos)) this.#subscribe.push(this.#text(start, reader.pos))
  }

  readVersion(reader: BinaryReader): void {
    const end = reader.uint32() + reader.pos
    let nameStart = 0
    let nameEnd = 0
    let versionStart = 0
    let versionEnd = 0
    while (reader.pos < end) {
      const tag = reader.uint32()
      if (tag >>> 3 === 1) {
        nameStart = skipValue(reader)
        nameEnd = reader.pos
      } else if (tag >>> 3 === 2) {
        versionStart = skipValue(reader)
        versionEnd = reader.pos
      } else reader.skip(tag & 7, tag >>> 3)
    }
    if (reader.pos > end) throw new RangeError('a resource version is longer than its entry')
    this.#versions ??= this.#table && new TableMatcher(this.#table, this.#request)
    if (this.#versions?.match(nameStart, nameEnd, versionStart, versionEnd)) return
    this.#initialVersions[this.#text(nameStart, nameEnd)] = this.#text(versionStart, versionEnd)
  }

  finish(): Pick<DeltaRequest, 'subscribe' | 'initialVersions' | 'implied'> {
    const [table, subscribe, initialVersions] = [this.#table, this.#subscribe, this.#initialVersions]
    const subscribesExcept = this.#names?.finish(({ name }) => subscribe.push(name))
    const hasExcept = this.#versions?.finish(({ name, version }) => (initialVersions[name] ??= version))
    if (!table || !(subscribesExcept || hasExcept)) return { subscribe, initialVersions }
    return { subscribe, initialVersions, implied: { table, subscribesExcept, hasExcept } }
  }

  #text(start: number, end: number): string {
    return this.#request.toString('utf8', start, end)
  }
}
