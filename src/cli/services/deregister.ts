/**
 * `hanse services deregister`: deregisters services from the agent, by ID or from service definition files.
 */
import { encodePathSegment } from '#client'
import { withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { readServiceArguments } from './files.ts'

export const command: Command = {
  name: 'services deregister',
  usage: '[FILE...]',
  help: 'Deregisters the service given by -id, or all services defined in the files (same format as `hanse services register`).',
  args: [0, Number.POSITIVE_INFINITY],
  flags: { ...API_FLAGS, id: { kind: 'string', value: 'id', help: 'ID of the service' } },
  withContext: 'needs-pod',
  async run(context) {
    const { flags, args, print } = context
    const id = flags.string('id') ?? ''
    if ((id === '') === (args.length === 0)) {
      const found = id === '' ? 'neither' : 'both'
      throw cliError('ARGUMENTS', { message: `Specify either -id=<id> or service definition files (got ${found})` })
    }
    const files = id === '' ? await readServiceArguments(context) : undefined
    const ids = files?.services.map(({ ID, Name }) => String(ID ?? Name)) ?? [id]
    return withAgentApi(context, async (agent) => {
      agent.reportRepeatedKeys(files?.repeatedKeys ?? [])
      for (const each of ids) {
        const doing = `Error deregistering service "${each}"`
        await agent.send(doing, 'PUT', `/v1/agent/service/deregister/${encodePathSegment(each)}`)
        print(`Deregistered service: ${each}`)
      }
      return 0
    })
  },
}
