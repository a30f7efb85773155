/**
 * Whether the primary is still the one that this secondary copies.
 *
 * A primary that lost its data comes back under its old name, empty and with another root. Copying it would delete policies,
 * tokens and entries here, and replace every certificate. So the secondary remembers the primary's cluster ID, and in which data
 * set its data began, since settings can give an empty server the same ID. Snapshots keep both. Nothing is copied from another
 * primary until an operator accepts it (endpoints/operator/followed-primary.ts).
 *
 * The same holds for the first primary of a datacenter that has data of its own: copying would delete that data, and allow what
 * its intentions denied.
 *
 * A datacenter that has its policies and roles beside their copies in one primary, and meets another, counts as having copied none.
 * Its tokens link to either, and only a decision sees to it that they keep their denials.
 */
import { type Clock, type Logger, messageOf } from '#base'
import { DCSpecificRequest, FollowedPrimary, KeptCopies, type PrimaryRoots, UNKNOWN_ORIGIN, ZERO_TIME } from '#codec'
import {
  amountAtStake,
  connectCa,
  type Endpoints,
  isBesideCopies,
  isCopiedPrimary,
  knownBy,
  knownPrimary,
  mayBe,
  NONE_COPIED,
  type PrimaryMarks,
  wasCopied,
} from '#endpoints'
import type { ReadTx, State } from '#state'
import { federationError } from '../errors.ts'

export interface PrimaryIdentityDependencies {
  readonly state: State
  readonly clock: Clock
  readonly log: Logger
}

type Change = PrimaryMarks & Pick<FollowedPrimary, 'Offered' | 'OfferedDataOrigin' | 'OfferedAt'>
const NOT_OFFERED = { Offered: '', OfferedDataOrigin: '', OfferedAt: ZERO_TIME }

function isSame(one: PrimaryMarks, other: PrimaryMarks): boolean {
  return one.ClusterID === other.ClusterID && one.DataSet === other.DataSet && one.DataOrigin === other.DataOrigin
}

/** Remembers which primary is copied, and refuses another one. */
export class PrimaryIdentity {
  readonly #datacenter: string
  readonly #dependencies: PrimaryIdentityDependencies

  constructor(primaryDatacenter: string, dependencies: PrimaryIdentityDependencies) {
    this.#datacenter = primaryDatacenter
    this.#dependencies = dependencies
  }

  /** The cluster with the primary's name that is not copied; undefined if there is none. */
  get stranger(): FollowedPrimary | undefined {
    const known = this.#known()
    return known !== undefined && known.Offered !== '' ? known : undefined
  }

  /** Asks the primary who it is. @throws PRIMARY_REPLACED, OWN_DATA, and what the call throws */
  async confirm(endpoints: Endpoints, signal: AbortSignal): Promise<void> {
    const args = DCSpecificRequest.of({ Datacenter: this.#datacenter })
    await this.check(await endpoints.call(connectCa.roots, args, { signal, internal: true }))
  }

  /** @param roots - that the primary has now @throws PRIMARY_REPLACED, OWN_DATA */
  async check(roots: PrimaryRoots): Promise<void> {
    const { state, log } = this.#dependencies
    const found = knownBy(roots)
    const known = this.#known()
    if (known === undefined || !wasCopied(known)) {
      // Another server may have met another cluster, or somebody have decided, at the same time.
      return (await this.#meet(found, known)) ? undefined : this.check(roots)
    }
    const isCopied = state.read((tx) => isCopiedPrimary(tx, known, roots)).value
    // The noted copies are those in the offered primary, or in the followed one while none is offered.
    const hasGotCopies =
      known.Offered === ''
        ? isCopied && mayBe(found, known.ClusterID, known.DataOrigin)
        : !isCopied && mayBe(found, known.Offered, known.OfferedDataOrigin)
    // Nobody can decide for a primary without a cluster ID.
    if (!hasGotCopies && found.ClusterID !== '' && state.read((tx) => isBesideCopies(tx, known)).value) {
      await this.#write({ ...NONE_COPIED, ...this.#offerOf(found) }, known)
      return this.check(roots)
    }
    if (!isCopied) {
      await this.#offer(found, known)
      const others = found.ClusterID === known.ClusterID ? '' : known.ClusterID
      throw federationError('PRIMARY_REPLACED', { datacenter: this.#datacenter, known: others, found: found.ClusterID })
    }
    const hasSaid = found.DataSet !== '' || known.DataOrigin !== ''
    const now = { ...found, DataOrigin: found.DataOrigin || (hasSaid ? UNKNOWN_ORIGIN : '') }
    if (known.Offered === '' && isSame(now, known)) return
    if (!(await this.#write({ ...now, ...NOT_OFFERED }, known))) return this.check(roots)
    if (known.Offered === '') return
    log.info('the primary is again the one that this datacenter copies', { cluster: found.ClusterID })
  }

  /** Notes which other primary there is, for somebody to decide. */
  async #offer(found: PrimaryMarks, known: FollowedPrimary | undefined): Promise<void> {
    const { ClusterID, DataSet, DataOrigin, Offered, OfferedDataOrigin } = known ?? FollowedPrimary.of()
    if (found.ClusterID === '' || mayBe(found, Offered, OfferedDataOrigin)) return
    await this.#write({ ClusterID, DataSet, DataOrigin, ...this.#offerOf(found) }, known)
  }

  #offerOf({ ClusterID, DataOrigin }: PrimaryMarks): Omit<Change, keyof PrimaryMarks> {
    const OfferedAt = new Date(this.#dependencies.clock.wallMs()).toISOString()
    return { Offered: ClusterID, OfferedDataOrigin: DataOrigin, OfferedAt }
  }

  /**
   * Looks at the first primary that this datacenter has.
   *
   * @returns false where something else was noted meanwhile @throws OWN_DATA where that would replace what was made here
   */
  async #meet(found: PrimaryMarks, known: FollowedPrimary | undefined): Promise<boolean> {
    const amount = this.#dependencies.state.read((tx) => amountAtStake(tx, this.#datacenter, found.ClusterID)).value
    if (amount === '') {
      // A new primary has no authority yet, and one without connect never has. What is copied from either is not own data.
      if (known?.Offered === '' && isSame(found, known)) return true
      return this.#write({ ...found, ...NOT_OFFERED }, known)
    }
    await this.#offer(found, known)
    throw federationError('OWN_DATA', { datacenter: this.#datacenter, found: found.ClusterID, amount })
  }

  /**
   * Records that this datacenter has no primary to copy, so that its data count as its own if it follows one again. Run by the
   * leader of a primary.
   */
  async forget(): Promise<() => void> {
    const { state, log } = this.#dependencies
    const isNoted = (tx: ReadTx) => (tx.followedPrimary()?.Datacenter ?? '') === ''
    const note = async () => {
      if (!state.read(isNoted).value) await state.write((tx) => void tx.putFollowedPrimary(FollowedPrimary.of()))
    }
    await note()
    // A snapshot may be of the time when this datacenter was a secondary.
    return state.onRestored(() => {
      note().catch((error: unknown) => {
        log.warn('it is not noted yet that this datacenter copies nobody', { error: messageOf(error) })
      })
    })
  }

  #known(): FollowedPrimary | undefined {
    return this.#dependencies.state.read((tx) => knownPrimary(tx, this.#datacenter)).value
  }

  /**
   * @param known - the record that the change is based on; a decision that was taken since is kept
   * @returns whether the change was made
   */
  async #write(change: Change, known: FollowedPrimary | undefined): Promise<boolean> {
    // A cluster that was offered before may have got something then, and be back.
    // What the followed one has got stays noted, since this is written before the first copying deletes the originals.
    const kept = change.Offered === '' ? known?.Copies : undefined
    const Copies = known?.Offered ? null : (kept ?? KeptCopies.of())
    const record = FollowedPrimary.of({ Datacenter: this.#datacenter, EndIsNoted: true, Copies, ...change })
    const { value } = await this.#dependencies.state.write((tx) => {
      if (knownPrimary(tx, this.#datacenter)?.ModifyIndex !== known?.ModifyIndex) return false
      tx.putFollowedPrimary(record)
      return true
    })
    return value
  }
}
