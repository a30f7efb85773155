/**
 * The agent of a hub's gateway: authenticates the connections that members dial, and tells the members about the hub's
 * other gateways, because each needs tunnels of its own.
 *
 * Source: docs/protocol/tunnel.md §1.
 */
import { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { createServer, type TLSSocket } from 'node:tls'
import { BoundedMap, errorMessageOf, formatHostPort } from '#base'
import type { ServiceAddress } from '#codec'
import { type TunnelGateway, tunnelGatewayId } from '#mesh'
import { type PendingConnections, resetConnection, type TlsIdentity, toClientAuthContextOptions } from '#net'
import { type PassthroughClients, readPeerIdentity } from '#proxy'
import { countRefusal, type TunnelContext, type TunnelFailure } from './context.ts'
import { ControlConnection } from './control.ts'
import { HubMember, MAX_TUNNELS_PER_MEMBER } from './hub-member.ts'
import type { HubTunnel } from './hub-tunnel.ts'
import { certificateProblem, datacenterOfPeer, gatewayProblem } from './peers.ts'
import {
  ANY_GATEWAY,
  CONTROL_ALPN,
  decodeMemberState,
  encodeJson,
  ID_BYTES,
  MAX_HUB_GATEWAYS,
  STREAM_ALPN,
} from './protocol.ts'

export class Hub {
  readonly #context: TunnelContext
  readonly #pending: PendingConnections
  readonly #members = new Map<string, HubMember>()
  /** Also those that have left the catalog, because a terminating gateway still has tunnels. */
  readonly #siblings = new BoundedMap<string, ServiceAddress>({ maxEntries: 2 * MAX_HUB_GATEWAYS })
  readonly #tls = createServer({ requestCert: true, ALPNProtocols: [CONTROL_ALPN, STREAM_ALPN] })
  #identity: TlsIdentity | undefined
  #announcement: Buffer = Buffer.alloc(0)
  #wasServing = false

  constructor(context: TunnelContext, pending: PendingConnections) {
    this.#context = context
    this.#pending = pending
    this.#tls.on('secureConnection', (socket) => {
      socket.on('error', () => socket.destroy())
      try {
        if (socket.alpnProtocol === CONTROL_ALPN) this.#acceptControl(socket)
        else this.#acceptStream(socket)
      } catch (error) {
        countRefusal(context, 'certificate', errorMessageOf(error))
        socket.destroy()
      }
    })
    this.#tls.on('tlsClientError', (error, socket) => {
      countRefusal(context, 'certificate', errorMessageOf(error))
      socket.destroy()
    })
  }

  get tunnels(): readonly HubTunnel[] {
    return [...this.#members.values()].flatMap(({ tunnels }) => [...tunnels.values()])
  }

  get failures(): readonly TunnelFailure[] {
    return [...this.#members].flatMap(([Datacenter, { tunnels, failure }]) =>
      failure && tunnels.size === 0 ? { Datacenter, Error: failure } : [],
    )
  }

  get budgets(): readonly PassthroughClients[] {
    return [...this.#members.values()].flatMap(({ budgets }) => budgets)
  }

  member(datacenter: string): HubMember | undefined {
    return this.#members.get(datacenter)
  }

  /** Applies a change of the context. */
  update(): void {
    const { config, identity, isServing } = this.#context
    if (identity && identity !== this.#identity) this.#tls.setSecureContext(toClientAuthContextOptions(identity))
    this.#identity = identity
    const names = new Set(config.Datacenters.map(({ Name }) => Name))
    for (const name of names) if (!this.#members.has(name)) this.#members.set(name, new HubMember(this.#context))
    for (const [name, member] of this.#members) {
      if (isServing && !this.#wasServing) member.expectTunnel()
      if (!names.has(name) && member.tunnels.size === 0) this.#members.delete(name)
    }
    this.#wasServing = isServing
    const siblings = config.Siblings.toSorted((a, b) => Number(b.Healthy) - Number(a.Healthy)).slice(
      0,
      MAX_HUB_GATEWAYS - 1,
    )
    for (const { Lan } of siblings) this.#siblings.set(tunnelGatewayId(Lan), Lan)
    const gateways = [{ ...config.Gateway, Healthy: isServing }, ...siblings].map(announced)
    const certificate = identity ? new X509Certificate(identity.certPem).fingerprint256 : ''
    const announcement = encodeJson({ gateways, certificate })
    if (announcement.equals(this.#announcement)) return
    this.#announcement = announcement
    for (const tunnel of this.tunnels) tunnel.announce(announcement)
  }

  /** Decides where a member's connection ends. @param gateway - the ID in its SNI */
  destinationOf(gateway: string): 'here' | ServiceAddress | undefined {
    const { config, isServing, identity } = this.#context
    const here = identity && 'here'
    if (gateway === tunnelGatewayId(config.Gateway.Lan)) return here
    // A healthy gateway's connection would die with this one. The member's next attempt may find a better path.
    const isWanted = ({ Healthy, Lan }: TunnelGateway) =>
      Healthy && [ANY_GATEWAY, tunnelGatewayId(Lan)].includes(gateway)
    if (!isServing && config.Siblings.some(isWanted)) return undefined
    return gateway === ANY_GATEWAY ? here : this.#siblings.get(gateway)
  }

  /** Begins the TLS handshake of a pending connection, which ends in a reset unless it becomes established. */
  terminate(socket: Socket, clientHello: Buffer): void {
    // Node destroys the TCP socket before it reports a failed handshake, so no event comes early enough.
    const { destroy } = socket
    socket.destroy = (error) => {
      socket.destroy = destroy
      const wasPending = this.#pending.markEstablished(socket)
      if (wasPending) resetConnection(socket)
      return socket.destroy(error)
    }
    socket.unshift(clientHello)
    this.#tls.emit('connection', socket)
  }

  #acceptControl(socket: TLSSocket): void {
    const context = this.#context
    const control = new ControlConnection(socket, context.clock)
    const datacenter = datacenterOfPeer(control.peer)
    const refuse = (kind: string, reason: string) => {
      countRefusal(context, kind, reason)
      context.log.warn('refused a tunnel', { datacenter, reason })
      control.refuse(reason)
    }
    const isAdmitted = () => {
      const problem = gatewayProblem(control.peer, context.config, context.clock.wallMs())
      if (problem) refuse('certificate', problem)
      return !problem
    }
    if (!isAdmitted()) return
    control.send('gateways', '', this.#announcement)
    control.onFrame = ({ type, id, payload }) => {
      // The datacenter may have been evicted since the handshake.
      if (type !== 'hello' || !isAdmitted()) return
      const tunnel = this.#members.get(datacenter)?.add(id, control, decodeMemberState(payload))
      if (!tunnel)
        return refuse('tunnel_limit', `the datacenter already has ${MAX_TUNNELS_PER_MEMBER} tunnels to this gateway`)
      this.#pending.markEstablished(socket)
      tunnel.announce(this.#announcement)
    }
  }

  #acceptStream(socket: TLSSocket): void {
    const peer = readPeerIdentity(socket)
    const onReadable = () => {
      const id: string | undefined = socket.read(ID_BYTES)?.toString('hex')
      if (id === undefined) return
      socket.off('readable', onReadable)
      const { config, clock } = this.#context
      const member = certificateProblem(peer, config, clock.wallMs()) ? undefined : this.member(datacenterOfPeer(peer))
      for (const tunnel of member?.tunnels.values() ?? []) {
        const stream = tunnel.peerId === peer.spiffeId && tunnel.streamFor(id)
        if (!stream) continue
        this.#pending.markEstablished(socket)
        return stream.attach(socket)
      }
      socket.destroy()
    }
    socket.on('readable', onReadable)
  }
}

const announced = ({ Lan, Wan, Healthy }: TunnelGateway) => ({
  id: tunnelGatewayId(Lan),
  wan: formatHostPort(Wan.Address, Wan.Port),
  isServing: Healthy,
})
