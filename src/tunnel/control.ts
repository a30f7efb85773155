/**
 * A control connection: frames over mTLS, and the detection of a peer that has gone silent.
 */
import type { TLSSocket } from 'node:tls'
import { type Clock, errorMessageOf, SECOND_MS, type Timer } from '#base'
import { readPeerIdentity, type TlsPeerIdentity } from '#proxy'
import { encodeFrame, type Frame, FrameDecoder, type FrameType, peerText } from './protocol.ts'

export const HEARTBEAT_MS = 3 * SECOND_MS
/** Heartbeats are counted instead of time, so that a process which was paused does not blame its peers. */
export const MAX_SILENT_HEARTBEATS = 3
/** With this much unsent, streams keep their data until they have connections of their own. */
const CONGESTED_BYTES = 256 * 1024
/** Only a peer that has stopped reading lets this much pile up. */
const MAX_UNSENT_BYTES = 2 * 1024 * 1024

/** A queued frame costs far more than its bytes, and a peer can provoke small ones without reading them. */
const MAX_UNSENT_FRAMES = 4_096

export class ControlConnection {
  readonly peer: TlsPeerIdentity
  onFrame: (frame: Frame) => void = () => {}
  onHeartbeat: () => void = () => {}
  onClose: (reason: string) => void = () => {}
  /** A pong proves that everything has arrived which the peer sent before it got that ping. */
  readonly pings = { sent: 0, answered: 0 }
  readonly #socket: TLSSocket
  readonly #timer: Timer
  #isClosed = false
  #silentHeartbeats = 0
  #unsentFrames = 0
  readonly #onSent = () => this.#unsentFrames--

  constructor(socket: TLSSocket, clock: Clock) {
    this.#socket = socket
    this.peer = readPeerIdentity(socket)
    const decoder = new FrameDecoder()
    this.#timer = clock.every(HEARTBEAT_MS, () =>
      ++this.#silentHeartbeats > MAX_SILENT_HEARTBEATS
        ? this.close('the other gateway stopped responding')
        : this.onHeartbeat(),
    )
    socket.on('data', (chunk: Buffer) => {
      this.#silentHeartbeats = 0
      for (const frame of decoder.push(chunk)) {
        if (frame.type === 'refused')
          this.close(`the other gateway refused the tunnel: ${peerText(String(frame.payload))}`)
        if (frame.type === 'pong') this.pings.answered++
        if (!this.#isClosed) this.onFrame(frame)
      }
    })
    socket.on('error', (error) => this.close(errorMessageOf(error)))
    for (const event of ['end', 'close']) socket.on(event, () => this.close('the connection closed'))
  }

  get isSilent(): boolean {
    return this.#silentHeartbeats > MAX_SILENT_HEARTBEATS
  }

  get isCongested(): boolean {
    return this.#socket.writableLength > CONGESTED_BYTES || this.#unsentFrames > MAX_UNSENT_FRAMES / 4
  }

  /** Whether even the small first frames of new streams must not be queued. */
  get isFull(): boolean {
    return this.#socket.writableLength > MAX_UNSENT_BYTES / 2 || this.#unsentFrames > MAX_UNSENT_FRAMES / 2
  }

  send(type: FrameType, id?: string, payload?: Buffer): void {
    if (type === 'ping') this.pings.sent++
    if (this.#socket.writableLength > MAX_UNSENT_BYTES || this.#unsentFrames > MAX_UNSENT_FRAMES)
      this.#socket.destroy(new Error('the other gateway stopped reading'))
    else if (this.#socket.writable) {
      this.#unsentFrames++
      this.#socket.write(encodeFrame(type, id, payload), this.#onSent)
    }
  }

  /** Tells the peer why it gets no tunnel. The caller must close the socket if the peer does not. */
  refuse(reason: string): void {
    this.onFrame = () => {}
    this.send('refused', '', Buffer.from(peerText(reason)))
  }

  close(reason: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#timer.cancel()
    this.#socket.destroy()
    this.onClose(reason)
  }
}
