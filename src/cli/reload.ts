/**
 * `hanse reload`: makes the agent reload its configuration.
 */
import { withAgent } from './agent-api.ts'
import { CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'reload',
  help: 'Makes the agent re-read its configuration and apply the reloadable settings (see docs/configuration.md).',
  flags: CLIENT_FLAGS,
  run(context) {
    return withAgent(context, async (agent) => {
      await agent.send('Error reloading', 'PUT', '/v1/agent/reload')
      context.print('Configuration reload triggered')
      return 0
    })
  },
}
