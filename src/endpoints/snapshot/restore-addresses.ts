/**
 * The addresses that a restore does not roll back, because other datacenters and running clients dial them.
 */
import { foldCase } from '#base'
import { type ReadTx, type RestoreDraft, reservedVirtualIpsKey } from '#state'
import { readVirtualIpPool, skipVirtualIps } from '../catalog/virtual-ip-pool.ts'
import { withVirtualIpTags } from '../catalog/virtual-ip-tags.ts'
import { reportLine } from './restore-trust.ts'

const gatewaysOf = (tx: ReadTx) => tx.services.all().filter(({ service }) => service.Kind === 'mesh-gateway')

/** Merges the catalog and the virtual IPs. @returns lines for the report */
export function mergeAddresses(draft: RestoreDraft): readonly string[] {
  keepVirtualIps(draft)
  return keepMeshGateways(draft)
}

/** The leader would otherwise publish the snapshot's addresses, and the members could not ask for the right ones. */
function keepMeshGateways(draft: RestoreDraft): readonly string[] {
  const running = gatewaysOf(draft.live)
  const restoredNames = new Map(draft.saved.nodes.all().map(({ ID, Node }) => [ID, Node]))
  // A node ID must be unique. The agent of a renamed node registers its gateway again.
  const isRenamed = running.some(({ node: { ID, Node } }) => ID !== '' && (restoredNames.get(ID) ?? Node) !== Node)
  if (running.length === 0 || isRenamed) return []
  const idOf = (node: string, service: string) => `${foldCase(node)}\0${service}`
  const nodes = new Set(running.map(({ node }) => foldCase(node.Node)))
  const all = new Set([...running, ...gatewaysOf(draft.saved)].map(({ node, service }) => idOf(node.Node, service.ID)))
  draft.keep('nodes', ({ Node }) => nodes.has(foldCase(Node)))
  draft.keep('checks', ({ Node, ServiceID }) => all.has(idOf(Node, ServiceID)))
  const changed = draft.keep('services', ({ Kind }) => Kind === 'mesh-gateway')
  return reportLine(
    'the registration of mesh gateways',
    changed.map(({ ID }) => ID),
  )
}

/**
 * Makes allocation continue after the virtual IPs that were allocated since the snapshot, whichever trust wins.
 *
 * @param lost - how many another store may have allocated
 * @param isOwn - whether the live store has continued from the snapshot
 */
export function keepVirtualIpPosition(draft: RestoreDraft, lost: number, isOwn = lost === 0): void {
  const [live, saved] = [readVirtualIpPool(draft.live), readVirtualIpPool(draft.saved)]
  // The live position is the later one even if it is lower, because allocation starts again at the end of the range.
  const isLiveCurrent = isOwn && draft.live.reservedVirtualIps() !== undefined
  const restored = lost === 0 ? saved : skipVirtualIps(saved, lost)
  const LastOffset = isLiveCurrent ? live.LastOffset : Math.max(live.LastOffset, restored.LastOffset)
  const releases = [...(saved.Released ?? []), ...(live.Released ?? [])].sort((a, b) => a.AtMs - b.AtMs)
  const Released = releases.length === 0 ? null : [...new Map(releases.map((each) => [each.Block, each])).values()]
  if (LastOffset > 0) draft.set('reservedVirtualIps', reservedVirtualIpsKey, { ...saved, LastOffset, Released })
}

/** A restored service gets its former virtual IP only if no other service has it now. */
function keepVirtualIps(draft: RestoreDraft): void {
  const { live, saved } = draft
  const taken = new Set(live.virtualAddresses.all().map(({ Address }) => Address))
  if (draft.keep('virtualAddresses', ({ Address }) => taken.has(Address)).length === 0) return
  const addresses = draft.records('virtualAddresses')
  // Manual virtual IPs are the operator's data.
  for (const [key, record] of addresses) {
    const Manual = saved.virtualAddresses.get(record.Service)?.Manual ?? null
    if (Manual !== record.Manual) draft.set('virtualAddresses', key, { ...record, Manual })
  }
  const get = (name: string) => addresses.get(foldCase(name))
  const merged = { ...saved, virtualAddresses: { ...saved.virtualAddresses, get } }
  for (const [key, service] of draft.records('services')) {
    const tagged = withVirtualIpTags(merged, service)
    if (tagged !== service) draft.set('services', key, tagged)
  }
}
