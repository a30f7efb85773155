/**
 * Migration to schema 2, which folds σ and ς to one letter in node and service names: "Νίκος" is stored under "νίκοσ"
 * instead of "νίκος".
 *
 * If two names collide, the record already under the new key keeps its name and the other gets a numeric suffix, so
 * nothing is lost. A node's own record is rewritten last, so that it gets the same suffix if the migration is
 * interrupted and rerun.
 *
 * Intentions with a suffixed name apply to no service. The entry that keeps the name is therefore first restricted to
 * what both entries allowed, and its original is saved under a suffixed name.
 */
import { foldCase } from '#base'
import { configEntryName, ServiceIntentions } from '#codec'
import type { StoredRecord, Write } from '#store'
import { checksTable, coordinatesTable, nodesTable } from './catalog-declarations.ts'
import { configEntriesTable } from './config-entry-declarations.ts'
import { firstPart, rawKey } from './keys.ts'
import { withoutMoreThan } from './merged-intentions.ts'
import type { Migration, Renamed, Rewritten } from './migration.ts'
import { createIndexOf, decodeRecord, encodeRecord } from './records.ts'
import { sessionsTable } from './session-declarations.ts'
import type { TableDeclaration } from './table.ts'

/** The tables whose keys begin with the name of a node. */
const OF_NODES: ReadonlySet<string> = new Set(['nodes', 'services', 'checks', 'coordinates'])

/** A parsed store key. `owner` is the named object: a node name, or a config entry's kind and name. */
interface KeyParts {
  readonly table: string
  readonly owner: string
  /** The rest of the key after the owner, including the separator. */
  readonly rest: string
}

function placeOf(key: string): KeyParts | undefined {
  const slash = key.indexOf('/')
  const [table, name] = [key.slice(0, slash), key.slice(slash + 1)]
  if (table === configEntriesTable.name) return { table, owner: name, rest: '' }
  if (!OF_NODES.has(table)) return undefined
  const owner = firstPart(name)
  return { table, owner, rest: name.slice(owner.length) }
}

const isNode = ({ table }: KeyParts) => table === nodesTable.name
/** A unique ID for an owner, because a node and a config entry can have the same name. */
const idOf = ({ table }: KeyParts, owner: string) => foldCase(OF_NODES.has(table) ? rawKey('', owner) : owner)

/** A record with its parsed key, and whether it uses the old schema. */
interface Placed {
  readonly place: KeyParts
  readonly record: StoredRecord
  readonly isOld: boolean
}

const isSession = (key: string): boolean => key.startsWith(`${sessionsTable.name}/`)

export const finalSigma: Migration = {
  schema: 2,
  concerns: (key) => (/[ςσ]/.test(key) && placeOf(key) !== undefined) || isSession(key),
  isOld: (key) => placeOf(key)?.owner.includes('ς') ?? false,
  rewrite(records) {
    const all = records.flatMap((record): Placed[] => {
      const place = placeOf(record.key)
      return place ? [{ place, record, isOld: place.owner.includes('ς') }] : []
    })
    // Services and checks do not prove that a node name is taken, because an interrupted migration may have left them.
    const named = all.filter(({ place }) => isNode(place) || !OF_NODES.has(place.table))
    /** Names in use, with their original spelling. */
    const taken = new Map<string, string>()
    for (const { place, record, isOld } of named) {
      if (!isOld) taken.set(idOf(place, place.owner), spellingOf(place, record))
    }
    /** The suffix for each old owner. */
    const endings = new Map<string, string>()
    const endingOf = ({ table, owner }: KeyParts) => endings.get(rawKey(String(OF_NODES.has(table)), owner)) ?? ''
    const renamed: Renamed[] = []
    for (const { place, record } of named.filter(({ isOld }) => isOld)) {
      const spelling = spellingOf(place, record)
      const ending = freeEnding(place, spelling, taken)
      taken.set(idOf(place, place.owner + ending), spelling + ending)
      endings.set(rawKey(String(OF_NODES.has(place.table)), place.owner), ending)
      if (ending !== '') renamed.push(renamedTo(place, spelling, ending))
    }
    const limited = limitIntentions(named, endingOf, taken)
    // The store is reloaded after these steps.
    if (limited.steps.length > 0) return limited
    const revisions = new Map(records.map(({ key, modRevision }) => [key, modRevision]))
    const steps = all
      .filter(({ isOld }) => isOld)
      .sort((one, other) => Number(isNode(one.place)) - Number(isNode(other.place)))
      .map(({ place, record }): Write[] => {
        const ending = endingOf(place)
        const key = keyWith(place, ending)
        const value = ending === '' ? record.value : withEnding(place, record, ending)
        return [
          { key: record.key, value: null, expect: record.modRevision },
          { key, value, expect: revisions.get(key) ?? 0 },
        ]
      })
    return { steps: [...sessionsOfRenamed(records, endingOf), ...steps], renamed }
  },
}

const keyWith = ({ table, owner, rest }: KeyParts, ending: string) => `${table}/${foldCase(owner + ending)}${rest}`

function renamedTo(place: KeyParts, from: string, ending: string): Renamed {
  return { what: isNode(place) ? 'node' : firstPart(place.owner), from, to: from + ending }
}

/**
 * Restricts the intentions that keep their name to what the renamed intentions allow, and saves the originals under a
 * suffixed name.
 */
function limitIntentions(
  named: readonly Placed[],
  endingOf: (place: KeyParts) => string,
  taken: Map<string, string>,
): Rewritten {
  const steps: Write[][] = []
  const renamed: Renamed[] = []
  const intentions = named.filter(({ place }) => firstPart(place.owner) === 'service-intentions')
  const losers = intentions.filter(({ place }) => endingOf(place) !== '')
  const winners = intentions.filter(({ place }) => endingOf(place) === '')
  for (const { place, record } of winners) {
    const others = losers.filter((other) => keyWith(other.place, '') === keyWith(place, ''))
    // Clear the hash, or secondaries would consider their replica up to date.
    const before: ServiceIntentions = { ...intentionsIn(record), Hash: 0 }
    const now = others.reduce((entry, other) => withoutMoreThan(entry, intentionsIn(other.record)), before)
    const bytesOf = (entry: ServiceIntentions) => encodeRecord(configEntriesTable.shape, entry, createIndexOf(before))
    const value = bytesOf(now)
    if (value.equals(bytesOf(before))) continue
    const spelling = spellingOf(place, record)
    const ending = freeEnding(place, spelling, taken, 2)
    taken.set(idOf(place, place.owner + ending), spelling + ending)
    renamed.push(renamedTo(place, spelling, ending))
    steps.push([
      { key: record.key, value, expect: record.modRevision },
      { key: keyWith(place, ending), value: withEnding(place, record, ending), expect: 0 },
    ])
  }
  return { steps, renamed }
}

function intentionsIn({ key, value }: StoredRecord): ServiceIntentions {
  const entry = decodeRecord(configEntriesTable.shape, configEntriesTable.name, key, value)
  return entry.Kind === 'service-intentions' ? entry : ServiceIntentions.of()
}

/** Updates the sessions of renamed nodes. A session refers to its node by name and is invalidated with it. */
function sessionsOfRenamed(records: readonly StoredRecord[], endingOf: (place: KeyParts) => string): Write[][] {
  return records.flatMap(({ key, value, modRevision }) => {
    if (!isSession(key)) return []
    const session = decodeRecord(sessionsTable.shape, sessionsTable.name, key, value)
    const ending = endingOf({ table: nodesTable.name, owner: session.Node.toLowerCase(), rest: '' })
    if (ending === '') return []
    const moved = { ...session, Node: session.Node + ending }
    const bytes = encodeRecord(sessionsTable.shape, moved, createIndexOf(session))
    return [[{ key, value: bytes, expect: modRevision }]]
  })
}

/**
 * Returns '' or the first free suffix, such as "-2". A holder with the same spelling is the same object, rewritten by
 * an earlier release.
 *
 * @param first - 2 for a copy, which always needs a suffix
 */
function freeEnding(place: KeyParts, spelling: string, taken: ReadonlyMap<string, string>, first = 1): string {
  for (let number = first; ; number++) {
    const ending = number === 1 ? '' : `-${number}`
    const holder = taken.get(idOf(place, place.owner + ending))
    const isSame = first === 1 && holder?.toLowerCase() === (spelling + ending).toLowerCase()
    if (holder === undefined || isSame) return ending
  }
}

function spellingOf({ table, owner }: KeyParts, { value }: StoredRecord): string {
  return table === nodesTable.name
    ? decodeRecord(nodesTable.shape, table, owner, value).Node
    : configEntryName(decodeRecord(configEntriesTable.shape, table, owner, value))
}

/** Re-encodes a record with its owner's new name, if the record contains that name. */
function withEnding({ table }: KeyParts, { key, value }: StoredRecord, ending: string): Uint8Array {
  const changed = <T extends object>({ name, shape }: TableDeclaration<T>, change: (found: T) => object) => {
    const found = decodeRecord(shape, name, key, value)
    return encodeRecord(shape, Object.assign({}, found, change(found)), createIndexOf(found))
  }
  const ofNode = (found: { readonly Node: string }) => ({ Node: found.Node + ending })
  if (table === nodesTable.name) return changed(nodesTable, ofNode)
  if (table === checksTable.name) return changed(checksTable, ofNode)
  if (table === coordinatesTable.name) return changed(coordinatesTable, ofNode)
  if (table !== configEntriesTable.name) return value
  return changed(configEntriesTable, (found) => ({ Name: configEntryName(found) + ending }))
}
