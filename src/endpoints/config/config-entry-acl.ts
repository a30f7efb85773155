/**
 * ACL checks for reading and writing config entries, by entry kind.
 */
import { type ConfigEntry, type ConfigEntryKind, configEntryName } from '#codec'
import { type EntryAclResource, getEntryKindDefinition } from '#mesh'
import type { ReadTx } from '#state'
import type { AclPermissions, TokenAgnosticPermissions } from '../permissions.ts'
import { withoutForbiddenKey } from './private-keys.ts'

const READ: Readonly<Record<EntryAclResource, (name: string, { allows }: TokenAgnosticPermissions) => boolean>> = {
  service: (name, { allows }) => allows.serviceConfigRead(name) || (allows.serviceRead(name) && allows.meshWrite()),
  intention: (name, { allows }) => allows.intentionRead(name),
  mesh: (_, { allows }) => allows.meshRead(),
}
const WRITE: Readonly<Record<EntryAclResource, (name: string, { allows }: TokenAgnosticPermissions) => boolean>> = {
  service: (name, { allows }) => allows.serviceWrite(name),
  intention: (name, { allows }) => allows.intentionWrite(name),
  mesh: (_, { allows }) => allows.meshWrite(),
}

/** Returns whether the token may read an entry. List results omit the entries that it may not read. */
export function canReadConfigEntry(
  kind: ConfigEntryKind,
  name: string,
  permissions: TokenAgnosticPermissions,
): boolean {
  const { read } = getEntryKindDefinition(kind)
  const { allows } = permissions
  if (read !== 'anyone') return READ[read](name, permissions)
  // Every proxy applies these kinds.
  return !allows.isCatalogOnly || allows.serviceWriteAny() || allows.meshWrite()
}

/**
 * Returns the entries that the token may read, without the keys that it may not have. A hidden key counts as filtering,
 * so that a secondary keeps its replica.
 */
export function filterConfigEntries(
  entries: readonly ConfigEntry[],
  permissions: TokenAgnosticPermissions,
  tx: ReadTx | undefined,
): { readonly items: readonly ConfigEntry[]; readonly filtered: boolean } {
  const items = entries
    .filter((entry) => canReadConfigEntry(entry.Kind, configEntryName(entry), permissions))
    .map((entry) => withoutForbiddenKey(entry, permissions, tx))
  return { items, filtered: entries.some((entry, at) => entry !== items[at]) }
}

/** Requires read permission on an entry. @throws HanseError PERMISSION_DENIED */
export function requireConfigEntryRead(kind: ConfigEntryKind, name: string, permissions: AclPermissions): void {
  const { read } = getEntryKindDefinition(kind)
  if (canReadConfigEntry(kind, name, permissions)) return
  if (read === 'anyone' || permissions.allows.serviceRead(name)) permissions.needMoreThanCatalog()
  permissions.need(false, `${read}:read`, read === 'mesh' ? '' : name)
}

/**
 * Requires write permission on an entry and read permission on the services that it routes to. @throws HanseError
 * PERMISSION_DENIED
 */
export function requireConfigEntryWrite(entry: ConfigEntry, permissions: AclPermissions): void {
  const { write, referencedServices: leadsTo } = getEntryKindDefinition(entry.Kind)
  const name = configEntryName(entry)
  permissions.need(WRITE[write](name, permissions), `${write}:write`, write === 'mesh' ? '' : name)
  for (const other of new Set(leadsTo?.(entry))) {
    if (other && other !== name) permissions.need(permissions.allows.serviceRead(other), 'service:read', other)
  }
}
