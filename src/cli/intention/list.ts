/**
 * `hanse intention list`: lists all intentions in order of precedence.
 */
import { INTENTIONS_RESOURCE } from '#client'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { formatIntentionAction } from './names.ts'

const ERROR_PREFIX = 'Failed to retrieve the intentions list'

export const command: Command = {
  name: 'intention list',
  flags: API_FLAGS,
  run(context) {
    return withAgentApi(context, async (agent) => {
      const intentions = await agent.get(ERROR_PREFIX, INTENTIONS_RESOURCE)
      if (intentions.length === 0) {
        context.warn('There are no intentions.')
        return 0
      }
      const namesDatacenters = intentions.some(({ SourceDatacenter }) => SourceDatacenter !== '')
      const optional = (text: string) => (namesDatacenters ? [text] : [])
      const rows = intentions.map((each) => {
        const { ID, SourceName, SourceDatacenter, DestinationName, Precedence } = each
        const decision = [formatIntentionAction(each), DestinationName, String(Precedence)]
        return [ID, SourceName, ...decision, ...optional(SourceDatacenter || 'any')]
      })
      const titles = ['ID', 'Source', 'Action', 'Destination', 'Precedence', ...optional('Source Datacenter')]
      context.print(formatColumns([titles, ...rows]))
      return 0
    })
  },
}
