/**
 * State errors: unreadable stored records and failed writes.
 *
 * Consul's clients match on messages such as `Missing node registration`.
 */
import { errorTable } from '#base'

export const stateError = errorTable({
  STATE_RECORD_CORRUPT: {
    status: 500,
    message: (facts: { table: string; key: string; reason: string }) =>
      `Cannot read record "${facts.key}" of table "${facts.table}": ${facts.reason}`,
    hint: () => 'Move the data directory aside and start with an empty one, then restore the last snapshot',
  },
  STATE_SCHEMA_NEWER: {
    status: 500,
    message: (facts: { found: number; known: number }) =>
      `Cannot read the state: it has schema version ${facts.found}, but this release supports up to ${facts.known}`,
    hint: () => 'Start the version of Hanse that wrote this state, or a newer one',
  },
  STATE_CLOSED: { status: 500, message: () => 'Cannot use the state: it is closed' },
  STATE_STREAM_LOST: {
    status: 500,
    message: (facts: { reason: string }) => `Cannot watch the store for changes: ${facts.reason}`,
    hint: () => 'Reads continue from the last known state; the change stream reconnects automatically',
  },
  STATE_TRANSACTION_OVER: {
    status: 500,
    message: () => 'Cannot use a transaction after its callback has returned',
  },
  STATE_NESTED: {
    status: 500,
    message: () => 'Cannot use the state inside a write callback: use the transaction passed to the callback',
  },
  STATE_WRITE_CONFLICT: {
    status: 500,
    message: (facts: { attempts: number }) =>
      `Cannot commit: concurrent writes changed the same keys in all ${facts.attempts} attempts`,
    hint: () => 'Try again',
  },
  STATE_GROUNDS_CHANGED: {
    status: 503,
    message: (_: Record<never, never>) => 'Cannot write: the ACL permissions that authorized the write have changed',
    hint: () => 'Try again',
  },
  STATE_BUSY: {
    status: 429,
    message: (facts: { limit: number }) => `Cannot queue write: the limit of ${facts.limit} pending writes is reached`,
    hint: () => 'Write more slowly, or use a faster disk',
  },
  STATE_KEY_INVALID: {
    status: 400,
    message: (facts: { table: string; reason: string }) => `Cannot write to table "${facts.table}": ${facts.reason}`,
  },
  STATE_MISSING_NODE: { status: 500, message: () => 'Missing node registration' },
  STATE_MISSING_CHECK: {
    status: 500,
    message: ({ check }: { check: string }) => `Missing check '${check}' registration`,
  },
  STATE_CHECK_CRITICAL: {
    status: 500,
    message: ({ check }: { check: string }) => `Check '${check}' is in critical state`,
    hint: () => 'A session can be created only while all of its checks are passing or warning',
  },
  STATE_SESSION_MISSING: { status: 500, message: () => 'missing session' },
  STATE_SESSION_INVALID: {
    status: 500,
    message: ({ session }: { session: string }) => `invalid session ${JSON.stringify(session)}`,
    hint: () => 'The session has ended or never existed: create one with PUT /v1/session/create',
  },
  STATE_NAME_TAKEN: {
    status: 500,
    message: ({ name }: { name: string }) => `Cannot write query: another query has the name ${JSON.stringify(name)}`,
    hint: () => 'Update the existing query, or choose another name',
  },
  STATE_MISSING_SERVICE: { status: 500, message: () => 'Missing service registration' },
})
