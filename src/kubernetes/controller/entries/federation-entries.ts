/**
 * Reads and writes the federation's config entries, which the primary stores and the other datacenters replicate.
 */
import { foldCase, HanseError } from '#base'
import { type HttpClient, nonNullList, type QueryParams } from '#client'
import { any, bool, type ConfigEntry, configEntryName, configEntryToJson } from '#codec'
import { decodeEntryValue, normalizeEntry } from '#mesh'
import type { CustomResourceKind } from '../../definitions/custom-resources.ts'
import type { LocalAndPrimaryDatacenters } from './entry-copies.ts'

/** The entries of one kind, by case-folded name. */
export type EntriesByName = ReadonlyMap<string, ConfigEntry>

type Kind = Pick<CustomResourceKind, 'entryKind'>

/** Marks a write as a controller's, so that the agent does not warn that a controller will undo it. */
const PUBLISH = { publish: true }

/** Returns the key of an entry in `EntriesByName`. */
export const entryKeyOf = (entry: ConfigEntry): string => foldCase(configEntryName(entry))

/** Reads the federation's entries as one datacenter has them. @throws the servers' errors */
export async function readEntriesIn(dc: string, { entryKind }: Kind, client: HttpClient): Promise<EntriesByName> {
  const found = await client.get({ path: `/v1/config/${entryKind}`, kind: nonNullList(any) }, { query: { dc } })
  const entries = found.map((entry) => normalizeEntry(decodeEntryValue(entry)))
  return new Map(entries.map((entry) => [entryKeyOf(entry), entry]))
}

/** Returns the primary's config entries of a kind, or the error that prevented reading them. */
export async function readStoredConfigEntries(
  kind: Kind,
  { primaryDatacenter }: LocalAndPrimaryDatacenters,
  client: HttpClient,
): Promise<EntriesByName | HanseError> {
  try {
    return await readEntriesIn(primaryDatacenter, kind, client)
  } catch (error) {
    if (error instanceof HanseError) return error
    throw error
  }
}

/** Writes a config entry with check-and-set against the stored entry's ModifyIndex. */
export async function writeConfigEntry(
  entry: ConfigEntry,
  there: ConfigEntry | undefined,
  { primaryDatacenter }: LocalAndPrimaryDatacenters,
  client: HttpClient,
): Promise<void> {
  // Use check-and-set, because another client may be writing the entry concurrently.
  const query = { dc: primaryDatacenter, cas: there?.ModifyIndex ?? 0, ...PUBLISH }
  const body = configEntryToJson(entry)
  const written = await client.send('PUT', { path: '/v1/config', kind: bool }, { query, body })
  if (!written) throw new Error('the config entry was modified concurrently')
}

export async function deleteConfigEntry(
  entry: ConfigEntry,
  { primaryDatacenter }: LocalAndPrimaryDatacenters,
  client: HttpClient,
): Promise<void> {
  // Use check-and-set, so that the entry is not deleted if it has changed since its owner was checked.
  const query = { dc: primaryDatacenter, cas: entry.ModifyIndex, ...PUBLISH }
  const deleted = await sendDeletion(client, `/v1/config/${entry.Kind}`, entry, query)
  if (!deleted) throw new Error('the config entry was modified concurrently')
}

/** Deletes an entry below its kind's path. The name goes in the query, because not every name is valid in a path. */
export function sendDeletion(
  client: HttpClient,
  base: string,
  entry: ConfigEntry,
  query: QueryParams,
): Promise<boolean> {
  return client.send('DELETE', { path: `${base}/`, kind: bool }, { query: { ...query, name: configEntryName(entry) } })
}
