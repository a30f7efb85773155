/**
 * `hanse config list`: lists the names of all config entries of a kind.
 */
import { escapeLine } from '#base'

import { encodePathSegment, nonNullList } from '#client'
import { string, struct } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { NAMESPACE_FLAG, parseNamespaceFlag, stripNamespacePrefix } from '../namespaces.ts'
import { configApiRoot, configEntryNameOrDefault, KIND_FLAG, requireKindFlag } from './entry-name.ts'
import { LOCAL_FLAG, withLocalHints } from './local.ts'

const Entries = nonNullList(struct('ConfigEntry', { Kind: string, Name: string }))

export const command: Command = {
  name: 'config list',
  flags: {
    ...API_FLAGS,
    kind: KIND_FLAG,
    ...NAMESPACE_FLAG,
    ...LOCAL_FLAG,
    filter: { kind: 'string', value: 'expression', help: 'Filter expression; list only matching entries' },
  },
  run(context) {
    const { flags, print } = context
    const kind = requireKindFlag(flags)
    const namespace = parseNamespaceFlag(flags)
    if (flags.bool('local') && flags.has('filter'))
      throw cliError('ARGUMENTS', { message: 'Cannot use -filter with -local' })
    return withAgentApi(context, async (agent) => {
      const doing = `Error listing config entries for kind "${kind}"`
      const path = `${configApiRoot(flags.bool('local'))}/${encodePathSegment(kind)}`
      const entries = await withLocalHints(flags, '', () =>
        agent.get(doing, { path, kind: Entries }, { filter: flags.string('filter') }),
      )
      for (const { Name } of entries) {
        const name = stripNamespacePrefix(namespace, configEntryNameOrDefault(kind, Name))
        if (name !== undefined) print(escapeLine(name))
      }
      return 0
    })
  },
}
