/**
 * `hanse peering delete`: ends a peering.
 */
import { withAgentApi } from '../agent-api.ts'
import type { Command } from '../command.ts'
import { awaitChanges, WAIT_EXITS, WAIT_FLAGS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { PEER_FLAGS, peeringPath, peerName } from './peerings.ts'

export const command: Command = {
  name: 'peering delete',
  help: `Ends the calls in both directions, removes the imported services and tells the peer. Intentions and exports that name the peer
remain, and apply to the next peer with that name.`,
  exits: WAIT_EXITS,
  flags: {
    ...PEER_FLAGS,
    ...WAIT_FLAGS,
    wait: { kind: 'bool', help: "Wait until this datacenter's proxies have acknowledged the change" },
  },
  run(context) {
    const name = peerName(context.flags)
    const timeoutMs = waitTimeoutMs(context.flags)
    return withAgentApi(context, async (agent) => {
      await agent.send('Error deleting peering', 'DELETE', peeringPath(name))
      context.print(`Successfully submitted peering connection, ${name}, for deletion`)
      return awaitChanges(agent, [{ kind: '', name: '', isLocal: true, effect: 'unknown' }], timeoutMs, context)
    })
  },
}
