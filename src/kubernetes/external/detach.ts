/**
 * Removes one cluster's data from external servers. It needs nothing from the cluster, which may be lost.
 */
import { type Clock, sleep } from '#base'
import {
  authMethodResource,
  type HttpClient,
  KUBERNETES_CLUSTERS_RESOURCE,
  nonNullList,
  readControllers,
} from '#client'
import { type KubernetesCluster, string, struct } from '#codec'
import { clusterAuthMethods, isAclObjectOfCluster } from '../controller/acl/acl-objects.ts'
import { releaseClusterEntries } from '../controller/entries/cluster-release.ts'
import { isAttached, readAttachedClusters } from './cluster-claim.ts'

const ACL_OBJECTS = nonNullList(struct('ACLObject', { ID: string, Name: string, Description: string }))
/** The path segments for one object and for the list. Roles link policies, and so come first. */
const ACL_KINDS = { role: 'roles', policy: 'policies' }
const LEASE_POLL_MS = 500
const ACLS_DISABLED_STATUS = 401

/**
 * Removes a cluster's ACL objects, config entries, instances, records and name. After a failure it can be repeated. A
 * refused cluster has written nothing, and the data under its name belongs to the name's holder.
 *
 * @param client - a client with a management token
 * @returns the lines to print
 * @throws the client's errors, also if the primary datacenter is unreachable
 */
export async function detachCluster(client: HttpClient, claim: KubernetesCluster): Promise<readonly string[]> {
  const cluster = claim.Name
  const attached = await readAttachedClusters(client)
  if (attached === undefined || !isAttached(claim, attached))
    return [`Nothing to remove from the servers: this release is not attached as "${cluster}"`]
  const { Datacenter: datacenter, PrimaryDatacenter: primaryDatacenter } = attached
  // First, so that no token of the cluster can write afterwards.
  await deleteAclObjects(client, cluster, datacenter)
  // Before the instances, which tell what services the cluster had.
  const { kept } = await releaseClusterEntries(client, { datacenter, primaryDatacenter, cluster })
  const query = { name: cluster, uid: claim.UID, release: claim.Release }
  await client.expect('DELETE', KUBERNETES_CLUSTERS_RESOURCE.path, { query })
  return [
    `Removed cluster "${cluster}" from datacenter "${datacenter}"`,
    ...kept.map(({ entry, reason }) => `Kept the config entry ${entry}: ${reason}`),
  ]
}

/**
 * Detaches a cluster whose own controller has stopped. If the lease is still renewed, this cluster is a copy, and the
 * data is the original's.
 */
export async function detachUnlessCopy(
  client: HttpClient,
  claim: KubernetesCluster,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<readonly string[]> {
  const attached = await readAttachedClusters(client)
  // The lease of a name that another installation holds says nothing about this one.
  const isOwn = attached !== undefined && isAttached(claim, attached)
  const startedMs = clock.nowMs()
  while (isOwn) {
    const waitedMs = clock.nowMs() - startedMs
    const holder = (await readControllers(client))?.find(({ Cluster }) => Cluster === claim.Name)
    if (holder === undefined || holder.State === 'expired') break
    // A released lease proves nothing: the original's next leader may be about to start.
    if (holder.State !== 'stopped' && holder.RenewalAgeMs >= 0 && holder.RenewalAgeMs < waitedMs)
      return [
        `Nothing was removed from the servers: a controller of cluster "${claim.Name}" still runs, in pod "${holder.Pod}"`,
      ]
    await sleep(clock, LEASE_POLL_MS, signal)
  }
  return await detachCluster(client, claim)
}

async function deleteAclObjects(client: HttpClient, cluster: string, datacenter: string): Promise<void> {
  if ((await client.request('GET', '/v1/acl/auth-methods')).status === ACLS_DISABLED_STATUS) return
  const list = (plural: string) =>
    client.get({ path: `/v1/acl/${plural}`, kind: ACL_OBJECTS }, { query: { consistent: true } })
  const methods = clusterAuthMethods(cluster)
  // The servers delete an auth method's binding rules and tokens with it.
  for (const { Name } of await list('auth-methods'))
    if (methods.includes(Name)) await client.expect('DELETE', authMethodResource(Name).path)
  for (const [kind, plural] of Object.entries(ACL_KINDS)) {
    for (const object of await list(plural))
      if (isAclObjectOfCluster({ cluster, datacenter }, object))
        await client.expect('DELETE', `/v1/acl/${kind}/${object.ID}`)
  }
}
