/**
 * `hanse federation leave`: removes a secondary that is being retired.
 */
import { AGENT_SELF } from '#client'
import { withAgent } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { REMOVAL_FLAGS, removeMember } from './remove-member.ts'

export const command: Command = {
  name: 'federation leave',
  usage: '[DATACENTER]',
  help: `Removes a secondary datacenter from the federation for good: by default the agent's own, or else the one named. The other
datacenters end its access as after \`hanse federation evict\`, but no shared key is replaced. The datacenter's own services keep
working until their certificates expire. Needs a global token with acl:write and operator:write.`,
  args: [0, 1],
  flags: REMOVAL_FLAGS,
  run: (context) =>
    withAgent(context, async (agent) => {
      const name = context.args[0] ?? (await agent.get('Error leaving federation', AGENT_SELF)).Config.Datacenter
      return await removeMember(context, agent, 'leave', name)
    }),
}
