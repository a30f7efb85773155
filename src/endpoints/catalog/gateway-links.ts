/**
 * Maps ingress and terminating gateways to their linked services. The links come from the gateway's config entry, even
 * if the gateway is not registered.
 */
import { foldCase, ObjectIdentityMemo } from '#base'
import {
  type CheckServiceNode,
  GatewayService,
  type IngressGateway,
  type NodeService,
  type TerminatingGateway,
} from '#codec'
import { serviceProtocol } from '#mesh'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import type { TokenAgnosticPermissions } from '../permissions.ts'

const WILDCARD = '*'
/** The catalog service under which servers are registered. The "*" wildcard does not match it. */
const SERVER_SERVICE_NAME = 'consul'

/** The gateway kinds that have linked services. */
const KINDS = ['ingress-gateway', 'terminating-gateway'] as const
type GatewayKind = (typeof KINDS)[number]

/** Returns whether a "*" wildcard matches a service. On an ingress gateway this depends on the listener's protocol. */
type WildcardFilter = (service: string) => boolean

/** Returns a gateway's linked services, sorted by name, each with the port of its listener. */
export function listGatewayLinks(tx: ReadTx, gateway: string): readonly GatewayService[] {
  const ingress = configEntrySourceForReads(tx).get('ingress-gateway', gateway)
  const terminating = tx.federationEntries.get('terminating-gateway', gateway)
  const links = [
    ...(ingress ? ingressLinks(tx, ingress) : []),
    ...(terminating ? terminatingLinks(tx, terminating) : []),
  ]
  return links.sort((one, other) => compare(one.Service.Name, other.Service.Name) || one.Port - other.Port)
}

export function listAllGatewayLinks(tx: ReadTx): readonly GatewayService[] {
  const names = KINDS.flatMap((kind) =>
    configEntrySourceForReads(tx)
      .all(kind)
      .map(({ Name }) => Name),
  )
  return [...new Set(names)].flatMap((name) => listGatewayLinks(tx, name))
}

/** Returns whether the token may read both the gateway and its linked service. */
export function canReadGatewayLink(
  { allows }: TokenAgnosticPermissions,
  { Gateway, Service }: GatewayService,
): boolean {
  return allows.serviceRead(Gateway.Name) && allows.serviceRead(Service.Name)
}

const compare = (one: string, other: string) => (one < other ? -1 : one > other ? 1 : 0)

/**
 * Returns the names of the gateways of one kind that are linked to a service.
 *
 * This runs for every query about a mesh service, so it avoids expanding each gateway's full service list.
 */
export function linkedGatewayNames(tx: ReadTx, kind: GatewayKind, service: string): ReadonlySet<string> {
  const wanted = foldCase(service)
  const found = configEntrySourceForReads(tx)
    .all(kind)
    .filter((entry) => {
      const { names, wildcardProtocols } = listedServicesOf(entry)
      if (names.has(wanted)) return true
      if (wildcardProtocols.size === 0 || !isTypicalService(tx, wanted)) return false
      return (
        kind === 'terminating-gateway' || wildcardProtocols.has(serviceProtocol(configEntrySourceForReads(tx), wanted))
      )
    })
  return new Set(found.map(({ Name }) => Name))
}

const listedServices = new ObjectIdentityMemo<{ names: ReadonlySet<string>; wildcardProtocols: ReadonlySet<string> }>()

/** Indexes a gateway's entry, which is consulted once for each of its own services. */
const listedServicesOf = (entry: IngressGateway | TerminatingGateway) =>
  listedServices.get([entry], () => {
    const listeners = entry.Kind === 'ingress-gateway' ? (entry.Listeners ?? []) : [{ ...entry, Protocol: '' }]
    const listed = listeners.flatMap(({ Services, Protocol }) =>
      (Services ?? []).map(({ Name }) => ({ Name, Protocol })),
    )
    return {
      names: new Set(listed.map(({ Name }) => foldCase(Name))),
      wildcardProtocols: new Set(listed.flatMap(({ Name, Protocol }) => (Name === WILDCARD ? [Protocol] : []))),
    }
  })

/** Returns whether the "*" wildcard can match a service. The service must have an instance that is not a proxy. */
const isTypicalService = (tx: ReadTx, service: string): boolean =>
  service !== SERVER_SERVICE_NAME && tx.services.named(service).some(({ service: { Kind } }) => Kind === '')

/** Returns the filter that limits the "*" wildcard to services whose protocol matches the listener's `protocol`. */
const protocolFilter =
  (tx: ReadTx, protocol: string): WildcardFilter =>
  (service) =>
    serviceProtocol(configEntrySourceForReads(tx), service) === protocol

/**
 * Returns the instances that accept mesh traffic for a service: sidecars, connect-native instances and linked
 * terminating gateways.
 */
export function listMeshCapableInstances(tx: ReadTx, service: string): readonly CheckServiceNode[] {
  const own = tx.instances(service, { connect: true })
  const gateways = linkedGatewayInstances(tx, 'terminating-gateway', service)
  return gateways.length === 0 ? own : [...own, ...gateways]
}

/** Returns the instances, with their checks, of the gateways of one kind that are linked to a service. */
export function linkedGatewayInstances(tx: ReadTx, kind: GatewayKind, service: string): readonly CheckServiceNode[] {
  const instances = [...linkedGatewayNames(tx, kind, service)].flatMap((name) => tx.instances(name))
  return instances.filter(({ Service }) => Service?.Kind === kind)
}

function ingressLinks(tx: ReadTx, { Name, Listeners, CreateIndex, ModifyIndex }: IngressGateway): GatewayService[] {
  return (Listeners ?? []).flatMap(({ Port, Protocol, Services }) =>
    expandServices(tx, Services ?? [], protocolFilter(tx, Protocol)).map(({ name, said: listedAs, FromWildcard }) =>
      GatewayService.of({
        ...{ Gateway: { Name }, Service: { Name: name }, GatewayKind: 'ingress-gateway', FromWildcard },
        ...{ Port, Protocol, Hosts: listedAs.Hosts, CreateIndex, ModifyIndex },
      }),
    ),
  )
}

function terminatingLinks(
  tx: ReadTx,
  { Name, Services, CreateIndex, ModifyIndex }: TerminatingGateway,
): GatewayService[] {
  const kindOf = (name: string) => {
    if (configEntrySourceForReads(tx).get('service-defaults', name)?.Destination) return 'destination'
    return tx.services.named(name).length > 0 ? 'service' : ''
  }
  return expandServices(tx, Services ?? [], () => true).map(({ name, said: listedAs, FromWildcard }) =>
    GatewayService.of({
      ...{ Gateway: { Name }, Service: { Name: name }, GatewayKind: 'terminating-gateway', FromWildcard },
      ...{ CAFile: listedAs.CAFile, CertFile: listedAs.CertFile, KeyFile: listedAs.KeyFile, SNI: listedAs.SNI },
      ...{ ServiceKind: kindOf(name), AutoHostRewrite: !listedAs.DisableAutoHostRewrite, CreateIndex, ModifyIndex },
    }),
  )
}

interface LinkedService<T> {
  readonly name: string
  /** The item in the config entry's service list that matched this service, by name or as "*". */
  readonly said: T
  readonly FromWildcard: boolean
}

/**
 * Expands an entry's service list, without duplicates that differ only in case. "*" expands to all non-proxy services
 * in the catalog that pass the filter and are not listed by name.
 */
function expandServices<T extends { readonly Name: string }>(
  tx: ReadTx,
  listed: readonly T[],
  fits: WildcardFilter,
): readonly LinkedService<T>[] {
  const named = Map.groupBy(listed, ({ Name }) => foldCase(Name))
  const others = () => typicalServiceNames(tx).filter((name) => !named.has(foldCase(name)) && fits(name))
  return [...named.values()]
    .flatMap((same) => same.slice(0, 1))
    .flatMap((listedAs): readonly LinkedService<T>[] =>
      listedAs.Name === WILDCARD
        ? others().map((name) => ({ name, said: listedAs, FromWildcard: true }))
        : [{ name: listedAs.Name, said: listedAs, FromWildcard: false }],
    )
}

/**
 * Returns the names of all non-proxy services. If the instances of a service write its name in different letter case,
 * the oldest instance's spelling is used. The spelling matters because it appears in the service's certificate.
 */
function typicalServiceNames(tx: ReadTx): readonly string[] {
  const oldest = new Map<string, NodeService>()
  for (const { service } of tx.services.ofKind('')) {
    const name = foldCase(service.Service)
    if (service.CreateIndex < (oldest.get(name)?.CreateIndex ?? Number.POSITIVE_INFINITY)) oldest.set(name, service)
  }
  oldest.delete(SERVER_SERVICE_NAME)
  oldest.delete(WILDCARD)
  return [...oldest.values()].map(({ Service }) => Service)
}
