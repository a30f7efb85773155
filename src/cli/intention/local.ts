/**
 * `hanse intention create -local` and `delete -local`. A local entry governs its whole destination, so each change starts
 * from the sources that apply now.
 */
import { foldCase } from '#base'
import { type EffectiveEntry, type Intention, ServiceIntentions, SourceIntention } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import type { CommandContext } from '../command.ts'
import { effectOfIntention, namedCallers } from '../config/changed-sources.ts'
import { configApiRoot, configEntryApiPath } from '../config/entry-name.ts'
import { findAppliedEntry, isMissingEntry, noteOwnEntry, type WrittenChange } from '../config/local.ts'
import type { Change } from '../connect/acknowledgements.ts'
import { cliError } from '../errors.ts'
import { NON_STALE_READ_PARAMS } from '../read-modify-write.ts'

const KIND = 'service-intentions'
const MAX_TRIES = 5

type Pair = Pick<Intention, 'SourcePeer' | 'SourceName' | 'SourceDatacenter' | 'DestinationName'>

const isSourceOf =
  ({ SourcePeer, SourceName, SourceDatacenter }: Pair) =>
  (source: SourceIntention | null): boolean =>
    source?.Peer === SourcePeer &&
    foldCase(source.Name) === foldCase(SourceName) &&
    source.Datacenter === SourceDatacenter.toLowerCase()

/** An ID names an intention of the federation's entry, and an entry cannot mix sources with and without one. */
const withoutLegacyFields = (source: SourceIntention): SourceIntention => ({
  ...source,
  ...{ LegacyID: '', LegacyMeta: null, LegacyCreateTime: null, LegacyUpdateTime: null },
})

/** Returns the local entry as it was written, or else the one that applies, with the index for a check-and-set. */
async function readBase(agent: AgentApi, doing: string, name: string) {
  const named = { kind: KIND, name }
  const resource = { path: configEntryApiPath(named, true), kind: ServiceIntentions }
  const own = await agent.get(doing, resource, NON_STALE_READ_PARAMS).catch((error: unknown) => {
    if (!isMissingEntry(error)) throw error
  })
  if (own) return { entry: own, cas: own.ModifyIndex }
  const applied = (await findAppliedEntry(agent, named))?.Entry
  return { entry: applied?.Kind === KIND ? applied : ServiceIntentions.of({ Name: name }), cas: 0 }
}

/**
 * Replaces the source of a pair in the datacenter's own entry.
 *
 * @param change - gets the current source, and returns the new one, or undefined to remove it
 * @returns the replaced source
 */
async function changeSource(
  context: CommandContext,
  agent: AgentApi,
  doing: string,
  pair: Pair,
  change: (old: SourceIntention | undefined) => SourceIntention | undefined,
): Promise<SourceIntention | undefined> {
  const { withoutOrigin } = await import('#mesh')
  const name = pair.DestinationName
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const { entry, cas } = await readBase(agent, doing, name)
    const sources = (entry.Sources ?? []).flatMap((each) => (each ? withoutLegacyFields(each) : []))
    const old = sources.find(isSourceOf(pair))
    const Sources = [...sources.filter((each) => each !== old), change(old)].filter((each) => each !== undefined)
    const { Name, JWT, Meta } = withoutOrigin(entry)
    const body = ServiceIntentions.toJson(ServiceIntentions.of({ Name, Sources, JWT, Meta }))
    const response = await agent.send(doing, 'PUT', configApiRoot(true), { query: { cas }, body })
    if (response.body.toString('utf8').trim() !== 'true') continue
    const wasResource = entry.Meta?.['external-source'] === 'kubernetes'
    if (cas === 0 || wasResource) noteOwnEntry(context, { kind: KIND, name })
    if (wasResource) context.warn('Until then, edits of the ServiceIntentions resource do not apply here either.')
    return old
  }
  const reason = 'other clients keep changing the entry'
  throw cliError('REQUEST_FAILED', { doing, reason, hint: 'run the command again' })
}

/** Adds an intention to the datacenter's own entry. @throws REQUEST_FAILED */
export async function createLocally(
  context: CommandContext,
  agent: AgentApi,
  doing: string,
  intention: Intention,
): Promise<Change['effect']> {
  const { SourceName: Name, SourceDatacenter, Action, Permissions, Description, Meta } = intention
  if (Object.keys(Meta ?? {}).length > 0)
    throw cliError('ARGUMENTS', { message: 'Cannot use metadata with -local: only the whole entry has Meta' })
  const source = SourceIntention.of({
    Name,
    Peer: intention.SourcePeer,
    Datacenter: SourceDatacenter.toLowerCase(),
    Action,
    Permissions,
    Description,
  })
  const replaced = await changeSource(context, agent, doing, intention, (old) => {
    if (!old || context.flags.bool('replace')) return source
    const reason = 'an intention with this source and destination already applies'
    throw cliError('REQUEST_FAILED', { doing, reason, hint: 'add -replace' })
  })
  return effectOfIntention(intention, replaced)
}

/** Removes an intention from the datacenter's own entry, which stays even without sources. @throws REQUEST_FAILED */
export async function deleteLocally(
  context: CommandContext,
  agent: AgentApi,
  doing: string,
  pair: Pair,
): Promise<WrittenChange> {
  const removed = await changeSource(context, agent, doing, pair, (old) => {
    if (old) return undefined
    const reason = "the datacenter's own entry, or the one it would start from, has no such intention"
    throw cliError('REQUEST_FAILED', { doing, reason, hint: 'see "hanse intention list"' })
  })
  const isDeny = removed?.Action === 'deny'
  const problemsIn = ({ Entry }: EffectiveEntry) =>
    isDeny && Entry.Kind === KIND && Entry.Sources?.some(isSourceOf(pair))
      ? [`"${pair.SourceName}" stays denied by the federation's entry`]
      : []
  const effect = isDeny ? 'allow' : 'deny'
  const unlisted = namedCallers(removed && !isDeny ? [removed] : [])
  return { kind: KIND, name: pair.DestinationName, callers: [pair.SourceName], unlisted, effect, problemsIn }
}
