/**
 * What `hanse intention block` and `unblock` share, and the list of blocks that other commands show.
 */
import { escapeLine, isUnknownRpcMethod } from '#base'
import { INTENTION_BLOCKS_RESOURCE } from '#client'
import { IntentionBlock, IntentionBlockReply } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { CommandContext, FlagSpecs } from '../command.ts'
import { bodyOfFailure, isPrimaryUnreachable } from '../config/local.ts'
import { WAIT_FLAGS } from '../connect/acknowledgements.ts'
import { cliError } from '../errors.ts'
import { resolveServiceArguments } from '../namespaces.ts'

export const BLOCK_FLAGS: FlagSpecs = {
  ...API_FLAGS,
  ...WAIT_FLAGS,
  'source-datacenter': { kind: 'string', value: 'name', help: 'Only the instances of SOURCE in this datacenter' },
  local: { kind: 'bool', help: 'Only the calls into this datacenter. It needs no primary' },
}

/** Formats a block as "web => *" or "web of dc2 => db (local)". */
export function formatBlock({ SourceName, SourceDatacenter, DestinationName, Local }: IntentionBlock): string {
  const source = SourceDatacenter === '' ? SourceName : `${SourceName} of ${SourceDatacenter}`
  return escapeLine(`${source} => ${DestinationName}${Local ? ' (local)' : ''}`)
}

/** Whether a request has failed because an agent or server runs Consul, whose agent reads the path as an intention's ID. */
function lacksBlocks(error: unknown): boolean {
  const body = [400, 404, 500].map((status) => bodyOfFailure(error, status)).find((each) => each !== undefined)
  return body !== undefined && (isUnknownRpcMethod(body) || /UUID|[Ii]ntention|Request decode failed/.test(body))
}

/** Lists the blocks that the queried datacenter enforces. Consul has none. @throws REQUEST_FAILED */
export const listBlocks = (agent: AgentApi, doing: string): Promise<readonly IntentionBlock[]> =>
  agent.get(doing, INTENTION_BLOCKS_RESOURCE).catch((error: unknown) => {
    if (lacksBlocks(error)) return []
    throw error
  })

/** Returns the block that a command's arguments name. @throws REQUEST_FAILED */
export async function blockOfArguments(
  agent: AgentApi,
  doing: string,
  { args: [source = '', destination = '*'], flags }: CommandContext,
): Promise<IntentionBlock> {
  const [SourceName, DestinationName] = await resolveServiceArguments(agent, doing, [source, destination], true)
  return IntentionBlock.of({
    SourceName,
    SourceDatacenter: (flags.string('source-datacenter') ?? '').toLowerCase(),
    DestinationName,
    Local: flags.bool('local'),
  })
}

function explainFailure(error: unknown, doing: string, { Local }: IntentionBlock): unknown {
  if (!cliError.is(error, 'REQUEST_FAILED')) return error
  const failure = (reason: string, hint: string) => cliError('REQUEST_FAILED', { doing, reason, hint }, error.cause)
  const reason = String(error.facts['reason'])
  const locally = "-local changes this datacenter's own blocks"
  if (/joined by invitation|token is local to/.test(reason) && !Local)
    return failure(reason, `run the command in the primary datacenter; ${locally}`)
  if (isPrimaryUnreachable(reason) && !Local)
    return failure(reason, `the primary datacenter is unreachable; ${locally}`)
  if (!lacksBlocks(error)) return error
  const where = Local ? 'the servers' : "the servers of this datacenter and the primary's"
  return failure(
    `Consul has no blocks: they need Hanse on the agent and ${where}`,
    'deny the caller with an intention; nothing has changed',
  )
}

/** Sets or lifts a block, and prints the server's warnings. @returns whether that changed anything @throws REQUEST_FAILED */
export async function changeBlock(
  { warn }: CommandContext,
  agent: AgentApi,
  doing: string,
  method: 'PUT' | 'DELETE',
  block: IntentionBlock,
): Promise<boolean> {
  const query = {
    source: block.SourceName,
    'source-datacenter': block.SourceDatacenter || undefined,
    destination: block.DestinationName,
    local: block.Local,
    description: block.Description || undefined,
  }
  const resource = { path: INTENTION_BLOCKS_RESOURCE.path, kind: IntentionBlockReply }
  const { Changed, Warnings } = await agent.write(doing, method, resource, undefined, query).catch((error: unknown) => {
    throw explainFailure(error, doing, block)
  })
  for (const each of Warnings ?? []) warn(escapeLine(`Warning: ${each}`))
  return Changed
}
