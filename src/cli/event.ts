/**
 * `hanse event`: sends a user event to every agent of a datacenter.
 */
import { encodePathSegment } from '#client'
import { string, struct } from '#codec'
import { withAgentApi } from './agent-api.ts'
import { API_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'
import { cliError } from './errors.ts'

const Fired = struct('Fired', { ID: string })

export const command: Command = {
  name: 'event',
  usage: '[PAYLOAD]',
  help: [
    'Sends a user event (name and payload together up to 512 bytes) to every agent of a datacenter. Agents that do not',
    'match the filters ignore it. Delivery is fast but best effort: events can be lost and are not acknowledged.',
  ].join('\n'),
  args: [0, 1],
  flags: {
    ...API_FLAGS,
    name: { kind: 'string', value: 'name', help: 'Name of the event' },
    node: { kind: 'string', value: 'regexp', help: 'Deliver only to nodes whose name matches' },
    service: { kind: 'string', value: 'regexp', help: 'Deliver only to agents with a service whose name matches' },
    tag: { kind: 'string', value: 'regexp', help: 'With -service: deliver only if one of the service’s tags matches' },
  },
  run(context) {
    const { flags, args, print } = context
    const name = flags.string('name') ?? ''
    if (name === '') throw cliError('ARGUMENTS', { message: 'Event name must be specified' })
    return withAgentApi(context, async (agent) => {
      const query = { node: flags.string('node'), service: flags.string('service'), tag: flags.string('tag') }
      const path = `/v1/event/fire/${encodePathSegment(name)}`
      const { ID } = await agent.write('Error firing event', 'PUT', { path, kind: Fired }, args[0] ?? '', query)
      print(`Event ID: ${ID}`)
      return 0
    })
  },
}
