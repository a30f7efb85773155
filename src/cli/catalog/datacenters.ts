/**
 * `hanse catalog datacenters`: the names of all datacenters that the agent knows, one per line.
 */
import { escapeLine } from '#base'
import { nonNullList } from '#client'
import { string } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'

const DATACENTERS = { path: '/v1/catalog/datacenters', kind: nonNullList(string) } as const

export const command: Command = {
  name: 'catalog datacenters',
  help: 'Lists all known datacenters, nearest first.',
  flags: API_FLAGS,
  run(context) {
    return withAgentApi(context, async (agent) => {
      for (const name of await agent.get('Error listing datacenters', DATACENTERS)) context.print(escapeLine(name))
      return 0
    })
  },
}
