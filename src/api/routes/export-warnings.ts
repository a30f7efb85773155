/**
 * Warns of exports and gateway modes that will not work as their author may expect.
 */
import { foldCase, intentionPatternCovers } from '#base'
import { type ConfigEntry, configEntryName, DCSpecificRequest, LocalEntryQuery } from '#codec'
import { configEntry, listPeerings, listUncallableExports } from '#endpoints'
import { exportPatternOf, findIgnoredGatewayModes, GATEWAY_MODE_KINDS } from '#mesh'
import type { ApiRequest } from '../http/request.ts'
import type { RouteContext } from './read-route.ts'

const ROUTING_KINDS = ['service-router', 'service-splitter']
const MAX_NAMES = 10

const listed = (names: readonly string[]) => {
  const distinct = [...new Set(names)].map((name) => JSON.stringify(name))
  return distinct.slice(0, MAX_NAMES).join(', ') + (distinct.length > MAX_NAMES ? ', …' : '')
}

/** Finds the exported services whose routing a peer's call cannot follow, after a write of the routing or of the exports. */
export async function readExportedRoutingWarnings(
  { endpoints }: RouteContext,
  request: ApiRequest,
  entry: ConfigEntry,
): Promise<readonly string[]> {
  if (entry.Kind !== 'exported-services' && !ROUTING_KINDS.includes(entry.Kind)) return []
  const read = async (Kind: string) => {
    const query = LocalEntryQuery.of({ Kind, Datacenter: request.datacenter, AllowStale: true })
    const { Entries } = await endpoints.call(configEntry.listEffectiveEntries, query, request)
    return Entries?.map(({ Entry }) => Entry) ?? []
  }
  const others = entry.Kind === 'exported-services' ? ROUTING_KINDS : ['exported-services']
  const all = [entry, ...(await Promise.all(others.map(read))).flat()]
  const patterns = all
    .flatMap((each) => (each.Kind === 'exported-services' ? (each.Services ?? []) : []))
    .map(exportPatternOf)
  const exported = all.filter((each) =>
    patterns.some((pattern) => intentionPatternCovers(foldCase(pattern), foldCase(configEntryName(each)))),
  )
  const routed = exported.filter(({ Kind }) => ROUTING_KINDS.includes(Kind))
  if (routed.length === 0) return []
  const names = listed(routed.map(configEntryName))
  return [`Calls from peers skip the routers and splitters of ${names}, because mesh gateways do not decrypt them`]
}

/** Finds the exports that no peer can call, after a write of the exports, a resolver or a terminating gateway. */
export async function readUncallableExportWarnings(
  { endpoints }: RouteContext,
  request: ApiRequest,
  entry: ConfigEntry,
): Promise<readonly string[]> {
  const patterns = servicesAffectedBy(entry)
  if (patterns.length === 0) return []
  const query = DCSpecificRequest.of({ Datacenter: request.datacenter })
  const { Exports } = await endpoints.call(listUncallableExports, query, request)
  const affected = (Exports ?? []).filter(({ Name }) =>
    patterns.some((pattern) => intentionPatternCovers(foldCase(pattern), foldCase(Name))),
  )
  return [...Map.groupBy(affected, ({ Reason }) => Reason)].map(
    ([reason, all]) => `Peers cannot call ${listed(all.map(({ Name }) => Name))}, because ${reason}`,
  )
}

function servicesAffectedBy(entry: ConfigEntry): readonly string[] {
  if (entry.Kind === 'exported-services') return ['*']
  if (entry.Kind === 'terminating-gateway') return (entry.Services ?? []).map(({ Name }) => Name)
  return entry.Kind === 'service-resolver' && entry.Redirect ? [entry.Name] : []
}

/** Finds the peerings to which an entry's gateway mode does not apply. Without `peering:read`, it finds none. */
export async function readIgnoredModeWarnings(
  { endpoints }: RouteContext,
  request: ApiRequest,
  entry: ConfigEntry,
): Promise<readonly string[]> {
  if (!GATEWAY_MODE_KINDS.some((kind) => kind === entry.Kind)) return []
  const query = DCSpecificRequest.of({ Datacenter: request.datacenter, AllowStale: true })
  const { Peerings } = await endpoints.call(listPeerings, query, request)
  return (Peerings ?? [])
    .flatMap((peering) => (peering.State === 'TERMINATED' ? [] : findIgnoredGatewayModes(peering, [entry])))
    .slice(0, MAX_NAMES)
}

/** Finds the consumers without a peering, unless the token may not list peerings. */
export async function readUnknownPeerWarnings(
  { endpoints }: RouteContext,
  request: ApiRequest,
  entry: ConfigEntry,
): Promise<readonly string[]> {
  if (entry.Kind !== 'exported-services') return []
  const here = request.datacenter || endpoints.datacenter
  const { allows } = await endpoints.permissionsOf(request.token, request.remoteAddress)
  if (!allows.peeringRead()) return []
  const { Peerings } = await endpoints.call(
    listPeerings,
    DCSpecificRequest.of({ Datacenter: request.datacenter }),
    request,
  )
  const unknown = (entry.Services ?? [])
    .flatMap(({ Consumers }) => Consumers ?? [])
    .flatMap(({ Peer }) => (['', '*'].includes(Peer) || Peerings?.some(({ Name }) => Name === Peer) ? [] : Peer))
  const effect = 'A future peer of that name will see these exports'
  const { primaryDatacenter: primary } = endpoints
  const hint = here === primary ? '' : `. To change the exports of the primary, add -datacenter ${primary}`
  return unknown.length === 0 ? [] : [`This datacenter has no peering named ${listed(unknown)}. ${effect}${hint}`]
}
