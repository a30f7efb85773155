/**
 * `hanse intention delete`: deletes an intention.
 */
import { splitPeerSource } from '#base'
import { isOwnEntry } from '#client'
import { Intention } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { namedCallers } from '../config/changed-sources.ts'
import { bodyOfFailure, findAppliedEntry, finishChanges, LOCAL_FLAG, withLocalHints } from '../config/local.ts'
import { requireLastingIntention } from '../config/owned-entries.ts'
import { type Change, WAIT_EXITS, WAIT_FLAGS, waitTimeoutMs } from '../connect/acknowledgements.ts'
import { deleteLocally } from './local.ts'
import {
  findIntention,
  intentionPathAndQuery,
  parseSourceAndDestination,
  qualifyIntentionArguments,
  SOURCE_DATACENTER_FLAG,
  sourceOf,
} from './names.ts'

const ERROR_PREFIX = 'Error deleting the intention'
const kind = 'service-intentions'

type Named = Pick<CommandContext, 'args' | 'flags'>

/** Whether the queried datacenter has its own intentions for a destination. Undefined if that is unknown. */
const hasOwnEntry = (agent: AgentApi, name = ''): Promise<boolean | undefined> =>
  findAppliedEntry(agent, { kind, name }).then(
    (applied) => applied !== undefined && isOwnEntry(applied),
    () => undefined,
  )

/** Deletes an intention of the federation's entry. The change has no name if only an ID is known. */
async function remove(agent: AgentApi, named: Named, waits: boolean): Promise<Change> {
  const { path, query } = intentionPathAndQuery(named)
  const isById = named.args.length === 1
  // Read the intention first, because the read detects an agent that does not support -source-datacenter. Such an
  // agent would ignore the flag and delete the wrong intention: the one that applies to all source datacenters.
  const needsRead = named.flags.has('source-datacenter') || (waits && isById)
  const reading = needsRead || waits ? findIntention(agent, ERROR_PREFIX, named) : undefined
  const found = await reading?.catch(async (error: unknown): Promise<undefined> => {
    // An agent that reports an own entry supports the flag, and that entry may lack the federation's intention.
    const mayBeHidden = !isById && bodyOfFailure(error, 404) !== undefined
    if (needsRead && !(mayBeHidden && (await hasOwnEntry(agent, named.args[1])))) throw error
  })
  const [source = '', name = ''] = found ? [sourceOf(found), found.DestinationName] : named.args
  // If the datacenter has its own entry, the read has returned that one's action.
  const isFederationDeny = waits && found?.Action === 'deny' && (await hasOwnEntry(agent, name)) === false
  const sourceDatacenter = found?.SourceDatacenter ?? named.flags.string('source-datacenter') ?? ''
  await agent.send(ERROR_PREFIX, 'DELETE', path, { query })
  return {
    kind,
    name,
    callers: [source],
    sources: [source],
    sourceDatacenter,
    unlisted: found?.Action === 'deny' ? [] : namedCallers([{ Name: source, Datacenter: sourceDatacenter }]),
    effect: isFederationDeny ? 'allow' : 'deny',
  }
}

export const command: Command = {
  name: 'intention delete',
  usage: 'SOURCE DESTINATION',
  help: `Deletes an intention, identified by its source and destination or by its ID. With -local, this datacenter gets its own copy of
the intentions for DESTINATION, and only that changes. The copy stays when its last intention is deleted.`,
  args: [1, 2],
  exits: WAIT_EXITS,
  flags: { ...API_FLAGS, ...WAIT_FLAGS, ...SOURCE_DATACENTER_FLAG, ...LOCAL_FLAG },
  run(context) {
    const { flags } = context
    const timeoutMs = waitTimeoutMs(flags)
    return withAgentApi(context, async (agent) => {
      const named = await qualifyIntentionArguments(agent, ERROR_PREFIX, context)
      const [SourceName, DestinationName] = named.args
      const SourceDatacenter = (flags.string('source-datacenter') ?? '').toLowerCase()
      // An entry from a resource has no intention with an ID.
      if (SourceName && DestinationName) {
        const { peer: SourcePeer, name } = splitPeerSource(SourceName)
        const intention = Intention.of({ SourceName: name, SourcePeer, SourceDatacenter, DestinationName })
        await requireLastingIntention(context, agent, ERROR_PREFIX, intention, true)
      }
      const change = await withLocalHints(flags, kind, () => {
        if (!flags.bool('local')) return remove(agent, named, timeoutMs !== undefined)
        const { source, destination: DestinationName } = parseSourceAndDestination(named.args)
        const { peer: SourcePeer, name: SourceName } = splitPeerSource(source)
        return deleteLocally(context, agent, ERROR_PREFIX, {
          SourcePeer,
          SourceName,
          SourceDatacenter,
          DestinationName,
        })
      })
      context.print('Intention deleted.')
      return finishChanges(context, agent, change.name === '' ? [] : [change], timeoutMs)
    })
  },
}
