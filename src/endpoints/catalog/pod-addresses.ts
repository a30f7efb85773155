/**
 * Finds the sidecars behind a pod IP, and the addresses of one service's pods and Kubernetes Services.
 */

import { isIP } from 'node:net'
import { canonicalHost } from '#base'
import type { NamespacePolicy, NodeService } from '#codec'
import {
  type AddressPort,
  additionalProxyIds,
  clusterOfInstance,
  guardedAddressesOf,
  isPodRegistration,
  POD_UID_META_KEY,
  type PodPort,
  podPortsOf,
  sidecarPodNamespace,
} from '#mesh'
import type { ReadTx } from '#state'
import { readSidecarPolicy } from '../config/audit-mode.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'

/** The addresses of one mesh service. Pods are listed oldest first. */
export interface ServiceAddresses {
  readonly service: string
  readonly namespace: string
  readonly pods: readonly { readonly node: string; readonly nodeAddress: string; readonly cluster: string }[]
  /** The pod ports that an allowed caller reaches over mTLS. */
  readonly ports: readonly (PodPort & { readonly node: string })[]
  /** The pod ports that also accept plaintext. */
  readonly open: ServiceAddresses['ports']
  /** The destinations of its Kubernetes Services. Port 0 matches any port. */
  readonly guarded: readonly { readonly cluster: string; readonly value: AddressPort }[]
  /** The IPs of the pods whose calls have this identity. */
  readonly sources: readonly string[]
}

/** Returns the IP addresses of a sidecar's pod. */
export const podAddressesOf = ({ Address, TaggedAddresses }: NodeService): string[] =>
  [Address, TaggedAddresses?.['dual_stack']?.Address ?? ''].filter(isIP).map(canonicalHost)

/** Returns the ports that a pod redirects to one of its sidecar registrations. */
export function redirectedPortsOf(sidecar: NodeService): readonly PodPort[] {
  const ports = podPortsOf([{ Node: null, Service: sidecar, Checks: null }]).filter(({ isExcluded }) => !isExcluded)
  // The default port can be a named port too.
  return Array.from(Map.groupBy(ports, ({ address, port }) => `${address} ${port}`).values(), ([first]) => first!)
}

/** Returns the sidecar registrations of the pod that has an IP. A stopped pod may still be registered, so the newest wins. */
export function podSidecarsAt(tx: ReadTx, address: string): readonly NodeService[] {
  const sidecars = tx.services
    .atPodAddress(canonicalHost(address))
    .map(({ service }) => service)
    .filter(isPodRegistration)
    .sort((a, b) => a.CreateIndex - b.CreateIndex)
  return [...Map.groupBy(sidecars, ({ Meta }) => Meta?.[POD_UID_META_KEY]).values()].at(-1) ?? []
}

/**
 * Whether a registration has the identity of a pod whose calls go through its sidecar. Without transparent proxy, a pod's
 * direct calls stay plaintext whatever the intentions say.
 */
export const isCallingIdentity = (sidecar: NodeService): boolean =>
  sidecar.Proxy.Mode === 'transparent' && additionalProxyIds(sidecar) !== undefined

const configuredMtlsMode = (tx: ReadTx, service: string) =>
  configEntrySourceForReads(tx).get('service-defaults', service)?.MutualTLSMode ||
  configEntrySourceForReads(tx).get('proxy-defaults', 'global')?.MutualTLSMode

/** Whether a sidecar is in permissive mTLS mode. Its registration's own mode overrides the config entries. */
export const isPermissiveSidecar = (tx: ReadTx, sidecar: NodeService): boolean =>
  isPermissiveWith(configuredMtlsMode(tx, sidecar.Proxy.DestinationServiceName), sidecar)

const isPermissiveWith = (configured: string | undefined, { Proxy: proxy }: NodeService): boolean =>
  (proxy.MutualTLSMode || configured) === 'permissive'

/**
 * Whether a pod's port accepts plaintext. Only an exception's port counts, because it may name any of the pod's services.
 *
 * @param isPermissive - whether a service on the port is in permissive mTLS mode
 */
export const acceptsPlaintext = (policy: NamespacePolicy | undefined, port: number, isPermissive: boolean): boolean =>
  isPermissive || Boolean(policy?.Audit || policy?.Exceptions?.some(({ Port }) => Port === port))

/** Reads no health check. Returns undefined if the service has no pod with a sidecar. */
export function readServiceAddresses(tx: ReadTx, name: string): ServiceAddresses | undefined {
  const registered = tx.services
    .connectFor(name)
    .filter(({ service }) => service.Kind === 'connect-proxy' && isPodRegistration(service))
    .sort((a, b) => a.service.CreateIndex - b.service.CreateIndex)
  const first = registered[0]?.service
  if (!first) return undefined
  const pods = registered.filter(({ service }) => podSidecarsAt(tx, service.Address).includes(service))
  const mode = configuredMtlsMode(tx, name)
  const portsOf = ({ node, service }: (typeof pods)[number]) =>
    redirectedPortsOf(service).map((port) => ({ node: node.Node, ...port }))
  return {
    service: first.Proxy.DestinationServiceName,
    namespace: sidecarPodNamespace(first),
    pods: pods.map(({ node, service }) => ({
      node: node.Node,
      nodeAddress: canonicalHost(node.Address),
      cluster: clusterOfInstance(service),
    })),
    ports: pods.flatMap(portsOf),
    open: pods.flatMap((pod) => {
      const policy = readSidecarPolicy(tx, pod.service)
      const isPermissive = isPermissiveWith(mode, pod.service)
      return portsOf(pod).filter(({ port }) => acceptsPlaintext(policy, port, isPermissive))
    }),
    guarded: tx.kubernetesServices
      .inAllClusters(name)
      .flatMap((record) => guardedAddressesOf(record).map((value) => ({ cluster: record.Cluster, value }))),
    sources: pods.flatMap(({ service }) => (isCallingIdentity(service) ? podAddressesOf(service) : [])),
  }
}
