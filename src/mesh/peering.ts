/**
 * The names of cluster peering, which are Consul's, and the state of a peering.
 */
import type { Peering, PeeringStream } from '#codec'

/** Each side of a stream sends a heartbeat at this interval. */
export const PEERING_HEARTBEAT_MS = 15_000
/** A stream has failed once nothing has arrived for this long. */
export const PEERING_SILENCE_MS = 3 * PEERING_HEARTBEAT_MS

/** Starts a proxy's unsupported setting if a service is exported, but the proxy admits no peer. */
export const CALLS_FROM_PEERS = 'calls from peers'

/** Whether a name is a DNS label in lower case, as SNIs and DNS names require. */
export const isPeerName = (name: string): boolean => /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(name)

/** The SNI with which a dialer reaches the acceptor's servers. */
export const peeringServerSni = (trustDomain: string, datacenter: string): string =>
  `server.${datacenter}.peering.${trustDomain}`

/** The end of every SNI with which a peer calls this mesh. `peer` is the exporter's name for the caller's side. */
export const exportSniSuffix = (trustDomain: string, peer: string): string => `.${peer}.external.${trustDomain}`

/** The SNI with which a peer calls an exported service. */
export const exportedServiceSni = (trustDomain: string, peer: string, service: string): string =>
  `${service}.default.default${exportSniSuffix(trustDomain, peer)}`

/** Whether the peer has named its roots, and has not ended the peering. Only then can services call each other. */
export const isPeeringTrusted = ({ IsTerminated, PeerTrustDomain, PeerCAPems }: Peering): boolean =>
  !IsTerminated && PeerTrustDomain !== '' && (PeerCAPems?.length ?? 0) > 0

/** The key in a peering's `Meta`, and the annotation of its resource, that lets mesh gateways relay to the peer. */
export const PEER_RELAY_KEY = 'hanse/relay'

/** The peer chooses where a relay leads, and can use it itself, so only the operator can decide to have one. */
export const relaysToPeer = ({ Meta }: Pick<Peering, 'Meta'>): boolean => Meta?.[PEER_RELAY_KEY] === 'true'

/** Consul's states of a peering. */
export type PeeringState = 'PENDING' | 'ESTABLISHING' | 'ACTIVE' | 'FAILING' | 'TERMINATED'

/** Derives the state from what has arrived, so that a stalled stream is never reported as active. */
export function peeringStateOf(peering: Peering, stream: PeeringStream | undefined, nowMs: number): PeeringState {
  if (peering.IsTerminated) return 'TERMINATED'
  if (!stream) return peering.PeerID === '' ? 'PENDING' : 'ESTABLISHING'
  return stream.IsOpen && nowMs - Date.parse(stream.LastReceive) < PEERING_SILENCE_MS ? 'ACTIVE' : 'FAILING'
}
