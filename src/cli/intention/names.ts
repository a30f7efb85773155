/**
 * Helpers shared by the `hanse intention` commands: argument parsing, lookup and formatting.
 */
import { escapeLine, joinPeerSource } from '#base'
import { INTENTIONS_RESOURCE, type QueryParams } from '#client'
import { Intention, pointer } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { resolveServiceArguments } from '../namespaces.ts'

const MaybeIntention = pointer(Intention)
export const EXACT_INTENTION_PATH = '/v1/connect/intentions/exact'
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

/** Parses the source and destination arguments. @throws ARGUMENTS with the message of Consul's CLI */
export function parseSourceAndDestination(args: readonly string[]): { source: string; destination: string } {
  const [source, destination] = args
  if (args.length === 2 && source && destination) return { source, destination }
  throw cliError('ARGUMENTS', { message: 'Error: Must specify two arguments: source and destination' })
}

/** The flag that restricts an intention to source services in one datacenter. */
export const SOURCE_DATACENTER_FLAG = {
  'source-datacenter': {
    kind: 'string',
    value: 'name',
    help: 'Restrict the intention to callers from this datacenter',
  },
} as const

/**
 * Verifies that the agent supports an intention's SourceDatacenter field. Consul may ignore
 * the field, so the intention would apply to source services in all datacenters.
 */
export async function requireSourceDatacenterSupport(
  agent: AgentApi,
  errorPrefix: string,
  datacenter: string,
): Promise<void> {
  const filter = `SourceDatacenter == ${JSON.stringify(datacenter.toLowerCase())}`
  await agent.get(`${errorPrefix}: failed to verify that the agent supports source datacenters`, INTENTIONS_RESOURCE, {
    filter,
  })
}

type IntentionArguments = Pick<CommandContext, 'args' | 'flags'>

/**
 * Returns the command's arguments with each `<namespace>/<service>` converted to its catalog name, such as `prod_api`.
 * @throws REQUEST_FAILED
 */
export async function qualifyIntentionArguments(
  agent: AgentApi,
  errorPrefix: string,
  { args, flags }: IntentionArguments,
): Promise<IntentionArguments> {
  return { flags, args: args.length === 2 ? await resolveServiceArguments(agent, errorPrefix, args) : args }
}

/** Returns the query parameters for the source, the destination and the source datacenter. @throws ARGUMENTS */
export function intentionQueryParams({ args, flags }: IntentionArguments): QueryParams {
  const datacenter = (flags.string('source-datacenter') ?? '').toLowerCase()
  return { ...parseSourceAndDestination(args), ...(datacenter !== '' && { 'source-datacenter': datacenter }) }
}

/**
 * Returns the API path and query of the intention identified by an ID, or by a source and destination. @throws
 * ARGUMENTS
 */
export function intentionPathAndQuery({ args, flags }: IntentionArguments): {
  readonly path: string
  readonly query: QueryParams
} {
  const [id = ''] = args
  if (args.length === 1 && UUID.test(id)) return { path: `/v1/connect/intentions/${id.toLowerCase()}`, query: {} }
  if (args.length === 1) {
    throw cliError('ARGUMENTS', {
      message: `"${id}" is not an intention ID: specify an ID, or a source and a destination`,
    })
  }
  return { path: EXACT_INTENTION_PATH, query: intentionQueryParams({ args, flags }) }
}

/**
 * Reads the intention that the arguments identify.
 * @throws REQUEST_FAILED if the request fails or the intention does not exist
 */
export async function findIntention(
  agent: AgentApi,
  errorPrefix: string,
  named: IntentionArguments,
): Promise<Intention> {
  const { path, query } = intentionPathAndQuery(named)
  const found = await agent.get(errorPrefix, { path, kind: MaybeIntention }, query)
  if (found === null)
    throw cliError('REQUEST_FAILED', { doing: errorPrefix, reason: 'the response is not an intention', hint: '' })
  const asked = query['source-datacenter']
  if (asked === undefined || found.SourceDatacenter === asked) return found
  // Fail, because the agent ignored the source datacenter parameter. Consul ignores it, and returns
  // the intention that applies to all source datacenters.
  const reason = 'the agent does not support intentions with a source datacenter'
  throw cliError('REQUEST_FAILED', { doing: errorPrefix, reason, hint: 'upgrade the agent' })
}

/** Returns "allow" or "deny", or the number of L7 permissions. */
export function formatIntentionAction({ Action, Permissions }: Pick<Intention, 'Action' | 'Permissions'>): string {
  const count = Permissions?.length ?? 0
  return count === 0 ? Action : `${count} permission${count === 1 ? '' : 's'}`
}

/** Returns an intention's source as commands take it: "web" or "peer:partner/web". */
export const sourceOf = ({
  SourcePeer = '',
  SourceName,
}: Pick<Intention, 'SourceName'> & { readonly SourcePeer?: string }): string => joinPeerSource(SourcePeer, SourceName)

/** Formats an intention as "web => db (allow)" or "web of dc2 => db (allow)". */
export function formatIntention(
  intention: Pick<Intention, 'SourceName' | 'SourceDatacenter' | 'DestinationName' | 'Action' | 'Permissions'>,
): string {
  const { SourceDatacenter, DestinationName } = intention
  const source = SourceDatacenter === '' ? sourceOf(intention) : `${sourceOf(intention)} of ${SourceDatacenter}`
  return escapeLine(`${source} => ${DestinationName} (${formatIntentionAction(intention)})`)
}
