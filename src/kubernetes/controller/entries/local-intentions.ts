/**
 * Stores an invited cluster's ServiceIntentions in its own servers, where they govern the calls into its own pods. All
 * of them are stored, with or without a grant, so that they still apply when a grant or the primary's copy comes or goes.
 */

import { foldCase, matchingIntentionPatterns } from '#base'
import type { HttpClient } from '#client'
import { type ConfigEntry, configEntryName, configEntryToJson } from '#codec'
import {
  ConfigEntrySet,
  checkIntention,
  decodeEntryValue,
  normalizeEntry,
  SOURCE_DATACENTER_META_KEY,
  withoutForfeitedDenies,
} from '#mesh'
import { type CustomResourceKind, configEntryNameForResource } from '../../definitions/custom-resources.ts'
import { RECORD_APIS, readRecords, writeRecords } from '../../record-client.ts'
import { type ConfigEntryOwnership, isMarkedForDeletion } from './entry-claims.ts'
import { isSameEntry } from './entry-copies.ts'
import { writeOrKeepLastGood } from './rejected-edits.ts'
import { reasonToRetainUnqualifiedEntry } from './replaced-entries.ts'

/** `enforcedFrom` names another cluster of the datacenter, whose older and different entry applies instead. */
type LocalOutcome = 'stored' | { readonly error: unknown } | { readonly enforcedFrom: string }

/** The outcome for each desired entry, by name. Empty if local intentions are off, or the servers are too old. */
export type LocalOutcomes = ReadonlyMap<string, LocalOutcome>

/**
 * Describes an allow of a local entry that one of the federation's denies overrides, if there is one.
 * @param shared - the federation's intentions, by case-folded name
 */
export function findOverriddenAllow(
  entry: ConfigEntry,
  shared: ReadonlyMap<string, ConfigEntry>,
  here: string,
): string | undefined {
  if (entry.Kind !== 'service-intentions') return undefined
  const entries = new ConfigEntrySet(matchingIntentionPatterns(entry.Name).flatMap((name) => shared.get(name) ?? []))
  for (const source of entry.Sources ?? []) {
    if (source === null || source.Action === 'deny') continue
    const query = {
      source: source.Name,
      datacenter: source.Datacenter || here,
      destination: entry.Name,
      defaultAllow: true,
    }
    const { intention } = checkIntention(withoutForfeitedDenies(entries), query)
    if (intention?.Action === 'deny')
      return `"${source.Name}" stays denied by the primary's intention from "${intention.SourceName}" to "${intention.DestinationName}"`
  }
  return undefined
}

/** Deletes the local intentions of one destination, if there are any. */
export async function deleteLocalIntentions(name: string, client: HttpClient): Promise<void> {
  await client.expect('DELETE', RECORD_APIS.localIntentions.path, { query: { name } })
}

/** Makes the local intentions match the resources. Needs no other datacenter. @throws if a read or a deletion fails */
export async function syncLocalIntentions(
  kind: CustomResourceKind,
  claims: ConfigEntryOwnership,
  isEnabled: boolean,
  client: HttpClient,
): Promise<LocalOutcomes> {
  const outcomes = new Map<string, LocalOutcome>()
  const records = await readRecords(client, RECORD_APIS.localIntentions)
  const found = records?.map((each) => normalizeEntry(decodeEntryValue(each)))
  if (found === undefined || !isEnabled) {
    for (const entry of found ?? []) await deleteLocalIntentions(configEntryName(entry), client)
    return outcomes
  }
  const stored = new Map(found.map((entry) => [foldCase(configEntryName(entry)), entry]))
  const put = (entry: ConfigEntry) => writeRecords(client, RECORD_APIS.localIntentions, configEntryToJson(entry))
  for (const claim of claims.all) {
    for (const { name, entry } of claim.entries) {
      if (entry === undefined || claims.ownerOf(name) !== claim) continue
      const there = stored.get(foldCase(name))
      outcomes.set(name, 'stored')
      if (there !== undefined && isSameEntry(there, entry)) continue
      await writeOrKeepLastGood(entry, there, true, put).catch((error: unknown) => outcomes.set(name, { error }))
    }
  }
  if (outcomes.size > 0) await noteOverriddenEntries(claims, outcomes, client)
  for (const [claim, entries] of claims.abandoned(found)) {
    const isStillNeeded = async (name: string) => {
      if (claim === undefined || isMarkedForDeletion(claim.object)) return false
      const replacements = claim.entries.map((each) => each.name)
      if (claim.rejection !== undefined || replacements.some((each) => typeof outcomes.get(each) === 'object'))
        return true
      if (name === '*' || foldCase(name) !== foldCase(configEntryNameForResource(kind, claim.object))) return false
      return await reasonToRetainUnqualifiedEntry(name, replacements, client).then(Boolean, () => true)
    }
    for (const name of entries.map(configEntryName)) {
      if (!(await isStillNeeded(name))) await deleteLocalIntentions(name, client)
    }
  }
  return outcomes
}

async function noteOverriddenEntries(
  claims: ConfigEntryOwnership,
  outcomes: Map<string, LocalOutcome>,
  client: HttpClient,
): Promise<void> {
  for (const record of await client.get(RECORD_APIS.localIntentions, { query: { cluster: '*' } })) {
    const enforced = normalizeEntry(decodeEntryValue(record))
    const key = foldCase(configEntryName(enforced))
    const { name = '', entry } = claims.ownerOf(key)?.entries.find((each) => foldCase(each.name) === key) ?? {}
    if (entry === undefined || outcomes.get(name) !== 'stored') continue
    const [enforcedFrom = 'the HTTP API', self] = [enforced, entry].map(
      ({ Meta }) => Meta?.[SOURCE_DATACENTER_META_KEY],
    )
    if (enforcedFrom !== self && !isSameEntry({ ...enforced, Meta: entry.Meta }, entry))
      outcomes.set(name, { enforcedFrom })
  }
}
