/**
 * `hanse info`: prints an agent's runtime statistics, grouped by section.
 */
import { AGENT_SELF } from '#client'
import { withAgent } from './agent-api.ts'
import { CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

const order = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number => (a < b ? -1 : 1)

export const command: Command = {
  name: 'info',
  flags: CLIENT_FLAGS,
  run(context) {
    return withAgent(context, async (agent) => {
      const { Stats } = await agent.get('Error querying agent', AGENT_SELF)
      for (const [block, facts] of Object.entries(Stats).sort(order)) {
        context.print(`${block}:`)
        for (const [key, value] of Object.entries(facts).sort(order)) context.print(`\t${key} = ${value}`)
      }
      return 0
    })
  },
}
