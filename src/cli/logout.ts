/**
 * `hanse logout`: deletes the token that the command authenticates with.
 */
import { withAgentApi } from './agent-api.ts'
import { API_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'logout',
  help: 'Deletes a token that was created by `hanse login`. The token comes from -token, -token-file or the environment.',
  flags: API_FLAGS,
  withContext: 'needs-token',
  run: (context) =>
    withAgentApi(context, async (agent) => {
      await agent.send('Error destroying token', 'POST', '/v1/acl/logout')
      return 0
    }),
}
