/**
 * Read (ReadTx) and write (WriteTx) accessors for sessions and KV locks, including session invalidation.
 *
 * Two invariants hold after every transaction on any server: a locked key's session exists, and a session's node and
 * checks exist, with no check critical. Guard keys (slots.ts) enforce the invariants for keys that a transaction does
 * not compare:
 * - Creating a session writes the guard for the sessions of its node.
 * - Acquiring a lock writes the guard for the locks of its session.
 * - Invalidating sessions requires both guards to be unchanged.
 */
import type { DirEntry, Session } from '#codec'
import { checksByInstanceKey, healthCheckRecordKey, nodeKey } from '../catalog/catalog-declarations.ts'
import { deleteQueriesOfSession } from '../catalog/prepared-query-accessors.ts'
import { stateError } from '../errors.ts'
import type { WritePlan } from '../plan.ts'
import type { Row } from '../table.ts'
import type { Tables } from '../tables.ts'
import type { WatchTopic } from '../watches.ts'
import { LockDelay, SessionRenewal, sessionCheckIds, sessionRecordKey } from './session-declarations.ts'

interface Source {
  tables(): Tables
  see(topic: WatchTopic): void
}

/** Reads sessions. Lists are sorted by ID. */
export interface SessionsReader {
  get(id: string): Session | undefined
  all(): readonly Session[]
  ofNode(node: string): readonly Session[]
  /** Returns the renewal record of a session that has a TTL. The record changes with every renewal. */
  renewal(id: string): SessionRenewal | undefined
  renewals(): readonly SessionRenewal[]
  /** IDs of all sessions that hold a lock, including sessions that no longer exist. */
  holders(): readonly string[]
}

/**
 * Looks up keys with an active lock-delay. Such a key cannot be locked yet, because the session that held its lock was
 * recently invalidated.
 */
export interface LockDelaysReader {
  get(key: string): LockDelay | undefined
  /** Returns all lock-delays, sorted by key in byte order. */
  all(): readonly LockDelay[]
}

export interface SessionReaders {
  readonly sessions: SessionsReader
  readonly lockDelays: LockDelaysReader
}

export interface SessionWriters {
  /**
   * Stores a session after validating its node and checks.
   * @throws STATE_MISSING_NODE, STATE_MISSING_CHECK, STATE_CHECK_CRITICAL
   */
  putSession(session: Session): boolean
  /** Resets the session's TTL. @returns the session, or undefined if it does not exist */
  renewSession(id: string): Session | undefined
  /**
   * Invalidates a session: releases the session's locks or deletes the locked keys, starts a lock-delay for each key,
   * and deletes the prepared queries bound to the session. Uses several transactions if the changes do not fit in one.
   */
  invalidateSession(id: string): boolean
  /** Releases the locks of a nonexistent session. Only a server without session support leaves such locks behind. */
  releaseLocksOf(id: string): boolean
  /**
   * Locks a key for `entry.Session` and writes the entry. @returns false if another session holds the lock or a
   * lock-delay is active
   */
  lockKv(entry: DirEntry): boolean
  /**
   * Unlocks a key held by `entry.Session` and writes the entry. @returns false if that session does not hold the lock
   */
  unlockKv(entry: DirEntry): boolean
  /** Ends a key's lock-delay. */
  deleteLockDelay(key: string): boolean
}

export function createSessionReaders(source: Source): SessionReaders {
  return {
    sessions: {
      get(id) {
        const { sessions } = source.tables()
        source.see(sessions.recordTopic(sessionRecordKey(id)))
        return sessions.get(sessionRecordKey(id))?.value
      },
      all() {
        const { sessions } = source.tables()
        source.see(sessions.allTopic())
        return sessions.rows.map(({ value }) => value)
      },
      ofNode(node) {
        const { sessions } = source.tables()
        source.see(sessions.bucketTopic('node', nodeKey(node)))
        return sessions.bucket('node', nodeKey(node))?.map(({ value }) => value) ?? []
      },
      renewal(id) {
        const { sessionRenewals } = source.tables()
        source.see(sessionRenewals.recordTopic(sessionRecordKey(id)))
        return sessionRenewals.get(sessionRecordKey(id))?.value
      },
      renewals() {
        const { sessionRenewals } = source.tables()
        source.see(sessionRenewals.allTopic())
        return sessionRenewals.rows.map(({ value }) => value)
      },
      holders() {
        const { kv } = source.tables()
        source.see(kv.allTopic())
        return kv.valuesOf('session')
      },
    },
    lockDelays: {
      get(key) {
        const { lockDelays } = source.tables()
        source.see(lockDelays.recordTopic(key))
        return lockDelays.get(key)?.value
      },
      all() {
        const { lockDelays } = source.tables()
        source.see(lockDelays.allTopic())
        return lockDelays.rows.map(({ value }) => value)
      },
    },
  }
}

const sessionsGuard = (node: string): string => `sessions:${node}`
const locksGuard = (session: string): string => `locks:${session}`

export function createSessionWriters(plan: WritePlan): SessionWriters {
  return {
    putSession: (session) => putSession(plan, session),
    renewSession(id) {
      const { sessions, sessionRenewals } = plan.tables()
      const key = sessionRecordKey(id)
      plan.see(sessions.recordTopic(key))
      const session = sessions.get(key)?.value
      if (session === undefined || session.TTL === '') return session
      const Count = (sessionRenewals.get(key)?.value.Count ?? 0) + 1
      plan.put(sessionRenewals, key, SessionRenewal.of({ ID: session.ID, TTL: session.TTL, Count }))
      return session
    },
    invalidateSession(id) {
      const { sessions } = plan.tables()
      const key = sessionRecordKey(id)
      plan.see(sessions.recordTopic(key))
      const row = sessions.get(key)
      if (row) invalidateSession(plan, row)
      return row !== undefined
    },
    releaseLocksOf(id) {
      const { sessions } = plan.tables()
      const key = sessionRecordKey(id)
      plan.see(sessions.recordTopic(key))
      if (sessions.get(key) !== undefined) return false
      return releaseLocks(plan, key, { Behavior: '', LockDelay: DEFAULT_LOCK_DELAY_NS })
    },
    lockKv: (entry) => lockKv(plan, entry),
    unlockKv: (entry) => unlockKv(plan, entry),
    deleteLockDelay: (key) => plan.delete(plan.tables().lockDelays, key, true),
  }
}

/** The default lock-delay of a session. */
export const DEFAULT_LOCK_DELAY_NS = 15_000_000_000

function putSession(plan: WritePlan, session: Session): boolean {
  const { nodes, checks, sessions, sessionRenewals } = plan.tables()
  const node = nodeKey(session.Node)
  plan.see(nodes.recordTopic(node))
  const on = nodes.get(node)
  if (on === undefined) throw stateError('STATE_MISSING_NODE', {})
  for (const id of sessionCheckIds(session)) {
    const check = healthCheckRecordKey(session.Node, id)
    plan.see(checks.recordTopic(check))
    const known = checks.get(check)?.value
    if (known === undefined) throw stateError('STATE_MISSING_CHECK', { check: id })
    if (known.Status === 'critical') throw stateError('STATE_CHECK_CRITICAL', { check: id })
  }
  plan.touchGuard(sessionsGuard(node))
  const key = sessionRecordKey(session.ID)
  if (session.TTL !== '') plan.put(sessionRenewals, key, SessionRenewal.of({ ID: session.ID, TTL: session.TTL }))
  return plan.put(sessions, key, { ...session, Node: on.value.Node })
}

function invalidateSession(plan: WritePlan, { key, value }: Row<Session>): void {
  const { sessions, sessionRenewals } = plan.tables()
  releaseLocks(plan, key, value)
  deleteQueriesOfSession(plan, key)
  // Delete the session and its renewal record atomically, because a session without that record would never expire.
  plan.together(() => {
    plan.delete(sessionRenewals, key, true)
    plan.delete(sessions, key, true)
  })
}

function releaseLocks(plan: WritePlan, session: string, how: Pick<Session, 'Behavior' | 'LockDelay'>): boolean {
  const { kv, lockDelays } = plan.tables()
  plan.relyOnGuard(locksGuard(session))
  const held = [...(kv.bucket('session', session) ?? [])]
  for (const { key, value } of held) {
    // Write the lock-delay first, so that a write that spans several transactions never releases the lock before the
    // delay is stored.
    if (how.LockDelay > 0) plan.put(lockDelays, key, LockDelay.of({ Key: key, DelayNs: how.LockDelay }), { bulk: true })
    if (how.Behavior === 'delete') plan.delete(kv, key, true)
    else plan.put(kv, key, { ...value, Session: '' }, { bulk: true })
  }
  return held.length > 0
}

/**
 * Invalidates the sessions that depend on a check that is being deleted or turning critical. Call it before writing the
 * check.
 */
export function invalidateSessionsOfCheck(plan: WritePlan, node: string, check: string): void {
  plan.relyOnGuard(sessionsGuard(node))
  for (const row of [...(plan.tables().sessions.bucket('check', check) ?? [])]) invalidateSession(plan, row)
}

/** Invalidates the sessions that depend on any check of a service instance. */
export function invalidateSessionsOfInstance(plan: WritePlan, node: string, serviceId: string): void {
  const checks = plan.tables().checks.bucket('instance', checksByInstanceKey(node, serviceId)) ?? []
  for (const { key } of [...checks]) invalidateSessionsOfCheck(plan, nodeKey(node), key)
}

/** Invalidates the sessions of a node that is being deleted. */
export function invalidateSessionsOfNode(plan: WritePlan, node: string): void {
  plan.relyOnGuard(sessionsGuard(node))
  for (const row of [...(plan.tables().sessions.bucket('node', node) ?? [])]) invalidateSession(plan, row)
}

function lockKv(plan: WritePlan, entry: DirEntry): boolean {
  const { kv, lockDelays, sessions } = plan.tables()
  const session = holderOf(plan, entry)
  if (sessions.get(session) === undefined) throw stateError('STATE_SESSION_INVALID', { session: entry.Session })
  plan.see(kv.recordTopic(entry.Key))
  const known = kv.get(entry.Key)?.value
  const isHeld = known !== undefined && known.Session !== ''
  if (isHeld && sessionRecordKey(known.Session) !== session) return false
  if (!isHeld) {
    plan.see(lockDelays.recordTopic(entry.Key))
    if (lockDelays.get(entry.Key) !== undefined) return false
    plan.touchGuard(locksGuard(session))
  }
  const LockIndex = (known?.LockIndex ?? 0) + (isHeld ? 0 : 1)
  plan.put(kv, entry.Key, { ...entry, LockIndex })
  return true
}

function unlockKv(plan: WritePlan, entry: DirEntry): boolean {
  const { kv } = plan.tables()
  const session = holderOf(plan, entry)
  plan.see(kv.recordTopic(entry.Key))
  const known = kv.get(entry.Key)?.value
  if (known === undefined || known.Session === '' || sessionRecordKey(known.Session) !== session) return false
  plan.put(kv, entry.Key, { ...entry, Session: '', LockIndex: known.LockIndex })
  return true
}

/** Returns the record key of an entry's session. @throws STATE_SESSION_MISSING */
function holderOf(plan: WritePlan, { Session: id }: DirEntry): string {
  if (id === '') throw stateError('STATE_SESSION_MISSING', {})
  const key = sessionRecordKey(id)
  plan.see(plan.tables().sessions.recordTopic(key))
  return key
}
