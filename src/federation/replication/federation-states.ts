/**
 * Replicates federation states and service records. A round normally gets only the changes since the last round. It
 * resyncs if the primary does not know them, or if the result has another digest than the primary's: it then fetches the
 * records of each datacenter whose digest differs. Consul always sends all states.
 *
 * What another secondary has pushed stays until a resync finds that the primary has caught up (peers/pushed-states.ts).
 *
 * Source: docs/protocol/federation.md §5.
 */
import { isFormerFederationMember } from '#ca'
import {
  type FederatedService,
  FederatedServiceKey,
  type FederationChanges,
  FederationCursor,
  type FederationState,
  type IndexedFederationStates,
} from '#codec'
import { deleteFederationStateRetainingExports, readServiceDigests } from '#endpoints'
import { costOfRecords, SERVICE_RECORD_LIMITS, sumOfHashes } from '#mesh'
import { federatedServiceKey, type ReadTx, type State, type WriteTx } from '#state'
import { diffFederationStates } from '../gateways/federation-states.ts'
import { isPushed, type PushedStates, STATE_REPLICATION } from '../peers/pushed-states.ts'
import { applyReplicaChanges, toReplicaChanges } from './replicated-writes.ts'
import {
  type RecordsFromPrimary,
  type ReplicationDiff,
  type ReplicationRound,
  type ReplicationSpec,
  readStringField,
  toRecordsFromPrimary,
} from './replication.ts'

const STATES_PER_COMMIT = 64

/** A service record to write or, without `record`, to delete. */
interface ServiceChange extends FederatedServiceKey {
  readonly record: FederatedService | undefined
  readonly ModifyIndex: 0
}
type Item = FederationState | ServiceChange

const isState = (item: Item): item is FederationState => !('record' in item)
const isServiceChange = (item: Item): item is ServiceChange => 'record' in item
const changeOf = ({ Datacenter, Service, Shard }: FederatedServiceKey, record?: FederatedService): ServiceChange => ({
  Datacenter,
  Service,
  Shard,
  record,
  ModifyIndex: 0,
})
const changesOf = (puts: readonly FederatedService[] | null, deletes: readonly FederatedServiceKey[] | null) => [
  ...(puts ?? []).map((record) => changeOf(record, record)),
  ...(deletes ?? []).map((key) => changeOf(key)),
]

const replicaOf = (state: FederationState): FederationState => ({
  ...state,
  PrimaryModifyIndex: state.HasServiceRecords ? 0 : state.ModifyIndex,
  ReplicatedIndex: state.HasServiceRecords ? state.ModifyIndex : 0,
  CreateIndex: 0,
  ModifyIndex: 0,
})

/** Calls the primary's FederationState.List, with a consistent read if `minIndex` is 0. */
type ListCall = (
  minIndex: number,
  cursor: FederationCursor,
  round: ReplicationRound,
) => Promise<IndexedFederationStates>

/** The ReplicationSpec for federation states and their service records. */
export class FederationStateReplication implements ReplicationSpec<Item> {
  readonly name = STATE_REPLICATION
  readonly #state: State
  readonly #call: ListCall
  /** Whether the last round left nothing out, so that the changes since then suffice. */
  #isComplete = false
  /** The digest that the last round's changes should have produced. */
  #expectedDigest: number | undefined
  /** Whether the last round applied only states and left the records to this one, or skipped a pushed state's change. */
  #isResyncDue = false
  readonly #pushed: Pick<PushedStates, 'findSuperseded'> | undefined
  /** The `ModifyIndex` of each pushed state that this round may replace, by datacenter. */
  #superseded: ReadonlyMap<string, number> = new Map()

  constructor(state: State, call: ListCall, pushed?: Pick<PushedStates, 'findSuperseded'>) {
    this.#state = state
    this.#call = call
    this.#pushed = pushed
  }

  async list(lastIndex: number, given: ReplicationRound): Promise<RecordsFromPrimary<Item>> {
    const round = this.#notingGaps(given)
    const digest = sumOfHashes([...this.#state.read(readServiceDigests).value.values()])
    const minIndex = (this.#expectedDigest ?? digest) === digest && !this.#isResyncDue ? lastIndex : 0
    const cursor = FederationCursor.of({ Since: this.#isComplete ? minIndex : 0 })
    this.#isComplete = true
    const reply = await this.#call(minIndex, cursor, round)
    const { Changes } = reply
    const { Services, Digest, Digests, DataSet } = Changes ?? {}
    // Pushed records make the digest differ after every change. The periodic comparison verifies the replica instead.
    const hasPushes = this.#hasPushAmong(this.local())
    this.#expectedDigest = Services && !hasPushes ? Digest : undefined
    const all = [...(reply.States ?? []), ...this.#unchangedStates(Changes)]
    // A primary that was restored from an older snapshot may no longer know of an eviction (trust/replica.ts).
    const [trust, followed] = this.#state.read((tx) => [tx.federationTrust(), tx.followedPrimary()] as const).value
    const states = all.filter(({ Datacenter }) => !isFormerFederationMember(trust, Datacenter))
    if (Changes === null || states.length < all.length) this.#isComplete = false
    this.#superseded = (Services ? undefined : this.#pushed?.findSuperseded(states, Changes)) ?? new Map()
    const needsResync = Changes !== null && !Services
    this.#isResyncDue = needsResync
      ? !this.#isResyncDue && this.#hasUrgentStates(states)
      : Changes !== null && this.#hasPushAmong(reply.States ?? [])
    const services =
      needsResync && !this.#isResyncDue
        ? await this.#resync(Digests, round)
        : changesOf(Services?.Put ?? null, Services?.Delete ?? null)
    // A restore ends the primary's change log, so changes from the known store continue data that was verified.
    const isVerified = Changes?.SameStates === true && DataSet !== '' && DataSet === followed?.DataSet
    return { ...toRecordsFromPrimary<Item>(reply, [...states, ...services]), isVerified }
  }

  local(): readonly FederationState[] {
    return this.#state.read((tx) => tx.federationStates.all()).value
  }

  keyOf(record: unknown): string {
    const service = readStringField(record, 'Service')
    return `${readStringField(record, 'Datacenter')}${service && `/${service}`}`
  }

  compare(local: readonly Item[], remote: readonly Item[]): ReplicationDiff<Item> {
    const [ours, theirs] = [this.#replaceable(local), this.#replaceable(remote)]
    const states = diffFederationStates(ours.filter(isState), theirs.filter(isState))
    const services = theirs.filter(isServiceChange)
    return {
      upserts: [...states.upserts, ...services.filter(({ record }) => record)],
      deletions: [...states.deletions, ...services.filter(({ record }) => !record)],
    }
  }

  /** Writes records before the states that refer to them, and deletes them afterwards, so that none is ever missing. */
  async apply({ deletions, upserts }: ReplicationDiff<Item>, given: ReplicationRound): Promise<void> {
    const round = this.#notingGaps(given)
    const write = <T extends Item>(items: readonly T[], perCommit: number, change: (tx: WriteTx, item: T) => void) =>
      applyReplicaChanges(
        this.#state,
        // A push may have arrived since the comparison.
        toReplicaChanges(items, (tx, item) => this.#isRetained(tx, item.Datacenter) || change(tx, item)),
        perCommit,
        round,
      )
    const writeServices = (items: readonly Item[]) =>
      write(items.filter(isServiceChange), SERVICE_RECORD_LIMITS.batchRecords, (tx, change) =>
        change.record ? tx.putFederatedService(change.record) : tx.deleteFederatedService(change),
      )
    await writeServices(upserts)
    await write(deletions.filter(isState), STATES_PER_COMMIT, (tx, { Datacenter }) =>
      deleteFederationStateRetainingExports(tx, Datacenter),
    )
    await write(upserts.filter(isState), STATES_PER_COMMIT, (tx, entry) => tx.putFederationState(replicaOf(entry)))
    await writeServices(deletions)
  }

  #hasPushAmong(states: readonly FederationState[]): boolean {
    return this.#state.read((tx) => states.some(({ Datacenter }) => isPushed(tx, tx.federationStates.get(Datacenter))))
      .value
  }

  #isRetained(tx: ReadTx, datacenter: string): boolean {
    const stored = tx.federationStates.get(datacenter)
    return isPushed(tx, stored) && this.#superseded.get(datacenter) !== stored?.ModifyIndex
  }

  #replaceable<T extends Item>(items: readonly T[]): readonly T[] {
    return this.#state.read((tx) => items.filter(({ Datacenter }) => !this.#isRetained(tx, Datacenter))).value
  }

  /** Whether changed gateways can go ahead of a resync, which may be long. A state must not precede its first records. */
  #hasUrgentStates(states: readonly FederationState[]): boolean {
    const local = this.local()
    const known = new Set(local.flatMap(({ Datacenter, HasServiceRecords }) => (HasServiceRecords ? Datacenter : [])))
    const { upserts } = diffFederationStates(local, this.#replaceable(states))
    return upserts.length > 0 && upserts.every((each) => !each.HasServiceRecords || known.has(each.Datacenter))
  }

  #notingGaps(round: ReplicationRound): ReplicationRound {
    const onUnreadable = (record: unknown, error: unknown) => {
      this.#isComplete = false
      round.onUnreadable(record, error)
    }
    return { ...round, onUnreadable }
  }

  /** Returns the states that the primary left out of its response, as it has them. */
  #unchangedStates(changes: FederationChanges | null): readonly FederationState[] {
    const names = new Set(changes?.Unchanged)
    const states = this.local().filter(({ Datacenter }) => changes?.SameStates || names.has(Datacenter))
    if (states.length < names.size) this.#isComplete = false
    return states.map((state) => ({ ...state, ModifyIndex: state.ReplicatedIndex || state.PrimaryModifyIndex }))
  }

  /** The pages may be newer than the round's index. The next round then repeats some changes, which does no harm. */
  async #resync(digests: FederationChanges['Digests'] | undefined, round: ReplicationRound) {
    const [theirs, ours] = [new Map(Object.entries(digests ?? {})), this.#state.read(readServiceDigests).value]
    const changes: ServiceChange[][] = []
    for (const datacenter of new Set([...theirs.keys(), ...ours.keys()])) {
      if (theirs.get(datacenter) === ours.get(datacenter)) continue
      if (this.#state.read((tx) => this.#isRetained(tx, datacenter)).value) continue
      const records = theirs.has(datacenter) ? await this.#fetchAll(datacenter, round) : []
      const keys = new Set(records.map(federatedServiceKey))
      const stored = this.#state.read((tx) => tx.federatedServices.publishedBy(datacenter)).value
      changes.push(
        changesOf(
          records,
          stored.filter((record) => !keys.has(federatedServiceKey(record))),
        ),
      )
    }
    return changes.flat()
  }

  async #fetchAll(Datacenter: string, round: ReplicationRound): Promise<readonly FederatedService[]> {
    const records: FederatedService[] = []
    while (costOfRecords(records) <= 2 * SERVICE_RECORD_LIMITS.totalBytes) {
      const { Service = '', Shard = 0 } = records.at(-1) ?? {}
      const After = FederatedServiceKey.of({ Datacenter, Service, Shard })
      const { Changes } = await this.#call(0, FederationCursor.of({ After }), round)
      const page = Changes?.Services?.Put ?? []
      if (Changes === null || (Changes.More && page.length === 0)) break
      records.push(...page)
      if (!Changes.More) return records
    }
    throw new Error(`the primary did not send all services of "${Datacenter}"`)
  }
}
