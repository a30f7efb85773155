/**
 * Which services are behind an ingress or terminating gateway: what its config entry says, whether it is registered or not.
 */
import { foldCase } from '#base'
import {
  type CheckServiceNode,
  GatewayService,
  type IngressGateway,
  type NodeService,
  type TerminatingGateway,
} from '#codec'
import { serviceProtocol } from '#mesh'
import type { ReadTx } from '#state'
import { entrySource } from '../config/entry-source.ts'
import type { SharedRights } from '../rights.ts'

const ANY = '*'
/** The servers themselves, which "*" does not mean. */
const SERVERS = 'consul'

/** The kinds of gateways that have services behind them. */
const KINDS = ['ingress-gateway', 'terminating-gateway'] as const
type GatewayKind = (typeof KINDS)[number]

/** The services that a config entry names, of either kind of gateway. */
type Listed = readonly { readonly Name: string }[] | null
/** Says of a service whether "*" means it at this place. */
type Fits = (service: string) => boolean

/** The links of a gateway to its services, by name, each with the port of its listener. */
export function linksOf(tx: ReadTx, gateway: string): readonly GatewayService[] {
  const ingress = tx.configEntries.get('ingress-gateway', gateway)
  const terminating = tx.configEntries.get('terminating-gateway', gateway)
  const links = [...(ingress ? ingressLinks(tx, ingress) : []), ...(terminating ? exitLinks(tx, terminating) : [])]
  return links.sort((one, other) => compare(one.Service.Name, other.Service.Name) || one.Port - other.Port)
}

export function allLinks(tx: ReadTx): readonly GatewayService[] {
  const names = KINDS.flatMap((kind) => tx.configEntries.ofKind(kind).map(({ Name }) => Name))
  return [...new Set(names)].flatMap((name) => linksOf(tx, name))
}

/** Returns whether the caller may know that a service is behind a gateway. */
export function seesLink({ allows }: SharedRights, { Gateway, Service }: GatewayService): boolean {
  return allows.serviceRead(Gateway.Name) && allows.serviceRead(Service.Name)
}

const compare = (one: string, other: string) => (one < other ? -1 : one > other ? 1 : 0)

/**
 * The names of the gateways of one kind that a service is behind.
 *
 * This is asked with each question about a service of the mesh, so it makes no list of all that a gateway leads to.
 */
export function gatewaysBefore(tx: ReadTx, kind: GatewayKind, service: string): ReadonlySet<string> {
  const wanted = foldCase(service)
  const leadsThere = (listed: Listed, fits: Fits = () => true) =>
    listed?.some(({ Name }) => foldCase(Name) === wanted || (Name === ANY && isOrdinary(tx, wanted) && fits(wanted)))
  const found =
    kind === 'terminating-gateway'
      ? tx.configEntries.ofKind(kind).filter(({ Services }) => leadsThere(Services))
      : tx.configEntries
          .ofKind(kind)
          .filter(({ Listeners }) =>
            Listeners?.some(({ Services, Protocol }) => leadsThere(Services, speaks(tx, Protocol))),
          )
  return new Set(found.map(({ Name }) => Name))
}

/** Whether "*" means a service: it has instances that are no proxies. */
const isOrdinary = (tx: ReadTx, service: string): boolean =>
  service !== SERVERS && tx.services.named(service).some(({ service: { Kind } }) => Kind === '')

/** Returns which services "*" means at a listener of this protocol. */
const speaks =
  (tx: ReadTx, protocol: string): Fits =>
  (service) =>
    serviceProtocol(entrySource(tx), service) === protocol

/**
 * What takes the calls of the mesh to a service: sidecars and connect-native instances, and the terminating gateways that it
 * is behind.
 */
export function instancesInMesh(tx: ReadTx, service: string): readonly CheckServiceNode[] {
  const own = tx.instances(service, { connect: true })
  const gateways = instancesBefore(tx, 'terminating-gateway', service)
  return gateways.length === 0 ? own : [...own, ...gateways]
}

/** The instances of the gateways of one kind that a service is behind, with their checks. */
export function instancesBefore(tx: ReadTx, kind: GatewayKind, service: string): readonly CheckServiceNode[] {
  const instances = [...gatewaysBefore(tx, kind, service)].flatMap((name) => tx.instances(name))
  return instances.filter(({ Service }) => Service?.Kind === kind)
}

function ingressLinks(tx: ReadTx, { Name, Listeners, CreateIndex, ModifyIndex }: IngressGateway): GatewayService[] {
  return (Listeners ?? []).flatMap(({ Port, Protocol, Services }) =>
    meant(tx, Services ?? [], speaks(tx, Protocol)).map(({ name, said, FromWildcard }) =>
      GatewayService.of({
        ...{ Gateway: { Name }, Service: { Name: name }, GatewayKind: 'ingress-gateway', FromWildcard },
        ...{ Port, Protocol, Hosts: said.Hosts, CreateIndex, ModifyIndex },
      }),
    ),
  )
}

function exitLinks(tx: ReadTx, { Name, Services, CreateIndex, ModifyIndex }: TerminatingGateway): GatewayService[] {
  const kindOf = (name: string) => {
    if (tx.configEntries.get('service-defaults', name)?.Destination) return 'destination'
    return tx.services.named(name).length > 0 ? 'service' : ''
  }
  return meant(tx, Services ?? [], () => true).map(({ name, said, FromWildcard }) =>
    GatewayService.of({
      ...{ Gateway: { Name }, Service: { Name: name }, GatewayKind: 'terminating-gateway', FromWildcard },
      ...{ CAFile: said.CAFile, CertFile: said.CertFile, KeyFile: said.KeyFile, SNI: said.SNI },
      ...{ ServiceKind: kindOf(name), AutoHostRewrite: !said.DisableAutoHostRewrite, CreateIndex, ModifyIndex },
    }),
  )
}

interface Meant<T> {
  readonly name: string
  /** What the entry says of it, or of "*". */
  readonly said: T
  readonly FromWildcard: boolean
}

/**
 * The services that an entry lists, each in one spelling. "*" stands for all ordinary ones of the catalog that fit and are not
 * listed by name.
 */
function meant<T extends { readonly Name: string }>(tx: ReadTx, listed: readonly T[], fits: Fits): readonly Meant<T>[] {
  const named = Map.groupBy(listed, ({ Name }) => foldCase(Name))
  const others = () => ordinaryNames(tx).filter((name) => !named.has(foldCase(name)) && fits(name))
  return [...named.values()]
    .flatMap((same) => same.slice(0, 1))
    .flatMap((said): readonly Meant<T>[] =>
      said.Name === ANY
        ? others().map((name) => ({ name, said, FromWildcard: true }))
        : [{ name: said.Name, said, FromWildcard: false }],
    )
}

/** The names of the services that are no proxies. The spelling is in a service's certificate, so the oldest instance decides it. */
function ordinaryNames(tx: ReadTx): readonly string[] {
  const oldest = new Map<string, NodeService>()
  for (const { service } of tx.services.ofKind('')) {
    const name = foldCase(service.Service)
    if (service.CreateIndex < (oldest.get(name)?.CreateIndex ?? Number.POSITIVE_INFINITY)) oldest.set(name, service)
  }
  oldest.delete(SERVERS)
  oldest.delete(ANY)
  return [...oldest.values()].map(({ Service }) => Service)
}
