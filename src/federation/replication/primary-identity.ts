/**
 * Verifies that the primary is still the same cluster that this secondary has been replicating.
 *
 * A primary that has lost its data comes back under the same name, empty and with a new CA root. Replicating it would
 * delete the local policies, tokens and config entries, and replace every certificate. So the secondary stores the
 * primary's cluster ID. Configuration can give an empty server the same cluster ID, so the secondary also stores
 * `DataOrigin`, which identifies the data in the primary's store. Snapshots preserve both values. Nothing is replicated
 * from a different primary until an operator accepts it (endpoints/operator/followed-primary.ts). A primary that is
 * waiting for that decision is called "offered". The primary counts as "replaced" (PRIMARY_REPLACED) if it lost its
 * data and started with a new store, or if another cluster took its name.
 *
 * An operator must also accept the first primary of a datacenter that already has locally created data: replication
 * would delete that data, and so allow traffic that the datacenter's intentions denied.
 *
 * `follow-primary -keep` copies the local policies and roles to the primary, and replication brings those copies back.
 * For a while the datacenter therefore has two versions of each policy and role. If a different primary appears during
 * that time, the datacenter is treated as never having replicated. Its tokens may link to either version, and only an
 * operator's decision ensures that the tokens retain their deny rules.
 */

import { type Clock, errorMessageOf, type Logger } from '#base'
import { prepareTrustDomainChange } from '#ca'
import {
  AclIdMapping,
  DCSpecificRequest,
  FollowedPrimary,
  type PrimaryCARoots,
  UNKNOWN_DATA_ORIGIN,
  ZERO_TIME,
} from '#codec'
import {
  connectCa,
  describeLocalDataToBeReplaced,
  EMPTY_PRIMARY_FINGERPRINT,
  hasOriginalAndMigratedAclObjects,
  hasReplicatedFromPrimary,
  isSamePrimaryAsBefore,
  matchesPrimaryFingerprint,
  type PrimaryFingerprint,
  primaryFingerprintFromRoots,
  type RpcEndpoints,
  readFollowedPrimary,
} from '#endpoints'
import type { ReadTx, State } from '#state'
import { federationError } from '../errors.ts'

export interface PrimaryIdentityGuardDependencies {
  readonly state: State
  readonly clock: Clock
  readonly log: Logger
  /** Rejects if the primary has forgotten a change of trust. */
  readonly requireCurrent?: () => Promise<void>
}

type Change = PrimaryFingerprint & Pick<FollowedPrimary, 'Offered' | 'OfferedDataOrigin' | 'OfferedAt'>
const NOT_OFFERED = { Offered: '', OfferedDataOrigin: '', OfferedAt: ZERO_TIME }

function isSame(one: PrimaryFingerprint, other: PrimaryFingerprint): boolean {
  return one.ClusterID === other.ClusterID && one.DataSet === other.DataSet && one.DataOrigin === other.DataOrigin
}

/** Records which primary cluster is replicated, and rejects any other. */
export class PrimaryIdentityGuard {
  readonly #options: { readonly primaryDatacenter: string }
  readonly #dependencies: PrimaryIdentityGuardDependencies

  constructor(options: { readonly primaryDatacenter: string }, dependencies: PrimaryIdentityGuardDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  get #datacenter(): string {
    return this.#options.primaryDatacenter
  }

  /** A cluster with the primary's name that is waiting for an operator to accept it, if any. */
  get unacceptedPrimary(): FollowedPrimary | undefined {
    const known = this.#known()
    return known !== undefined && known.Offered !== '' ? known : undefined
  }

  /**
   * Fetches the primary's CA roots and verifies its identity.
   * @throws PRIMARY_REPLACED, OWN_DATA, and RPC errors
   */
  async confirm(endpoints: RpcEndpoints, signal: AbortSignal): Promise<void> {
    const args = DCSpecificRequest.of({ Datacenter: this.#datacenter })
    const [roots] = await Promise.all([
      endpoints.call(connectCa.roots, args, { signal, internal: true }),
      this.#dependencies.requireCurrent?.(),
    ])
    await this.#check(roots, args.Datacenter)
  }

  /**
   * Verifies the primary's identity from its CA roots response, and records the result.
   * @param roots - the primary's current CA roots
   * @param source - the datacenter that has sent them
   * @throws PRIMARY_REPLACED, OWN_DATA
   */
  async check(roots: PrimaryCARoots, source = this.#datacenter): Promise<void> {
    if (this.#dependencies.requireCurrent) await this.#dependencies.requireCurrent()
    await this.#check(roots, source)
  }

  async #check(roots: PrimaryCARoots, source: string): Promise<void> {
    // Discard a response from the previous primary. If its identity were stored under the new primary's name, the new
    // primary would then be rejected with PRIMARY_REPLACED.
    if (source !== this.#datacenter) throw new Error(`datacenter "${source}" is no longer the primary`)
    const { state, log } = this.#dependencies
    const found = primaryFingerprintFromRoots(roots)
    const known = this.#known()
    if (known === undefined || !hasReplicatedFromPrimary(known)) {
      // Retry on conflict: another server may have seen a different cluster, or an operator may have decided
      // concurrently.
      return (await this.#checkFirstPrimary(found, known)) ? undefined : this.#check(roots, source)
    }
    const isCopied = state.read((tx) => isSamePrimaryAsBefore(tx, known, roots)).value
    // `known.Copies` records the policies and roles that `follow-primary -keep` copied to a primary. Check whether the
    // responding cluster received those copies. If a primary is awaiting acceptance, the copies went to that primary.
    // If not, they went to the primary being replicated.
    const hasGotCopies =
      known.Offered === ''
        ? isCopied && matchesPrimaryFingerprint(found, known.ClusterID, known.DataOrigin)
        : !isCopied && matchesPrimaryFingerprint(found, known.Offered, known.OfferedDataOrigin)
    // An operator cannot accept a primary that has no cluster ID.
    if (
      !hasGotCopies &&
      found.ClusterID !== '' &&
      state.read((tx) => hasOriginalAndMigratedAclObjects(tx, known)).value
    ) {
      await this.#write({ ...EMPTY_PRIMARY_FINGERPRINT, ...this.#offerOf(found) }, known)
      return this.#check(roots, source)
    }
    if (!isCopied) {
      await this.#offer(found, known)
      const others = found.ClusterID === known.ClusterID ? '' : known.ClusterID
      throw federationError('PRIMARY_REPLACED', { datacenter: this.#datacenter, known: others, found: found.ClusterID })
    }
    const hasSaid = found.DataSet !== '' || known.DataOrigin !== ''
    const now = { ...found, DataOrigin: found.DataOrigin || (hasSaid ? UNKNOWN_DATA_ORIGIN : '') }
    if (known.Offered === '' && isSame(now, known)) return
    if (!(await this.#write({ ...now, ...NOT_OFFERED }, known))) return this.#check(roots, source)
    if (known.Offered === '') return
    log.info('the original primary is back; replication resumes', { cluster: found.ClusterID })
  }

  /** Records a newly seen primary cluster as awaiting acceptance by an operator. */
  async #offer(found: PrimaryFingerprint, known: FollowedPrimary | undefined): Promise<void> {
    const { ClusterID, DataSet, DataOrigin, Offered, OfferedDataOrigin } = known ?? FollowedPrimary.of()
    if (found.ClusterID === '' || matchesPrimaryFingerprint(found, Offered, OfferedDataOrigin)) return
    await this.#write({ ClusterID, DataSet, DataOrigin, ...this.#offerOf(found) }, known)
  }

  #offerOf({ ClusterID, DataOrigin }: PrimaryFingerprint): Omit<Change, keyof PrimaryFingerprint> {
    const OfferedAt = new Date(this.#dependencies.clock.wallMs()).toISOString()
    return { Offered: ClusterID, OfferedDataOrigin: DataOrigin, OfferedAt }
  }

  /**
   * Handles the first primary that this datacenter sees.
   *
   * @returns false if the record was changed concurrently
   * @throws OWN_DATA if replication would replace locally created data
   */
  async #checkFirstPrimary(found: PrimaryFingerprint, known: FollowedPrimary | undefined): Promise<boolean> {
    const amount = this.#dependencies.state.read((tx) =>
      describeLocalDataToBeReplaced(tx, this.#datacenter, found.ClusterID),
    ).value
    if (amount === '') {
      // Record the primary even if it has no CA: a new primary has no CA yet, and a primary with Connect disabled never
      // gets one. Without the record, data replicated from such a primary would later count as locally created.
      if (known?.Offered === '' && isSame(found, known)) return true
      return this.#write({ ...found, ...NOT_OFFERED }, known)
    }
    await this.#offer(found, known)
    throw federationError('OWN_DATA', { datacenter: this.#datacenter, found: found.ClusterID, amount })
  }

  /**
   * Records that this datacenter has no primary, so that the datacenter's data counts as locally created if the
   * datacenter becomes a secondary again. Runs on the leader of a primary datacenter.
   */
  async recordNoPrimary(): Promise<() => void> {
    const { state, log } = this.#dependencies
    const isNoted = (tx: ReadTx) => (tx.followedPrimary()?.Datacenter ?? '') === ''
    const note = async () => {
      if (!state.read(isNoted).value) await state.write((tx) => void tx.putFollowedPrimary(FollowedPrimary.of()))
    }
    await note()
    // Record this again after a snapshot restore, because the snapshot may date from when this datacenter was a
    // secondary.
    return state.onRestored(() => {
      note().catch((error: unknown) => {
        log.warn('failed to record that this datacenter has no primary', { error: errorMessageOf(error) })
      })
    })
  }

  #known(): FollowedPrimary | undefined {
    return this.#dependencies.state.read((tx) => readFollowedPrimary(tx, this.#datacenter)).value
  }

  /**
   * Updates the stored identity of the primary with a check-and-set.
   * @param known - the record that the change is based on; a newer decision is not overwritten
   * @returns whether the change was written
   */
  async #write(change: Change, known: FollowedPrimary | undefined): Promise<boolean> {
    // `Copies` lists the policies and roles that `follow-primary -keep` copied to a primary.
    // - If a cluster was already awaiting acceptance, set it to null (unknown): that cluster may have received copies
    //   earlier, and may have come back.
    // - If this write is about the accepted primary, retain it: the first replication round may not have deleted the
    //   original policies and roles yet.
    const kept = change.Offered === '' ? known?.Copies : undefined
    const Copies = known?.Offered ? null : (kept ?? AclIdMapping.of())
    const record = FollowedPrimary.of({ Datacenter: this.#datacenter, EndIsNoted: true, Copies, ...change })
    const { value } = await this.#dependencies.state.write((tx) => {
      if (readFollowedPrimary(tx, this.#datacenter)?.ModifyIndex !== known?.ModifyIndex) return false
      tx.putFollowedPrimary(record)
      if (record.Offered === '') prepareTrustDomainChange(tx, this.#dependencies.state.datacenter, record.ClusterID)
      return true
    })
    return value
  }
}
