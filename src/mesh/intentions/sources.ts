/**
 * The sources of a service-intentions entry.
 */
import { foldCase } from '#base'
import type { ServiceIntentions, SourceIntention } from '#codec'

/** Returns an entry's sources, without the nulls that a decoded list may have. */
export const intentionSourcesOf = (entry: ServiceIntentions | undefined): SourceIntention[] =>
  (entry?.Sources ?? []).filter((each) => each !== null)

/** Returns a key that is equal for the sources that name the same caller. */
export const intentionCallerKey = ({ Name, Datacenter, Peer }: SourceIntention): string =>
  JSON.stringify([foldCase(Name), Datacenter, Peer])

/** Returns a source that denies every request of the same caller. */
export const asDeny = (source: SourceIntention): SourceIntention => ({ ...source, Action: 'deny', Permissions: null })

/** Returns an entry with only one peer's sources, without their peer, so that they are handled like any others. */
export const entryOfPeer = (entry: ServiceIntentions, peer: string): ServiceIntentions => ({
  ...entry,
  Sources: intentionSourcesOf(entry).flatMap((each) => (each.Peer === peer ? { ...each, Peer: '' } : [])),
})
