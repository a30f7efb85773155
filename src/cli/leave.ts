/**
 * `hanse leave`: makes the agent leave its gossip pools gracefully and stop.
 */
import { withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'leave',
  help: 'Makes the agent leave its gossip pools gracefully and shut down, so that other members do not mark it as failed.',
  flags: HTTP_CLIENT_FLAGS,
  withContext: 'needs-pod',
  run(context) {
    return withAgentApi(context, async (agent) => {
      await agent.send('Error leaving', 'PUT', '/v1/agent/leave')
      context.print('Graceful leave complete')
      return 0
    })
  },
}
