/**
 * Read (ReadTx) and write (WriteTx) accessors for the KV store. Locks are in session-accessors.ts.
 */
import type { DirEntry } from '#codec'
import { toUtf8SortKey } from '../keys.ts'
import type { WritePlan } from '../plan.ts'
import type { ReadSource } from '../tables.ts'

/**
 * Reads KV entries. A missing key, or a prefix without keys, still has an index: the index of the last deletion of that
 * key or under that prefix.
 */
export interface KvReader {
  get(key: string): DirEntry | undefined
  /** Returns the entries under a prefix, sorted by key in byte order. */
  list(prefix: string): readonly DirEntry[]
  keys(prefix: string): readonly string[]
  /** The total number of keys. */
  count(): number
  /** Makes the current read's watch fire whenever any KV key changes. */
  dependOnAll(): void
}

export interface KvReaders {
  readonly kv: KvReader
}

export interface KvWriters {
  putKv(entry: DirEntry): boolean
  deleteKv(key: string): boolean
  /** Deletes all keys under a prefix, in several transactions if necessary. */
  deleteKvTree(prefix: string): boolean
}

export function createKvReaders(source: ReadSource): KvReaders {
  return { kv: kvReader(source) }
}

function kvReader(source: ReadSource): KvReader {
  const below = <T>(prefix: string, make: (entry: DirEntry) => T): readonly T[] => {
    const tables = source.tables()
    source.see(tables.kvPrefixTopic(prefix))
    const out: T[] = []
    tables.kv.rows.visit(toUtf8SortKey(prefix), (row) => {
      out.push(make(row.value))
      return true
    })
    return out
  }
  return {
    get(key) {
      const { kv } = source.tables()
      source.see(kv.recordTopic(key))
      return kv.get(key)?.value
    },
    list: (prefix) => below(prefix, (entry) => entry),
    keys: (prefix) => below(prefix, ({ Key }) => Key),
    count: () => {
      const tables = source.tables()
      source.see(tables.kvPrefixTopic(''))
      return tables.kv.rows.size
    },
    dependOnAll: () => source.see(source.tables().kvPrefixTopic('')),
  }
}

export function createKvWriters(plan: WritePlan): KvWriters {
  return {
    putKv: (entry) => plan.put(plan.tables().kv, entry.Key, entry),
    deleteKv: (key) => plan.delete(plan.tables().kv, key),
    deleteKvTree(prefix) {
      const { kv } = plan.tables()
      const keys: string[] = []
      kv.rows.visit(toUtf8SortKey(prefix), ({ key }) => {
        keys.push(key)
        return keys.length < plan.bulkLimit
      })
      for (const key of keys) plan.delete(kv, key, true)
      return keys.length > 0 || plan.resumed
    },
  }
}
