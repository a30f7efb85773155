/**
 * `hanse force-leave`: marks a failed member as left, or removes it from the member list.
 */
import { encodePathSegment } from '#client'
import { withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

export const command: Command = {
  name: 'force-leave',
  usage: 'NODE',
  help: `Marks a failed member as left, so that other members stop trying to reconnect to it. If the member is actually alive, it
rejoins automatically.`,
  args: [1, 1],
  flags: {
    ...HTTP_CLIENT_FLAGS,
    prune: { kind: 'bool', help: 'Remove the member from the member list instead of marking it as left' },
    wan: { kind: 'bool', help: 'Use the WAN pool; NODE must then have the form name.datacenter' },
  },
  run(context) {
    const { flags, args } = context
    return withAgentApi(context, async (agent) => {
      await agent.send('Error force leaving', 'PUT', `/v1/agent/force-leave/${encodePathSegment(args[0] ?? '')}`, {
        query: { prune: flags.bool('prune') ? '1' : undefined, wan: flags.bool('wan') ? '1' : undefined },
      })
      return 0
    })
  },
}
