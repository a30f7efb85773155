/**
 * `hanse intention list`: lists all blocks and intentions in order of precedence.
 */
import { INTENTIONS_RESOURCE } from '#client'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command } from '../command.ts'
import { listBlocks } from './blocks.ts'
import { formatIntentionAction, sourceOf } from './names.ts'

const ERROR_PREFIX = 'Failed to retrieve the intentions list'

export const command: Command = {
  name: 'intention list',
  flags: API_FLAGS,
  run(context) {
    return withAgentApi(context, async (agent) => {
      const [intentions, blocks] = await Promise.all([
        agent.get(ERROR_PREFIX, INTENTIONS_RESOURCE),
        listBlocks(agent, ERROR_PREFIX),
      ])
      if (intentions.length + blocks.length === 0) {
        context.warn('There are no intentions.')
        return 0
      }
      const namesDatacenters = [...blocks, ...intentions].some(({ SourceDatacenter }) => SourceDatacenter !== '')
      const optional = (text: string) => (namesDatacenters ? [text] : [])
      const note = (text: string) => (blocks.length > 0 ? [text] : [])
      const rows = [
        ...blocks.map(({ SourceName, SourceDatacenter, DestinationName, Local, Description, CreatedAt }) => {
          const decision = [Local ? 'block (local)' : 'block', DestinationName, 'first']
          const since = `since ${CreatedAt.replace(/\.\d+/, '')}${Description && `: ${Description}`}`
          return ['', SourceName, ...decision, ...optional(SourceDatacenter || 'any'), ...note(since)]
        }),
        ...intentions.map((each) => {
          const { ID, SourceDatacenter, DestinationName, Precedence } = each
          const decision = [formatIntentionAction(each), DestinationName, String(Precedence)]
          return [ID, sourceOf(each), ...decision, ...optional(SourceDatacenter || 'any'), ...note('')]
        }),
      ]
      const titles = [
        'ID',
        'Source',
        'Action',
        'Destination',
        'Precedence',
        ...optional('Source Datacenter'),
        ...note('Note'),
      ]
      context.print(formatColumns([titles, ...rows]))
      return 0
    })
  },
}
