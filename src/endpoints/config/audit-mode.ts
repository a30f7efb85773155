/**
 * Finds the sidecars and services to which a namespace's audit mode and port exceptions apply.
 */
import { intentionNamespace } from '#base'
import { findActiveFederationMember } from '#ca'
import type { Intention, KubernetesService, NamespacePolicy, NodeService } from '#codec'
import {
  type ConfigEntrySource,
  clusterOfInstance,
  intentionsForRenamedPod,
  isNameGranted,
  matchIntentions,
  podFactsOf,
  sidecarPodNamespace,
  withAuditMode,
} from '#mesh'
import type { ReadTx } from '#state'
import { readServiceEverywhere } from '../catalog/remote-services.ts'
import { configEntrySourceForReads } from './entry-source.ts'

/**
 * Both the name and the Kubernetes object must be in the namespace. Services on machines have names in `default`, and a
 * service's own token can write any service meta.
 */
const isInNamespace = (service: string, namespace: string) => intentionNamespace(service) === namespace

const isAuditedInSomeCluster = (tx: ReadTx, namespace: string) =>
  tx.namespacePolicies.inAllClusters(namespace).some(({ Audit }) => Audit)

/** Returns the policy of a sidecar's namespace in the sidecar's own cluster, if it has one. */
export function readSidecarPolicy(tx: ReadTx, proxy: NodeService): NamespacePolicy | undefined {
  const namespace = sidecarPodNamespace(proxy)
  if (!isInNamespace(proxy.Proxy.DestinationServiceName, namespace)) return undefined
  return tx.namespacePolicies.get(namespace, clusterOfInstance(proxy))
}

/**
 * Whether a namespace's label may admit mTLS calls that no intention covers. An invited datacenter cannot lift the
 * primary's mesh-wide deny, except for a granted service, for which it could write any allow.
 */
function mayAdmitUncovered(tx: ReadTx, service: string): boolean {
  const sources = tx.federationEntries.get('service-intentions', '*')?.Sources
  if (!sources?.some((each) => each?.Name === '*' && !each.Datacenter && !each.Peer && each.Action === 'deny'))
    return true
  const trust = tx.federationTrust()
  const member = findActiveFederationMember(trust, tx.datacenter)
  const isInvited = member?.JoinedBy === 'invitation' && trust?.Primary !== tx.datacenter
  return !isInvited || isNameGranted(member.ConfigWritePrefixes ?? [], service)
}

/** Returns the config entries as they apply to calls to a sidecar. */
export function entrySourceForSidecar(tx: ReadTx, proxy: NodeService): ConfigEntrySource {
  const entries = configEntrySourceForReads(tx)
  const isOpen = readSidecarPolicy(tx, proxy)?.Audit && mayAdmitUncovered(tx, proxy.Proxy.DestinationServiceName)
  return isOpen ? withAuditMode(entries) : entries
}

/** Returns the intentions of a sidecar's service, including the restrictions of its pod's earlier names. */
export function matchSidecarIntentions(
  entries: ConfigEntrySource,
  proxy: NodeService,
  defaultAllow: boolean,
): readonly Intention[] {
  const intentionsOf = (name: string) => matchIntentions(entries, { by: 'destination', name })
  const { DestinationServiceName } = proxy.Proxy
  const earlier = podFactsOf(proxy).earlierDestinations.map(intentionsOf)
  return intentionsForRenamedPod({ proxy, intentions: intentionsOf(DestinationServiceName) }, earlier, defaultAllow)
}

/** Like matchSidecarIntentions(), and includes the intention that audit mode adds. */
export const readSidecarIntentions = (tx: ReadTx, proxy: NodeService, defaultAllow: boolean): readonly Intention[] =>
  matchSidecarIntentions(entrySourceForSidecar(tx, proxy), proxy, defaultAllow)

/** Whether a Kubernetes Service is in audit mode in some cluster of this datacenter. */
export const isAuditedService = (tx: ReadTx, { Namespace, Service }: KubernetesService): boolean =>
  isInNamespace(Service, Namespace) && isAuditedInSomeCluster(tx, Namespace) && mayAdmitUncovered(tx, Service)

/**
 * Whether a service is in audit mode in any datacenter. It only selects upstreams, so a false
 * claim by another datacenter allows no call.
 */
export function isAuditedAnywhere(tx: ReadTx, here: string, service: string): boolean {
  return (
    isAuditedInSomeCluster(tx, intentionNamespace(service)) ||
    readServiceEverywhere(tx, service).some(({ datacenter, isAudited }) => isAudited && datacenter !== here)
  )
}
