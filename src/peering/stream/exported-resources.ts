/**
 * Builds the two resources of an exported service: its instances, and the gateways through which the peer calls it.
 */
import { MAX_PEER_MESSAGE_BYTES, PeerInstance, PeerService } from '#codec'
import { readExportHealth, readExportTarget } from '#endpoints'
import { exportedServiceSni, serviceSpiffeId } from '#mesh'
import type { ReadTx } from '#state'
import {
  criticalLast,
  GATEWAYS_SUFFIX,
  overallCheck,
  overallStatus,
  thoseThatFit,
  toPeerInstance,
} from './instances.ts'
import { PEER_LIMITS } from './limits.ts'
import type { Resource } from './protocol.ts'

/** What all services that are exported to one peer have in common. */
export interface ExportSite {
  readonly peer: string
  readonly trustDomain: string
  readonly gateways: readonly PeerInstance[]
  /** The keys of the sidecars that admit no peer. */
  readonly refusing: ReadonlySet<string>
}

/** Leaves room for the envelope, and for each instance's tag and length. */
const MESSAGE_LIMIT = { bytes: MAX_PEER_MESSAGE_BYTES - 128 * 1024, count: PEER_LIMITS.instances }

export function encodeInstances(instances: readonly PeerInstance[]): Buffer {
  const encoded = instances.map((each) => ({ Checks: each.Checks, bytes: PeerInstance.encode(each) }))
  const { kept, bytes: total } = thoseThatFit(encoded, ({ bytes }) => bytes.length, MESSAGE_LIMIT)
  // The peer decodes only the first part of a large resource.
  const ordered = total > PEER_LIMITS.decodedBytes ? criticalLast(kept) : kept
  return PeerService.encode({ Instances: ordered.map(({ bytes }) => bytes) })
}

/** Unlike Consul, it also sends an empty list of gateways, which replaces what an earlier stream has sent. */
export function readServiceResources(tx: ReadTx, service: string, site: ExportSite): readonly Resource[] {
  const instances = tx.instances(service).filter(({ Service }) => Service?.Kind === '')
  return [
    { type: 'service', id: service + GATEWAYS_SUFFIX, value: encodeInstances(readGateways(tx, service, site)) },
    { type: 'service', id: service, value: encodeInstances(instances.flatMap(toPeerInstance)) },
  ]
}

function readGateways(
  tx: ReadTx,
  service: string,
  { peer, trustDomain, gateways, refusing }: ExportSite,
): PeerInstance[] {
  const resolved = readExportTarget(tx, peer, service, trustDomain)
  if (!resolved) return []
  const { target, protocol } = resolved
  const health = readExportHealth(tx, target, refusing)
  // A mesh service keeps its virtual IP while it has no instance.
  if (health === 'absent' && !tx.virtualAddresses.get(target.Service)) return []
  const PeerMeta = {
    SNI: [exportedServiceSni(trustDomain, peer, service)],
    SpiffeID: [serviceSpiffeId(trustDomain, tx.datacenter, target.Service)],
    Protocol: protocol,
  }
  return gateways.map((gateway, at) => {
    const Service = {
      ...gateway.Service,
      Kind: 'connect-proxy',
      ID: `${service}${GATEWAYS_SUFFIX}-instance-${at}`,
      Service: service + GATEWAYS_SUFFIX,
      Tags: null,
      Meta: null,
      Proxy: { DestinationServiceName: service, DestinationServiceID: `${service}-instance-${at}` },
      Connect: { PeerMeta },
    }
    const status = health === 'healthy' ? overallStatus(gateway.Checks) : 'critical'
    const check = { ...overallCheck(gateway.Node.Node, Service, status), EnterpriseMeta: {} }
    return { Node: gateway.Node, Service, Checks: [check] }
  })
}
