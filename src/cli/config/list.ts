/**
 * `hanse config list`: lists the names of all config entries of a kind.
 */

import { listOf, segment } from '#client'
import { string, struct } from '#codec'
import { withAgent } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { NAMESPACE_FLAG, nameInNamespace, namespaceOf } from '../namespaces.ts'
import { KIND_FLAG, kindOf, nameOrDefault } from './entry-name.ts'

const Entries = listOf(struct('ConfigEntry', { Kind: string, Name: string }))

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
    const kind = kindOf(flags)
    const namespace = namespaceOf(flags)
    return withAgent(context, async (agent) => {
      const doing = `Error listing config entries for kind "${kind}"`
      const path = `/v1/config/${segment(kind)}`
      const entries = await agent.get(doing, { path, kind: Entries }, { filter: flags.string('filter') })
      for (const { Name } of entries) {
        const name = nameInNamespace(namespace, nameOrDefault(kind, Name))
        if (name !== undefined) print(name)
      }
      return 0
    })
  },
}
