/**
 * The hub's end of a tunnel. Only this end opens streams, so a member reaches nothing through its tunnel.
 */
import type { TunnelStatus } from './context.ts'
import type { ControlConnection } from './control.ts'
import type { Caller } from './destination.ts'
import { decodeMemberState, type Frame, ID_BYTES, type MemberState } from './protocol.ts'
import { Tunnel } from './tunnel.ts'

export class HubTunnel extends Tunnel {
  member: MemberState = { gateway: '', isServing: false, roundTripMs: 0, error: '' }
  /** Whether the member has sent nothing since it failed to respond to a new stream. */
  isSuspect = false
  /** Settles the streams that the member has not accepted yet. */
  readonly #opening = new Map<string, (isAccepted: boolean) => void>()

  get status(): TunnelStatus {
    const { roundTripMs, isServing, error } = this.member
    return {
      Datacenter: this.datacenter,
      Streams: this.streams.size,
      RoundTripMs: roundTripMs,
      IsServing: isServing,
      Error: error || this.recentFailure,
    }
  }

  override adopt(control: ControlConnection): void {
    super.adopt(control)
    // The member's pings wait behind its streams' data, so pongs alone would leave a busy member in silence.
    control.onHeartbeat = () => control.send('ping')
  }

  announce(payload: Buffer): void {
    this.current.send('gateways', '', payload)
  }

  /** Offers a paused connection to the member. @returns false if it is untouched, so that another tunnel may take it */
  open({ socket: local, clientHello, client }: Caller, timeoutMs: number): Promise<boolean> {
    const [control, id] = [this.current, this.context.random.bytes(ID_BYTES).toString('hex')]
    if (control.isFull) return Promise.resolve(false)
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const settle = (isAccepted: boolean) => {
      timer.cancel()
      this.#opening.delete(id)
      if (isAccepted && !local.destroyed) this.addStream({ id, local, control, onPeerEnd: client.onDestinationEnd })
      else control.send('reset', id)
      resolve(isAccepted)
    }
    const timer = this.context.clock.after(timeoutMs, () => {
      this.isSuspect = true
      this.failures.accept.fail("the member's gateway does not accept streams in time")
      settle(false)
    })
    this.#opening.set(id, settle)
    // The member has the same limit, so it must learn of an eviction before it is offered the next stream.
    client.onCut = () => {
      this.#opening.get(id)?.(false)
      this.streams.get(id)?.destroy(true)
    }
    control.send('open', id, clientHello)
    return promise
  }

  /** Returns a stream by ID. Its own connection may overtake the `accept` frame, and then stands for it. */
  streamFor(id: string) {
    this.#opening.get(id)?.(true)
    return this.streams.get(id)
  }

  override close(reason: string, lingers = false): void {
    super.close(reason, lingers)
    for (const settle of this.#opening.values()) settle(false)
  }

  protected receive({ type, id, payload }: Frame, control: ControlConnection): void {
    this.isSuspect = false
    if (type === 'reset' && this.#opening.has(id)) this.failures.accept.fail("the member's gateway refuses streams")
    if (type === 'accept' || type === 'reset') this.#opening.get(id)?.(type === 'accept')
    else if (type === 'ping') {
      if (control === this.current) this.member = decodeMemberState(payload)
      control.send('pong')
    }
  }
}
