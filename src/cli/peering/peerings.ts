/**
 * The flags and requests that the `hanse peering` commands share.
 */
import { escapeLine } from '#base'
import { PeeringInfo, PeeringWriteReply } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { CommandContext, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'

export const PEER_FLAGS: FlagSpecs = {
  ...API_FLAGS,
  name: { kind: 'string', value: 'name', help: "This datacenter's name for the peer. Required" },
}
export const FORMAT_FLAG: FlagSpecs = { format: { kind: 'string', value: 'pretty|json', help: 'Output format' } }
export const META_FLAG: FlagSpecs = {
  meta: { kind: 'list', value: 'key=value', help: 'Metadata of the peering. Can be repeated' },
}

export const wantsJson = (flags: Flags): boolean => flags.choice('format', ['pretty', 'json']) === 'json'

/** @throws FLAG_VALUE if the flag is missing */
export function requiredFlag(flags: Flags, flag: string, wanted: string): string {
  const value = flags.string(flag) ?? ''
  if (value === '') throw cliError('FLAG_VALUE', { flag, value, wanted })
  return value
}

export const peerName = (flags: Flags): string => requiredFlag(flags, 'name', 'the name of a peer')
export const peeringPath = (name: string): string => `/v1/peering/${encodeURIComponent(name)}`

/** @throws REQUEST_FAILED, also if there is no such peering */
export const readPeering = (agent: AgentApi, name: string): Promise<PeeringInfo> =>
  agent.get('Error reading peering', { path: peeringPath(name), kind: PeeringInfo })

export const metaPairs = ({ Meta }: PeeringInfo): readonly string[] =>
  Object.entries(Meta ?? {})
    .map(([key, value]) => escapeLine(`${key}=${value}`))
    .sort()

/** Generates a token or establishes a peering, and prints the server's warnings. @throws REQUEST_FAILED */
export async function writePeering(
  { flags, warn }: CommandContext,
  agent: AgentApi,
  action: 'token' | 'establish',
  fields: object,
): Promise<PeeringWriteReply> {
  const doing = action === 'token' ? 'Error generating peering token' : 'Error establishing peering'
  const body = { PeerName: peerName(flags), Meta: Object.fromEntries(flags.pairs('meta')), ...fields }
  const reply = await agent.write(doing, 'POST', { path: `/v1/peering/${action}`, kind: PeeringWriteReply }, body)
  for (const each of reply.Warnings ?? []) warn(escapeLine(`Warning: ${each}`))
  return reply
}
