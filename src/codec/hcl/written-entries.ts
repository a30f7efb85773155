/**
 * The keys of a parsed object as they were written: in source order, with their positions and their repetitions.
 * `parseHcl()` and `parseJson()` record them in a hidden property, so that decoders still get plain objects.
 */
import type { DocumentValue, SourcePosition } from './hcl-positions.ts'

/** One occurrence of a key. Repeated HCL blocks are one occurrence, whose value is their list. */
export interface WrittenEntry {
  readonly key: string
  readonly value: DocumentValue
  /** Undefined if the object was not parsed, as for flags. */
  readonly position: SourcePosition | undefined
  /** Whether a later occurrence has overwritten this one in the parsed object. */
  readonly isReplaced: boolean
}

interface Assignment {
  readonly key: string
  readonly position: SourcePosition
  readonly overwritten: DocumentValue | undefined
}

const ASSIGNMENTS = Symbol('assignments')
const assignmentsOf = (holder: object): Assignment[] | undefined => Reflect.get(holder, ASSIGNMENTS)

/** Records a key. A parser calls this just before it sets the key. */
export function recordEntry(holder: object, key: string, position: SourcePosition): void {
  const assignment = { key, position, overwritten: Object.hasOwn(holder, key) ? Reflect.get(holder, key) : undefined }
  const known = assignmentsOf(holder)
  if (known) known.push(assignment)
  else Object.defineProperty(holder, ASSIGNMENTS, { value: [assignment] })
}

/** Returns every occurrence of an object's keys, and none for other values. */
export function writtenEntries(holder: unknown): readonly WrittenEntry[] {
  if (typeof holder !== 'object' || holder === null || Array.isArray(holder)) return []
  const assignments = assignmentsOf(holder)
  if (!assignments)
    return Object.entries(holder).map(([key, value]) => ({ key, value, position: undefined, isReplaced: false }))
  // An occurrence's value is the one that the next occurrence overwrote.
  const lost = new Map<string, DocumentValue>()
  const entries = assignments.toReversed().map(({ key, position, overwritten }) => {
    const isReplaced = lost.has(key)
    const value = isReplaced ? lost.get(key) : Reflect.get(holder, key)
    if (overwritten !== undefined) lost.set(key, overwritten)
    return { key, value, position, isReplaced }
  })
  return entries.reverse()
}
