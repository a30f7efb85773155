/**
 * Finds where a caller that a command has denied or blocked can still call. Proxies acknowledge a write, which says
 * nothing about the intentions that outrank it.
 */
import {
  foldCase,
  intentionPatternCovers,
  isWildcardName,
  qualifiedName,
  splitPeerSource,
  splitQualifiedName,
} from '#base'
import {
  type AcknowledgementsRequest,
  type DeniedCaller,
  type Intention,
  IntentionBlock,
  type ServiceConfigResponse,
} from '#codec'
import {
  additionalProxyIds,
  blocksOfDestinations,
  evaluateIntentions,
  exposedPaths,
  type IntentionDecision,
  isPermissiveMtls,
  isTransparentProxy,
  POD_UID_META_KEY,
  podFactsOf,
  resolveServiceConfig,
  sidecarPodNamespace,
} from '#mesh'
import type { ReadTx, ServiceInstance } from '#state'
import { readSidecarPolicy } from '../config/audit-mode.ts'
import { findDestinationBypass } from '../config/destination-access.ts'
import { identityOfSidecar, readEnforcedIntentions } from '../config/enforced-intentions.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { isKnownCaller } from '../config/intention-blocks.ts'
import { readPeerIntentions } from '../peering/peer-access.ts'
import { registrationsOfProcess } from './proxy-states.ts'

/** Only a token that may read the intentions of `service` may see the text. */
export interface OpenCall {
  readonly service: string
  readonly text: string
}

/** Returns the block that a request is about. */
export const requestedBlock = ({ Name, Denied, IsLocal }: AcknowledgementsRequest): IntentionBlock =>
  IntentionBlock.of({
    SourceName: Denied?.[0]?.Name ?? '',
    SourceDatacenter: Denied?.[0]?.Datacenter ?? '',
    DestinationName: Name,
    Local: IsLocal,
  })

const coveredServices = (tx: ReadTx, destination: string): readonly string[] => {
  if (!isWildcardName(destination)) return [destination]
  // A sidecar's service need not be registered itself.
  const served = tx.services.records().map(({ Kind, Service, Proxy: proxy, Connect }) => {
    return Kind === 'connect-proxy' ? proxy.DestinationServiceName : Connect.Native ? Service : ''
  })
  return [...new Set(served.map(foldCase))].filter((each) => each !== '' && intentionPatternCovers(destination, each))
}

const describeCaller = (name: string, datacenter: string) =>
  `"${name}"${datacenter === '' ? '' : ` in "${datacenter}"`}`

/** Returns the classes of callers within a denied one that some intentions may treat differently. */
function callersWithin({ Name, Datacenter }: DeniedCaller, intentions: readonly Intention[]): readonly DeniedCaller[] {
  const narrower = intentions.flatMap(({ SourceName, SourceDatacenter, Action }) => {
    const isNarrower = intentionPatternCovers(Name, SourceName)
    if (Action === 'deny' || !(isNarrower || intentionPatternCovers(SourceName, Name))) return []
    return { Name: isNarrower ? SourceName : Name, Datacenter: Datacenter || SourceDatacenter }
  })
  return [{ Name, Datacenter }, ...narrower]
}

const admitsRequests = ({ allowed, intention }: IntentionDecision, defaultAllow: boolean): boolean =>
  allowed &&
  (defaultAllow || !intention?.Permissions?.length || intention.Permissions.some((each) => each?.Action === 'allow'))

function describeAllow(intentions: readonly Intention[], denied: DeniedCaller, service: string, defaultAllow: boolean) {
  for (const { Name: source, Datacenter: datacenter } of callersWithin(denied, intentions)) {
    const decision = evaluateIntentions(intentions, { source, datacenter, defaultAllow, allowsRequests: true })
    if (!admitsRequests(decision, defaultAllow)) continue
    const { intention: by } = decision
    const cause = by
      ? `the intention from ${describeCaller(by.SourceName, by.SourceDatacenter)} to "${by.DestinationName}"`
      : 'the default policy'
    return `${describeCaller(source, datacenter)} may still call "${service}": ${cause} allows it`
  }
  return undefined
}

/** A destination without instances counts if it has intentions, which its next instance will enforce. */
function findAllows(tx: ReadTx, { Name, Denied }: AcknowledgementsRequest, defaultAllow: boolean): OpenCall[] {
  const entries = isWildcardName(Name) ? configEntrySourceForReads(tx).all('service-intentions') : []
  const named = entries.flatMap((each) => (intentionPatternCovers(Name, each.Name) ? foldCase(each.Name) : []))
  return [...new Set([...coveredServices(tx, Name), ...named])].sort().flatMap((service) => {
    const ports = readEnforcedIntentions(tx, service, defaultAllow).flat()
    const texts = (Denied ?? []).flatMap((denied) => {
      const { peer, name } = splitPeerSource(denied.Name)
      if (peer === '') return ports.flatMap((each) => describeAllow(each, denied, service, defaultAllow) ?? [])
      const text = describeAllow(readPeerIntentions(tx, peer, service), { ...denied, Name: name }, service, false)
      return text ? `peer "${peer}": ${text}` : []
    })
    return [...new Set(texts)].map((text) => ({ service, text }))
  })
}

type DefaultsOf = (service: string) => ServiceConfigResponse

/** A local entry can depend on all pods of its service, so reading it for each replica would take quadratic time. */
function defaultsOncePerService(tx: ReadTx): DefaultsOf {
  const known = new Map<string, ServiceConfigResponse>()
  return (service) => {
    const defaults =
      known.get(service) ??
      resolveServiceConfig(configEntrySourceForReads(tx), { service, mode: '', meshGatewayMode: '', upstreams: [] })
    known.set(service, defaults)
    return defaults
  }
}

/** The registration that Envoy runs as sets the mode for all that share its listener. */
function mayBeTransparent(tx: ReadTx, instance: ServiceInstance, defaultsOf: DefaultsOf): boolean {
  const { node, service: own } = instance
  const sharing = own.Meta?.[POD_UID_META_KEY]
    ? registrationsOfProcess(tx, instance).map(({ service }) => service)
    : [own, ...tx.services.ofNode(node.Node).filter((each) => additionalProxyIds(each)?.includes(own.ID))]
  return sharing.some((proxy) =>
    isTransparentProxy({ proxy, defaults: defaultsOf(proxy.Proxy.DestinationServiceName) }),
  )
}

/** Describes how an instance accepts calls without a certificate, by which a block would recognize the caller. */
function unauthenticatedAccess(tx: ReadTx, instance: ServiceInstance, defaultsOf: DefaultsOf): readonly string[] {
  const { node, service: proxy } = instance
  if (proxy.Connect.Native) return ['authorizes its callers itself, and keeps its open connections']
  if (proxy.Kind !== 'connect-proxy') return []
  const service = proxy.Proxy.DestinationServiceName
  const defaults = defaultsOf(service)
  const isPermissive = isPermissiveMtls({ proxy, defaults }) && mayBeTransparent(tx, instance, defaultsOf)
  const policy = readSidecarPolicy(tx, proxy)
  const excepted = (policy?.Exceptions ?? []).filter(({ Service }) => foldCase(Service) === foldCase(service))
  // The paths in a pod's registration are those of the kubelet's probes and of metrics.
  const kubelet = proxy.Meta?.[POD_UID_META_KEY] ? (proxy.Proxy.Expose.Paths ?? []) : []
  const paths = exposedPaths({ node, proxy, defaults }).filter(
    ({ ListenerPort }) => !kubelet.some((each) => each.ListenerPort === ListenerPort),
  )
  return [
    ...(policy?.Audit ? ['on all ports: its namespace is in audit mode'] : []),
    ...(isPermissive ? ['on its ports: it is in permissive mode'] : []),
    ...excepted.map(({ Port }) => `on port ${Port}: it has a PortException`),
    ...podFactsOf(proxy).excludedPorts.map((port) => `on port ${port}: it is excluded from the sidecar`),
    ...paths.map(({ Path, ListenerPort }) => `on port ${ListenerPort}: it exposes ${JSON.stringify(Path)}`),
  ].map((where) => `accepts plaintext ${where}`)
}

function findUnauthenticatedAccess(tx: ReadTx, destination: string): OpenCall[] {
  const defaultsOf = defaultsOncePerService(tx)
  return coveredServices(tx, destination).flatMap((service) => {
    // A block covers all ports of a pod. A wildcard finds the pod's other services by their own names.
    const ways = tx.services
      .connectFor(service)
      .flatMap((each) => (isWildcardName(destination) ? each : registrationsOfProcess(tx, each)))
      .flatMap((each) => unauthenticatedAccess(tx, each, defaultsOf))
    return [...new Set(ways)].map((way) => ({ service, text: `"${service}" ${way}` }))
  })
}

/** Returns the services of the mesh whose name differs from this one only in the namespace. */
export function namesakesOf(tx: ReadTx, name: string): readonly string[] {
  const shortName = (each: string) => foldCase(splitQualifiedName(each).name)
  return [...tx.services.names().keys()]
    .filter((each) => shortName(each) === shortName(name) && foldCase(each) !== foldCase(name))
    .filter((each) => tx.services.connectFor(each).length > 0)
}

/** A block matches the name in a certificate, which need not be the name of the pod's Service. */
function findOtherIdentities(
  tx: ReadTx,
  { SourceName, SourceDatacenter, DestinationName }: IntentionBlock,
): OpenCall[] {
  if (!['', tx.datacenter].includes(SourceDatacenter)) return []
  const blocks = blocksOfDestinations(tx.intentionBlocks.all(), [DestinationName])
  const isBlocked = (name: string) =>
    blocks.some(
      (each) => intentionPatternCovers(each.SourceName, name) && ['', tx.datacenter].includes(each.SourceDatacenter),
    )
  if (!isKnownCaller(tx, SourceName))
    return namesakesOf(tx, SourceName)
      .filter((service) => !isBlocked(service))
      .map((service) => ({ service, text: `no service is named "${SourceName}", and "${service}" is not blocked` }))
  const calls = tx.services.ofKind('connect-proxy').flatMap((sidecar) => {
    const service = sidecar.service.Proxy.DestinationServiceName
    // With flat names, and during the migration from them, a pod's registration may lack its namespace.
    const qualified = qualifiedName(service.includes('_') ? '' : sidecarPodNamespace(sidecar.service), service)
    const meant = [service, qualified].find((each) => intentionPatternCovers(SourceName, each))
    if (meant === undefined || podFactsOf(sidecar.service).isStandby) return []
    const identity = identityOfSidecar(tx, sidecar)
    if (isBlocked(identity)) return []
    return { service, text: `pods of "${foldCase(meant)}" call as "${identity}", which is not blocked` }
  })
  return [...new Map(calls.map((each) => [each.text, each])).values()]
}

const findBypasses = (tx: ReadTx, { Name, Denied }: AcknowledgementsRequest, defaultAllow: boolean): OpenCall[] =>
  (Denied ?? [])
    .filter(({ Datacenter }) => ['', tx.datacenter].includes(Datacenter))
    .flatMap(({ Name: source }) => {
      const text = findDestinationBypass(tx, { source, destination: Name, datacenter: tx.datacenter, defaultAllow })
      return text ? { service: Name, text } : []
    })

/** Returns the ways in which the denied callers of a request can still reach its destination in this datacenter. */
export function findOpenCalls(tx: ReadTx, args: AcknowledgementsRequest, defaultAllow: boolean): readonly OpenCall[] {
  if (!args.Denied?.length) return []
  const bypasses = findBypasses(tx, args, defaultAllow)
  if (!args.IsBlock) return [...findAllows(tx, args, defaultAllow), ...bypasses]
  // A peer arrives only through mesh gateways, which dial nothing but a sidecar's mTLS port.
  if (splitPeerSource(requestedBlock(args).SourceName).peer !== '') return []
  return [...findOtherIdentities(tx, requestedBlock(args)), ...findUnauthenticatedAccess(tx, args.Name), ...bypasses]
}
