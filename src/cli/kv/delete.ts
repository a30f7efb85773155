/**
 * `hanse kv delete`: deletes a key, optionally with check-and-set, or all keys with a prefix.
 */
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { conditionalWriteSucceeded, kvPath, normalizeKvKey } from './entries.ts'

export const command: Command = {
  name: 'kv delete',
  usage: 'KEY or PREFIX',
  help: 'Deletes a key. With -recurse, deletes all keys with the prefix; an empty prefix deletes every key.',
  args: [0, 1],
  flags: {
    ...API_FLAGS,
    cas: { kind: 'bool', help: 'Check-and-set: delete only if the entry’s index still equals -modify-index' },
    'modify-index': { kind: 'number', value: 'index', help: 'Expected index for -cas' },
    recurse: { kind: 'bool', help: 'Delete all keys with the prefix' },
  },
  run(context) {
    const { flags, args, print, warn } = context
    const key = normalizeKvKey(args[0] ?? '')
    const recurse = flags.bool('recurse')
    const cas = flags.bool('cas') ? flags.number('modify-index') : undefined
    if (key === '' && !(recurse && args.length === 1)) {
      throw cliError('ARGUMENTS', { message: 'No key specified. To delete all keys, use -recurse ""' })
    }
    if (flags.bool('cas') && recurse) {
      throw cliError('ARGUMENTS', { message: `Cannot delete "${key}": -cas and -recurse are mutually exclusive` })
    }
    if (flags.bool('cas') && cas === undefined) {
      throw cliError('ARGUMENTS', { message: `Cannot delete "${key}": -cas requires -modify-index=<index>` })
    }
    return withAgentApi(context, async (agent) => {
      const doing = recurse ? `Error! Did not delete prefix ${key}` : `Error deleting key ${key}`
      const met = conditionalWriteSucceeded(await agent.send(doing, 'DELETE', kvPath(key), { query: { recurse, cas } }))
      if (met) print(recurse ? `Success! Deleted keys with prefix: ${key}` : `Success! Deleted key: ${key}`)
      else warn(`Error! Did not delete key ${key}: CAS failed`)
      return met ? 0 : 1
    })
  },
}
