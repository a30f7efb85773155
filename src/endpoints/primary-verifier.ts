/**
 * Verifies that a token lookup was served by the primary that this datacenter replicates from. A different primary may
 * be freshly installed, in which case anyone can bootstrap its ACLs and get a management token.
 *
 * A Hanse response identifies its datacenter. Responses from Consul and from earlier Hanse versions do not. They are
 * trusted only if the primary's identity is verified both before and after the lookup, since the primary could lose or
 * regain its data at any moment.
 */
import { aclError } from '#acl'
import { type HanseError, isAclNotFound } from '#base'
import type { PrimaryCARoots } from '#codec'
import type { State } from '#state'
import { isTrustedPrimary, readFollowedPrimary } from './operator/known-primary.ts'

/** A response that may carry the identity of the datacenter that served it. */
export interface ResponseWithSourceIdentity {
  readonly SourceRoots: PrimaryCARoots | null
}

interface LookupOptions {
  /** Whether the token was valid before. If so, an "ACL not found" error is accepted only from the trusted primary. */
  readonly wasGood: boolean
  /**
   * Whether the RPC calls use the capacity reserved for the server's internal calls. Set `own` only for calls that a
   * client cannot trigger in bulk.
   */
  readonly own: boolean
}

export interface PrimaryVerifierOptions {
  readonly primaryDatacenter: string
  readonly state: Pick<State, 'read'>
  /** Fetches the primary's identity. */
  readonly fetchRoots: (own: boolean) => Promise<PrimaryCARoots>
}

export class PrimaryVerifier {
  readonly #options: PrimaryVerifierOptions

  constructor(options: PrimaryVerifierOptions) {
    this.#options = options
  }

  /**
   * Runs a token lookup in the primary and verifies the primary's identity.
   *
   * @returns undefined if the response is not trusted
   * @throws the lookup's error
   */
  async verifiedLookup<T extends ResponseWithSourceIdentity>(
    lookup: () => Promise<T>,
    { wasGood, own }: LookupOptions,
  ): Promise<T | undefined> {
    const isTrusted = async () => this.#isTrusted(await this.#options.fetchRoots(own))
    try {
      return await this.#lookup(lookup, isTrusted)
    } catch (error) {
      if (!wasGood || !isAclNotFound(error)) throw error
      if (!(await isTrusted())) return undefined
      // Repeat the lookup, because the primary may have regained its data since the first lookup.
      return this.#lookup(lookup, isTrusted)
    }
  }

  /**
   * Runs the lookup, and returns the response only if it comes from the trusted primary.
   * @param isTrusted - checks whether the responding primary is the primary that this datacenter replicates from
   */
  async #lookup<T extends ResponseWithSourceIdentity>(
    lookup: () => Promise<T>,
    isTrusted: () => Promise<boolean>,
  ): Promise<T | undefined> {
    const response = await lookup()
    if (response.SourceRoots !== null) return this.#isTrusted(response.SourceRoots) ? response : undefined
    if (!(await isTrusted())) return undefined
    const between = await lookup()
    return (await isTrusted()) ? between : undefined
  }

  /**
   * Whether a different primary has been detected, and an operator has not yet decided to replicate from that primary.
   */
  get isUndecided(): boolean {
    const { state, primaryDatacenter } = this.#options
    return (state.read((tx) => readFollowedPrimary(tx, primaryDatacenter)?.Offered).value ?? '') !== ''
  }

  /** Returns the error for a locally unknown token while the primary is not trusted. */
  refusal(): HanseError {
    const { primaryDatacenter } = this.#options
    const subject = `Primary "${primaryDatacenter}" is not the cluster that this datacenter replicates from (see "hanse federation status"), so only tokens stored in this datacenter are valid`
    return aclError('ACL_NOT_FOUND', { subject })
  }

  #isTrusted(roots: PrimaryCARoots): boolean {
    const { state, primaryDatacenter } = this.#options
    return state.read((tx) => isTrustedPrimary(tx, primaryDatacenter, roots)).value
  }
}
