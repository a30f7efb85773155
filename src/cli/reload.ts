/**
 * `hanse reload`: makes the agent reload its configuration.
 */
import { withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'reload',
  help: 'Makes the agent re-read its configuration and apply the reloadable settings (see docs/reference/configuration.md).',
  flags: HTTP_CLIENT_FLAGS,
  withContext: 'needs-pod',
  run(context) {
    return withAgentApi(context, async (agent) => {
      await agent.send('Error reloading', 'PUT', '/v1/agent/reload')
      context.print('Configuration reload triggered')
      return 0
    })
  },
}
