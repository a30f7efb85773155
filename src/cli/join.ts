/**
 * `hanse join`: makes the agent join the gossip pool of other agents.
 */
import { messageOf } from '#base'
import { encodePathSegment } from '#client'
import { withAgent } from './agent-api.ts'
import { CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'join',
  usage: 'ADDRESS...',
  help: 'Makes the agent join the gossip pool of the agents at the given addresses. Succeeds if at least one of them responds.',
  args: [1, Number.POSITIVE_INFINITY],
  flags: { ...CLIENT_FLAGS, wan: { kind: 'bool', help: 'Join the WAN pool' } },
  run(context) {
    const { flags, args, print, warn, signal } = context
    return withAgent(context, async (agent) => {
      let joined = 0
      for (const address of args) {
        const options = { query: { wan: flags.bool('wan') ? '1' : undefined } }
        try {
          await agent.send(
            `Error joining address '${address}'`,
            'PUT',
            `/v1/agent/join/${encodePathSegment(address)}`,
            options,
          )
          joined++
        } catch (error) {
          signal.throwIfAborted()
          warn(messageOf(error))
        }
      }
      if (joined > 0) print(`Successfully joined cluster by contacting ${joined} nodes.`)
      else warn('Failed to join any nodes.')
      return joined > 0 ? 0 : 1
    })
  },
}
