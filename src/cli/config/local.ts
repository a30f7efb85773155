/**
 * The `-local` flag of the `config` and `intention` commands, and what they report about a datacenter's own entries.
 */
import { escapeControlCharacters, HanseError } from '#base'
import { clientError, isOwnEntry, lacksLocalEntries, readEffectiveEntry } from '#client'
import type { EffectiveEntry } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import type { CommandContext, FlagSpecs, Flags } from '../command.ts'
import { awaitChanges, type Change, NOT_ACKNOWLEDGED } from '../connect/acknowledgements.ts'
import { cliError } from '../errors.ts'
import { NON_STALE_READ_PARAMS } from '../read-modify-write.ts'
import type { ConfigEntryKindAndName } from './entry-name.ts'

export const LOCAL_FLAG: FlagSpecs = {
  local: {
    kind: 'bool',
    help: 'Use this datacenter’s own entries, which need no primary and outrank the federation’s',
  },
}

/** Errors of a forwarded request that did not reach the primary's servers, or found no leader there. */
const PRIMARY_UNREACHABLE =
  /No path to datacenter|Remote DC has no server|rpc error (?:getting client|making call: (?:No cluster leader|EOF|stream closed|i\/o deadline))/i

export const isPrimaryUnreachable = (reason: string): boolean => PRIMARY_UNREACHABLE.test(reason)

/** Reads the entry that applies in the queried datacenter, or in `dc`. @throws REQUEST_FAILED */
export const findAppliedEntry = (
  agent: AgentApi,
  { kind, name }: ConfigEntryKindAndName,
  query = NON_STALE_READ_PARAMS,
) =>
  agent.read(
    `Error reading config entry ${kind}/${name}`,
    (client, options) => readEffectiveEntry(client, kind, name, options),
    query,
  )

/** Returns the response's body if a request has failed with this HTTP status. */
export function bodyOfFailure(error: unknown, status: number): string | undefined {
  const cause = error instanceof HanseError ? error.cause : undefined
  return clientError.is(cause, 'API_STATUS') && cause.facts['statusCode'] === status
    ? String(cause.facts['body'])
    : undefined
}

/** Whether a read has failed because the entry does not exist, and not because the agent lacks the route. */
export const isMissingEntry = (error: unknown): boolean =>
  !!bodyOfFailure(error, 404)?.startsWith('Config entry not found')

/**
 * Runs a command's requests for entries of a kind. With `-local`, it explains Consul's failure. Without, it
 * suggests that flag if the primary is unreachable.
 */
export async function withLocalHints<T>(flags: Flags, kind: string, requests: () => Promise<T>): Promise<T> {
  try {
    return await requests()
  } catch (error) {
    if (!cliError.is(error, 'REQUEST_FAILED')) throw error
    const [doing, reason] = [String(error.facts['doing']), String(error.facts['reason'])]
    if (flags.bool('local')) {
      if (!lacksLocalEntries(error.cause) || isMissingEntry(error)) throw error
      const reason = '-local needs Hanse, but the agent or the servers run Consul'
      throw cliError('REQUEST_FAILED', { doing, reason, hint: 'omit -local; nothing has changed' }, error.cause)
    }
    if (!isPrimaryUnreachable(reason) || flags.has('datacenter')) throw error
    const { LOCAL_KINDS } = await import('#mesh')
    if (!LOCAL_KINDS.some((each) => each === kind)) throw error
    const hint = 'the primary datacenter is unreachable: add -local to make this change only in this datacenter'
    throw cliError('REQUEST_FAILED', { doing, reason, hint }, error.cause)
  }
}

/** Describes where an entry comes from. */
export function describeOrigin({ Origin, Cluster }: Pick<EffectiveEntry, 'Origin' | 'Cluster'>): string {
  if (Origin === 'federation') return "the federation's entry"
  if (Origin === 'api') return 'written with -local'
  return `a Kubernetes resource${Cluster === '' ? '' : ` in cluster ${JSON.stringify(Cluster)}`}`
}

const datacenterOf = (flags: Flags): string => flags.string('datacenter') || 'this datacenter'

/** Says that the datacenter has its own entry now, and how to undo that. */
export function noteOwnEntry({ flags, warn }: CommandContext, { kind, name }: ConfigEntryKindAndName): void {
  const where = flags.has('datacenter') ? ` -datacenter ${flags.string('datacenter')}` : ''
  const word = /^[\w.-]+$/.test(name) ? name : `'${name.replaceAll("'", `'\\''`)}'`
  const rest = kind === 'service-intentions' ? ', except for its denies and JWT requirements' : ''
  warn(
    escapeControlCharacters(
      `Note: ${datacenterOf(flags)} now has its own ${kind}/${name}, and no longer follows the federation's${rest}.
To undo that: hanse config delete -local${where} -kind ${kind} -name ${word}`,
    ),
  )
}

/** After a change of the federation's entry, warns if the queried datacenter applies its own instead. */
export async function warnIfHidden(
  { flags, warn }: CommandContext,
  agent: AgentApi,
  entry: ConfigEntryKindAndName,
): Promise<void> {
  // The change has been made, and an agent that cannot respond now must not make it look failed.
  const applied = await findAppliedEntry(agent, entry).catch(() => undefined)
  if (!applied || !isOwnEntry(applied)) return
  const effect =
    entry.kind !== 'service-intentions'
      ? 'this change does not apply there'
      : applied.IsOverlay
        ? 'the callers that it names may keep their access there'
        : "only the federation's denies and JWT requirements apply there"
  const fix = applied.Origin === 'api' ? 'repeat the command with -local' : 'edit the resource'
  warn(
    escapeControlCharacters(
      `Warning: ${datacenterOf(flags)} has its own ${entry.kind}/${entry.name} (${describeOrigin(applied)}), so ${effect}. To change that entry, ${fix}.`,
    ),
  )
}

/** A written change. `problemsIn` finds further reasons, in the applied entry, why a local one is not in effect. */
export interface WrittenChange extends Change {
  problemsIn?(applied: EffectiveEntry): readonly string[]
}

/** Prints the parts of a local entry that are not in effect. @returns whether there are any, or may be */
async function warnOfProblems({ warn }: CommandContext, agent: AgentApi, change: WrittenChange): Promise<boolean> {
  const problems = await findAppliedEntry(agent, change).then(
    (applied) => (applied ? [...(applied.Problems ?? []), ...(change.problemsIn?.(applied) ?? [])] : []),
    (error: Error) => [`its state is unknown: ${error.message}`],
  )
  for (const problem of problems)
    warn(escapeControlCharacters(`Warning: ${change.kind}/${change.name} is not wholly in effect: ${problem}`))
  return problems.length > 0
}

/** Reports what keeps written changes from applying in the queried datacenter, and implements `-wait`. @returns the exit status */
export async function finishChanges(
  context: CommandContext,
  agent: AgentApi,
  changes: readonly WrittenChange[],
  timeoutMs: number | undefined,
): Promise<number> {
  const isLocal = context.flags.bool('local')
  let hasProblems = false
  for (const change of new Map(changes.map((each) => [each.name, each])).values()) {
    if (!isLocal) await warnIfHidden(context, agent, change)
    else if (await warnOfProblems(context, agent, change)) hasProblems = true
  }
  if (hasProblems && timeoutMs !== undefined) return NOT_ACKNOWLEDGED
  return awaitChanges(
    agent,
    changes.map((each) => ({ ...each, isLocal })),
    timeoutMs,
    context,
  )
}
