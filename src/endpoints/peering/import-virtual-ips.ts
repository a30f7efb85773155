/**
 * The virtual IPs of imported services. They share the table and the pool of the others (catalog/virtual-ips.ts).
 *
 * Their names look like those of services in a datacenter that cannot exist. A server of an earlier release thus routes
 * nothing to them, and as the leader releases them like any other.
 */
import { foldCase, HOUR_MS } from '#base'
import type { ServiceVirtualIp } from '#codec'
import { parseUpstreamId, upstreamId } from '#mesh'
import type { ReadTx } from '#state'

/** The datacenter in the name of an import's virtual IP. */
export const PEERS_DATACENTER = 'peering.local'
/** The most virtual IPs of one peer, including those of services that it has withdrawn. */
export const MAX_VIRTUAL_IPS_PER_PEER = 5_000
/** How long a withdrawn service keeps its address. With the limit, it bounds how fast a peer can use up the pool. */
export const IMPORT_VIRTUAL_IP_RETENTION_MS = HOUR_MS

const prefixOf = (peer: string) => `peer:${peer}:`
const nameOf = (peer: string, service: string) => upstreamId(prefixOf(peer) + foldCase(service), PEERS_DATACENTER, '')

/** Returns the virtual IP of a service while it is imported. `withVirtualIpv6()` adds its IPv6 form. */
export const virtualIpOfImport = (tx: ReadTx, peer: string, service: string): ServiceVirtualIp | undefined =>
  tx.importedServices.get(peer, service) && tx.virtualAddresses.get(nameOf(peer, service))

/** Returns the import that a stored virtual IP's `Service` names, or undefined for any other virtual IP. */
export function importOfVirtualIp(name: string): { readonly peer: string; readonly service: string } | undefined {
  const { service: called, datacenter } = parseUpstreamId(name, '')
  const [, peer, service] = (datacenter === PEERS_DATACENTER && /^peer:([^:]+):(.+)$/.exec(called)) || []
  return peer && service ? { peer, service } : undefined
}

/** Lists each peering's imports by the names of their virtual IPs. A change of instances does not change the result. */
export const readImportVirtualIpNames = (tx: ReadTx) =>
  tx.peerings
    .all()
    .filter(({ IsTerminated }) => !IsTerminated)
    .map(({ Name: peer }) => ({
      peer,
      imports: tx.importedServices
        .ofPeer(peer)
        // After `?`, an upstream ID names a port or a pod.
        .filter(({ Name }) => !Name.includes('?'))
        .map(({ Name, SNI }) => ({ name: nameOf(peer, Name), isInMesh: SNI !== '' })),
    }))

/** Selects the imports that have a virtual IP. Only the leader has the timers, so a new leader restarts them. */
export class ImportVirtualIps {
  #withdrawnSince = new Map<string, number>()
  /** The peers with services that got no virtual IP in the last selection. */
  overLimit: readonly string[] = []

  /** @param held - the case-folded names that have a virtual IP */
  select(tx: ReadTx, held: readonly string[], nowMs: number): readonly string[] {
    const withdrawnSince = new Map<string, number>()
    const overLimit: string[] = []
    const names = readImportVirtualIpNames(tx).flatMap(({ peer, imports }) => {
      const imported = new Set(imports.map(({ name }) => name))
      const own = held.filter((name) => name.startsWith(prefixOf(peer)) && importOfVirtualIp(name))
      for (const name of own) if (!imported.has(name)) withdrawnSince.set(name, this.#withdrawnSince.get(name) ?? nowMs)
      const kept = own.filter((name) => nowMs < (withdrawnSince.get(name) ?? nowMs) + IMPORT_VIRTUAL_IP_RETENTION_MS)
      const wanted = new Set([...kept, ...imports.flatMap(({ name, isInMesh }) => (isInMesh ? name : []))])
      if (wanted.size > MAX_VIRTUAL_IPS_PER_PEER) overLimit.push(peer)
      return [...wanted].slice(0, MAX_VIRTUAL_IPS_PER_PEER)
    })
    this.#withdrawnSince = withdrawnSince
    this.overLimit = overLimit
    return names
  }

  /** When the next withdrawn service loses its address, or Infinity. */
  get nextReleaseMs(): number {
    return (
      [...this.#withdrawnSince.values()].reduce((a, b) => Math.min(a, b), Infinity) + IMPORT_VIRTUAL_IP_RETENTION_MS
    )
  }
}
