/**
 * `hanse services export`: adds a service and its consumers to the datacenter's exported-services entry.
 */
import { foldCase } from '#base'
import { configEntryToJson, ExportedServices } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { isMissingEntry } from '../config/local.ts'
import { requireLastingEdit } from '../config/owned-entries.ts'
import { cliError } from '../errors.ts'
import { NON_STALE_READ_PARAMS } from '../read-modify-write.ts'

const ENTRY = { path: '/v1/config/exported-services/default', kind: ExportedServices } as const
const DOING = 'Error writing config entry exported-services/default'
const MAX_TRIES = 5

/** @returns false if another client has changed the entry in the meantime */
async function addExport(
  context: CommandContext,
  agent: AgentApi,
  Name: string,
  peers: readonly string[],
): Promise<boolean> {
  const entry = await agent.get(DOING, ENTRY, NON_STALE_READ_PARAMS).catch((error: unknown) => {
    if (!isMissingEntry(error)) throw error
    return ExportedServices.of({ Name: 'default' })
  })
  const all = entry.Services ?? []
  const known = all.find((each) => foldCase(each.Name) === foldCase(Name) && each.Namespace === '')
  const added = peers.filter((peer) => !known?.Consumers?.some(({ Peer }) => Peer === peer))
  if (added.length === 0) return true
  const Consumers = [...(known?.Consumers ?? []), ...added.map((Peer) => ({ Peer, Partition: '', SamenessGroup: '' }))]
  const service = { Name, Namespace: '', Consumers }
  const Services = known ? all.map((each) => (each === known ? service : each)) : [...all, service]
  const edited = { ...entry, Services }
  await requireLastingEdit(context, agent, { doing: DOING, kind: entry.Kind, name: entry.Name, after: () => edited })
  const request = { query: { cas: String(entry.ModifyIndex) }, body: Object(configEntryToJson(edited)) }
  return (await agent.send(DOING, 'PUT', '/v1/config', request)).body.toString().trim() === 'true'
}

export const command: Command = {
  name: 'services export',
  help: 'Exports a service to cluster peers, and keeps the other exports. A caller also needs an intention with its peer’s name.',
  flags: {
    ...API_FLAGS,
    name: { kind: 'string', value: 'name', help: 'Name of the service' },
    'consumer-peers': { kind: 'string', value: 'names', help: 'Peers that may see the service, separated by commas' },
  },
  async run(context) {
    const name = context.flags.string('name') ?? ''
    const peers = [
      ...new Set(
        context.flags
          .string('consumer-peers')
          ?.split(',')
          .map((each) => each.trim()),
      ),
    ]
    if (name === '' || peers.length === 0 || peers.includes(''))
      throw cliError('ARGUMENTS', { message: 'Specify the service with -name, and its peers with -consumer-peers' })
    return withAgentApi(context, async (agent) => {
      for (let tries = 1; !(await addExport(context, agent, name, peers)); tries++) {
        if (tries < MAX_TRIES) continue
        throw cliError('REQUEST_FAILED', { doing: DOING, reason: 'other clients keep changing it', hint: 'try again' })
      }
      context.print(`Successfully exported service "${name}" to cluster peers "${peers.join(',')}"`)
      return 0
    })
  },
}
