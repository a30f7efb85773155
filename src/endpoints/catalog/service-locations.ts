/**
 * Hanse.ServiceLocations: which datacenters have a service, as far as this one knows. No request leaves the datacenter.
 */
import { foldCase } from '#base'
import { IndexedServiceLocations, ServiceLocation, ServiceSpecificRequest } from '#codec'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { defineReadOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'
import { readRemoteServices } from './remote-services.ts'
import { listLinkedServiceNames } from './virtual-ips.ts'

function readLocations(tx: ReadTx, only: string): ServiceLocation[] {
  const select = (names: Iterable<string>) => new Set([...names].map(foldCase).filter((each) => !only || each === only))
  const destinations = configEntrySourceForReads(tx)
    .all('service-defaults')
    .flatMap(({ Name, Destination }) => (Destination ? Name : []))
  const external = select([...listLinkedServiceNames(tx), ...destinations])
  const own = select([...tx.services.names().keys(), ...tx.kubernetesServices.all().map(({ Service }) => Service)])
  const remote = tx.federationStates
    .all()
    .filter(({ Datacenter }) => Datacenter !== tx.datacenter)
    .map((state) => ({ datacenter: state.Datacenter, names: select(readRemoteServices(tx, state).byName.keys()) }))
  const all = [{ datacenter: tx.datacenter, names: own }, ...remote]
  return [...new Set([...external, ...all.flatMap(({ names }) => [...names])])].sort().map((Service) =>
    ServiceLocation.of({
      Service,
      Datacenters: all.flatMap(({ datacenter, names }) => (names.has(Service) ? datacenter : [])),
      IsExternal: external.has(Service),
    }),
  )
}

/** Locates one service or, without `ServiceName`, all services that the token may read. */
export const listServiceLocations = defineReadOperation({
  name: 'Hanse.ServiceLocations',
  args: ServiceSpecificRequest,
  reply: IndexedServiceLocations,
  scope: 'datacenter',
  authorize({ ServiceName: name }, permissions) {
    if (name !== '') permissions.need(permissions.allows.serviceRead(name), 'service:read', name)
  },
  query: (tx, { ServiceName }) => IndexedServiceLocations.of({ Services: readLocations(tx, foldCase(ServiceName)) }),
  filter(reply, { allows }) {
    const { items, filtered } = filterVisibleItems(reply.Services, ({ Service }) => allows.serviceRead(Service))
    return { reply: { ...reply, Services: items }, filtered }
  },
})
