/**
 * Declares the session tables: sessions, session renewals and lock-delays.
 *
 * A renewal is a separate record, so that it does not change the session's index or wake blocking queries. A lock-delay
 * stores a duration rather than a deadline: the leader times it with its own clock and then deletes the record. Each
 * table has a single tombstone slot, because finer-grained slots would not be worth the extra store keys.
 */
import { foldCase } from '#base'
import { Session, string, struct, uint } from '#codec'
import { joinKeyParts, joinKeyPartsUnchecked } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const sessionRecordKey = (id: string): string => joinKeyParts('sessions', foldCase(id))

/** Returns the IDs of the checks that invalidate a session when they turn critical. */
export function sessionCheckIds({ NodeChecks, ServiceChecks, Checks }: Session): readonly string[] {
  return [...new Set([...(NodeChecks ?? []), ...(Checks ?? []), ...(ServiceChecks ?? []).map(({ ID }) => ID)])]
}

export const sessionsTable: TableDeclaration<Session> = {
  name: 'sessions',
  schema: Session,
  matchesKey: ({ ID }, key) => foldCase(ID) === key,
  indexes: {
    node: { of: ({ Node }) => [foldCase(Node)], slot: () => 'sessions' },
    check: {
      of: (session) => sessionCheckIds(session).map((id) => joinKeyPartsUnchecked(foldCase(session.Node), id)),
      slot: () => 'sessions',
    },
  },
  slots: () => ['sessions'],
}

/**
 * Tracks the renewals of a session that has a TTL. The record is created with the session, and each renewal increments
 * the record's counter.
 */
export const SessionRenewal = struct('SessionRenewal', {
  ID: string,
  TTL: string,
  Count: uint,
  CreateIndex: uint,
  ModifyIndex: uint,
})
export type SessionRenewal = ReturnType<typeof SessionRenewal.of>

export const sessionRenewalsTable: TableDeclaration<SessionRenewal> = {
  name: 'session-renewals',
  schema: SessionRenewal,
  matchesKey: ({ ID }, key) => foldCase(ID) === key,
  indexes: {},
  slots: () => ['session-renewals'],
}

/** A lock-delay on a KV key. It starts when the session that held the key's lock is invalidated. */
export const LockDelay = struct('LockDelay', {
  Key: string,
  DelayNs: uint,
  CreateIndex: uint,
  ModifyIndex: uint,
})
export type LockDelay = ReturnType<typeof LockDelay.of>

export const lockDelaysTable: TableDeclaration<LockDelay> = {
  name: 'lock-delays',
  schema: LockDelay,
  matchesKey: ({ Key }, key) => Key === key,
  indexes: {},
  slots: () => ['lock-delays'],
}
