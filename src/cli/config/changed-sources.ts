/**
 * Finds the callers that a write of service-intentions may have allowed or denied, which decides what `-wait` needs.
 */
import { isDeepStrictEqual } from 'node:util'
import { intentionPatternCovers, joinPeerSource } from '#base'
import { any, configEntryToJson, list, string, struct } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import type { Change } from '../connect/acknowledgements.ts'
import { configEntryApiPath } from './entry-name.ts'
import { findAppliedEntry } from './local.ts'

/** With more callers, the URL could become too long. */
const MAX_CALLERS = 50

const Source = struct('Source', {
  Name: string,
  Datacenter: string,
  Peer: string,
  SamenessGroup: string,
  Action: string,
  Permissions: any,
})
const Entry = struct('ServiceIntentions', { Sources: list(Source), JWT: any })

interface Rule {
  readonly Action: string
  readonly Permissions: unknown
  /** The entry's requirement, which applies to each of its sources. */
  readonly JWT?: unknown
}
type Source = Rule & { readonly Name: string; readonly Datacenter?: string; readonly Peer?: string }

/** Reads the entry that a write changes: the federation's, or the one that applies. Returns undefined on failure. */
export function readSources(agent: AgentApi, name: string, isLocal: boolean): Promise<readonly Source[] | undefined> {
  const named = { kind: 'service-intentions', name }
  const reading = isLocal
    ? findAppliedEntry(agent, named).then(
        (applied) => applied && Entry.fromJson(configEntryToJson(applied.Entry), '', { unknownKeys: 'skip' }),
      )
    : agent.find('Error reading the entry', { path: configEntryApiPath(named), kind: Entry }, { stale: false })
  return reading.then(
    (entry) => entry?.Sources?.map((source) => ({ ...source, JWT: entry.JWT })) ?? [],
    () => undefined,
  )
}

const onlyIn = (these: readonly Source[], those: readonly Source[]) =>
  these.filter((source) => !those.some((other) => isDeepStrictEqual(source, other)))

/**
 * Returns the effect of one intention. An allow with conditions may override a wider one, such as a wildcard.
 *
 * @param replaced - the previous intention with the same source and destination
 */
export function effectOfIntention({ Action, Permissions, JWT }: Rule, replaced?: Rule): Change['effect'] {
  if (Action === 'allow') return JWT ? 'unknown' : 'allow'
  const onlyAllows =
    Action === '' && Array.isArray(Permissions) && Permissions.every((each) => each?.Action === 'allow')
  const mayNarrow = replaced && replaced.Action !== 'deny' && !isDeepStrictEqual(replaced.Permissions, Permissions)
  return onlyAllows && !mayNarrow ? 'unknown' : 'deny'
}

/** Returns the effect of a write. One that changes no source may repeat a deny that was not confirmed. */
export function effectOfWrite(
  before: readonly Source[] | undefined,
  after: readonly Source[] | undefined,
): Change['effect'] {
  if (!before || !after) return 'deny'
  const [added, removed] = [onlyIn(after, before), onlyIn(before, after)]
  const isRepeated = added.length + removed.length === 0
  const effects = (isRepeated ? after : added).map((source) => effectOfIntention(source))
  if (effects.includes('deny') || removed.some(({ Action }) => Action !== 'deny')) return 'deny'
  return isRepeated || effects.includes('unknown') ? 'unknown' : 'allow'
}

/** Returns the sources that a write has added, changed or removed. Without any, it may repeat a write of all. */
export function changedSources(
  before: readonly Source[] | undefined,
  after: readonly Source[] | undefined,
): Pick<Change, 'sources' | 'sourceDatacenter'> {
  if (!before || !after) return {}
  const changed = [...onlyIn(after, before), ...onlyIn(before, after)]
  const names = [...new Set(changed.map(({ Name, Peer = '' }) => joinPeerSource(Peer, Name)))]
  const [first = '', ...others] = new Set(changed.map(({ Datacenter }) => Datacenter))
  return { sources: names.length > MAX_CALLERS ? ['*'] : names, sourceDatacenter: others.length === 0 ? first : '' }
}

/** Whether a write has only added conditions to a source's allow, or denies to its permissions. */
function isNarrowed(before: Source, after: Source): boolean {
  const [one, other] = [before, after].map(({ Name, Datacenter, Peer, JWT }) => [Name, Datacenter, Peer, JWT])
  if (!isDeepStrictEqual(one, other)) return false
  const [earlier, later] = [before.Permissions, after.Permissions]
  if (!Array.isArray(earlier) || !Array.isArray(later)) return before.Action === 'allow'
  const kept = later.filter((each) => each?.Action !== 'deny' || earlier.some((old) => isDeepStrictEqual(old, each)))
  return isDeepStrictEqual(kept, earlier)
}

/** Returns the sources that are new or changed and do not deny, and those that no longer restrict. */
export function callersThatMayGain(
  before: readonly Source[] | undefined,
  after: readonly Source[] | undefined,
): readonly string[] {
  if (!before || !after) return ['*']
  const sources = [
    ...onlyIn(after, before).filter((each) => each.Action !== 'deny' && !before.some((old) => isNarrowed(old, each))),
    ...onlyIn(before, after).filter((old) => old.Action !== 'allow' && !after.some((each) => isNarrowed(old, each))),
  ]
  const names = [...new Set(sources.flatMap(({ Name, Peer }) => (Peer ? [] : Name)))]
  return names.length > MAX_CALLERS ? ['*'] : names
}

/** Returns the callers that some sources name. `*` in all datacenters is a default, and names nobody. */
export const namedCallers = (sources: readonly Pick<Source, 'Name' | 'Datacenter' | 'Peer'>[]) =>
  sources
    .filter(({ Name, Datacenter, Peer }) => Name !== '*' || Datacenter || Peer)
    .map(({ Name, Datacenter = '', Peer = '' }) => ({
      Name: joinPeerSource(Peer, Name),
      Datacenter: Datacenter.toLowerCase(),
    }))
    .slice(0, MAX_CALLERS)

/**
 * Returns the callers that a write denies, and those whose allow it removes. A deny to which the entry itself makes an
 * exception is not meant to stop all of its callers.
 */
export function deniedCallers(
  before: readonly Source[] | undefined,
  after: readonly Source[] | undefined,
): Pick<Change, 'denied' | 'unlisted'> {
  if (!after) return {}
  const [added, removed] = [onlyIn(after, before ?? []), onlyIn(before ?? [], after)]
  const allows = after.filter(({ Action }) => Action !== 'deny')
  const allowsSomeOf = ({ Name, Datacenter, Peer = '' }: Source) =>
    allows
      .filter((each) => (each.Peer ?? '') === Peer && intentionPatternCovers(Name, each.Name))
      .some((each) => !Datacenter || (each.Datacenter ? each.Datacenter === Datacenter : each.Name !== Name))
  const written = added.length + removed.length === 0 ? after : added
  return {
    denied: namedCallers(written.filter((each) => each.Action === 'deny' && !allowsSomeOf(each))),
    unlisted: namedCallers(removed.filter((each) => each.Action !== 'deny' && !allowsSomeOf(each))),
  }
}
