/**
 * One end of the tunnel between two gateways. The member may replace the control connection without affecting the
 * streams. If the current one is lost instead, so is the path, and all streams close.
 */
import { SECOND_MS } from '#base'
import type { TunnelContext, TunnelStatus } from './context.ts'
import type { ControlConnection } from './control.ts'
import { FailureStreak } from './failure-streak.ts'
import { certificateProblem, datacenterOfPeer } from './peers.ts'
import type { Frame } from './protocol.ts'
import { MOVE_TIMEOUT_MS, type StreamOptions, TunnelStream } from './stream.ts'

/** The most streams between one hub gateway and one datacenter. */
export const MAX_STREAMS = 2_048
/** Further streams for the datacenter's servers, so that calls cannot crowd out RPC and gossip. */
export const RESERVED_STREAMS = 256
const MAX_CONTROL_CONNECTIONS = 8
/** By this time, the streams that began on a replaced control connection have left it. */
const RETIREMENT_MS = MOVE_TIMEOUT_MS + 5 * SECOND_MS
const STALLED = "streams stall, because the member's new connections do not reach the hub"

export abstract class Tunnel {
  readonly id: string
  /** The datacenter at the other end. */
  readonly datacenter: string
  readonly streams = new Map<string, TunnelStream>()
  /** By the step at which new streams fail. */
  readonly failures: Readonly<Record<'limit' | 'accept' | 'move', FailureStreak>>
  protected readonly context: TunnelContext
  protected current: ControlConnection
  readonly #controls = new Set<ControlConnection>()
  readonly #onClose: (reason: string) => void
  #isClosed = false

  /** The tunnel receives nothing until adopt() is called with `first`. */
  constructor(id: string, first: ControlConnection, context: TunnelContext, onClose: (reason: string) => void) {
    this.id = id
    this.datacenter = datacenterOfPeer(first.peer)
    this.current = first
    this.context = context
    this.#onClose = onClose
    const { clock } = context
    this.failures = {
      limit: new FailureStreak(clock, 0),
      accept: new FailureStreak(clock),
      move: new FailureStreak(clock),
    }
  }

  abstract get status(): TunnelStatus

  /** Handles a frame that belongs to no open stream. */
  protected abstract receive(frame: Frame, control: ControlConnection): void

  /** The SPIFFE ID that the connections of the streams must have too. */
  get peerId(): string {
    return this.current.peer.spiffeId
  }

  /** Why new streams fail at this end, or empty. Only for reports, because anyone's flood of connections can cause it. */
  protected get recentFailure(): string {
    const { limit, accept, move } = this.failures
    return accept.reason || move.reason || limit.reason
  }

  /** Makes a control connection the one for new streams. */
  adopt(control: ControlConnection): void {
    const previous = this.current
    this.current = control
    this.#controls.add(control)
    control.onFrame = (frame) => {
      const stream = this.streams.get(frame.id)
      if (stream) stream.receive(frame)
      else this.receive(frame, control)
    }
    control.onClose = (reason) => {
      this.#controls.delete(control)
      if (control === this.current) this.close(reason, !this.status.IsServing && !control.isSilent)
      else for (const stream of this.streams.values()) if (stream.uses(control)) stream.destroy()
    }
    if (previous !== control) this.context.clock.after(RETIREMENT_MS, () => previous.close('replaced'))
    if (this.#controls.size > MAX_CONTROL_CONNECTIONS) [...this.#controls][0]?.close('replaced')
  }

  /** Closes the tunnel if its datacenter was evicted, or its certificate has expired or lost its issuer. */
  checkPeer(): void {
    const problem = certificateProblem(this.current.peer, this.context.config, this.context.clock.wallMs())
    if (problem) this.close(problem)
  }

  /** @param lingers - whether the other gateway has shut down in order, so that its last bytes may still be unread */
  close(reason: string, lingers = false): void {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const control of this.#controls) control.close(reason)
    for (const stream of this.streams.values())
      if (lingers) stream.linger()
      else stream.destroy()
    this.context.log.info('tunnel closed', { datacenter: this.datacenter, reason })
    this.#onClose(reason)
  }

  protected isOpen(control: ControlConnection): boolean {
    return this.#controls.has(control)
  }

  protected addStream(options: Omit<StreamOptions, 'clock' | 'onClose' | 'onMove'>): void {
    const { id } = options
    const onClose = (isLost: boolean) => {
      this.streams.delete(id)
      if (isLost) this.current.send('reset', id)
    }
    const { accept, move } = this.failures
    const onMove = (isDone: boolean) => (isDone ? move.succeed() : move.fail(STALLED))
    accept.succeed()
    this.streams.set(id, new TunnelStream({ ...options, clock: this.context.clock, onClose, onMove }))
    this.context.metrics.count('hanse.tunnel.streams_opened')
  }
}
