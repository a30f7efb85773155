/**
 * The state as stored records: dumped as of one index, and prepared to replace everything.
 *
 * A dump has the stored bytes, so it fits any engine and machine. A restore adapts what belongs to the store that it goes into:
 * the data set stays and notes where its content began, the base of the indexes is such that none goes back, everything missing
 * counts as just deleted, and serial numbers of certificates go on far above those that may have been used since the dump.
 */
import { sign, verify, X509Certificate } from 'node:crypto'
import { DataSet, UNKNOWN_ORIGIN } from '#codec'
import type { Content, Engine } from '#store'
import {
  authorityKey,
  caAuthorityTable,
  caRootsTable,
  rootsKey,
  StoredAuthority,
  StoredRoots,
} from './ca-declarations.ts'
import { decodeHeader, encodeHeader, HEADER_KEY, type Header, SCHEMA } from './index-base.ts'
import { isOld } from './migrations.ts'
import { dataSetKey, dataSetTable } from './operator-declarations.ts'
import { decodeRecord, encodeRecord } from './records.ts'
import { Slots } from './slots.ts'
import { Tables } from './tables.ts'

/** Serial numbers that a restore leaves out: more than an authority signs between a snapshot and its restore. */
const SKIPPED_SERIALS = 1_000_000_000

/** What a dump was taken of: the index that it shows, and the schema of its records. */
export interface Dumped {
  readonly index: number
  readonly schema: number
}

/** Hands over all records of the store to `onRecords`, in the order of their keys. */
export async function dump(engine: Engine, onRecords: (records: readonly Content[]) => void): Promise<Dumped> {
  let header = { schema: SCHEMA, indexBase: 0 }
  const { revision } = await engine.load((records) => {
    for (const { key, value } of records) if (key === HEADER_KEY) header = decodeHeader(value)
    onRecords(records)
  })
  return { index: Math.max(1, revision + header.indexBase), schema: header.schema }
}

/** Whether this version can hold a record: what it refuses may not be restored. */
export class RecordCheck {
  readonly #tables = new Tables(0)

  /** One of an earlier schema is rewritten when it is loaded. @throws STATE_RECORD_CORRUPT, STATE_SCHEMA_NEWER */
  check({ key, value }: Content): void {
    if (key === HEADER_KEY) decodeHeader(value)
    else if (isOld(key)) this.#tables.json(key, value)
    else this.#tables.check(key, value)
  }
}

const DATA_SET_KEY = `${dataSetTable.name}/${dataSetKey}`
const ALL_LEFT_KEY = new Slots('left').keyOfEvery

/**
 * Yields dumped records as they are to be stored, with this store's own facts in the place of the dump's.
 *
 * @param header - the store's: its schema, and what is added to revisions to make indexes
 * @param dataSet - which data there is now; undefined where there is none: then it becomes what was dumped
 */
export async function* restored(
  records: AsyncIterable<readonly Content[]>,
  header: Header,
  dataSet: DataSet | undefined,
): AsyncGenerator<readonly Content[]> {
  const own: Content[] = [
    ...(dataSet ? [dataSetRecord(dataSet, UNKNOWN_ORIGIN)] : []),
    { key: ALL_LEFT_KEY, value: Buffer.from([1]) },
    { key: HEADER_KEY, value: encodeHeader(header) },
  ]
  const replaced = new Set(own.map(({ key }) => key))
  let authority: StoredAuthority | undefined
  let lacksRootKey = false
  for await (const batch of records) {
    const next: Content[] = []
    for (const record of batch) {
      // Both come before the data set, by the order of keys.
      if (record.key === AUTHORITY_KEY) authority = authorityIn(record)
      if (dataSet && record.key === ROOTS_KEY && !hasRootKey(rootsIn(record), authority)) {
        lacksRootKey = Boolean(rootsIn(record).Roots?.length)
        own[0] = dataSetRecord(dataSet, '')
      }
      if (dataSet && record.key === DATA_SET_KEY && own[0]?.key === DATA_SET_KEY && !lacksRootKey) {
        own[0] = dataSetRecord(dataSet, originIn(record))
      }
      while (own[0] && Buffer.compare(Buffer.from(own[0].key), Buffer.from(record.key)) <= 0)
        next.push(...own.splice(0, 1))
      if (!replaced.has(record.key)) next.push(adapted(record))
    }
    yield next
  }
  if (own.length > 0) yield own
}

const dataSetRecord = (dataSet: DataSet, Origin: string): Content => {
  return { key: DATA_SET_KEY, value: encodeRecord(DataSet, { ...dataSet, Origin }, 0) }
}

function originIn({ value }: Content): string {
  const { ID, Origin } = decodeRecord(DataSet, dataSetTable.name, dataSetKey, value)
  return Origin || ID
}

const AUTHORITY_KEY = `${caAuthorityTable.name}/${authorityKey}`
const ROOTS_KEY = `${caRootsTable.name}/${rootsKey}`

const authorityIn = ({ value }: Content): StoredAuthority =>
  decodeRecord(StoredAuthority, caAuthorityTable.name, authorityKey, value)
const rootsIn = ({ value }: Content): StoredRoots => decodeRecord(StoredRoots, caRootsTable.name, rootsKey, value)

/**
 * Whether a dump has the key of the root in force, as that of a primary has. Everybody may read roots: with them alone, a dump
 * could be made to pass for that of another datacenter, and its secondaries would follow.
 */
export function hasRootKey({ Roots }: StoredRoots, authority: StoredAuthority | undefined): boolean {
  const [root, another] = Roots?.filter(({ Active }) => Active) ?? []
  if (root === undefined || another !== undefined || !authority?.KeyPEM) return false
  try {
    const certificate = new X509Certificate(root.RootCert)
    const isItself = certificate.fingerprint.toLowerCase() === root.ID.toLowerCase()
    // Only a signature shows it: checkPrivateKey() believes the public half that a key's file states.
    const text = Buffer.from(root.ID)
    return isItself && verify('sha256', text, certificate.publicKey, sign('sha256', text, authority.KeyPEM))
  } catch {
    return false
  }
}

function adapted(record: Content): Content {
  if (record.key !== AUTHORITY_KEY) return record
  const authority = authorityIn(record)
  const NextSerial = authority.NextSerial + SKIPPED_SERIALS
  return { key: record.key, value: encodeRecord(StoredAuthority, { ...authority, NextSerial }, authority.CreateIndex) }
}
