/**
 * Declares the table of blocks. It is separate from the config entries, so that no write of those can lift a block.
 * Servers of earlier releases ignore it.
 */
import { foldCase } from '#base'
import { IntentionBlock } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

/** The fields that identify a block. */
export type IntentionBlockId = Pick<IntentionBlock, 'SourceName' | 'SourceDatacenter' | 'DestinationName' | 'Local'>

/** Returns the key under which a block is stored. */
export const intentionBlockKey = ({ SourceName, SourceDatacenter, DestinationName, Local }: IntentionBlockId): string =>
  joinKeyParts(
    'intention-blocks',
    foldCase(SourceName),
    SourceDatacenter,
    foldCase(DestinationName),
    Local ? 'local' : 'federation',
  )

export const intentionBlocksTable: TableDeclaration<IntentionBlock> = {
  name: 'intention-blocks',
  schema: IntentionBlock,
  matchesKey: (block, key) => intentionBlockKey(block) === key,
  indexes: {},
}
