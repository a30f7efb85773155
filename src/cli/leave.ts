/**
 * `hanse leave`: makes the agent leave its gossip pools gracefully and stop.
 */
import { withAgent } from './agent-api.ts'
import { CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'leave',
  help: 'Makes the agent leave its gossip pools gracefully and shut down, so that other members do not mark it as failed.',
  flags: CLIENT_FLAGS,
  run(context) {
    return withAgent(context, async (agent) => {
      await agent.send('Error leaving', 'PUT', '/v1/agent/leave')
      context.print('Graceful leave complete')
      return 0
    })
  },
}
