/**
 * Store errors: rejected transactions, unusable data directories and failed engines.
 *
 * Messages give the path and the problem, and hints say how to recover. They never include keys or values, because a
 * value may be a secret.
 */
import { type ErrorCode, errorTable, type HanseError } from '#base'

/** The details of an error about a storage location, as the engine's worker thread reports them. */
type PathErrorFacts = { path: string; reason: string }

const RESTORE_HINT = 'Move the directory aside and start with an empty one, then restore the last snapshot'

export const storeError = errorTable({
  STORE_BUSY: {
    status: 429,
    message: (facts: { queued: number; limit: number; unit: string }) =>
      `Cannot queue transaction: ${facts.queued} ${facts.unit} are waiting and the limit is ${facts.limit}`,
    hint: () => 'Write more slowly, or use a faster disk',
  },
  STORE_CONTENDED: {
    status: 429,
    message: (facts: { seconds: number }) =>
      `Cannot commit transaction: it conflicted with writes from other servers for ${facts.seconds} s. A transaction with this many keys cannot be checked key by key, so any concurrent write is a conflict`,
    hint: () => 'Nothing was written: try again, or split the write into transactions of at most 127 keys',
  },
  STORE_TRANSACTION_TOO_LARGE: {
    status: 413,
    message: (facts: { what: string; count: number; limit: number }) =>
      `Cannot commit transaction: it has ${facts.count} ${facts.what} and the limit is ${facts.limit}`,
    hint: () => 'Split it into several transactions',
  },
  STORE_TRANSACTION_INVALID: {
    status: 400,
    message: (facts: { reason: string }) => `Cannot commit transaction: ${facts.reason}`,
  },
  STORE_HISTORY_GONE: {
    status: 500,
    message: (facts: { after: number; from: number; to: number }) =>
      `Cannot watch changes after revision ${facts.after}: only revisions ${facts.from} to ${facts.to} are retained`,
    hint: () => 'Reload the full state',
  },
  STORE_REPLACED: {
    status: 503,
    message: (facts: { revision: number }) =>
      `Store operation failed: all data was replaced at revision ${facts.revision}, for example by a snapshot restore`,
    hint: () => 'Try again: nothing was written',
  },
  STORE_CHANGED: {
    status: 503,
    message: (_: Record<never, never>) => 'Cannot replace the data: records that must be kept have changed meanwhile',
    hint: () => 'Nothing was written: try again when no rotation is running',
  },
  STORE_CLOSED: {
    status: 500,
    message: (facts: { path: string }) => `Cannot use store "${facts.path}": it is closed`,
  },
  STORE_LOCKED: {
    status: 500,
    message: (facts: PathErrorFacts) => `Cannot open store "${facts.path}": it is in use by ${facts.reason}`,
    hint: () => 'Stop that process, or choose another data directory',
  },
  STORE_UNWRITABLE: {
    status: 500,
    message: (facts: PathErrorFacts) => `Cannot write data directory "${facts.path}": ${facts.reason}`,
    hint: () => 'Give this user write access to the directory, or choose another one',
  },
  STORE_FOREIGN: {
    status: 500,
    message: (facts: PathErrorFacts) => `Cannot open store "${facts.path}": ${facts.reason}; nothing was changed`,
    hint: ({ path }: PathErrorFacts) =>
      /^https?:/.test(path)
        ? "Set store.etcd.prefix or store.etcd.endpoints to the location of this datacenter's data"
        : 'Choose another data directory, or move this file away',
  },
  STORE_CORRUPT: {
    status: 500,
    message: (facts: PathErrorFacts) => `Cannot read store "${facts.path}": it is damaged (${facts.reason})`,
    hint: () => RESTORE_HINT,
  },
  STORE_VERSION: {
    status: 500,
    message: (facts: PathErrorFacts) => `Cannot open store "${facts.path}": ${facts.reason}; nothing was changed`,
    hint: () => 'Start the version of Hanse that wrote the store, or a newer one',
  },
  STORE_FULL: {
    status: 500,
    message: (facts: PathErrorFacts) => `Cannot write store "${facts.path}": no space is left (${facts.reason})`,
    hint: () => 'Free disk space or raise the size limit; reads continue, and writes resume once there is space',
  },
  STORE_FAILED: {
    status: 500,
    message: (facts: PathErrorFacts) => `Cannot write store "${facts.path}": ${facts.reason}`,
    hint: () =>
      'Check the disk, then restart the server; reads continue until the restart, and no acknowledged write is lost',
  },
  STORE_UNREACHABLE: {
    status: 500,
    message: (facts: PathErrorFacts) => `No cluster leader: etcd "${facts.path}" is not responding: ${facts.reason}`,
    hint: () =>
      'Check that a majority of etcd members are running and can reach each other; reads continue from memory, and writes resume once etcd responds',
  },
  STORE_REFUSED: {
    status: 500,
    message: (facts: PathErrorFacts) => `Cannot use etcd "${facts.path}": it rejected the request: ${facts.reason}`,
    hint: () =>
      'Grant this server read and write permissions on its key prefix in etcd, and use a certificate that etcd trusts',
  },
  STORE_OTHER_ETCD: {
    status: 500,
    message: (facts: PathErrorFacts) =>
      `Cannot use etcd "${facts.path}": it is not the cluster that this server loaded its data from (${facts.reason})`,
    hint: () =>
      'Point the server at its original etcd; if etcd was emptied or rolled back on purpose, restart the servers. Reads continue from memory',
  },
  STORE_WRITER_CLASH: {
    status: 500,
    message: (facts: { path: string; writer: string }) =>
      `Cannot write store "${facts.path}": another process is writing as server "${facts.writer}"`,
    hint: () => 'Give every server its own data directory and node ID, then restart this server',
  },
  ETCD_NOT_FOUND: {
    status: 500,
    message: (facts: { binary: string; reason: string }) => `Cannot run etcd "${facts.binary}": ${facts.reason}`,
    hint: () =>
      'Install etcd 3.4 or newer, set store.etcd.binary to its path, or use an external etcd with store.etcd.endpoints. A single server (bootstrap_expect = 1) does not need etcd',
  },
  ETCD_TOO_OLD: {
    status: 500,
    message: (facts: { binary: string; version: string; least: string }) =>
      `Cannot use etcd "${facts.binary}": it is version ${facts.version}, but at least ${facts.least} is needed`,
    hint: () => 'Install a newer etcd, or set store.etcd.binary to the path of a newer version',
  },
  ETCD_ENDS: {
    status: 500,
    message: (facts: { binary: string; deaths: number; last: string }) =>
      `Cannot run etcd "${facts.binary}": it exited ${facts.deaths} times without becoming ready: ${facts.last}`,
    hint: () =>
      "Check etcd's output. A common cause is that one of etcd's ports (store.etcd.client_port, store.etcd.peer_port) is already in use",
  },
  STORE_LEASE_LOST: {
    status: 500,
    message: (facts: { name: string; reason: string }) => `Lost lease "${facts.name}": ${facts.reason}`,
  },
})

/** Codes of errors about a storage location. Each such error has `path` and `reason` in its `facts`. */
export const STORAGE_PATH_ERROR_CODES = [
  'STORE_LOCKED',
  'STORE_UNWRITABLE',
  'STORE_FOREIGN',
  'STORE_CORRUPT',
  'STORE_VERSION',
  'STORE_FULL',
  'STORE_FAILED',
] as const satisfies readonly ErrorCode<typeof storeError>[]
export type StoragePathErrorCode = (typeof STORAGE_PATH_ERROR_CODES)[number]

export function isStoragePathError(error: unknown): error is HanseError {
  return storeError.is(error, ...STORAGE_PATH_ERROR_CODES)
}
