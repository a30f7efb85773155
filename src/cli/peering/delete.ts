/**
 * `hanse peering delete`: ends a peering.
 */
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { PEER_FLAGS, peeringPath, peerName } from './peerings.ts'

export const command: Command = {
  name: 'peering delete',
  help: `Ends the calls in both directions, removes the imported services and tells the peer. Intentions and exports that name the peer
remain, and apply to the next peer with that name.`,
  flags: PEER_FLAGS,
  run(context) {
    const name = peerName(context.flags)
    return withAgentApi(context, async (agent) => {
      await agent.send('Error deleting peering', 'DELETE', peeringPath(name))
      context.print(`Successfully submitted peering connection, ${name}, for deletion`)
      return 0
    })
  },
}
