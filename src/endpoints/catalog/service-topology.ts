/**
 * Internal.ServiceTopology and Internal.IntentionUpstreams: a service's downstreams and upstreams, and the services
 * that intentions allow it to call.
 *
 * The topology is derived from the sidecar registrations in this datacenter.
 */
import { foldCase, isWildcardName } from '#base'
import {
  type CheckServiceNode,
  IndexedServiceList,
  IndexedServiceTopology,
  IntentionDecisionSummary,
  type NodeService,
  ServiceSpecificRequest,
  ServiceTopology,
} from '#codec'
import { allowedDestinationPredicate, serviceProtocol } from '#mesh'
import type { ReadTx } from '#state'
import { aclReadCoverageForCatalog, canReadCheckServiceNode, requireServiceConfigRead } from '../acl-filters.ts'
import { checkEnforcedIntention } from '../config/enforced-intentions.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { endpointError } from '../errors.ts'
import { defineReadOperation, type ReadContext } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'

/** Marks an upstream or downstream as derived from a sidecar registration. */
const PROXY_REGISTRATION_SOURCE = 'proxy-registration'
const SIDECAR_KIND = 'connect-proxy'

interface Pair {
  readonly source: string
  readonly destination: string
}

/** Returns an instance's service name, or the destination service if the instance is a sidecar. */
export function logicalServiceName(service: NodeService | null): string {
  return (service?.Kind === SIDECAR_KIND ? service.Proxy.DestinationServiceName : service?.Service) ?? ''
}

function requireName(args: ServiceSpecificRequest): void {
  if (args.ServiceName === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide a service name' })
}

export const serviceTopology = defineReadOperation({
  name: 'Internal.ServiceTopology',
  args: ServiceSpecificRequest,
  reply: IndexedServiceTopology,
  scope: 'datacenter',
  check: requireName,
  authorize: requireServiceConfigRead,
  query(tx, { ServiceName: name }, context) {
    const sidecars = tx.services.ofKind(SIDECAR_KIND).map(({ service }) => service)
    const own = sidecars.filter((sidecar) => foldCase(logicalServiceName(sidecar)) === foldCase(name))
    const calling = sidecars.filter((sidecar) =>
      localUpstreamsOf(sidecar, context).some((one) => foldCase(one) === foldCase(name)),
    )
    const upstreams = distinct(own.flatMap((sidecar) => localUpstreamsOf(sidecar, context)))
    const downstreams = distinct(calling.map(logicalServiceName))
    const decisions = (names: readonly string[], pair: (other: string) => Pair) =>
      Object.fromEntries(names.map((other) => [other, decision(tx, pair(other), context)]))
    return IndexedServiceTopology.of({
      ServiceTopology: ServiceTopology.of({
        Upstreams: instancesOf(tx, upstreams),
        Downstreams: instancesOf(tx, downstreams),
        UpstreamDecisions: decisions(upstreams, (destination) => ({ source: name, destination })),
        DownstreamDecisions: decisions(downstreams, (source) => ({ source, destination: name })),
        UpstreamSources: Object.fromEntries(upstreams.map((other) => [other, PROXY_REGISTRATION_SOURCE])),
        DownstreamSources: Object.fromEntries(downstreams.map((other) => [other, PROXY_REGISTRATION_SOURCE])),
        MetricsProtocol: serviceProtocol(configEntrySourceForReads(tx), name),
        TransparentProxy: own.some(({ Proxy: { Mode } }) => Mode === 'transparent'),
      }),
    })
  },
  filter(reply, permissions) {
    const found = reply.ServiceTopology
    if (found === null) return { reply, filtered: false }
    const sees = (instance: CheckServiceNode) => canReadCheckServiceNode(permissions, instance)
    const upstreams = filterVisibleItems(found.Upstreams, sees)
    const downstreams = filterVisibleItems(found.Downstreams, sees)
    const visible = <T>(byName: Readonly<Record<string, T>> | null) =>
      Object.fromEntries(Object.entries(byName ?? {}).filter(([name]) => permissions.allows.serviceRead(name)))
    const filtered = upstreams.filtered || downstreams.filtered
    const seen = ServiceTopology.of({
      ...found,
      Upstreams: upstreams.items,
      Downstreams: downstreams.items,
      UpstreamDecisions: visible(found.UpstreamDecisions),
      DownstreamDecisions: visible(found.DownstreamDecisions),
      UpstreamSources: visible(found.UpstreamSources),
      DownstreamSources: visible(found.DownstreamSources),
    })
    return { reply: { ...reply, ServiceTopology: seen, FilteredByACLs: filtered }, filtered }
  },
  // Do not reveal whether this service has downstreams that the token may not read.
  reach: (_, permissions) => aclReadCoverageForCatalog(permissions),
  among: (tx) => void [tx.services.all(), tx.checks.inState('any')],
})

/** Lists the mesh services that intentions or the default policy allow a service to call. */
export const intentionUpstreams = defineReadOperation({
  name: 'Internal.IntentionUpstreams',
  args: ServiceSpecificRequest,
  reply: IndexedServiceList,
  scope: 'datacenter',
  check: requireName,
  authorize: requireServiceConfigRead,
  query(tx, { ServiceName: source }, { datacenter, allowsWithoutIntention: defaultAllow }) {
    const isCallable = allowedDestinationPredicate(configEntrySourceForReads(tx), {
      source,
      datacenter,
      defaultAllow,
      allowsRequests: true,
    })
    const inMesh = tx.services.all().filter(({ service: { Kind, Connect } }) => Kind === SIDECAR_KIND || Connect.Native)
    const callable = distinct(inMesh.map(({ service }) => logicalServiceName(service))).filter(isCallable)
    return IndexedServiceList.of({ Services: callable.map((Name) => ({ Name })) })
  },
  filter(reply, { allows }) {
    const { items: Services, filtered } = filterVisibleItems(reply.Services, ({ Name }) => allows.serviceRead(Name))
    return { reply: { ...reply, Services }, filtered }
  },
})

/** Returns a sidecar's upstream services in this datacenter. */
function localUpstreamsOf({ Proxy: { Upstreams } }: NodeService, { datacenter }: ReadContext): readonly string[] {
  return (Upstreams ?? [])
    .filter(({ DestinationType }) => DestinationType === '' || DestinationType === 'service')
    .filter(({ Datacenter, DestinationPeer }) => DestinationPeer === '' && ['', datacenter].includes(Datacenter))
    .map(({ DestinationName }) => DestinationName)
}

/** Returns all instances of the named services and their sidecars, without duplicates. */
function instancesOf(tx: ReadTx, names: readonly string[]): readonly CheckServiceNode[] | null {
  const found = names.flatMap((name) => {
    const sidecars = tx.instances(name, { connect: true }).filter(({ Service }) => Service?.Kind === SIDECAR_KIND)
    return [...tx.instances(name), ...sidecars]
  })
  return found.length === 0 ? null : found
}

function decision(tx: ReadTx, pair: Pair, context: ReadContext): IntentionDecisionSummary {
  const defaultAllow = context.allowsWithoutIntention
  const { allowed, intention } = checkEnforcedIntention(tx, {
    ...pair,
    datacenter: context.datacenter,
    defaultAllow,
  })
  const entry = intention && configEntrySourceForReads(tx).get('service-intentions', intention.DestinationName)
  return IntentionDecisionSummary.of({
    Allowed: allowed,
    HasPermissions: (intention?.Permissions ?? []).length > 0,
    ExternalSource: entry?.Meta?.['external-source'] ?? '',
    HasExact: intention !== undefined && ![intention.SourceName, intention.DestinationName].some(isWildcardName),
    DefaultAllow: defaultAllow,
  })
}

/** Sorts names and removes case-insensitive duplicates. */
function distinct(names: readonly string[]): readonly string[] {
  const byKey = new Map(names.filter((name) => name !== '').map((name) => [foldCase(name), name]))
  return [...byKey.values()].sort()
}
