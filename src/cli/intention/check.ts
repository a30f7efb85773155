/**
 * `hanse intention check`: checks whether intentions allow one service to connect to another.
 */
import { escapeControlCharacters } from '#base'
import { IntentionCheckResponse } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { formatBlock } from './blocks.ts'
import {
  intentionQueryParams,
  parseSourceAndDestination,
  qualifyIntentionArguments,
  requireSourceDatacenterSupport,
} from './names.ts'

const ERROR_PREFIX = 'Error checking the connection'
const CHECK = { path: '/v1/connect/intentions/check', kind: IntentionCheckResponse } as const

export const command: Command = {
  name: 'intention check',
  usage: 'SOURCE DESTINATION',
  args: [0, 2],
  exits: { 1: 'the connection is denied' },
  flags: {
    ...API_FLAGS,
    'source-datacenter': {
      kind: 'string',
      value: 'name',
      help: 'Datacenter of SOURCE (default: the queried datacenter)',
    },
  },
  run(context) {
    parseSourceAndDestination(context.args)
    return withAgentApi(context, async (agent) => {
      const datacenter = context.flags.string('source-datacenter')
      if (datacenter) await requireSourceDatacenterSupport(agent, ERROR_PREFIX, datacenter)
      const query = intentionQueryParams(await qualifyIntentionArguments(agent, ERROR_PREFIX, context))
      const { Allowed, Block, Bypass } = await agent.get(ERROR_PREFIX, CHECK, query)
      context.print(Allowed ? 'Allowed' : 'Denied')
      if (Block) context.warn(`Blocked: ${formatBlock(Block)}. "hanse intention unblock" lifts the block.`)
      if (Bypass) context.warn(escapeControlCharacters(`Warning: ${Bypass}.`))
      return Allowed ? 0 : 1
    })
  },
}
