/**
 * `hanse intention match`: lists the intentions that match a service, in evaluation order.
 */
import { nonNullList, nonNullMap } from '#client'
import { Intention } from '#codec'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { resolveServiceArguments } from '../namespaces.ts'
import { formatIntention } from './names.ts'

const MATCHES = { path: '/v1/connect/intentions/match', kind: nonNullMap(nonNullList(Intention)) } as const

export const command: Command = {
  name: 'intention match',
  usage: 'NAME',
  args: [1, 1],
  flags: {
    ...API_FLAGS,
    destination: { kind: 'bool', help: 'Match intentions whose destination is the service (default)' },
    source: { kind: 'bool', help: 'Match intentions whose source is the service' },
  },
  run(context) {
    const { flags, args, print } = context
    if (flags.bool('source') && flags.bool('destination')) {
      throw cliError('ARGUMENTS', { message: 'Only one of -source or -destination may be specified' })
    }
    return withAgentApi(context, async (agent) => {
      const doing = 'Error matching the connection'
      const [name = ''] = await resolveServiceArguments(agent, doing, args)
      const matches = await agent.get(doing, MATCHES, { by: flags.bool('source') ? 'source' : 'destination', name })
      for (const intention of matches[name] ?? []) print(formatIntention(intention))
      return 0
    })
  },
}
