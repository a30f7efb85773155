/**
 * The member's end of a tunnel: hands the hub's streams to the member's own gateway, and to nothing else.
 */
import type { TLSSocket } from 'node:tls'
import { errorMessageOf, SECOND_MS, sleep } from '#base'
import { tunnelGatewayId } from '#mesh'
import { dialTcp, parseClientHello } from '#net'
import { readPeerIdentity } from '#proxy'
import { countRefusal, lanDial, type TunnelContext, type TunnelStatus } from './context.ts'
import type { ControlConnection } from './control.ts'
import { datacenterOfSni } from './destination.ts'
import { certificateProblem } from './peers.ts'
import { type Announcement, decodeAnnouncement, encodeJson, type Frame, ID_BYTES, peerText } from './protocol.ts'
import type { TunnelStream } from './stream.ts'
import { MAX_STREAMS, RESERVED_STREAMS, Tunnel } from './tunnel.ts'

const REDIAL_MS = { first: 50, longest: 2 * SECOND_MS }

/** What a tunnel needs from the dialer that has opened it. */
export interface TunnelOwner {
  /** Dials the connection of a stream, to the same hub gateway. */
  dialStream(isRetry: boolean): Promise<TLSSocket>
  onAnnouncement(): void
  onClose(reason: string): void
}

export class MemberTunnel extends Tunnel {
  /** Empty until the hub has accepted the tunnel. */
  announcement: Announcement = { gateways: [], certificate: '' }
  /** Why the dialer's latest connections to this hub gateway have failed; empty if they have not. */
  dialError = ''
  readonly #owner: TunnelOwner
  /** The streams whose connection to the gateway is not open yet. */
  readonly #opening = new Set<string>()
  #dials = 0
  #pingedMs: number | undefined
  #roundTripMs = 0

  constructor(first: ControlConnection, context: TunnelContext, owner: TunnelOwner) {
    super(context.random.bytes(ID_BYTES).toString('hex'), first, context, owner.onClose)
    this.#owner = owner
  }

  get status(): TunnelStatus {
    const IsServing = this.announcement.gateways[0]?.isServing ?? false
    return {
      Datacenter: this.datacenter,
      Streams: this.streams.size,
      RoundTripMs: this.#roundTripMs,
      IsServing,
      Error: this.dialError || this.recentFailure,
    }
  }

  override adopt(control: ControlConnection): void {
    super.adopt(control)
    this.#pingedMs = undefined
    control.onHeartbeat = () => this.ping(control)
    control.send('hello', this.id, this.#state())
    this.ping()
  }

  /** Tells the hub whether this gateway is serving, and measures the round trip. */
  ping(control = this.current): void {
    if (control === this.current) this.#pingedMs ??= this.context.clock.nowMs()
    control.send('ping', '', this.#state())
  }

  #state(): Buffer {
    const { config, isServing } = this.context
    return encodeJson({
      gateway: tunnelGatewayId(config.Gateway.Lan),
      isServing,
      roundTripMs: this.#roundTripMs,
      error: peerText(this.dialError),
    })
  }

  protected receive({ type, id, payload }: Frame, control: ControlConnection): void {
    if (type === 'open') void this.#accept(id, payload, control)
    else if (type === 'reset') this.#opening.delete(id)
    else if (control !== this.current) return
    else if (type === 'gateways') {
      this.announcement = decodeAnnouncement(payload)
      this.#owner.onAnnouncement()
    } else if (type === 'pong' && this.#pingedMs !== undefined) {
      this.#roundTripMs = Math.round(this.context.clock.nowMs() - this.#pingedMs)
      this.#pingedMs = undefined
    }
  }

  async #accept(id: string, clientHello: Buffer, control: ControlConnection): Promise<void> {
    const { Datacenter, Domain, Gateway } = this.context.config
    const refuse = (reason: string, detail?: string) => {
      this.#opening.delete(id)
      countRefusal(this.context, reason, detail)
      control.send('reset', id)
    }
    this.#dials++
    try {
      if (this.streams.size + this.#dials > MAX_STREAMS + RESERVED_STREAMS) {
        this.failures.accept.fail("the member's gateway has reached its limit of streams")
        return refuse('stream_limit')
      }
      const hello = parseClientHello(clientHello)
      // The gateway would also forward to other datacenters, and to any Envoy cluster that the SNI names.
      if (!hello.complete || datacenterOfSni(hello.sni ?? '', Domain) !== Datacenter) return refuse('unknown_name')
      this.#opening.add(id)
      const local = await dialTcp(lanDial(this.context, Gateway.Lan))
      if (!this.#opening.delete(id) || !this.isOpen(control)) return void local.destroy()
      local.write(clientHello)
      control.send('accept', id)
      this.addStream({ id, local, control, onMoveDue: (stream) => void this.#move(id, stream, control) })
    } catch (error) {
      this.failures.accept.fail(`the member's tunnel agent cannot reach its Envoy: ${errorMessageOf(error)}`)
      refuse('local_gateway', errorMessageOf(error))
    } finally {
      this.#dials--
    }
  }

  /** Dials the stream's connection until the hub has attached one, or the stream has closed. */
  async #move(id: string, stream: TunnelStream, control: ControlConnection): Promise<void> {
    const { clock, log } = this.context
    const isWaiting = () => !stream.isClosed && stream.uses(control)
    for (let retryMs = REDIAL_MS.first; isWaiting(); retryMs = Math.min(2 * retryMs, REDIAL_MS.longest)) {
      try {
        const socket = await this.#dial(id, retryMs > REDIAL_MS.first)
        stream.attach(socket)
        await new Promise((resolve) => socket.once('end', resolve).once('close', resolve))
        if (!isWaiting()) return
        // The hub's half-close may have overtaken its `moved`.
        this.ping(control)
        const { sent } = control.pings
        while (isWaiting() && control.pings.answered < sent) await sleep(clock, REDIAL_MS.first)
        if (isWaiting()) stream.detach()
      } catch (error) {
        log.warn('failed to dial the connection of a stream', {
          datacenter: this.datacenter,
          error: errorMessageOf(error),
        })
      }
      await sleep(clock, retryMs)
    }
  }

  async #dial(id: string, isRetry: boolean): Promise<TLSSocket> {
    const socket = await this.#owner.dialStream(isRetry)
    try {
      const peer = readPeerIdentity(socket)
      const problem = certificateProblem(peer, this.context.config, this.context.clock.wallMs())
      if (problem || peer.spiffeId !== this.peerId) throw new Error(problem ?? 'another service responded')
      socket.write(id, 'hex')
      return socket
    } catch (error) {
      socket.destroy()
      throw error
    }
  }
}
