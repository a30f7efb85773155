/**
 * Whether the word of the primary counts here: only that of the one that is copied. Another one may be empty, and its first token in
 * the hands of whoever came first.
 *
 * The answer itself says whose it is. Consul and earlier releases do not say it; their answer counts if the primary was the one that
 * is copied before it and after it, since it may lose its data, or get them back, at any moment.
 */
import { aclError } from '#acl'
import { type HanseError, messageOf } from '#base'
import type { PrimaryRoots } from '#codec'
import type { State } from '#state'
import { isFollowed, knownPrimary } from './operator/copied-primary.ts'

/** An answer that may say by what the datacenter is known that gave it. */
export interface Sourced {
  readonly SourceRoots: PrimaryRoots | null
}

interface Asking {
  /** Whether the token was good before: then it is none only where the primary that is copied says so. */
  readonly wasGood: boolean
  /** Whether the calls are this server's own, for which places are reserved: only what no client can have many of at a time. */
  readonly own: boolean
}

export interface PrimaryWordOptions {
  readonly primaryDatacenter: string
  readonly state: Pick<State, 'read'>
  /** Asks the primary by what it is known. */
  readonly askRoots: (own: boolean) => Promise<PrimaryRoots>
}

export class PrimaryWord {
  readonly #options: PrimaryWordOptions

  constructor(options: PrimaryWordOptions) {
    this.#options = options
  }

  /**
   * Asks the primary about a token.
   *
   * @returns undefined where the answer does not count @throws what the question throws
   */
  async heard<T extends Sourced>(ask: () => Promise<T>, { wasGood, own }: Asking): Promise<T | undefined> {
    const counts = async () => this.#isFollowed(await this.#options.askRoots(own))
    try {
      return await this.#answered(ask, counts)
    } catch (error) {
      if (!wasGood || !isNotFound(error)) throw error
      if (!(await counts())) return undefined
      // It may have got its data back since it was asked.
      return this.#answered(ask, counts)
    }
  }

  /** @param counts - asks the primary whether it is the one that is copied */
  async #answered<T extends Sourced>(ask: () => Promise<T>, counts: () => Promise<boolean>): Promise<T | undefined> {
    const answer = await ask()
    if (answer.SourceRoots !== null) return this.#isFollowed(answer.SourceRoots) ? answer : undefined
    if (!(await counts())) return undefined
    const between = await ask()
    return (await counts()) ? between : undefined
  }

  /** Whether it is noted already that the primary is another one, and that nobody has decided for it. */
  get isUndecided(): boolean {
    const { state, primaryDatacenter } = this.#options
    return (state.read((tx) => knownPrimary(tx, primaryDatacenter)?.Offered).value ?? '') !== ''
  }

  /** The error for a token that this datacenter does not know, while the primary's word does not count. */
  refusal(): HanseError {
    const { primaryDatacenter } = this.#options
    const subject = `Primary "${primaryDatacenter}" is not the one that this datacenter copies (see "hanse federation status"), and only tokens that are known here are valid`
    return aclError('ACL_NOT_FOUND', { subject })
  }

  #isFollowed(roots: PrimaryRoots): boolean {
    const { state, primaryDatacenter } = this.#options
    return state.read((tx) => isFollowed(tx, primaryDatacenter, roots)).value
  }
}

/** Whether an error says that there is no such token, here or in the primary. */
export function isNotFound(error: unknown): boolean {
  return aclError.is(error, 'ACL_NOT_FOUND') || /ACL not found/.test(messageOf(error))
}
