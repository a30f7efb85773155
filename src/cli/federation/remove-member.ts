/**
 * The flags, request and output shared by `hanse federation evict` and `hanse federation leave`.
 */
import { joinLines } from '#base'
import { encodeGoJson, RemoveMemberReply } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import type { CommandContext } from '../command.ts'
import { confirm } from '../confirm.ts'

export const DATACENTER_REMOVAL_FLAGS = {
  ...HTTP_CLIENT_FLAGS,
  'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation at a terminal' },
  format: { kind: 'string', value: 'pretty or json', help: 'Output format (default: pretty)' },
} as const

function section(title: string, lines: readonly string[] | null): readonly string[] {
  return lines?.length ? [joinLines([`${title}:`, ...lines.map((line) => `  - ${line}`)])] : []
}

function pretty({ Datacenter, Status, Repeated, Revoked, NotApplied, Remaining }: RemoveMemberReply): string {
  const evicted = Repeated ? 'was already evicted' : 'is evicted'
  const left = Repeated ? 'has already left the federation' : 'has left the federation'
  const waits = (NotApplied ?? []).map(({ Datacenter: name, Reason }) => `${name}: ${Reason}`)
  return [
    `Datacenter "${Datacenter}" ${Status === 'left' ? left : evicted}.`,
    ...section('Revoked', Revoked),
    ...(waits.length === 0 ? ['All members have applied the change.'] : section('Not applied yet in', waits)),
    ...section('Remaining', Remaining),
  ].join('\n\n')
}

export async function runDatacenterRemoval(
  context: CommandContext,
  agent: AgentApi,
  verb: 'evict' | 'leave',
  Datacenter: string,
): Promise<number> {
  const format = context.flags.choice('format', ['pretty', 'json'])
  const question = `Remove datacenter "${Datacenter}" from the federation? It will need a new invitation to rejoin.`
  if (!(await confirm(context, question))) return 1
  const doing = verb === 'evict' ? 'Error evicting datacenter' : 'Error leaving federation'
  const removed = await agent.write(
    doing,
    'PUT',
    { path: `/v1/federation/${verb}`, kind: RemoveMemberReply },
    { Datacenter },
  )
  context.print(
    format === 'json' ? encodeGoJson(RemoveMemberReply.toJson(removed), { indent: '    ' }) : pretty(removed),
  )
  return 0
}
