/**
 * Reads and writes blocks: the federation's, and those that only this datacenter enforces.
 */
import type { IntentionBlock } from '#codec'
import type { WritePlan } from '../plan.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { type IntentionBlockId, intentionBlockKey } from './intention-block-declarations.ts'

export interface IntentionBlockReaders {
  readonly intentionBlocks: {
    get(id: IntentionBlockId): IntentionBlock | undefined
    all(): readonly IntentionBlock[]
  }
}

export interface IntentionBlockWriters {
  putIntentionBlock(block: IntentionBlock): boolean
  deleteIntentionBlock(id: IntentionBlockId): boolean
}

export function createIntentionBlockReaders(source: ReadSource): IntentionBlockReaders {
  return {
    intentionBlocks: {
      get(id) {
        const { intentionBlocks } = source.tables()
        source.see(intentionBlocks.recordTopic(intentionBlockKey(id)))
        return intentionBlocks.get(intentionBlockKey(id))?.value
      },
      all() {
        const { intentionBlocks } = source.tables()
        source.see(intentionBlocks.allTopic())
        return rowValues(intentionBlocks.rows)
      },
    },
  }
}

export function createIntentionBlockWriters(plan: WritePlan): IntentionBlockWriters {
  return {
    putIntentionBlock: (block) => plan.put(plan.tables().intentionBlocks, intentionBlockKey(block), block),
    deleteIntentionBlock: (id) => plan.delete(plan.tables().intentionBlocks, intentionBlockKey(id)),
  }
}
