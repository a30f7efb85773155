/**
 * How far a secondary has replicated: for each type of record, a digest of the replica and the primary's index.
 *
 * The replicators keep their indexes in memory. The leader also persists them. If the primary is lost, a restarted
 * secondary needs them to determine whether its replica is newer than another secondary's.
 */
import { createHash } from 'node:crypto'
import { errorMessageOf, type Timer } from '#base'
import { configEntryName, type ReplicaProgress } from '#codec'
import { normalizeAndHashEntry } from '#mesh'
import { intentionBlockKey, type ReadTx, TRUST_OBSERVATIONS } from '#state'
import type { ReplicationStatus } from '../../replication/replication.ts'
import type { TrustCore } from '../trust-core.ts'

const STORED_PROGRESS = TRUST_OBSERVATIONS.replicationProgress
/**
 * Delay between a change to the replica and storing the replication progress. By then, the round that made the change
 * has reported its index.
 */
const STORE_DELAY_MS = 2_000

type Statuses = Readonly<Record<string, ReplicationStatus>>
type Progress = Readonly<Record<string, ReplicaProgress>>

interface StoredProgress {
  /** The trust record's epoch, which changes with the primary. Indexes from different epochs cannot be compared. */
  readonly Epoch: number
  readonly Types: Progress
}

const hashed = (id: string, hash: Uint8Array | null) => `${id} ${Buffer.from(hash ?? []).toString('hex')}`

/**
 * For each replicated type, returns the input of its digest: one line per record. Federation states are not compared,
 * because each datacenter publishes its own state to the new primary.
 */
const CONTENTS: Readonly<Record<string, (tx: ReadTx) => readonly string[]>> = {
  'config-entries': (tx) =>
    tx.federationEntries
      .all()
      .filter(({ Kind }) => Kind !== 'exported-services')
      // Entries from older Consul versions have no hash.
      .map((entry) => `${entry.Kind} ${configEntryName(entry)} ${entry.Hash || normalizeAndHashEntry(entry).Hash}`),
  blocks: (tx) => tx.intentionBlocks.all().flatMap((each) => (each.Local ? [] : intentionBlockKey(each))),
  'acl-policies': (tx) => tx.aclPolicies.all().map(({ ID, Hash }) => hashed(ID, Hash)),
  'acl-roles': (tx) => tx.aclRoles.all().map(({ ID, Hash }) => hashed(ID, Hash)),
  'acl-tokens': (tx) =>
    tx.aclTokens.all().flatMap(({ AccessorID, Hash, Local }) => (Local ? [] : hashed(AccessorID, Hash))),
}

function storedProgress(tx: ReadTx): Progress {
  const text = tx.trustSecrets.get(STORED_PROGRESS)
  const stored = text === undefined ? undefined : (JSON.parse(text) as StoredProgress)
  return stored !== undefined && stored.Epoch === tx.federationTrust()?.Epoch ? stored.Types : {}
}

/**
 * Returns the replication index and digest of each record type. A stored index is used only if the replica has not
 * changed since it was stored.
 */
export function readReplicationProgress(tx: ReadTx, statuses: Statuses): Progress {
  const stored = storedProgress(tx)
  const entries = Object.entries(statuses).flatMap(([type, { index }]) => {
    const lines = CONTENTS[type]?.(tx).toSorted()
    if (lines === undefined) return []
    const Digest = createHash('sha256').update(lines.join('\n')).digest('hex')
    return [[type, { Index: index || (stored[type]?.Digest === Digest ? stored[type].Index : 0), Digest }]]
  })
  return Object.fromEntries(entries)
}

/** The task of a secondary's leader: stores the progress whenever the replica has changed. */
export function persistReplicationProgress(core: TrustCore, statuses: () => Statuses, signal: AbortSignal): void {
  const { state, clock, log } = core.dependencies
  let timer: Timer | undefined
  let cancelWatch = () => {}
  const schedule = () => {
    if (!signal.aborted) timer = clock.after(STORE_DELAY_MS, () => void store())
  }
  const store = async () => {
    const { value, watch } = state.read((tx) => {
      const Epoch = tx.federationTrust()?.Epoch
      // Only promotions need the stored progress, so skip it if there is no trust record: a promotion is then
      // impossible.
      if (Epoch === undefined) return undefined
      return { Epoch, Types: readReplicationProgress(tx, statuses()), before: storedProgress(tx) }
    })
    const types = Object.entries(value?.Types ?? {})
    // Poll until every index is known, because the watch does not fire if the first replication round changes nothing.
    if (types.some(([, { Index }]) => Index === 0)) schedule()
    else cancelWatch = watch.onFire(schedule)
    const isStored = (type: string, digest: string) =>
      value?.before[type]?.Digest === digest && value.before[type].Index > 0
    if (!value || types.every(([type, { Index, Digest }]) => Index === 0 || isStored(type, Digest))) return
    const stored: StoredProgress = { Epoch: value.Epoch, Types: value.Types }
    const text = JSON.stringify(stored)
    await state
      .write((tx) => tx.putTrustSecret(STORED_PROGRESS, text))
      .catch((error: unknown) =>
        log.debug('failed to store the progress of replication', { error: errorMessageOf(error) }),
      )
  }
  schedule()
  const stop = () => {
    timer?.cancel()
    cancelWatch()
  }
  signal.addEventListener('abort', stop, { once: true })
}
