/**
 * Ends a cluster's part in the config entries, when it is uninstalled or lost. Nobody has deleted its resources, so an
 * entry that may still protect or route other workloads stays, and the next cluster with a resource for it adopts it.
 * The exceptions are the entries whose resource was deleted: in this cluster, or in the one that it inherited them from.
 */

import { foldCase, HanseError, isWildcardName } from '#base'
import { ACL_TOKEN_SELF_RESOURCE, clientError, type HttpClient, nonNullList, serviceInstancesResource } from '#client'
import { type ConfigEntry, type ConfigEntryKind, configEntryName, string } from '#codec'
import {
  clusterOfInstance,
  copiesOf,
  getEntryKindDefinition,
  INHERITED_META_KEY,
  isPerDatacenterKind,
  LOCAL_KINDS,
} from '#mesh'
import { CUSTOM_RESOURCE_KINDS } from '../../definitions/custom-resources.ts'
import { isVacantOwner, ownerNameOf } from '../../definitions/entry-owners.ts'
import { RECORD_APIS } from '../../record-apis.ts'
import { readFederationMembers } from '../federation/trust-api.ts'
import {
  type FederationView,
  guardsOf,
  isBarred,
  isManagedByThisCluster,
  type LocalAndPrimaryDatacenters,
  withoutOwnCopyAfterUninstall,
  withoutOwner,
} from './entry-copies.ts'
import { deleteConfigEntry, entryKeyOf, readStoredConfigEntries, writeConfigEntry } from './federation-entries.ts'
import { type LocalRecords, localEntryStore } from './local-stores.ts'

/** What became of the entries that a cluster owned, each as `kind/name`. */
export interface ReleasedEntries {
  readonly deleted: string[]
  readonly handedOver: string[]
  readonly kept: { readonly entry: string; readonly reason: string }[]
}

/** The kinds that configure one service, in an order in which the servers allow their deletion. */
const SERVICE_KINDS: readonly ConfigEntryKind[] = [
  'ingress-gateway',
  'terminating-gateway',
  'service-intentions',
  'service-router',
  'service-splitter',
  'service-resolver',
  'service-defaults',
]
/** Other clusters may write an entry at the same time. */
const MAX_PASSES = 3

/**
 * Hands each of a cluster's entries to a cluster that shares it, keeps it without an owner, or deletes it. Call this before
 * the cluster's instances and records are removed: they show which services were its own. It can be repeated.
 *
 * @param client - may read all services and nodes, and write config entries in the primary
 * @throws the servers' errors
 */
export async function releaseClusterEntries(
  client: HttpClient,
  place: Required<LocalAndPrimaryDatacenters>,
): Promise<ReleasedEntries> {
  const report: ReleasedEntries = { deleted: [], handedOver: [], kept: [] }
  const members = (await readFederationMembers(client))?.Members ?? []
  const token = await client.request('GET', ACL_TOKEN_SELF_RESOURCE.path)
  const hasAcls = token.status !== 401
  const isGlobal = !hasAcls || (token.status === 200 && !client.decode(ACL_TOKEN_SELF_RESOURCE, token).Local)
  const federation = { ...place, members, needsGrants: hasAcls }
  const reasonToKeep = await createUsageCheck(client, federation, isGlobal)
  for (const entryKind of new Set([...SERVICE_KINDS, ...CUSTOM_RESOURCE_KINDS.map((each) => each.entryKind)])) {
    const view = isPerDatacenterKind(entryKind) ? { ...federation, primaryDatacenter: place.datacenter } : federation
    const records = LOCAL_KINDS.includes(entryKind)
      ? await localEntryStore({ entryKind }, view, client).list()
      : undefined
    for (let pass = 1; ; pass++) {
      const failures: unknown[] = []
      for (const entry of await readEntries(entryKind, view, client))
        await release(entry, { client, view, records, report, reasonToKeep }).catch((error: unknown) =>
          failures.push(error),
        )
      if (failures.length === 0) break
      if (pass === MAX_PASSES) throw failures[0]
    }
  }
  return report
}

async function readEntries(
  entryKind: ConfigEntryKind,
  view: FederationView,
  client: HttpClient,
): Promise<readonly ConfigEntry[]> {
  const stored = await readStoredConfigEntries({ entryKind }, view, client)
  if (!(stored instanceof HanseError)) return [...stored.values()]
  // A primary that runs Consul does not know every kind.
  if (/invalid config entry kind/i.test(stored.message)) return []
  throw stored
}

interface Release {
  readonly client: HttpClient
  readonly view: FederationView
  /** The cluster's local entries of the kind at hand. */
  readonly records: LocalRecords | undefined
  readonly report: ReleasedEntries
  readonly reasonToKeep: (entry: ConfigEntry) => Promise<string | undefined>
}

async function release(stored: ConfigEntry, { client, view, records, report, reasonToKeep }: Release): Promise<void> {
  const entry = `${stored.Kind}/${configEntryName(stored)}`
  const isOwner = isManagedByThisCluster(stored, view)
  if (!isOwner && !copiesOf(stored).includes(ownerNameOf(view))) return
  if (isBarred(view.datacenter, stored, view)) {
    const isNews = isOwner && !report.kept.some((each) => each.entry === entry)
    if (isNews) report.kept.push({ entry, reason: 'this datacenter may no longer change it' })
    return
  }
  const rest = withoutOwnCopyAfterUninstall(stored, view)
  if (rest !== undefined) {
    await writeConfigEntry(rest, stored, view, client)
    if (isOwner) report.handedOver.push(entry)
    return
  }
  const kept = keptPartOf(stored, records)
  const reason = (kept && (await reasonToKeep(stored))) ?? (await deleteUnlessRefused(stored, view, client))
  if (reason === undefined) return void report.deleted.push(entry)
  await writeConfigEntry(withoutOwner(kept ?? stored, view), stored, view, client)
  report.kept.push({ entry, reason: kept && kept !== stored ? `${reason} (only its denies remain)` : reason })
}

/** Returns what may outlive a cluster of an entry that it owns. */
function keptPartOf(stored: ConfigEntry, records: LocalRecords | undefined): ConfigEntry | undefined {
  const previous = stored.Meta?.[INHERITED_META_KEY]
  if (previous !== undefined && !isVacantOwner(previous) && SERVICE_KINDS.includes(stored.Kind)) return guardsOf(stored)
  const record = records?.get(entryKeyOf(stored))
  // The cluster had yet to release these.
  return record && (record.isWithdrawn || !record.isPublished) ? undefined : stored
}

/** The servers refuse to delete an entry that others rely on. @returns their reason */
async function deleteUnlessRefused(
  entry: ConfigEntry,
  view: FederationView,
  client: HttpClient,
): Promise<string | undefined> {
  try {
    await deleteConfigEntry(entry, view, client)
    return undefined
  } catch (error) {
    if (!clientError.is(error, 'API_STATUS')) throw error
    return error.message
  }
}

/** @param isGlobal - false for a local token, from which other datacenters hide their services without saying so */
async function createUsageCheck(
  client: HttpClient,
  view: FederationView,
  isGlobal: boolean,
): Promise<Release['reasonToKeep']> {
  const reachable = await client.get({ path: '/v1/catalog/datacenters', kind: nonNullList(string) })
  const members = view.members.flatMap(({ Datacenter, Status }) => (Status === 'active' ? Datacenter : []))
  // A Kubernetes Service counts even while it has no pods.
  const records = Map.groupBy(await client.get(RECORD_APIS.services, { query: { cluster: '*' } }), ({ Service }) =>
    foldCase(Service),
  )
  const gateways = await readEntries('terminating-gateway', view, client)
  const linked = new Set(
    gateways.flatMap((each) =>
      each.Kind === 'terminating-gateway' ? (each.Services ?? []).map(({ Name }) => foldCase(Name)) : [],
    ),
  )
  const datacenters = [...new Set([view.datacenter, ...reachable, ...members])]
  const unreadable = new Set(isGlobal ? [] : datacenters.slice(1))
  return async (entry) => {
    const name = configEntryName(entry)
    if (!SERVICE_KINDS.includes(entry.Kind)) return 'it applies to the whole mesh'
    if (isWildcardName(name)) return 'it has a wildcard'
    if (linked.has(foldCase(name))) return 'a terminating gateway leads to the service'
    if (
      getEntryKindDefinition(entry.Kind)
        .referencedServices?.(entry)
        .some((each) => each && foldCase(each) !== foldCase(name))
    )
      return 'it sends callers to other services'
    const clusters = (records.get(foldCase(name)) ?? []).map(({ Cluster }) => Cluster)
    for (const dc of datacenters) {
      const resource = serviceInstancesResource(name)
      const response = unreadable.has(dc)
        ? undefined
        : await client.expect('GET', resource.path, { query: { dc } }).catch(() => void unreadable.add(dc))
      if (response === undefined || response.headers['x-consul-results-filtered-by-acls'] === 'true')
        return `the service may exist in datacenter "${dc}", whose catalog cannot be read`
      const instances = client.decode(resource, response)
      if (dc !== view.datacenter && instances.length > 0) return `the service also exists in datacenter "${dc}"`
      clusters.push(...instances.map(({ ServiceMeta: Meta }) => clusterOfInstance({ Meta })))
    }
    if (clusters.some((each) => each !== view.cluster)) return 'the service also exists outside the cluster'
    return clusters.length === 0 ? 'the service is not known to belong to the cluster' : undefined
  }
}
