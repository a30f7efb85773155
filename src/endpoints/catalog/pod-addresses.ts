/**
 * Finds the sidecars behind pod IPs.
 */
import { canonicalHost, ObjectIdentityMemo } from '#base'
import type { NodeService } from '#codec'
import {
  type AddressPort,
  additionalProxyIds,
  EXCLUDED_PORTS_CONFIG_KEY,
  isPodRegistration,
  POD_UID_META_KEY,
  type PodPort,
  podPortsOf,
} from '#mesh'
import type { ReadTx } from '#state'
import { readSidecarPolicy } from '../config/audit-mode.ts'

/** One sidecar registration of a pod, with the ports that the pod redirects to it. */
export interface PodSidecar {
  readonly sidecar: NodeService
  readonly ports: readonly PodPort[]
}

const known = new ObjectIdentityMemo<PodSidecar>()
const withPorts = (sidecar: NodeService): PodSidecar =>
  known.get([sidecar], () => {
    const ports = podPortsOf([{ Node: null, Service: sidecar, Checks: null }]).filter(({ isExcluded }) => !isExcluded)
    // The default port can be a named port too.
    const distinct = Map.groupBy(ports, ({ address, port }) => `${address} ${port}`)
    return { sidecar, ports: Array.from(distinct.values(), ([first]) => first!) }
  })

const uidOf = ({ Meta }: NodeService) => Meta?.[POD_UID_META_KEY]

/** Returns the sidecars of all pods, oldest first. Omits a stopped pod whose IP a newer pod already has. */
export function currentPodSidecars(tx: ReadTx): readonly PodSidecar[] {
  const sidecars = tx.services
    .ofMesh()
    .filter((service) => service.Kind === 'connect-proxy' && isPodRegistration(service))
    .sort((a, b) => a.CreateIndex - b.CreateIndex)
  const pods = Array.from(Map.groupBy(sidecars, uidOf).values(), ([first]) => first!)
  const holders = new Map(pods.map((first) => [first.Address, uidOf(first)]))
  return sidecars.filter((sidecar) => holders.get(sidecar.Address) === uidOf(sidecar)).map(withPorts)
}

/** Whether config entries put a service in permissive mTLS mode. */
export const isPermissiveService = ({ configEntries }: ReadTx, service: string): boolean =>
  (configEntries.get('service-defaults', service)?.MutualTLSMode ||
    configEntries.get('proxy-defaults', 'global')?.MutualTLSMode) === 'permissive'

/** Returns the destinations at which a sidecar registration may accept plaintext. Port 0 stands for any port. */
export function plaintextAddressesOf(tx: ReadTx, { sidecar, ports }: PodSidecar): readonly AddressPort[] {
  const { DestinationServiceName, Mode, Config } = sidecar.Proxy
  const policy = readSidecarPolicy(tx, sidecar)
  const redirectsAll = Mode === 'transparent' && !Config?.[EXCLUDED_PORTS_CONFIG_KEY]
  // Audit mode opens undeclared ports too. They belong to the pod's identity, which is its primary registration.
  if (policy?.Audit && redirectsAll && additionalProxyIds(sidecar) !== undefined) {
    const addresses = new Set([canonicalHost(sidecar.Address), ...ports.map(({ address }) => address)])
    return [...addresses].map((Address) => ({ Address, Port: 0 }))
  }
  const isOpen = policy?.Audit || isPermissiveService(tx, DestinationServiceName)
  // Compare only the port, because an exception may name any of the pod's services.
  const open = ports.filter(({ port }) => isOpen || policy?.Exceptions?.some(({ Port }) => Port === port))
  return open.map(({ address, port }) => ({ Address: address, Port: port }))
}
