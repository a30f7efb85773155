/**
 * Connects to a server of an acceptor: through this datacenter's mesh gateways if the `mesh` entry says so, and
 * otherwise, or if they all fail, directly.
 */
import { type Clock, errorMessageOf, parseHostPort, type Random, shuffled } from '#base'
import { asTrustAnchor, type Peering, summarizeCertificate } from '#codec'
import { acceptorAddressesOf } from '#endpoints'
import { dialTls, GrpcClientConnection, type TlsIdentity } from '#net'
import { peeringError } from './errors.ts'
import { parseServerName } from './token.ts'

const DIAL_TIMEOUT_MS = 5_000
/** gRPC servers close a connection that pings often. Heartbeats detect a silent peer. */
const PING_INTERVAL_MS = 60_000
const MAX_REASONS = 3

export interface DialContext {
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
}

async function connect(peering: Peering, address: string, identity: TlsIdentity, { clock, signal }: DialContext) {
  const { PeerServerName: servername } = peering
  const target = parseHostPort(address)
  if (!target) throw new Error('an address is not of the form host:port')
  // Consul's gRPC TLS port selects no protocol, and then speaks HTTP/2.
  const options = { ...target, identity, servername, verifyName: servername, alpn: 'h2', isAlpnOptional: true }
  const socket = await dialTls({ ...options, timeoutMs: DIAL_TIMEOUT_MS, clock, signal })
  // A service of the peer might get a certificate with the DNS name, but not with a server's identity.
  const { trustDomain, datacenter } = parseServerName(servername)
  const certificate = socket.getPeerX509Certificate()
  const serverId = `spiffe://${trustDomain}/agent/server/dc/${datacenter}`
  if (!certificate || !summarizeCertificate(certificate).uris.includes(serverId)) {
    socket.destroy()
    throw new Error(`the certificate at ${address} lacks the identity "${serverId}"`)
  }
  const timer = clock.after(DIAL_TIMEOUT_MS, () => socket.destroy())
  return GrpcClientConnection.over(socket, clock, signal, PING_INTERVAL_MS).finally(() => timer.cancel())
}

/**
 * Tries each address once, in random order. Nothing secret has been sent when it fails.
 *
 * @param exits - the local mesh gateways to try first
 * @throws PEERING_UNREACHABLE
 */
export async function dialAcceptor(
  peering: Peering,
  exits: readonly string[],
  context: DialContext,
): Promise<GrpcClientConnection> {
  const identity = { caPem: (peering.PeerCAPems ?? []).map(asTrustAnchor).join('\n'), certPem: '', keyPem: '' }
  const reasons: string[] = []
  for (const address of [exits, acceptorAddressesOf(peering)].flatMap((each) => shuffled(each, context.random))) {
    if (context.signal.aborted) break
    try {
      return await connect(peering, address, identity, context)
    } catch (error) {
      reasons.push(errorMessageOf(error))
    }
  }
  const reason = reasons.sort().slice(0, MAX_REASONS).join('; ') || 'no address was tried'
  throw peeringError('PEERING_UNREACHABLE', { name: peering.Name, reason })
}
