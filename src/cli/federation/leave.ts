/**
 * `hanse federation leave`: removes a secondary datacenter from the federation, so that it can be decommissioned.
 */

import { AGENT_SELF_RESOURCE } from '#client'
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { DATACENTER_REMOVAL_FLAGS, runDatacenterRemoval } from './remove-member.ts'

export const command: Command = {
  name: 'federation leave',
  usage: '[DATACENTER]',
  help: `Permanently removes a secondary DATACENTER (default: the agent's datacenter) from the federation. The other datacenters
revoke its access, as with \`hanse federation evict\`, but no shared key is rotated. The datacenter's own services keep
working until their certificates expire. Needs a global token with acl:write and operator:write.

Run it against the primary, so that an invited datacenter does not see the token.`,
  args: [0, 1],
  flags: DATACENTER_REMOVAL_FLAGS,
  run: (context) =>
    withAgentApi(context, async (agent) => {
      const name =
        context.args[0] ?? (await agent.get('Error leaving federation', AGENT_SELF_RESOURCE)).Config.Datacenter
      return await runDatacenterRemoval(context, agent, 'leave', name)
    }),
}
