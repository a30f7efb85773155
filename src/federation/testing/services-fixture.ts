/**
 * Test fixture: datacenters in one process that publish and replicate their services through encoded RPC calls.
 */
import { type Clock, systemClock } from '#base'
import {
  ClusterRecordsRequest,
  ExportedEndpoint,
  ExportedPort,
  FederationStateRequest,
  KubernetesService,
  KubernetesServicePort,
  ServiceExport,
  ServiceVirtualIp,
  StoreIdentity,
} from '#codec'
import { catalog, federationState } from '#endpoints'
import type { WriteTx } from '#state'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { FederationStateAntiEntropy } from '../gateways/federation-states.ts'
import { createReplicators, dependencies } from '../replication/testing/replication-fixture.ts'

/** Returns the export of `namespace/name`, with one endpoint for each number. */
export function exportOf(id: string, pods: readonly number[]): ServiceExport {
  const [Namespace = '', Name = ''] = id.split('/')
  const ports = (Port: number) => [ExportedPort.of({ Name: 'http', Protocol: 'TCP', Port })]
  const Endpoints = pods.map((pod) =>
    ExportedEndpoint.of({ Address: `10.8.${pod >> 8}.${pod & 255}`, Zone: 'eu-west-1a' }),
  )
  const Slices = [{ AddressType: 'IPv4', Ports: ports(8080), Endpoints }]
  return ServiceExport.of({ Namespace, Name, CreatedAt: 1, IPFamilies: ['IPv4'], Ports: ports(80), Slices })
}

/** Writes an export, and its Service with two ports. */
export function putExported(tx: WriteTx, exported: ServiceExport): void {
  const { Namespace, Name } = exported
  const Service = `${Namespace}_${Name}`
  const Ports = [
    KubernetesServicePort.of({ Port: 80, Protocol: 'http', Default: true }),
    KubernetesServicePort.of({ Port: 9090, Name: 'metrics' }),
  ]
  tx.putKubernetesService(
    KubernetesService.of({ ID: Service, Namespace, Name, Service, Ports, AppliesToVirtualIPs: true }),
  )
  tx.putVirtualAddress(ServiceVirtualIp.of({ Service, Address: '240.0.0.1' }))
  tx.putServiceExport(exported)
}

/** Starts datacenters, of which the first is the primary. `clock` drives the pauses of their loops. */
export async function publishingFederation(names: readonly string[], clock: Clock = systemClock) {
  const all = await federation(names)
  const primary = all.of(names[0]!)
  /** The bytes of the RPC requests and responses that each datacenter has exchanged with the primary. */
  const traffic = new Map<string, number>()
  const handle = primary.endpoints.handle.bind(primary.endpoints)
  primary.endpoints.handle = async (method, body, caller) => {
    const reply = await handle(method, body, caller)
    const name = caller.callerDatacenter ?? ''
    traffic.set(name, (traffic.get(name) ?? 0) + body.length + reply.length)
    return reply
  }
  /** The datacenters that take the primary for one without service records. */
  const withoutRecords = new Set<string>()
  const start = async (name: string) => {
    const { state, endpoints } = all.of(name)
    await state.write((tx) => {
      tx.putDataSet(StoreIdentity.of({ ID: name.padEnd(36, '0') }))
      tx.putMultiClusterSettings({ Enabled: true })
    })
    const parts = { ...dependencies, clock, state }
    const publisher = new FederationStateAntiEntropy(name, {
      ...parts,
      servers: () => [],
      storesRecords: () => !withoutRecords.has(name),
      apply: (request) => endpoints.call(federationState.apply, FederationStateRequest.of(request), { internal: true }),
    })
    const replicators = createReplicators(state, parts, primary.name)
    publisher.start()
    if (name !== primary.name) replicators.start(endpoints)
    const list = () => endpoints.call(catalog.listMultiClusterServices, ClusterRecordsRequest.of())
    return { ...all.of(name), publisher, replicators, list }
  }
  const members = await Promise.all(names.map(start))
  return {
    members,
    traffic,
    withoutRecords,
    async close() {
      for (const { publisher, replicators } of members) {
        publisher.stop()
        replicators.stop()
      }
      await all.close()
    },
  }
}
