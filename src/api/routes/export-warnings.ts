/**
 * Warns of exports that will not work as their author may expect.
 */
import { foldCase, intentionPatternCovers } from '#base'
import { type ConfigEntry, configEntryName, DCSpecificRequest, LocalEntryQuery } from '#codec'
import { configEntry, listPeerings } from '#endpoints'
import { exportPatternOf } from '#mesh'
import type { ApiRequest } from '../http/request.ts'
import type { RouteContext } from './read-route.ts'

const ROUTING_KINDS = ['service-router', 'service-splitter', 'service-resolver']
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
  const routed = exported.filter(({ Kind }) => Kind === 'service-router' || Kind === 'service-splitter')
  const here = request.datacenter || endpoints.datacenter
  const redirected = exported.filter((each) => {
    const redirect = each.Kind === 'service-resolver' && each.Redirect
    return redirect && (redirect.Peer !== '' || !['', here].includes(redirect.Datacenter))
  })
  const warning = (entries: readonly ConfigEntry[], text: string, reason: string) =>
    entries.length === 0 ? [] : [`${text} ${listed(entries.map(configEntryName))}, because ${reason}`]
  return [
    ...warning(routed, 'Calls from peers skip the routers and splitters of', 'mesh gateways do not decrypt them'),
    ...warning(redirected, 'Peers cannot call', 'a resolver redirects the calls to another datacenter or peer'),
  ]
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
