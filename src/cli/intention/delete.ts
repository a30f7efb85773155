/**
 * `hanse intention delete`: deletes an intention.
 */
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { awaitChanges, WAIT_EXITS, WAIT_FLAGS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { findIntention, intentionPathAndQuery, qualifyIntentionArguments, SOURCE_DATACENTER_FLAG } from './names.ts'

const ERROR_PREFIX = 'Error deleting the intention'

export const command: Command = {
  name: 'intention delete',
  usage: 'SOURCE DESTINATION',
  help: 'Deletes an intention, identified by its source and destination or by its ID.',
  args: [1, 2],
  exits: WAIT_EXITS,
  flags: { ...API_FLAGS, ...WAIT_FLAGS, ...SOURCE_DATACENTER_FLAG },
  run(context) {
    const timeoutMs = waitTimeoutMs(context.flags)
    return withAgentApi(context, async (agent) => {
      const named = await qualifyIntentionArguments(agent, ERROR_PREFIX, context)
      const { path, query } = intentionPathAndQuery(named)
      // Read the intention first, because the read detects an agent that does not support -source-datacenter. Such an
      // agent would ignore the flag and delete the wrong intention: the one that applies to all source datacenters.
      const needsRead = context.flags.has('source-datacenter') || (timeoutMs !== undefined && named.args.length === 1)
      const reading = needsRead || timeoutMs !== undefined ? findIntention(agent, ERROR_PREFIX, named) : undefined
      const found = await (needsRead ? reading : reading?.catch(() => undefined))
      await agent.send(ERROR_PREFIX, 'DELETE', path, { query })
      context.print('Intention deleted.')
      const [source = '', name = ''] = found ? [found.SourceName, found.DestinationName] : named.args
      const effect = found?.Action === 'deny' ? 'allow' : 'deny'
      return awaitChanges(agent, [{ kind: 'service-intentions', name, callers: [source], effect }], timeoutMs, context)
    })
  },
}
