/**
 * Migration to schema 2, which folds σ and ς to one letter in node and service names: "Νίκος" is stored under "νίκοσ"
 * instead of "νίκος".
 *
 * If two names collide, the record already under the new key keeps its name and the other record gets a numeric suffix,
 * so nothing is lost. A node's own record is rewritten last, so that the node gets the same suffix if the migration is
 * interrupted and rerun.
 *
 * A service-intentions entry that is renamed with a suffix no longer matches any service, so its restrictions would be
 * lost. The entry that keeps its name is therefore first restricted to the sources that both entries allowed. An
 * unmodified copy of that entry is saved under a suffixed name.
 */
import { foldCase } from '#base'
import { configEntryName, ServiceIntentions } from '#codec'
import type { KeyWrite, StoredRecord } from '#store'
import { checksTable, coordinatesTable, nodesTable, servicesTable } from '../catalog/catalog-declarations.ts'
import { firstKeySegment, joinKeyPartsUnchecked } from '../keys.ts'
import { sessionsTable } from '../kv/session-declarations.ts'
import { configEntriesTable } from '../mesh/config-entry-declarations.ts'
import { decodeRecord, encodeRecord, getCreateIndex } from '../records.ts'
import type { TableDeclaration } from '../table.ts'
import { intersectIntentions } from './merged-intentions.ts'
import type { Migration, MigrationPlan, RenamedRecord } from './migration.ts'

/** The tables whose keys begin with the name of a node. */
const NODE_TABLES: ReadonlySet<string> = new Set(['nodes', 'services', 'checks', 'coordinates'])

/**
 * A parsed store key. `owner` identifies the object that the record belongs to: a node name, or a config entry's kind
 * and name.
 */
interface KeyParts {
  readonly table: string
  readonly owner: string
  /** The rest of the key after the owner, including the separator. */
  readonly rest: string
}

function parseKey(key: string): KeyParts | undefined {
  const slash = key.indexOf('/')
  const [table, name] = [key.slice(0, slash), key.slice(slash + 1)]
  if (table === configEntriesTable.name) return { table, owner: name, rest: '' }
  if (!NODE_TABLES.has(table)) return undefined
  const owner = firstKeySegment(name)
  return { table, owner, rest: name.slice(owner.length) }
}

const isNode = ({ table }: KeyParts) => table === nodesTable.name
/**
 * Returns a unique ID for the node or config entry that a key belongs to. The name alone is not unique, because a node
 * and a config entry can have the same name.
 */
const idOf = ({ table }: KeyParts, owner: string) =>
  foldCase(NODE_TABLES.has(table) ? joinKeyPartsUnchecked('', owner) : owner)

/** A record with its parsed key, and whether it uses the old schema. */
interface ParsedRecord {
  readonly place: KeyParts
  readonly record: StoredRecord
  readonly isOld: boolean
}

const isSession = (key: string): boolean => key.startsWith(`${sessionsTable.name}/`)

export const sigmaCaseFoldingMigration: Migration = {
  schema: 2,
  concerns: (key) => (/[ςσ]/.test(key) && parseKey(key) !== undefined) || isSession(key),
  isOld: (key) => parseKey(key)?.owner.includes('ς') ?? false,
  rewrite(records, indexBase) {
    const all = records.flatMap((record): ParsedRecord[] => {
      const place = parseKey(record.key)
      return place ? [{ place, record, isOld: place.owner.includes('ς') }] : []
    })
    // Ignore services and checks when finding the node names in use, because an interrupted migration may have left
    // them without their node.
    const named = all.filter(({ place }) => isNode(place) || !NODE_TABLES.has(place.table))
    /** Names in use, with their original spelling. */
    const taken = new Map<string, string>()
    for (const { place, record, isOld } of named) {
      if (!isOld) taken.set(idOf(place, place.owner), spellingOf(place, record))
    }
    /** The suffix assigned to each node or config entry that is stored under an old key. */
    const suffixes = new Map<string, string>()
    const suffixOf = ({ table, owner }: KeyParts) =>
      suffixes.get(joinKeyPartsUnchecked(String(NODE_TABLES.has(table)), owner)) ?? ''
    const renamed: RenamedRecord[] = []
    for (const { place, record } of named.filter(({ isOld }) => isOld)) {
      const spelling = spellingOf(place, record)
      const suffix = freeSuffix(place, spelling, taken)
      taken.set(idOf(place, place.owner + suffix), spelling + suffix)
      suffixes.set(joinKeyPartsUnchecked(String(NODE_TABLES.has(place.table)), place.owner), suffix)
      if (suffix !== '') renamed.push(renamedTo(place, spelling, suffix))
    }
    const limited = limitIntentions(named, suffixOf, taken, indexBase)
    // Return only these steps for now. The migration continues after they are committed and the store is reloaded.
    if (limited.steps.length > 0) return limited
    const revisions = new Map(records.map(({ key, modRevision }) => [key, modRevision]))
    const steps = all
      .filter(({ isOld }) => isOld)
      .sort((one, other) => Number(isNode(one.place)) - Number(isNode(other.place)))
      .map(({ place, record }): KeyWrite[] => {
        const suffix = suffixOf(place)
        const key = keyWith(place, suffix)
        const value = movedValue(place, record, suffix, indexBase)
        return [
          { key: record.key, value: null, expect: record.modRevision },
          { key, value, expect: revisions.get(key) ?? 0 },
        ]
      })
    return { steps: [...sessionsOfRenamed(records, suffixOf), ...steps], renamed }
  },
}

const keyWith = ({ table, owner, rest }: KeyParts, suffix: string) => `${table}/${foldCase(owner + suffix)}${rest}`

function renamedTo(place: KeyParts, from: string, suffix: string): RenamedRecord {
  return { what: isNode(place) ? 'node' : firstKeySegment(place.owner), from, to: from + suffix }
}

/**
 * Handles service-intentions entries whose names collide. The entry that keeps the name is restricted to what the
 * renamed entries also allow, and its original version is saved under a suffixed name.
 */
function limitIntentions(
  named: readonly ParsedRecord[],
  suffixOf: (place: KeyParts) => string,
  taken: Map<string, string>,
  indexBase: number,
): MigrationPlan {
  const steps: KeyWrite[][] = []
  const renamed: RenamedRecord[] = []
  const intentions = named.filter(({ place }) => firstKeySegment(place.owner) === 'service-intentions')
  const losers = intentions.filter(({ place }) => suffixOf(place) !== '')
  const winners = intentions.filter(({ place }) => suffixOf(place) === '')
  for (const { place, record } of winners) {
    const others = losers.filter((other) => keyWith(other.place, '') === keyWith(place, ''))
    // Clear the entry's hash. Otherwise secondary datacenters would consider their replicas up to date.
    const before: ServiceIntentions = { ...intentionsIn(record), Hash: 0 }
    const now = others.reduce((entry, other) => intersectIntentions(entry, intentionsIn(other.record)), before)
    const bytesOf = (entry: ServiceIntentions) => encodeRecord(configEntriesTable.schema, entry, getCreateIndex(before))
    const value = bytesOf(now)
    if (value.equals(bytesOf(before))) continue
    const spelling = spellingOf(place, record)
    const suffix = freeSuffix(place, spelling, taken, 2)
    taken.set(idOf(place, place.owner + suffix), spelling + suffix)
    renamed.push(renamedTo(place, spelling, suffix))
    steps.push([
      { key: record.key, value, expect: record.modRevision },
      { key: keyWith(place, suffix), value: movedValue(place, record, suffix, indexBase), expect: 0 },
    ])
  }
  return { steps, renamed }
}

function intentionsIn({ key, value }: StoredRecord): ServiceIntentions {
  const entry = decodeRecord(configEntriesTable.schema, configEntriesTable.name, key, value)
  return entry.Kind === 'service-intentions' ? entry : ServiceIntentions.of()
}

/**
 * Updates the sessions of renamed nodes, because a session refers to its node by name and is invalidated when that node
 * is deleted.
 */
function sessionsOfRenamed(records: readonly StoredRecord[], suffixOf: (place: KeyParts) => string): KeyWrite[][] {
  return records.flatMap(({ key, value, modRevision }) => {
    if (!isSession(key)) return []
    const session = decodeRecord(sessionsTable.schema, sessionsTable.name, key, value)
    const suffix = suffixOf({ table: nodesTable.name, owner: session.Node.toLowerCase(), rest: '' })
    if (suffix === '') return []
    const moved = { ...session, Node: session.Node + suffix }
    const bytes = encodeRecord(sessionsTable.schema, moved, getCreateIndex(session))
    return [[{ key, value: bytes, expect: modRevision }]]
  })
}

/**
 * Returns '' if the name is free, or else the first free suffix, such as "-2". A name is also treated as free if the
 * existing record's name is equal under the old rule (plain lower-casing). In that case the two records are the same
 * object: it was already migrated, and an earlier Hanse version then wrote it under the old key again.
 *
 * @param first - the first suffix number to try; pass 2 for the backup copy of an entry, which always needs a suffix
 */
function freeSuffix(place: KeyParts, spelling: string, taken: ReadonlyMap<string, string>, first = 1): string {
  for (let number = first; ; number++) {
    const suffix = number === 1 ? '' : `-${number}`
    const holder = taken.get(idOf(place, place.owner + suffix))
    const isSame = first === 1 && holder?.toLowerCase() === (spelling + suffix).toLowerCase()
    if (holder === undefined || isSame) return suffix
  }
}

function spellingOf({ table, owner }: KeyParts, { value }: StoredRecord): string {
  return table === nodesTable.name
    ? decodeRecord(nodesTable.schema, table, owner, value).Node
    : configEntryName(decodeRecord(configEntriesTable.schema, table, owner, value))
}

/** Re-encodes a record for a new key: with its owner's new name, and with the CreateIndex that its old key gave it. */
function movedValue(
  { table }: KeyParts,
  { key, value, createRevision }: StoredRecord,
  suffix: string,
  indexBase: number,
): Uint8Array {
  const changed = <T extends object>({ name, schema: shape }: TableDeclaration<T>, change: (found: T) => object) => {
    const found = decodeRecord(shape, name, key, value)
    return encodeRecord(
      shape,
      Object.assign({}, found, change(found)),
      getCreateIndex(found) || createRevision + indexBase,
    )
  }
  const ofNode = (found: { readonly Node: string }) => ({ Node: found.Node + suffix })
  if (table === nodesTable.name) return changed(nodesTable, ofNode)
  if (table === checksTable.name) return changed(checksTable, ofNode)
  if (table === coordinatesTable.name) return changed(coordinatesTable, ofNode)
  if (table === servicesTable.name) return changed(servicesTable, () => ({}))
  return changed(configEntriesTable, (found) => ({ Name: configEntryName(found) + suffix }))
}
