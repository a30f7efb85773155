/**
 * `hanse intention block`: shuts a caller out, whatever the intentions say.
 */
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { awaitChanges, WAIT_EXITS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { BLOCK_FLAGS, blockOfArguments, changeBlock, formatBlock } from './blocks.ts'

const ERROR_PREFIX = 'Error blocking the caller'

export const command: Command = {
  name: 'intention block',
  usage: 'SOURCE [DESTINATION]',
  help: `Denies all calls from SOURCE in every datacenter, or only those to DESTINATION, and closes its open connections. A block
outranks every intention, the default policy and audit mode, and only "hanse intention unblock" lifts it. "NAMESPACE/*" matches
all services in a namespace. "peer:PEER/SOURCE" is a service of a cluster peer, and "*" covers peers too. The token must be allowed to write all intentions.`,
  args: [1, 2],
  exits: WAIT_EXITS,
  flags: { ...BLOCK_FLAGS, description: { kind: 'string', value: 'text', help: 'Why the caller is blocked' } },
  run(context) {
    const { flags, print } = context
    const timeoutMs = waitTimeoutMs(flags)
    return withAgentApi(context, async (agent) => {
      const named = await blockOfArguments(agent, ERROR_PREFIX, context)
      const block = { ...named, Description: flags.string('description') ?? '' }
      const isNew = await changeBlock(context, agent, ERROR_PREFIX, 'PUT', block)
      print(`${isNew ? 'Blocked' : 'Already blocked'}: ${formatBlock(block)}`)
      const change = {
        kind: 'service-intentions',
        name: block.DestinationName,
        denied: [{ Name: block.SourceName, Datacenter: block.SourceDatacenter }],
        isLocal: block.Local,
        isBlock: true,
        effect: 'deny',
      } as const
      return awaitChanges(agent, [change], timeoutMs, context)
    })
  },
}
