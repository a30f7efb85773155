/**
 * `hanse intention unblock`: lifts a block, so that the intentions decide again.
 */
import { intentionPatternCovers } from '#base'
import type { IntentionBlock } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { awaitChanges, WAIT_EXITS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { cliError } from '../errors.ts'
import { BLOCK_FLAGS, blockOfArguments, changeBlock, formatBlock, listBlocks } from './blocks.ts'

const ERROR_PREFIX = 'Error lifting the block'

const intersect = (one: string, other: string) =>
  intentionPatternCovers(one, other) || intentionPatternCovers(other, one)

const overlaps = (one: IntentionBlock, other: IntentionBlock): boolean =>
  intersect(one.SourceName, other.SourceName) &&
  intersect(one.DestinationName, other.DestinationName) &&
  intersect(one.SourceDatacenter || '*', other.SourceDatacenter || '*')

export const command: Command = {
  name: 'intention unblock',
  usage: 'SOURCE [DESTINATION]',
  help: 'Lifts the block that "hanse intention block" set with the same arguments and flags. "hanse intention list" shows the blocks.',
  args: [1, 2],
  exits: WAIT_EXITS,
  flags: BLOCK_FLAGS,
  run(context) {
    const timeoutMs = waitTimeoutMs(context.flags)
    return withAgentApi(context, async (agent) => {
      const block = await blockOfArguments(agent, ERROR_PREFIX, context)
      const others = (await listBlocks(agent, ERROR_PREFIX))
        .filter((each) => overlaps(each, block))
        .map(formatBlock)
        .filter((each) => each.toLowerCase() !== formatBlock(block).toLowerCase())
      if (!(await changeBlock(context, agent, ERROR_PREFIX, 'DELETE', block))) {
        const hint = others.length > 0 ? `similar blocks: ${others.join(', ')}` : 'see "hanse intention list"'
        throw cliError('REQUEST_FAILED', {
          doing: ERROR_PREFIX,
          reason: `there is no block ${formatBlock(block)}`,
          hint,
        })
      }
      context.print(`Unblocked: ${formatBlock(block)}`)
      for (const each of others) context.warn(`Note: still blocked: ${each}`)
      const change = {
        kind: 'service-intentions',
        name: block.DestinationName,
        isLocal: block.Local,
        isBlock: true,
        effect: 'allow',
      } as const
      return awaitChanges(agent, [change], timeoutMs, context)
    })
  },
}
