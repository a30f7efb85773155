/**
 * Finds the sidecars and services to which a namespace's audit mode and port exceptions apply.
 */
import { foldCase, intentionNamespace } from '#base'
import type { Intention, KubernetesService, NamespacePolicy, NodeService } from '#codec'
import { type ConfigEntrySource, matchIntentions, sidecarPodNamespace, withAuditMode } from '#mesh'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from './entry-source.ts'

/**
 * Both the name and the Kubernetes object must be in the namespace. Services on machines have names in `default`, and a
 * service's own token can write any service meta.
 */
const policyOf = (tx: ReadTx, namespace: string, service: string) =>
  intentionNamespace(service) === namespace ? tx.namespacePolicies.get(namespace) : undefined

/** Returns the policy of a sidecar's namespace, if it has one. */
export const readSidecarPolicy = (tx: ReadTx, proxy: NodeService): NamespacePolicy | undefined =>
  policyOf(tx, sidecarPodNamespace(proxy), proxy.Proxy.DestinationServiceName)

/** Returns the config entries as they apply to calls to a sidecar. */
export function entrySourceForSidecar(tx: ReadTx, proxy: NodeService): ConfigEntrySource {
  const entries = configEntrySourceForReads(tx)
  return readSidecarPolicy(tx, proxy)?.Audit ? withAuditMode(entries) : entries
}

/** Returns the intentions of a sidecar's service, including the one that audit mode adds. */
export const readSidecarIntentions = (tx: ReadTx, proxy: NodeService): Intention[] =>
  matchIntentions(entrySourceForSidecar(tx, proxy), { by: 'destination', name: proxy.Proxy.DestinationServiceName })

/** Whether a Kubernetes Service of this datacenter is in audit mode. */
export const isAuditedService = (tx: ReadTx, { Namespace, Service }: KubernetesService): boolean =>
  policyOf(tx, Namespace, Service)?.Audit === true

/**
 * Returns a predicate for whether a service is in audit mode in any datacenter. It only selects upstreams, so a false
 * claim by another datacenter allows no call. Returns undefined if nothing is in audit mode.
 */
export function auditedAnywherePredicate(tx: ReadTx, here: string): ((service: string) => boolean) | undefined {
  const local = new Set(tx.namespacePolicies.all().flatMap(({ Namespace, Audit }) => (Audit ? Namespace : [])))
  const remote = new Set(
    tx.federationStates
      .all()
      .flatMap(({ Datacenter, KubernetesServices }) => (Datacenter === here ? [] : (KubernetesServices ?? [])))
      .flatMap(({ Service, Audit }) => (Audit ? foldCase(Service) : [])),
  )
  if (local.size + remote.size === 0) return undefined
  return (service) => local.has(intentionNamespace(service)) || remote.has(foldCase(service))
}
