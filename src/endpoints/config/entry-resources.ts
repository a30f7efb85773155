/**
 * Finds the Kubernetes resources behind one of the federation's entries. Only a cluster's own servers know its resources
 * and its controller's lease, so the server asks the datacenters that the entry names, and the primary.
 */
import { foldCase, SECOND_MS } from '#base'
import { type ConfigEntry, configEntryName, EntryResource, EntryResourcesReply, EntryResourcesRequest } from '#codec'
import {
  API_WRITER,
  contentDigest,
  datacenterOfOwner,
  findMissingGrant,
  isPerDatacenterKind,
  LOCAL_KINDS,
  ownerNameOf,
  presumedResourcesOf,
  SOURCE_RESOURCE_META_KEY,
} from '#mesh'
import type { ReadTx } from '#state'
import { type CallContext, defineCallOperation } from '../operation.ts'
import { runWithTimeout } from '../traffic/queries.ts'
import { requireConfigEntryRead } from './config-entry-acl.ts'
import { recordsFor } from './local-writes.ts'

const REMOTE_TIMEOUT_MS = 2 * SECOND_MS
/** Limits the clusters in an entry's Meta, and those in another datacenter's response. */
const MAX_RESOURCES = 128
const WIRE = { name: 'Hanse.EntryResources', args: EntryResourcesRequest, reply: EntryResourcesReply }

/** Whether a datacenter is still in the federation, with the grant that it needs to write an entry. */
function canPublish(context: CallContext, tx: ReadTx, datacenter: string, entry: ConfigEntry): boolean {
  if (isPerDatacenterKind(entry.Kind)) return datacenter === context.datacenter
  if (datacenter === context.primaryDatacenter) return true
  const records = tx.federationTrust()?.Members?.filter(({ Datacenter }) => Datacenter === datacenter) ?? []
  if (records.length === 0)
    return context.router.datacenters().includes(datacenter) || tx.federationStates.get(datacenter) !== undefined
  const member = records.find(({ Status }) => Status === 'active')
  if (member?.JoinedBy !== 'invitation' || !context.acl.enabled) return member !== undefined
  return findMissingGrant(datacenter, member.ConfigWritePrefixes ?? [], entry) === undefined
}

/** Returns the resources of this datacenter's clusters. @param presumed - those that the entry's Meta suggests */
function resourcesHere(context: CallContext, tx: ReadTx, entry: ConfigEntry, presumed: readonly EntryResource[]) {
  const { datacenter, ports } = context
  const tracker = ports.controllers?.()
  // The controller of the cluster that runs the servers is only late, however long it is silent.
  const stateOf = (cluster: string, otherwise: string) => {
    const lease = tx.controllerLeases.get(cluster)
    return cluster !== '' && lease && tracker?.statusOf(lease).State === 'expired' ? 'silent' : otherwise
  }
  const recorded = recordsFor(tx, entry)
    .filter(({ Cluster }) => Cluster !== API_WRITER)
    .map(({ Entry, Cluster, IsPublished, IsOverlay, WithdrawnMs, TakesOver }) =>
      EntryResource.of({
        Owner: ownerNameOf({ datacenter, cluster: Cluster }),
        Resource: Entry.Meta?.[SOURCE_RESOURCE_META_KEY] ?? '',
        State: WithdrawnMs === 0 && (IsPublished || IsOverlay) ? stateOf(Cluster, 'present') : 'withdrawn',
        Digest: contentDigest(Entry),
        TakesOver,
      }),
    )
  const unrecorded = presumed.flatMap((each) => {
    if (recorded.some(({ Owner }) => Owner === each.Owner)) return []
    const cluster = each.Owner.slice(datacenter.length + 1)
    const lease = tx.controllerLeases.get(cluster)
    const hasController = lease !== undefined || tx.kubernetesClusters.get(cluster) !== undefined
    // Without a record, the resource is known to be gone only if the controller would have stored one.
    const wouldBeRecorded =
      LOCAL_KINDS.includes(entry.Kind) &&
      ((lease && tracker?.storesResources(lease)) ||
        tx.localEntries.all().some(({ Cluster, IsOverlay }) => Cluster === cluster && !IsOverlay))
    return hasController && !wouldBeRecorded ? { ...each, State: stateOf(cluster, 'unknown') } : []
  })
  return [...recorded, ...unrecorded]
}

async function resourcesIn(context: CallContext, datacenter: string, args: EntryResourcesRequest) {
  // A member's credential is a secret between that member and the primary.
  const Token = context.permissions.member === undefined ? args.Token : ''
  const request = { ...args, Token, Datacenter: datacenter, IsRelayed: true }
  const to = { datacenter, timeoutMs: REMOTE_TIMEOUT_MS, repeatable: true, isAuthorized: true }
  const { Resources } = await runWithTimeout(context.clock, REMOTE_TIMEOUT_MS, (signal) =>
    context.callRemote(WIRE, request, { ...to, signal }),
  )
  return (Resources ?? []).filter(({ Owner }) => datacenterOfOwner(Owner) === datacenter).slice(0, MAX_RESOURCES)
}

/** Lists the resources that a controller may publish as an entry. A resource that cannot be checked is `unknown`. */
export const listEntryResources = defineCallOperation({
  ...WIRE,
  scope: 'datacenter',
  // Only the leader knows which controllers are alive.
  onLeader: true,
  authorize: ({ Entry }, permissions) => requireConfigEntryRead(Entry.Kind, configEntryName(Entry), permissions),
  async run(context, args) {
    const { state, datacenter: here } = context
    const primaryDatacenter = isPerDatacenterKind(args.Entry.Kind) ? here : context.primaryDatacenter
    const { Entry, IsRelayed } = args
    const all = presumedResourcesOf(Entry, primaryDatacenter).slice(0, MAX_RESOURCES)
    const named = Map.groupBy(all, ({ Owner }) => foldCase(datacenterOfOwner(Owner)))
    const datacenters = [...new Set(IsRelayed ? [here] : [here, primaryDatacenter, ...named.keys()])]
    const asked = state.read((tx) => datacenters.filter((each) => canPublish(context, tx, each, Entry))).value
    const found = asked.map(async (datacenter) => {
      const presumed = named.get(datacenter) ?? []
      if (datacenter === here) return state.read((tx) => resourcesHere(context, tx, Entry, presumed)).value
      // It may be unreachable, run Consul or an earlier release, or not accept the token.
      return await resourcesIn(context, datacenter, args).catch(() => presumed)
    })
    return EntryResourcesReply.of({ Resources: (await Promise.all(found)).flat() })
  },
})
