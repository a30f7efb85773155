/**
 * `hanse acl set-agent-token`: sets one of the ACL tokens of a running agent.
 */
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'

export const command: Command = {
  name: 'acl set-agent-token',
  usage: 'KIND TOKEN',
  help: 'KIND is default, agent, recovery, replication, config_file_service_registration or dns.',
  args: [2, 2],
  flags: API_FLAGS,
  withContext: 'needs-pod',
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const [kind = '', token = ''] = context.args
      const path = `/v1/agent/token/${kind === 'recovery' ? 'agent_recovery' : encodeURIComponent(kind)}`
      await agent.send(`Failed to set ACL token "${kind}"`, 'PUT', path, { body: { Token: token } })
      context.print(`ACL token "${kind}" set successfully`)
      return 0
    }),
}
