/**
 * Finds the exported services that no peer can call, for the write's warnings, the status and `troubleshoot`.
 */
import { foldCase, isWildcardName } from '#base'
import { trustDomainForClusterId } from '#ca'
import { DCSpecificRequest, type UncallableExport, UncallableExports } from '#codec'
import type { ReadTx } from '#state'
import { linkedGatewayInstances } from '../catalog/gateway-links.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { defineCallOperation } from '../operation.ts'
import { admitsPeers, readExportTarget } from './export-target.ts'
import { consumersOfExports, exportPatternsOf, isExportedTo, servicesExportedTo } from './exports.ts'

const ONLY_ENVOY = 'only a sidecar with Envoy 1.38 or later and no inbound escape hatch admits peers'

/** A service outside the mesh has no obstacle, because peers can still discover it. */
function findObstacle(tx: ReadTx, peer: string, name: string, refusing: ReadonlySet<string>): string | undefined {
  if (!isExportedTo(tx, peer, name) || name.endsWith('-sidecar-proxy')) return 'that name is never exported'
  const isRedirected = configEntrySourceForReads(tx).get('service-resolver', name)?.Redirect
  const trustDomain = trustDomainForClusterId(tx.caRoots()?.ClusterID ?? '')
  const service = isRedirected ? readExportTarget(tx, peer, name, trustDomain)?.target.Service : name
  if (service === undefined) return 'its resolver redirects to another datacenter, a peer or an unexported namespace'
  const instances = tx.instances(service, { connect: true })
  if (instances.some((instance) => admitsPeers(instance, refusing))) return undefined
  if (linkedGatewayInstances(tx, 'terminating-gateway', service).length > 0)
    return `it is behind a terminating gateway, and ${ONLY_ENVOY}`
  return instances.length > 0 ? `${ONLY_ENVOY}, and no instance has one` : undefined
}

/** @param refusing - the keys of the sidecars that admit no peer */
export function readUncallableExports(
  tx: ReadTx,
  peer: string,
  refusing: ReadonlySet<string>,
): readonly UncallableExport[] {
  const named = exportPatternsOf(tx, peer).filter((name) => !isWildcardName(name))
  const listed = new Set(named.map(foldCase))
  const redirected = configEntrySourceForReads(tx)
    .all('service-resolver')
    .flatMap(({ Name, Redirect }) => (Redirect && isExportedTo(tx, peer, Name) ? Name : []))
  const covered = [...new Set([...servicesExportedTo(tx, peer), ...redirected])].filter(
    (name) => !listed.has(foldCase(name)),
  )
  return [...named, ...covered].flatMap((Name) => {
    const Reason = findObstacle(tx, peer, Name, refusing)
    return Reason ? { Name, Reason, IsNamed: listed.has(foldCase(Name)) } : []
  })
}

/** Covers every consumer, because exports are often written before the peering exists. */
export const listUncallableExports = defineCallOperation({
  name: 'Hanse.UncallableExports',
  args: DCSpecificRequest,
  reply: UncallableExports,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.meshRead(), 'mesh:read'),
  async run({ state, ports, permissions: { allows } }) {
    const refusing = new Set(ports.proxies?.refusingPeers?.())
    const { value } = state.read((tx) =>
      consumersOfExports(tx).flatMap((peer) => readUncallableExports(tx, peer, refusing)),
    )
    return { Exports: value.filter(({ Name }) => allows.serviceRead(Name)) }
  },
})
