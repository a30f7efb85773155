/**
 * Compares the config entries that several datacenters apply, for `hanse config diff`. Another datacenter's response is
 * untrusted, so its digests are ignored, and every output has a limit.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase } from '#base'
import { nonNullList, nonNullMap } from '#client'
import { bool, configEntryName, configEntryToJson, type EffectiveEntry, encodeGoJson, string, struct } from '#codec'

const LIMITS = { fields: 50, depth: 8, characters: 200 } as const
const STORE_FIELDS = /^(?:Kind|Name|Hash|CreateIndex|ModifyIndex)$/
const COMPUTED_SOURCE_FIELDS = /^(?:Name|Datacenter|Peer|Legacy.*|Precedence|Type)$/

const DifferingEntry = struct('DifferingEntry', {
  Kind: string,
  Name: string,
  /** `Origin` is "federation", "resource", "api", "none" or "unknown". */
  Datacenters: nonNullList(struct('EntryOrigin', { Datacenter: string, Origin: string, Cluster: string })),
  /** Each value is JSON, by datacenter. A datacenter whose entry lacks the field has the empty string. */
  Fields: nonNullList(struct('DifferingField', { Path: string, Values: nonNullMap(string) })),
  HasMoreFields: bool,
})
export type DifferingEntry = ReturnType<typeof DifferingEntry.of>

/** The output of `hanse config diff -format json`. */
export const ConfigDifferences = struct('ConfigDifferences', {
  Datacenters: nonNullList(string),
  Entries: nonNullList(DifferingEntry),
  /** The datacenters whose entries are unknown, wholly or in part. */
  Unknown: nonNullList(struct('UnknownDatacenter', { Datacenter: string, Reason: string })),
})
export type ConfigDifferences = ReturnType<typeof ConfigDifferences.of>

/** What one datacenter has returned. */
export interface DatacenterEntries {
  readonly datacenter: string
  /** Without the Meta keys that record an entry's origin. */
  readonly entries: readonly EffectiveEntry[]
  /** Why it may have further entries. */
  readonly gap: string | undefined
}

/** Shortens untrusted text. */
export const clip = (text: string): string =>
  text.length > LIMITS.characters ? `${text.slice(0, LIMITS.characters).toWellFormed()}…` : text

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null

const without = (value: unknown, keys: RegExp) =>
  Object.fromEntries(Object.entries(value ?? {}).filter(([key]) => !keys.test(key)))

/** Returns what an entry configures. The order of intentions has no effect, so they are keyed by their callers. */
function contentOf({ Entry }: EffectiveEntry): unknown {
  const json = Object(configEntryToJson(Entry))
  if (Entry.Kind !== 'service-intentions') return without(json, STORE_FIELDS)
  const sources = (Entry.Sources ?? []).flatMap((source, at) => {
    if (!source) return []
    const { Name, Datacenter, Peer } = source
    const key = `${foldCase(Name)}${Datacenter && ` of ${Datacenter}`}${Peer && ` of peer ${Peer}`}`
    return [[key, without(json.Sources[at], COMPUTED_SOURCE_FIELDS)]]
  })
  return { ...without(json, STORE_FIELDS), Sources: Object.fromEntries(sources) }
}

/** Yields the innermost fields in which the values differ. */
function* differingFields(
  values: readonly unknown[],
  path: readonly string[] = [],
): Generator<readonly [string, readonly unknown[]]> {
  if (values.every((each) => isDeepStrictEqual(each ?? null, values[0] ?? null))) return
  if (!values.every(isObject) || path.length === LIMITS.depth) return yield [path.join('.'), values]
  for (const key of new Set(values.flatMap(Object.keys))) {
    const inner = values.map((each) => (Object.hasOwn(each, key) ? each[key] : undefined))
    yield* differingFields(inner, [...path, key])
  }
}

/** Returns the entries that differ between the datacenters in which they are known. */
export function compareEntries(all: readonly DatacenterEntries[]): readonly DifferingEntry[] {
  const keyOf = ({ Entry }: EffectiveEntry) => `${Entry.Kind}/${foldCase(configEntryName(Entry))}`
  const indexed = all.map((each) => ({ ...each, byKey: new Map(each.entries.map((entry) => [keyOf(entry), entry])) }))
  return [...new Set(indexed.flatMap(({ byKey }) => [...byKey.keys()]))].sort().flatMap((key) => {
    const places = indexed.map(({ datacenter, gap, byKey }) => ({ datacenter, gap, found: byKey.get(key) }))
    const holders = places.flatMap(({ datacenter, found }) => (found ? { datacenter, found } : []))
    const fields: (readonly [string, readonly unknown[]])[] = []
    for (const field of differingFields(holders.map(({ found }) => contentOf(found))))
      if (fields.push(field) > LIMITS.fields) break
    const Entry = holders[0]?.found.Entry
    if (!Entry || (fields.length === 0 && places.every(({ found, gap }) => found || gap !== undefined))) return []
    const textOf = (value: unknown) => (value === undefined || value === null ? '' : clip(encodeGoJson(value)))
    return {
      Kind: Entry.Kind,
      Name: clip(configEntryName(Entry)),
      Datacenters: places.map(({ datacenter, gap, found }) => ({
        Datacenter: datacenter,
        Origin: found ? clip(found.Origin) : gap === undefined ? 'none' : 'unknown',
        Cluster: clip(found?.Cluster ?? ''),
      })),
      Fields: fields.slice(0, LIMITS.fields).map(([path, values]) => ({
        Path: clip(path),
        Values: Object.fromEntries(holders.map(({ datacenter }, at) => [datacenter, textOf(values[at])])),
      })),
      HasMoreFields: fields.length > LIMITS.fields,
    }
  })
}
