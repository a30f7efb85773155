/**
 * Describes the settings that would send a peering's connections through this datacenter's mesh gateways, but have no
 * effect because the peering has no relay. Pure.
 */
import { type ConfigEntry, configEntryName, type NodeService, type Peering } from '#codec'
import { PEER_RELAY_KEY, relaysToPeer } from './peering.ts'

type PeeringFacts = Pick<Peering, 'Name' | 'Meta' | 'PeerID'>

const MAX_NAMES = 3

/** The kinds of entries that can have such a setting. */
export const GATEWAY_MODE_KINDS = ['proxy-defaults', 'service-defaults', 'mesh'] as const

/** How to give a peering a relay. */
export const PEER_RELAY_HINT = `if you trust the peer with your network, generate or redeem a new token with the metadata ${PEER_RELAY_KEY}=true`

const isLocal = (settings: { readonly MeshGateway: { readonly Mode: string } } | null | undefined) =>
  settings?.MeshGateway.Mode === 'local'

function setsLocalMode(entry: ConfigEntry, peer: string): boolean {
  if (entry.Kind !== 'service-defaults') return entry.Kind === 'proxy-defaults' && isLocal(entry)
  const overrides = entry.UpstreamConfig?.Overrides?.filter((override) => override?.Peer === peer) ?? []
  return [entry, entry.UpstreamConfig?.Defaults, ...overrides].some(isLocal)
}

const callsInLocalMode = ({ Proxy: proxy }: NodeService, peer: string) =>
  proxy.Upstreams?.some((upstream) => upstream.DestinationPeer === peer && [upstream, proxy].some(isLocal))

/** Returns a warning for the calls to the peer, and one for a dialer's stream. */
export function findIgnoredGatewayModes(
  peering: PeeringFacts,
  entries: readonly ConfigEntry[],
  sidecars: readonly NodeService[] = [],
): readonly string[] {
  if (relaysToPeer(peering)) return []
  const { Name, PeerID } = peering
  const warning = (setting: string, dialers: string) =>
    `${setting} does not apply to peer "${Name}", so ${dialers} dial it directly. To change that, ${PEER_RELAY_HINT}`
  const sources = new Set([
    ...entries.filter((entry) => setsLocalMode(entry, Name)).map((entry) => `${entry.Kind}/${configEntryName(entry)}`),
    ...sidecars.filter((sidecar) => callsInLocalMode(sidecar, Name)).map(({ Service }) => Service),
  ])
  const listed = [...sources].slice(0, MAX_NAMES).join(', ') + (sources.size > MAX_NAMES ? ', …' : '')
  const asksForStream = entries.some((entry) => entry.Kind === 'mesh' && entry.Peering?.PeerThroughMeshGateways)
  return [
    ...(sources.size > 0 ? [warning(`The mesh gateway mode "local" of ${listed}`, 'proxies')] : []),
    ...(asksForStream && PeerID !== '' ? [warning('PeerThroughMeshGateways', 'the servers')] : []),
  ]
}
