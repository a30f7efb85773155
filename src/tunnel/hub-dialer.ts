/**
 * Keeps a member's tunnels to one hub: one to each of the hub's gateways. The gateways announce each other, so a
 * rollout of the hub does not depend on the member's servers. An open tunnel says nothing about the new connections that
 * its streams need, so the dialer also probes each gateway.
 */
import { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { backoffMs, errorMessageOf, formatHostPort, SECOND_MS, type Timer } from '#base'
import type { ServiceAddress } from '#codec'
import { tunnelSni } from '#mesh'
import { dialTls } from '#net'
import { type TunnelContext, type TunnelFailure, WAN_KEEPALIVE_MS, wanDial } from './context.ts'
import { ControlConnection } from './control.ts'
import { MemberTunnel } from './member-tunnel.ts'
import { datacenterOfPeer, gatewayProblem } from './peers.ts'
import {
  ANY_GATEWAY,
  type AnnouncedGateway,
  CONTROL_ALPN,
  decodeAnnouncement,
  MAX_HUB_GATEWAYS,
  STREAM_ALPN,
} from './protocol.ts'

const BACKOFF = { minMs: 100, maxMs: 2 * SECOND_MS }
/** A gateway that is not serving may be starting, but may also have been dead for hours. */
const UNHEALTHY_BACKOFF = { minMs: SECOND_MS, maxMs: 30 * SECOND_MS }
/** A tunnel that closes sooner counts as a failed attempt. */
const STABLE_MS = 5 * SECOND_MS
/** With two dial timeouts, a report and the grace period of the status, a failure shows within a minute. */
const PROBE_INTERVAL_MS = 20 * SECOND_MS
/** Lengthens that interval in a large federation, because each probe costs the hub a TLS handshake. */
const PROBE_MS_PER_DATACENTER = SECOND_MS
/** A single dial may meet a hub gateway that is shutting down. */
const FAILURES_BEFORE_REPORT = 2

/** Limits the dials that a hub can cause by announcing ever new gateways. */
const MAX_TARGETS = 4 * MAX_HUB_GATEWAYS

/** The state of the tunnel to one gateway. */
interface Target {
  tunnel?: MemberTunnel | undefined
  /** The address through which the gateway was last reached. */
  address?: ServiceAddress | undefined
  controlAddress?: ServiceAddress
  /** The certificates with which the control connection was opened. */
  certificates?: string
  /** The value of `#departures` when the control connection was dialed. */
  departures?: number
  /** Runs while the last dial counts as proof that new connections work. */
  proof?: Timer | undefined
  /** The dials that have failed in a row. */
  failedDials?: number
  isDialing?: boolean
  retry?: Timer | undefined
  failures: number
  error?: string | undefined
}

export class HubDialer {
  readonly #context: TunnelContext
  readonly #hub: string
  readonly #targets = new Map<string, Target>()
  #addresses: readonly ServiceAddress[] = []
  #announced: ReadonlyMap<string, AnnouncedGateway> = new Map()
  /** Counts the gateways that have stopped serving. Any control connection may pass one of them. */
  #departures = 0
  /** The address of the tunnel that closed last. It may drop packets, so the others come first. */
  #lostAddress: ServiceAddress | undefined

  constructor(hub: string, context: TunnelContext) {
    this.#hub = hub
    this.#context = context
  }

  get tunnels(): readonly MemberTunnel[] {
    return [...this.#targets.values()].flatMap(({ tunnel }) => tunnel ?? [])
  }

  get failures(): readonly TunnelFailure[] {
    const errors = [...this.#targets].flatMap(
      ([id, { tunnel, error }]) => (!tunnel && this.#isExpected(id) && error) || [],
    )
    return [...new Set(errors)].map((text) => ({ Datacenter: this.#hub, Error: text }))
  }

  /** @param addresses - empty if the datacenter is no longer a hub. Open tunnels then stay until they close. */
  update(addresses: readonly ServiceAddress[]): void {
    this.#addresses = addresses
    this.#reconcile()
  }

  /** Probes now, or after the current attempt and its backoff. */
  #probe(target: Target): void {
    target.proof?.cancel()
    target.proof = undefined
    this.#reconcile()
  }

  #isExpected(id: string): boolean {
    return id === ANY_GATEWAY || this.#announced.get(id)?.isServing === true
  }

  #reconcile(): void {
    this.#mergeAnnouncements()
    const isActive = this.#addresses.length > 0 && !this.#context.signal.aborted
    const wanted = new Set(isActive ? this.#announced.keys() : [])
    if (isActive && !this.tunnels.some(({ status }) => status.IsServing)) wanted.add(ANY_GATEWAY)
    for (const [id, { tunnel, isDialing, retry }] of this.#targets)
      if (!wanted.has(id) && !tunnel && !isDialing && !retry) this.#targets.delete(id)
    for (const id of wanted) {
      if (id !== ANY_GATEWAY && !this.#targets.has(id) && this.#targets.size >= MAX_TARGETS) continue
      const target = this.#target(id)
      const { tunnel, certificates, departures, isDialing, retry, proof } = target
      const hubCertificate = tunnel?.announcement.certificate
      const hasNewCertificate = hubCertificate && certificates !== this.#certificates(hubCertificate)
      const mayLosePath = departures !== this.#departures
      const needsControl = !tunnel || hasNewCertificate || mayLosePath
      if ((needsControl || !proof) && !isDialing && !retry) void this.#attempt(id, target, !needsControl)
    }
  }

  /** A gateway knows its own state best, and one that is terminating may have an outdated list of the others. */
  #mergeAnnouncements(): void {
    const lists = this.tunnels.map(({ announcement }) => announcement.gateways)
    const fromServing = lists.filter(([own]) => own?.isServing)
    const all = [...(fromServing.length > 0 ? fromServing : lists).flat(), ...lists.flatMap(([own]) => own ?? [])]
    const before = this.#announced
    this.#announced = new Map([...new Map(all.map((each) => [each.id, each]))].slice(0, 2 * MAX_HUB_GATEWAYS))
    if ([...before.values()].some(({ id, isServing }) => isServing && !this.#isExpected(id))) this.#departures++
    for (const { id, isServing } of this.#announced.values()) {
      const target = this.#targets.get(id)
      if (!target || !isServing || before.get(id)?.isServing !== false) continue
      target.retry?.cancel()
      Object.assign(target, { retry: undefined, failures: 0, error: undefined })
    }
  }

  #target(id: string): Target {
    const target = this.#targets.get(id) ?? { failures: 0 }
    this.#targets.set(id, target)
    return target
  }

  #certificates(ofHub: string, own = this.#context.identity): string {
    return `${ofHub} ${own?.certPem}`
  }

  async #attempt(id: string, target: Target, isProbe: boolean): Promise<void> {
    target.isDialing = true
    try {
      await this.#connect(id, target, isProbe)
      target.error = undefined
    } catch (error) {
      target.error = errorMessageOf(error)
      target.failedDials = (target.failedDials ?? 0) + 1
      if (target.tunnel && target.failedDials >= FAILURES_BEFORE_REPORT) target.tunnel.dialError = target.error
      if (this.#isExpected(id) && target.failures > 2 && !this.#context.signal.aborted)
        this.#context.log.warn('failed to open a tunnel, retrying', { datacenter: this.#hub, error: target.error })
    }
    target.isDialing = false
    // Also after a success, because the hub may yet close the tunnel.
    const { clock, random } = this.#context
    if (target.tunnel && !target.error && target.tunnel.announcement.certificate) target.failures = 0
    target.retry = clock.after(
      backoffMs(this.#isExpected(id) ? BACKOFF : UNHEALTHY_BACKOFF, target.failures++, random),
      () => {
        target.retry = undefined
        this.#reconcile()
      },
    )
  }

  /** A probe ends at the hub's first frame, which shows that the hub accepts this gateway's certificate. */
  async #connect(id: string, dialed: Target, isProbe: boolean): Promise<void> {
    const context = this.#context
    const [departures, { identity }] = [this.#departures, context]
    // A probe begins with the address that streams use.
    const address = (isProbe && !dialed.failedDials && dialed.address) || this.#addressFor(id, dialed.failures)
    const socket = await this.#dial(id, address, CONTROL_ALPN)
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const control = new ControlConnection(socket, context.clock)
    control.onClose = (reason) => reject(new Error(`${formatHostPort(address.Address, address.Port)}: ${reason}`))
    control.onFrame = ({ payload }) => {
      const problem = gatewayProblem(control.peer, context.config, context.clock.wallMs())
      if (problem || datacenterOfPeer(control.peer) !== this.#hub)
        return control.close(problem ?? 'another datacenter responded')
      const reached = decodeAnnouncement(payload).gateways[0]?.id
      if (!reached || (id !== ANY_GATEWAY && reached !== id)) return control.close('another gateway responded')
      const open = this.#targets.get(reached)?.tunnel
      if (!open && this.tunnels.length >= 2 * MAX_HUB_GATEWAYS) return control.close('the hub has too many gateways')
      resolve()
      if (context.signal.aborted || (open && id === ANY_GATEWAY)) return control.close('not needed')
      const [target, certificate = ''] = [this.#target(reached), control.peer.certificate?.fingerprint256]
      this.#noteSuccess(target)
      target.address = address
      if (open && isProbe) return control.close('not needed')
      Object.assign(target, {
        controlAddress: address,
        departures,
        certificates: this.#certificates(certificate, identity),
      })
      target.tunnel ??= this.#open(reached, target, control)
      target.tunnel.adopt(control)
    }
    await promise
  }

  #noteSuccess(target: Target): void {
    target.failedDials = 0
    if (target.tunnel) target.tunnel.dialError = ''
    target.proof?.cancel()
    const { clock, config, random } = this.#context
    const intervalMs = Math.max(PROBE_INTERVAL_MS, config.Datacenters.length * PROBE_MS_PER_DATACENTER)
    target.proof = clock.after(intervalMs - random.int(intervalMs / 4), () => this.#probe(target))
  }

  #open(id: string, target: Target, control: ControlConnection): MemberTunnel {
    const { clock, log } = this.#context
    const openedMs = clock.nowMs()
    let failures = 0
    log.info('tunnel opened', { datacenter: this.#hub, gateway: id })
    return new MemberTunnel(control, this.#context, {
      dialStream: async (isRetry) => {
        const address = target.address ?? this.#addressFor(id, failures++)
        try {
          const socket = await this.#dial(id, address, STREAM_ALPN)
          target.address ??= address
          return socket
        } catch (error) {
          if (target.address === address && this.#addresses.length > 0) target.address = undefined
          // Behind a round-robin load balancer, a probe before every retry would always take the working backend's turn.
          if (!isRetry) this.#probe(target)
          throw error
        }
      },
      onAnnouncement: () => this.#reconcile(),
      onClose: (reason) => {
        Object.assign(target, { tunnel: undefined, error: reason })
        target.proof?.cancel()
        this.#lostAddress = target.controlAddress
        if (clock.nowMs() - openedMs > STABLE_MS) target.failures = 0
        if (this.tunnels.length === 0) this.#target(ANY_GATEWAY).error = reason
        this.#reconcile()
      },
    })
  }

  /** Prefers the gateway's own address. Any other leads to a gateway that passes the connection on. */
  #addressFor(id: string, failures: number): ServiceAddress {
    const isLost = (address: ServiceAddress) => Number(isDeepStrictEqual(address, this.#lostAddress))
    const all = this.#addresses.toSorted((a, b) => isLost(a) - isLost(b))
    const own = all.find(({ Address, Port }) => formatHostPort(Address, Port) === this.#announced.get(id)?.wan)
    const address = (failures < 2 ? own : undefined) ?? all[failures % all.length]
    if (!address) throw new Error(`datacenter "${this.#hub}" no longer accepts tunnels`)
    return address
  }

  async #dial(id: string, address: ServiceAddress, alpn: string): Promise<TLSSocket> {
    const { identity, config } = this.#context
    if (!identity) throw new Error("the gateway has no certificate yet, because its datacenter's CA cannot sign")
    if (
      alpn === CONTROL_ALPN &&
      new X509Certificate(identity.certPem).validToDate.getTime() <= this.#context.clock.wallMs()
    )
      throw new Error("the gateway's certificate has expired, and its servers have not renewed it")
    const servername = tunnelSni(config.Domain, this.#hub, id)
    const socket = await dialTls({
      ...wanDial(this.#context, address),
      identity,
      servername,
      verifyName: undefined,
      alpn,
    })
    return socket.setKeepAlive(true, WAN_KEEPALIVE_MS)
  }
}
