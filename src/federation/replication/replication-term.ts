/**
 * Fencing for replication. A server records the start of its replication term in the store before it reads or compares
 * anything, and every write is conditional on no newer term having started.
 *
 * So a server that has lost leadership without noticing cannot write stale records, such as records that have since
 * been deleted both in the primary and locally.
 */
import type { State } from '#state'

export class ReplicationFence {
  readonly #state: Pick<State, 'write'>
  #begun: Promise<number> | undefined
  #since = 0

  constructor(state: Pick<State, 'write'>) {
    this.#state = state
  }

  /**
   * Begins a term unless one is active.
   * @returns the value of replicationTermIndex() during this term
   */
  begin(): Promise<number> {
    this.#begun ??= this.#begin()
    return this.#begun
  }

  async #begin(): Promise<number> {
    try {
      this.#since = (await this.#state.write((tx) => tx.beginReplicationTerm())).index
      return this.#since
    } catch (error) {
      this.#begun = undefined
      throw error
    }
  }

  /**
   * Makes the next begin() start a new term.
   * @param since - the term that has ended, if known
   */
  end(since?: number): void {
    // Do nothing if `since` identifies an older term. Replicators share a term, so another replicator may already have
    // ended that term and begun the current one.
    if (since === undefined || since === this.#since) this.#begun = undefined
  }
}
