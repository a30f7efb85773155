/**
 * Gathers the facts about a call that leaves the mesh: finds the Destination of an address, and a Destination's gateways.
 */
import { isIP } from 'node:net'
import { isPrivateIp, parseHostPort } from '#base'
import {
  type CheckServiceNode,
  DCSpecificRequest,
  type IntentionCheckResponse,
  type NodeService,
  ProxiesRequest,
  type ServiceDefaults,
} from '#codec'
import { catalog } from '#endpoints'
import {
  addressRangeOf,
  ConfigEntrySet,
  clusterOfInstance,
  coversAddress,
  defaultProxyMode,
  destinationFormOf,
  destinationNamespaceOf,
  EGRESS_LABEL,
  isReservedForVirtualIps,
  isResolvedDestination,
  linksToDestination,
  sidecarPodNamespace,
} from '#mesh'
import { pickSidecar } from '../caller-cluster.ts'
import type { TroubleshootClient } from '../client.ts'
import { type CallDiagnosisQuery, type FetchResult, fetchedValueOr } from '../facts.ts'
import { findUpstream } from '../upstream.ts'
import type { DestinationFacts, OutsideAddress } from './egress-facts.ts'

/** The number of matching Destinations, and of gateways, that are queried one by one. */
const MAX_QUERIED = 8
const MESH_NAME = /\.(?:svc|consul)(?:\.|$)|\.clusterset\.local$/

/** Queries in the caller's datacenter. */
export interface EgressQueries {
  meshEndpoints(service: string): Promise<FetchResult<readonly CheckServiceNode[]>>
  instances(service: string): Promise<FetchResult<readonly CheckServiceNode[]>>
  check(service: string): Promise<FetchResult<IntentionCheckResponse>>
}

/** Finds out whether a call goes to a Destination, to another address outside the mesh, or to neither. */
export async function fetchEgressFacts(
  client: TroubleshootClient,
  question: CallDiagnosisQuery,
  queries: EgressQueries,
): Promise<{ readonly external?: DestinationFacts; readonly outside?: OutsideAddress }> {
  const { source, destination, datacenter, target, port } = question
  if (target !== '' && target !== datacenter) return {}
  const entry = (await client.entry('service-defaults', destination, datacenter))?.Entry
  const named = entry?.Kind === 'service-defaults' && entry.Destination ? entry : undefined
  const address = entry || !/[.:]/.test(destination) ? undefined : parseHostPort(destination, port)
  if (!named && (!address || MESH_NAME.test(address.host))) return {}
  const [callers, instances] = await Promise.all([queries.meshEndpoints(source), queries.instances(destination)])
  const sidecar = pickSidecar(fetchedValueOr(callers, []), question)
  const isRegistered = fetchedValueOr(instances, []).length > 0
  const isExplicit = sidecar !== undefined && findUpstream(sidecar, question) !== undefined
  // An explicit upstream reaches a service's instances, even if the service has a Destination too.
  if (named && isRegistered && isExplicit) return {}
  const bypassOf = async ({ Name }: ServiceDefaults) =>
    fetchedValueOr(await queries.check(Name), undefined)?.Bypass ?? ''
  if (named) {
    const [facts, bypass] = await Promise.all([destinationFacts(client, question, named, port), bypassOf(named)])
    return { external: { ...facts, bypass } }
  }
  if (!address || !sidecar || isRegistered || isExplicit) return {}

  const [listed, blockedBy] = await Promise.all([
    client.entries('service-defaults', datacenter),
    fetchBlockingSetting(client, datacenter, sidecar),
  ])
  const usable = fetchedValueOr(listed, []).flatMap((each) => {
    if (each.Kind !== 'service-defaults' || !each.Destination || ![0, each.Destination.Port].includes(address.port))
      return []
    return ['', sidecarPodNamespace(sidecar)].includes(destinationNamespaceOf(each)) ? each : []
  })
  const matches = matchesOf(address.host, usable).slice(0, MAX_QUERIED)
  const bypasses = await Promise.all(matches.map(({ entry }) => bypassOf(entry)))
  const match = matches.find((_, at) => bypasses[at] === '') ?? (blockedBy ? matches[0] : undefined)
  if (match) return { external: await destinationFacts(client, question, match.entry, address.port, match.address) }
  // It may as well be the misspelled name of a service.
  if (!blockedBy && address.port === 0 && isIP(address.host) === 0) return {}
  const isComplete = 'value' in listed && !listed.isPartial
  return {
    outside: {
      blockedBy,
      doubt: isComplete ? doubtAbout(address.host, usable) : 'this token may not see all Destinations',
    },
  }
}

/** Returns the Destinations' addresses that cover a host, in the order of a sidecar's preference. */
const matchesOf = (host: string, entries: readonly ServiceDefaults[]) =>
  entries
    .flatMap((entry) => (entry.Destination?.Addresses ?? []).map((address) => ({ entry, address })))
    .filter(({ address }) => coversAddress(address, host))
    .sort(
      (a, b) =>
        addressRangeOf(b.address).length - addressRangeOf(a.address).length ||
        a.entry.CreateIndex - b.entry.CreateIndex,
    )

/** The diagnosis resolves no name. */
function doubtAbout(host: string, entries: readonly ServiceDefaults[]): string {
  if (isPrivateIp(host) || isReservedForVirtualIps(host)) return 'the address may belong to a service in the mesh'
  const mayMatch = ({ Destination, Protocol }: ServiceDefaults) =>
    Destination?.Addresses?.some((each) =>
      isIP(host) === 0
        ? ['ip', 'cidr'].includes(destinationFormOf(each))
        : isResolvedDestination(each, Destination.Port, Protocol),
    )
  const other = entries.find(mayMatch)
  return other ? `DNS may make it an address of the Destination ${other.Name}` : ''
}

/** Names the setting that makes readEgressMode() enforce. */
async function fetchBlockingSetting(
  client: TroubleshootClient,
  Datacenter: string,
  sidecar: NodeService,
): Promise<string | undefined> {
  const mesh = await client.entries('mesh', Datacenter)
  if (!('value' in mesh)) return undefined
  if (mesh.value.some((each) => each.Kind === 'mesh' && each.TransparentProxy.MeshDestinationsOnly))
    return 'the mesh-wide setting TransparentProxy.MeshDestinationsOnly'
  const namespace = sidecarPodNamespace(sidecar)
  if (namespace === '') return ''
  const policy = await client.read(
    catalog.listNamespacePolicies,
    DCSpecificRequest.of({ Datacenter }),
    ({ Policies }) =>
      Policies?.find(({ Namespace, Cluster }) => Namespace === namespace && Cluster === clusterOfInstance(sidecar)),
  )
  if (!('value' in policy)) return undefined
  return policy.value?.Egress === 'enforce' ? `the label ${EGRESS_LABEL}=enforce of namespace "${namespace}"` : ''
}

async function destinationFacts(
  client: TroubleshootClient,
  { source, datacenter: Datacenter }: CallDiagnosisQuery,
  entry: ServiceDefaults,
  dialedPort: number,
  matched?: string,
): Promise<DestinationFacts> {
  const { Destination } = entry
  const [applied, gateways, ...ofCaller] = await Promise.all([
    client.entry('service-defaults', entry.Name, Datacenter),
    client.entries('terminating-gateway', Datacenter),
    client.entry('service-defaults', source, Datacenter),
    client.entry('proxy-defaults', 'global', Datacenter),
  ])
  const gatewayEntries = fetchedValueOr(gateways, [])
  const proxies = await Promise.all(
    linksToDestination(entry.Name, gatewayEntries)
      .slice(0, MAX_QUERIED)
      .map(({ gateway }) => client.proxies(ProxiesRequest.of({ Datacenter, Service: gateway, OmitUpstreams: true }))),
  )
  return {
    entry: Destination && matched ? { ...entry, Destination: { ...Destination, Addresses: [matched] } } : entry,
    hasSeveralAddresses: (Destination?.Addresses?.length ?? 0) > 1,
    problems: applied?.Problems ?? [],
    dialedPort,
    bypass: '',
    callerMode: defaultProxyMode(new ConfigEntrySet(ofCaller.flatMap((each) => each?.Entry ?? [])), source),
    gatewayEntries,
    isPartial: !('value' in gateways) || gateways.isPartial,
    gatewayProxies: proxies.flatMap((each) => fetchedValueOr(each, undefined)?.Proxies ?? []),
  }
}
