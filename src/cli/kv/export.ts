/**
 * `hanse kv export`: prints entries in the JSON format that `hanse kv import` reads.
 */
import { encodeGoJson } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { fetchKvEntries, normalizeKvKey } from './entries.ts'

export const command: Command = {
  name: 'kv export',
  usage: '[PREFIX]',
  help: 'Prints all entries, or those with the given key prefix, in the JSON format that `hanse kv import` reads.',
  args: [0, 1],
  flags: API_FLAGS,
  run(context) {
    return withAgentApi(context, async (agent) => {
      const entries = await fetchKvEntries(agent, normalizeKvKey(context.args[0] ?? ''), { recurse: true })
      const exported = entries.map(({ Key, Flags, Value }) => ({
        key: Key,
        flags: Flags,
        value: (Value ?? Buffer.alloc(0)).toString('base64'),
      }))
      context.print(encodeGoJson(exported, { indent: '\t' }))
      return 0
    })
  },
}
