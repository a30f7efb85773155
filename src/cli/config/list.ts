/**
 * `hanse config list`: lists the names of all config entries of a kind.
 */

import { encodePathSegment, nonNullList } from '#client'
import { string, struct } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { NAMESPACE_FLAG, parseNamespaceFlag, stripNamespacePrefix } from '../namespaces.ts'
import { configEntryNameOrDefault, KIND_FLAG, requireKindFlag } from './entry-name.ts'

const Entries = nonNullList(struct('ConfigEntry', { Kind: string, Name: string }))

export const command: Command = {
  name: 'config list',
  flags: {
    ...API_FLAGS,
    kind: KIND_FLAG,
    ...NAMESPACE_FLAG,
    filter: { kind: 'string', value: 'expression', help: 'Filter expression; list only matching entries' },
  },
  run(context) {
    const { flags, print } = context
    const kind = requireKindFlag(flags)
    const namespace = parseNamespaceFlag(flags)
    return withAgentApi(context, async (agent) => {
      const doing = `Error listing config entries for kind "${kind}"`
      const path = `/v1/config/${encodePathSegment(kind)}`
      const entries = await agent.get(doing, { path, kind: Entries }, { filter: flags.string('filter') })
      for (const { Name } of entries) {
        const name = stripNamespacePrefix(namespace, configEntryNameOrDefault(kind, Name))
        if (name !== undefined) print(name)
      }
      return 0
    })
  },
}
