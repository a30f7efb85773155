/**
 * `hanse connect ca get-config`: prints the mesh CA configuration as JSON.
 */
import { any, encodeGoJson } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'

export const command: Command = {
  name: 'connect ca get-config',
  flags: API_FLAGS,
  run(context) {
    return withAgentApi(context, async (agent) => {
      const doing = 'Error querying CA configuration'
      const configuration = await agent.find(doing, { path: '/v1/connect/ca/configuration', kind: any })
      if (configuration === undefined)
        throw cliError('REQUEST_FAILED', { doing, reason: 'no CA configuration exists', hint: '' })
      context.print(encodeGoJson(configuration, { indent: '\t' }))
      return 0
    })
  },
}
