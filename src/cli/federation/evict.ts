/**
 * `hanse federation evict`: revokes a compromised or lost datacenter's access to the federation.
 */

import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { DATACENTER_REMOVAL_FLAGS, runDatacenterRemoval } from './remove-member.ts'

export const command: Command = {
  name: 'federation evict',
  usage: 'DATACENTER',
  help: `Revokes a secondary datacenter's access to the federation, without its cooperation. All other datacenters close their
connections to it, remove its servers from gossip, drop its gateway routes and reject the certificates of its services. If one of
the remaining datacenters is unreachable, it applies the eviction when it reconnects. The primary deletes the evicted
datacenter's tokens and auth method, and replaces the gossip key.

Prints what was revoked, which datacenters have not applied the eviction, and what remains to be done. Repeating the command is
harmless. Run it against any datacenter but the evicted one, with a global token that has acl:write and operator:write.`,
  args: [1, 1],
  flags: DATACENTER_REMOVAL_FLAGS,
  run: (context) =>
    withAgentApi(context, (agent) => runDatacenterRemoval(context, agent, 'evict', context.args[0] ?? '')),
}
