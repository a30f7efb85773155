/**
 * `hanse join`: makes the agent join the gossip pool of other agents.
 */
import { errorMessageOf } from '#base'
import { encodePathSegment } from '#client'
import { withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'join',
  usage: 'ADDRESS...',
  help: 'Makes the agent join the gossip pool of the agents at the given addresses. Succeeds if at least one of them responds.',
  args: [1, Number.POSITIVE_INFINITY],
  flags: { ...HTTP_CLIENT_FLAGS, wan: { kind: 'bool', help: 'Join the WAN pool' } },
  run(context) {
    const { flags, args, print, warn, signal } = context
    return withAgentApi(context, async (agent) => {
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
          warn(errorMessageOf(error))
        }
      }
      if (joined > 0) print(`Successfully joined cluster by contacting ${joined} nodes.`)
      else warn('Failed to join any nodes.')
      return joined > 0 ? 0 : 1
    })
  },
}
