/**
 * Helpers for editing a config entry as JSON and writing it with check-and-set.
 */

import { parseTypedJson } from '../parts/repeated-key.ts'
import { serverInfo } from '../server/facts.ts'
import { isJsonEqual } from '../server/overwrite.ts'
import { apiObjectExists, apiPath, apiRequest, withQueryParams } from '../server/request.ts'
import type { ConfigEntry } from '../server/responses.ts'

export const CONFIG_ENTRIES_PATH = '/v1/config'
/** The permissions needed to read config entries. */
export const CONFIG_READ_PERMISSIONS = 'service:read (mesh:read for gateway and mesh entries)'

/** The permission needed to write an entry, and the resource name that it applies to. */
export function requiredWritePermission(kind: string, name: string): { readonly right: string; readonly on: string } {
  const write = serverInfo.entryKinds[kind]?.write ?? 'mesh'
  return { right: `${write}:write`, on: write === 'mesh' ? '' : name }
}

export const entryKindDescription = (kind: string): string | undefined => serverInfo.entryKinds[kind]?.about

/** The kinds that users can create. */
export const CREATABLE_ENTRY_KINDS: readonly string[] = Object.keys(serverInfo.entryKinds).filter(
  (kind) => serverInfo.entryKinds[kind]?.example !== undefined,
)

/** The example entry for a kind, as JSON text. */
export function exampleEntryJson(kind: string): string {
  return JSON.stringify(serverInfo.entryKinds[kind]?.example ?? { Kind: kind, Name: '' }, undefined, 2)
}

/** The name used in an entry's API path. */
export function configEntryApiName({ Kind, Name }: Pick<ConfigEntry, 'Kind' | 'Name'>): string {
  return Name ?? Kind
}

/** Formats an entry as JSON, without the server-set fields. */
export function formatEntryJson({
  CreateIndex: _made,
  ModifyIndex: _changed,
  Hash: _hash,
  ...entry
}: ConfigEntry): string {
  return JSON.stringify(entry, undefined, 2)
}

/**
 * Parses the entered text.
 * @throws Error with a message for the user
 */
export function parseConfigEntry(text: string): Pick<ConfigEntry, 'Kind' | 'Name'> {
  try {
    return parseTypedJson(text)
  } catch (error) {
    throw error instanceof SyntaxError ? new Error('The text is not valid JSON') : error
  }
}

/**
 * Returns an entry's ModifyIndex in the primary datacenter, which handles all writes. The replicated entry in a
 * secondary datacenter has a different index.
 *
 * @returns undefined if the entry has changed or been deleted since it was displayed
 */
export async function fetchPrimaryModifyIndex(shown: ConfigEntry): Promise<number | undefined> {
  const path = apiPath(serverInfo.primaryDatacenter, CONFIG_ENTRIES_PATH, shown.Kind, configEntryApiName(shown))
  if (!(await apiObjectExists(path))) return undefined
  const now: ConfigEntry = await (await apiRequest(path)).json()
  return isJsonEqual(parseConfigEntry(formatEntryJson(now)), parseConfigEntry(formatEntryJson(shown)))
    ? now.ModifyIndex
    : undefined
}

/**
 * Writes a config entry with check-and-set, and returns whether the write succeeded. A `cas` of 0 creates the entry.
 */
export async function writeConfigEntry(datacenter: string, entry: unknown, cas: number): Promise<boolean> {
  const path = withQueryParams(CONFIG_ENTRIES_PATH, { dc: datacenter, cas })
  return (await (await apiRequest(path, { method: 'PUT', body: JSON.stringify(entry) })).json()) === true
}
