/**
 * Replicates the federation's blocks from the primary.
 */
import type { IntentionBlock } from '#codec'
import { intentionBlockKey, type State } from '#state'
import { applyReplicaChanges, toReplicaChanges } from './replicated-writes.ts'
import type { ReplicationSpec } from './replication.ts'

export const BLOCK_REPLICATION = 'blocks'
const BLOCKS_PER_COMMIT = 24

/** Returns the blocks that this datacenter holds for the federation. */
export const readFederationBlocks = (state: State): readonly IntentionBlock[] =>
  state.read((tx) => tx.intentionBlocks.all().filter(({ Local }) => !Local)).value

/** @param list - lists the primary's blocks, including its local ones */
export function blockReplicationSpec(
  state: State,
  list: ReplicationSpec<IntentionBlock>['list'],
): ReplicationSpec<IntentionBlock> {
  return {
    name: BLOCK_REPLICATION,
    list,
    local: () => readFederationBlocks(state),
    // A block has no field that could fail to decode on its own, so none is skipped by its key.
    keyOf: () => '',
    compare(local, listed) {
      const remote = listed.filter(({ Local }) => !Local)
      const theirs = new Set(remote.map(intentionBlockKey))
      const ours = new Map(local.map((each) => [intentionBlockKey(each), each]))
      const isCurrent = (block: IntentionBlock) => {
        const own = ours.get(intentionBlockKey(block))
        return own?.Replicated && own.CreatedAt === block.CreatedAt
      }
      return {
        deletions: local.filter((each) => !theirs.has(intentionBlockKey(each))),
        upserts: remote.filter((each) => !isCurrent(each)),
      }
    },
    apply({ deletions, upserts }, round) {
      // New blocks come first, because one may replace another.
      const changes = [
        ...toReplicaChanges(upserts, (tx, block) => tx.putIntentionBlock({ ...block, Replicated: true })),
        ...toReplicaChanges(deletions, (tx, block) => {
          tx.deleteIntentionBlock(block)
          // This datacenter set the block while it was a primary, and nobody has lifted it.
          if (!block.Replicated) tx.putIntentionBlock({ ...block, Local: true })
        }),
      ]
      return applyReplicaChanges(state, changes, BLOCKS_PER_COMMIT, round)
    },
  }
}
