/**
 * `hanse config read`: shows one config entry as JSON.
 */
import { any, encodeGoJson } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { CONFIG_ENTRY_FLAGS, configEntryApiPath, kindAndNameFromFlags } from './entry-name.ts'
import { LOCAL_FLAG, withLocalHints } from './local.ts'

export const command: Command = {
  name: 'config read',
  flags: { ...API_FLAGS, ...CONFIG_ENTRY_FLAGS, ...LOCAL_FLAG },
  run(context) {
    const { flags, print } = context
    const entry = kindAndNameFromFlags(flags)
    return withAgentApi(context, async (agent) => {
      const doing = `Error reading config entry ${entry.kind}/${entry.name}`
      const resource = { path: configEntryApiPath(entry, flags.bool('local')), kind: any }
      const found = flags.bool('local')
        ? await withLocalHints(flags, entry.kind, () => agent.get(doing, resource))
        : await agent.find(doing, resource)
      if (typeof found !== 'object' || found === null) {
        throw cliError('REQUEST_FAILED', { doing, reason: 'the response is not a config entry', hint: '' })
      }
      // Omit `Hash`, which the store uses to compare entries. The field would get in the way when the output is passed
      // to `config write`.
      const shown = Object.entries(found).filter(([key]) => key !== 'Hash')
      print(encodeGoJson(Object.fromEntries(shown), { indent: '    ' }))
      return 0
    })
  },
}
