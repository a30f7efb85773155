/**
 * Queries about ingress and terminating gateways: their linked services, and the intentions for those services.
 *
 * Consul servers and agents send these queries to every datacenter, even to a datacenter without such gateways.
 */
import {
  type GatewayService,
  IndexedCheckServiceNodes,
  IndexedGatewayServices,
  IndexedIntentions,
  IndexedServiceDump,
  IndexedServiceList,
  type Intention,
  IntentionQueryRequest,
  ServiceInfo,
  ServiceSpecificRequest,
} from '#codec'
import { allowedDestinationPredicate, compareIntentionPrecedence, matchIntentions } from '#mesh'
import type { ReadTx } from '#state'
import { canReadInstance, filterInstancesByAcl, requireServiceConfigRead, requireServiceRead } from '../acl-filters.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { endpointError } from '../errors.ts'
import { defineReadOperation } from '../operation.ts'
import { filterVisibleItems, type TokenAgnosticPermissions } from '../permissions.ts'
import { canReadGatewayLink, linkedGatewayInstances, listGatewayLinks } from './gateway-links.ts'

function requireGatewayName(args: ServiceSpecificRequest): void {
  if (args.ServiceName === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide gateway name' })
}

/** The catalog shows which gateway serves a service, and where. Its TLS settings are only the config entry's. */
const visibleLink = (link: GatewayService, { allows }: TokenAgnosticPermissions): GatewayService =>
  allows.serviceConfigRead(link.Gateway.Name) ? link : { ...link, CAFile: '', CertFile: '', KeyFile: '', SNI: '' }

/** Lists the services linked to an ingress or terminating gateway. */
export const gatewayServices = defineReadOperation({
  name: 'Catalog.GatewayServices',
  args: ServiceSpecificRequest,
  reply: IndexedGatewayServices,
  scope: 'datacenter',
  check: requireGatewayName,
  authorize: requireServiceRead,
  query: (tx, { ServiceName }) => IndexedGatewayServices.of({ Services: listGatewayLinks(tx, ServiceName) }),
  filter(reply, permissions) {
    const { items, filtered } = filterVisibleItems(reply.Services, (link) => canReadGatewayLink(permissions, link))
    const Services = items?.map((link) => visibleLink(link, permissions)) ?? null
    return { reply: { ...reply, Services }, filtered }
  },
})

/** Lists the instances of the services linked to an ingress or terminating gateway. */
export const gatewayServiceDump = defineReadOperation({
  name: 'Internal.GatewayServiceDump',
  args: ServiceSpecificRequest,
  reply: IndexedServiceDump,
  scope: 'datacenter',
  check: requireGatewayName,
  authorize: requireServiceRead,
  query(tx, { ServiceName }) {
    const Dump = listGatewayLinks(tx, ServiceName).flatMap((link) =>
      tx.instances(link.Service.Name).map((instance) => ServiceInfo.of({ ...instance, GatewayService: link })),
    )
    return IndexedServiceDump.of({ Dump: Dump.length === 0 ? null : Dump })
  },
  filter(reply, permissions) {
    const sees = ({ Node, Service }: ServiceInfo) =>
      canReadInstance(permissions, Node?.Node ?? '', Service?.Service ?? '')
    const { items, filtered } = filterVisibleItems(reply.Dump, sees)
    const Dump =
      items?.map((info) => ({
        ...info,
        GatewayService: info.GatewayService && visibleLink(info.GatewayService, permissions),
      })) ?? null
    return { reply: { ...reply, Dump }, filtered }
  },
})

/** Lists the intentions for the services linked to a terminating gateway. */
export const gatewayIntentions = defineReadOperation({
  name: 'Internal.GatewayIntentions',
  args: IntentionQueryRequest,
  reply: IndexedIntentions,
  scope: 'datacenter',
  check({ Match }) {
    if (Match?.Entries?.length !== 1) {
      throw endpointError('INVALID_REQUEST', { text: 'Expected 1 gateway name in the match' })
    }
  },
  authorize({ Match }, permissions) {
    for (const { Name } of Match?.Entries ?? [])
      permissions.need(permissions.allows.serviceRead(Name), 'service:read', Name)
  },
  query(tx, { Match }) {
    const behind = terminatedServiceNames(listGatewayLinks(tx, Match?.Entries?.[0]?.Name ?? ''))
    const found = behind.flatMap((name) => matchIntentions(configEntrySourceForReads(tx), { by: 'destination', name }))
    // A wildcard intention matches every service but is listed only once.
    const keyOf = ({ SourcePeer, SourceName, SourceDatacenter, DestinationName }: Intention) =>
      [SourcePeer, SourceName, SourceDatacenter, DestinationName].join('\0')
    const pairs = new Map(found.map((one) => [keyOf(one), one]))
    return IndexedIntentions.of({ Intentions: [...pairs.values()].sort(compareIntentionPrecedence) })
  },
  filter(reply, { allows }) {
    const reads = (intention: Intention | null) => allows.intentionRead(intention?.DestinationName ?? '')
    const { items: Intentions, filtered } = filterVisibleItems(reply.Intentions, reads)
    return { reply: { ...reply, Intentions }, filtered }
  },
})

/** Lists the terminating gateways that are linked to a service. */
export const serviceGateways = defineReadOperation({
  name: 'Internal.ServiceGateways',
  args: ServiceSpecificRequest,
  reply: IndexedCheckServiceNodes,
  scope: 'datacenter',
  check(args) {
    if (args.ServiceName === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide service name' })
  },
  authorize: requireServiceRead,
  query: (tx, { ServiceName }) =>
    IndexedCheckServiceNodes.of({ Nodes: linkedGatewayInstances(tx, 'terminating-gateway', ServiceName) }),
  filter: filterInstancesByAcl,
})

/** Lists the external destinations behind terminating gateways that intentions allow a service to call. */
export const intentionUpstreamsDestination = defineReadOperation({
  name: 'Internal.IntentionUpstreamsDestination',
  args: ServiceSpecificRequest,
  reply: IndexedServiceList,
  scope: 'datacenter',
  authorize: requireServiceConfigRead,
  query(tx, { ServiceName: source }, { datacenter, allowsWithoutIntention: defaultAllow }) {
    const isCallable = allowedDestinationPredicate(configEntrySourceForReads(tx), {
      source,
      datacenter,
      defaultAllow,
      allowsRequests: true,
    })
    const callable = destinations(tx).filter(isCallable)
    return IndexedServiceList.of({ Services: callable.map((Name) => ({ Name })) })
  },
  filter(reply, { allows }) {
    const { items: Services, filtered } = filterVisibleItems(reply.Services, ({ Name }) => allows.serviceRead(Name))
    return { reply: { ...reply, Services }, filtered }
  },
})

/** Returns the distinct names of the services linked to terminating gateways. */
function terminatedServiceNames(links: readonly GatewayService[]): readonly string[] {
  const names = links
    .filter(({ GatewayKind }) => GatewayKind === 'terminating-gateway')
    .map(({ Service }) => Service.Name)
  return [...new Set(names)]
}

function destinations(tx: ReadTx): readonly string[] {
  const links = tx.federationEntries.ofKind('terminating-gateway').flatMap(({ Name }) => listGatewayLinks(tx, Name))
  return terminatedServiceNames(links.filter(({ ServiceKind }) => ServiceKind === 'destination')).toSorted()
}
