/**
 * `hanse info`: prints an agent's runtime statistics, grouped by section.
 */
import { AGENT_SELF_RESOURCE } from '#client'
import { withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

const order = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number => (a < b ? -1 : 1)

export const command: Command = {
  name: 'info',
  flags: HTTP_CLIENT_FLAGS,
  run(context) {
    return withAgentApi(context, async (agent) => {
      const { Stats } = await agent.get('Error querying agent', AGENT_SELF_RESOURCE)
      for (const [block, facts] of Object.entries(Stats).sort(order)) {
        context.print(`${block}:`)
        for (const [key, value] of Object.entries(facts).sort(order)) context.print(`\t${key} = ${value}`)
      }
      return 0
    })
  },
}
