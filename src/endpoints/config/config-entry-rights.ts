/**
 * ACL checks for reading and writing config entries, by entry kind.
 */
import { type ConfigEntry, type ConfigEntryKind, configEntryName } from '#codec'
import { type EntryRight, entryKind } from '#mesh'
import type { Rights, SharedRights } from '../rights.ts'

const READ: Readonly<Record<EntryRight, (name: string, { allows }: SharedRights) => boolean>> = {
  service: (name, { allows }) => allows.serviceRead(name),
  intention: (name, { allows }) => allows.intentionRead(name),
  mesh: (_, { allows }) => allows.meshRead(),
}
const WRITE: Readonly<Record<EntryRight, (name: string, { allows }: SharedRights) => boolean>> = {
  service: (name, { allows }) => allows.serviceWrite(name),
  intention: (name, { allows }) => allows.intentionWrite(name),
  mesh: (_, { allows }) => allows.meshWrite(),
}

/** Returns whether the token may read an entry. List results omit the entries that it may not read. */
export function maySee(kind: ConfigEntryKind, name: string, rights: SharedRights): boolean {
  const { read } = entryKind(kind)
  return read === 'anyone' || READ[read](name, rights)
}

/** Requires read permission on an entry. @throws HanseError PERMISSION_DENIED */
export function requireRead(kind: ConfigEntryKind, name: string, rights: Rights): void {
  const { read } = entryKind(kind)
  if (read !== 'anyone') rights.need(READ[read](name, rights), `${read}:read`, read === 'mesh' ? '' : name)
}

/**
 * Requires write permission on an entry and read permission on the services that it routes to. @throws HanseError
 * PERMISSION_DENIED
 */
export function requireWrite(entry: ConfigEntry, rights: Rights): void {
  const { write, leadsTo } = entryKind(entry.Kind)
  const name = configEntryName(entry)
  rights.need(WRITE[write](name, rights), `${write}:write`, write === 'mesh' ? '' : name)
  for (const other of new Set(leadsTo?.(entry))) {
    if (other && other !== name) rights.need(rights.allows.serviceRead(other), 'service:read', other)
  }
}
