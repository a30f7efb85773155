/**
 * Reads what the publish task needs from the primary, and reports the task's verdicts, also while the primary is unreachable.
 */
import { clientError, type HttpClient, readControllers } from '#client'
import type { ConfigEntry } from '#codec'
import { copiesOf } from '#mesh'
import { type CustomResourceKind, clusterScopeSettingOf } from '../../definitions/custom-resources.ts'
import { datacenterOfOwner, ownerNameOf } from '../../definitions/entry-owners.ts'
import { readFederationMembers } from '../federation/trust-api.ts'
import { type ConfigEntryClaim, hasFinalizer, isMarkedForDeletion } from './entry-claims.ts'
import { hasPartIn, hasSameContent, type LocalAndPrimaryDatacenters, ownerOfEntry } from './entry-copies.ts'
import type { PrimaryAccess } from './entry-ownership.ts'
import { type EntriesByName, entryKeyOf, readEntriesIn } from './federation-entries.ts'
import type { LocalPlace } from './local-stores.ts'
import type { LocalRound } from './local-sync.ts'
import type { OverwriteReporter } from './overwrite-events.ts'
import {
  failed,
  NotSyncedError,
  type ResourceStatusWriter,
  type StatusDependencies,
  succeeded,
  type Verdict,
} from './resource-status.ts'

export interface PublishInputs {
  readonly kind: CustomResourceKind
  readonly place: LocalPlace
  readonly needsGrants: boolean
  readonly keepsOrphans: boolean
  readonly local: LocalRound
  /** A client whose token works without the primary. */
  readonly localClient: HttpClient
  readonly status: ResourceStatusWriter
  readonly overwrites: OverwriteReporter
  readonly dependencies: StatusDependencies
  /** Whether the local task has left a record unchanged since `local`. */
  isCurrent(key: string): boolean
  /** The entries that this controller has withdrawn itself, and that no resource has defined since. */
  readonly withdrawnHere: ReadonlyMap<string, true>
  /** Called whenever the primary has responded. */
  onProgress(): void
}

/** The client that writes in the primary, and the primary's name. */
export interface EntryWriter {
  readonly client: HttpClient
  readonly place: LocalAndPrimaryDatacenters
}

/** What the primary had at the start of a run. */
export interface Primary extends PrimaryAccess {
  readonly held: EntriesByName
  /** The clusters that share the servers, and have been silent for a while without having expired. */
  readonly undecided: readonly string[]
}

/** Reads the primary's entries, and what decides who may own them. @throws the servers' errors */
export async function readPrimary(inputs: PublishInputs, { client, place: given }: EntryWriter): Promise<Primary> {
  const { kind, local, needsGrants } = inputs
  const place = { ...inputs.place, primaryDatacenter: given.primaryDatacenter }
  const isPrimary = place.datacenter === place.primaryDatacenter
  const isIdle = local.claims.all.length + local.tombstones.size + inputs.withdrawnHere.size === 0 && !isPrimary
  const held: EntriesByName = isIdle ? new Map() : await readEntriesIn(place.primaryDatacenter, kind, client)
  const clustersOf = (entry: ConfigEntry) => [ownerOfEntry(entry, place) ?? [], copiesOf(entry)].flat()
  const others = [...held.values()].flatMap(clustersOf).filter((each) => each !== ownerNameOf(place))
  const reply = !isIdle && (!isPrimary || others.length > 0) ? await readFederationMembers(client) : undefined
  const hasSiblings = others.some((each) => datacenterOfOwner(each) === place.datacenter)
  // A token without `operator:read` sees no lease, and so no cluster expires.
  const controllers = hasSiblings ? await readControllers(inputs.localClient).catch(unlessDenied) : []
  const inState = (...states: string[]) =>
    (controllers ?? [])
      .filter(({ Cluster, State }) => Cluster !== (place.cluster ?? '') && states.includes(State))
      .map(({ Cluster }) => ownerNameOf({ ...place, cluster: Cluster }))
  return {
    client,
    place: { ...place, members: reply?.Members ?? [], needsGrants, expired: inState('expired') },
    held,
    undecided: inState('unknown', 'stopped'),
  }
}

const isDenied = (error: unknown) => clientError.is(error, 'API_STATUS') && error.facts['statusCode'] === 403

function unlessDenied(error: unknown): undefined {
  if (!isDenied(error)) throw error
}

/**
 * Writes the result of a resource's publication to its status.
 * @param here - whether the resource is in effect in this cluster, if it has no local entry and that differs
 */
export async function reportVerdict(
  { object }: ConfigEntryClaim,
  verdict: Verdict,
  { local, status }: PublishInputs,
  here = verdict,
): Promise<void> {
  status.note(object, { Published: verdict, ...(!local.isLocal && { Synced: here }) })
  await status.write(object)
}

/** Reports that the primary's entries could not be read. @param isPrimary - whether this datacenter is the primary */
export async function reportOutage(error: unknown, isPrimary: boolean, inputs: PublishInputs): Promise<void> {
  const { kind, place, local, localClient } = inputs
  const reason = !isPrimary && !isDenied(error) ? 'PrimaryUnreachable' : 'ConsulAgentError'
  const replicas =
    local.claims.all.length > 0
      ? await readEntriesIn(place.datacenter, kind, localClient).catch(() => undefined)
      : undefined
  const verdictsOf = (claim: ConfigEntryClaim): readonly [Verdict, Verdict?] => {
    const { object, rejection, warnings } = claim
    if (isMarkedForDeletion(object)) return [failed(error, reason)]
    if (rejection !== undefined) return [failed(new NotSyncedError('InvalidSpecError', rejection))]
    if (replicas === undefined) return [failed(error, reason)]
    const entries = local.claims.entriesOf(claim)
    const pairs = entries.map((entry) => ({ entry, replica: replicas.get(entryKeyOf(entry)) }))
    if (local.isLocal) {
      const isKeptHere =
        local.claims.isClusterScoped(claim) && !pairs.some(({ replica }) => replica && hasPartIn(replica, place))
      const scope = `${clusterScopeSettingOf(object)} keeps the resource in this cluster`
      return [failed(isKeptHere ? new NotSyncedError('ClusterScope', scope) : error, reason)]
    }
    const verdict = failed(error, reason)
    const isReplicated =
      pairs.length > 0 &&
      local.claims.findDuplicate(claim) === undefined &&
      pairs.every(({ entry, replica }) => replica && hasSameContent(replica, entry))
    return [verdict, isReplicated ? succeeded(warnings) : verdict]
  }
  for (const claim of local.claims.all) {
    if (isMarkedForDeletion(claim.object) && (local.isLocal || !hasFinalizer(claim.object))) continue
    const [verdict, here] = verdictsOf(claim)
    await reportVerdict(claim, verdict, inputs, here)
  }
}
