/**
 * Blocks writes of federation-wide (global) data in a datacenter that is handing over the primary role or has already
 * lost it. The new primary would never receive such a write.
 *
 * The fence is a store record that every global write reads inside its transaction. Once the record exists, no such
 * write can commit, even through a server that has not seen the record yet.
 */
import type { ReadTx } from '#state'
import type { StateAccess } from './acl-preconditions.ts'
import { endpointError } from './errors.ts'

/**
 * The key of the write fence in the trust secrets table. Global writes are blocked while this record exists. Its value
 * identifies who set the fence.
 */
export const WRITE_FENCE_KEY = 'write-fence'

/** Whether global writes are blocked. */
export const hasWriteFence = (tx: Pick<ReadTx, 'trustSecrets'>): boolean =>
  tx.trustSecrets.get(WRITE_FENCE_KEY) !== undefined

/** Rejects a write of global data while the write fence is set. @throws HanseError PRIMARY_CHANGING */
export function requireNoWriteFence(tx: Pick<ReadTx, 'trustSecrets'>, datacenter: string): void {
  if (hasWriteFence(tx)) throw endpointError('PRIMARY_CHANGING', { datacenter })
}

/** Wraps the state so that writes fail while the write fence is set. Used for operations that write global data. */
export function withWriteFence(state: StateAccess, datacenter: string): StateAccess {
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
