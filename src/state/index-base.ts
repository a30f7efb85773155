/**
 * The state's header record in the store. It holds the schema version and the index base, an offset that is added to a
 * store revision to form a Raft-style index such as X-Consul-Index.
 *
 * Clients remember indexes. When the store is recreated (by a restore or an engine change), its revisions start low
 * again, so the base is set to keep indexes above the highest one ever returned.
 */
import { STORE_META_PREFIX, STORE_VERSION } from '#store'
import { stateError } from './errors.ts'

export const STATE_HEADER_KEY = `${STORE_META_PREFIX}state`
/** The schema version of the keys and records that this build of Hanse writes. One number covers all stored data. */
export const STATE_SCHEMA_VERSION: number = STORE_VERSION

/** The decoded header record. `indexBase` is added to a revision to make an index. */
export interface StateHeader {
  readonly schema: number
  readonly indexBase: number
}

export function encodeStateHeader({ schema, indexBase }: StateHeader): Buffer {
  return Buffer.from(JSON.stringify({ schema, indexBase }))
}

/** Reads the header record. @throws STATE_RECORD_CORRUPT, STATE_SCHEMA_NEWER */
export function decodeStateHeader(bytes: Uint8Array): StateHeader {
  const { schema, indexBase } = readNumbers(bytes)
  if (schema > STATE_SCHEMA_VERSION)
    throw stateError('STATE_SCHEMA_NEWER', { found: schema, known: STATE_SCHEMA_VERSION })
  return { schema, indexBase }
}

function readNumbers(bytes: Uint8Array): StateHeader {
  const corrupt = (reason: string) => stateError('STATE_RECORD_CORRUPT', { table: 'meta', key: 'state', reason })
  let value: unknown
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8'))
  } catch {
    throw corrupt('not valid JSON')
  }
  if (typeof value !== 'object' || value === null) throw corrupt('not a JSON object')
  const { schema, indexBase } = { schema: undefined, indexBase: undefined, ...value }
  if (!isCount(schema) || !isCount(indexBase)) throw corrupt('schema and indexBase must be non-negative integers')
  return { schema, indexBase }
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
}
