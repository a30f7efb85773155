/**
 * Stops writes of global data in a primary that is handing over its role, or has lost it.
 *
 * The fence is a record that every such write reads in its own transaction. So a write cannot commit after the fence
 * was raised, even on a server that has not seen the fence yet. The new primary would never receive that write.
 */
import type { ReadTx } from '#state'
import type { CallState } from './acl-preconditions.ts'
import { endpointError } from './errors.ts'

/** The name of the trust secret that exists while the fence is up. Its value identifies who has raised the fence. */
export const WRITE_FENCE = 'write-fence'

/** @throws HanseError PRIMARY_CHANGING */
export function requireNoWriteFence(tx: Pick<ReadTx, 'trustSecrets'>, datacenter: string): void {
  if (tx.trustSecrets.get(WRITE_FENCE) !== undefined) throw endpointError('PRIMARY_CHANGING', { datacenter })
}

/** Wraps the state for an operation that writes global data. */
export function withWriteFence(state: CallState, datacenter: string): CallState {
  return {
    read: (query) => state.read(query),
    write: (work, options) =>
      state.write((tx) => {
        requireNoWriteFence(tx, datacenter)
        return work(tx)
      }, options),
    consistent: () => state.consistent(),
    get index() {
      return state.index
    },
  }
}
