/**
 * ACL checks for reading and writing config entries, by entry kind.
 */
import { PRIVATE_KEYS_ACL_KEY } from '#acl'
import { type ConfigEntry, type ConfigEntryKind, configEntryName } from '#codec'
import { type EntryAclResource, getEntryKindDefinition } from '#mesh'
import type { AclPermissions, TokenAgnosticPermissions } from '../permissions.ts'

const READ: Readonly<Record<EntryAclResource, (name: string, { allows }: TokenAgnosticPermissions) => boolean>> = {
  service: (name, { allows }) => allows.serviceRead(name),
  intention: (name, { allows }) => allows.intentionRead(name),
  mesh: (_, { allows }) => allows.meshRead(),
}
const WRITE: Readonly<Record<EntryAclResource, (name: string, { allows }: TokenAgnosticPermissions) => boolean>> = {
  service: (name, { allows }) => allows.serviceWrite(name),
  intention: (name, { allows }) => allows.intentionWrite(name),
  mesh: (_, { allows }) => allows.meshWrite(),
}

const hidesPrivateKey = (kind: ConfigEntryKind, { allows }: TokenAgnosticPermissions): boolean =>
  kind === 'inline-certificate' && allows.deniesPrivateKeys()

/** Returns whether the token may read an entry. List results omit the entries that it may not read. */
export function canReadConfigEntry(
  kind: ConfigEntryKind,
  name: string,
  permissions: TokenAgnosticPermissions,
): boolean {
  const { read } = getEntryKindDefinition(kind)
  return read === 'anyone' || (READ[read](name, permissions) && !hidesPrivateKey(kind, permissions))
}

/** Requires read permission on an entry. @throws HanseError PERMISSION_DENIED */
export function requireConfigEntryRead(kind: ConfigEntryKind, name: string, permissions: AclPermissions): void {
  const { read } = getEntryKindDefinition(kind)
  if (read !== 'anyone') permissions.need(READ[read](name, permissions), `${read}:read`, read === 'mesh' ? '' : name)
  permissions.need(!hidesPrivateKey(kind, permissions), 'key:read', PRIVATE_KEYS_ACL_KEY)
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
