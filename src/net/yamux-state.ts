/**
 * The state, inputs and effects of the yamux state machine in yamux-core.ts.
 *
 * Source: yamux specification, version 0; docs/protocol/rpc.md §3.
 */
import type { HanseError } from '#base'
import type { FrameHeader } from './yamux-frame.ts'

/** The initial flow-control window: bytes that may be in flight per stream and direction before a window update. */
export const INITIAL_WINDOW_BYTES = 256 * 1024
/** Maximum payload per frame, so that a bulk stream does not starve the others. */
export const MAX_FRAME_PAYLOAD_BYTES = 64 * 1024
/** Maximum number of newly opened streams that the peer has not yet acknowledged. */
export const ACCEPT_BACKLOG = 256
/** Maximum streams per session, inbound and outbound combined. */
export const MAX_STREAMS_PER_SESSION = 1024
/** The session is closed if the peer does not acknowledge a new stream within this time. */
export const STREAM_OPEN_TIMEOUT_MS = 75_000
/** The session is closed if a ping is not acknowledged, and nothing else arrives, within this time. */
export const KEEPALIVE_TIMEOUT_MS = 10_000
/** How often a receiver shows that large frames are arriving. Shorter than the timeout of any ping. */
export const PROGRESS_INTERVAL_MS = 1_000
export const MAX_WINDOW_BYTES = 0xffff_ffff
export const MAX_STREAM_ID = 0xffff_ffff

/** The state of one open stream. Windows are in bytes. */
export interface StreamState {
  sendWindow: number
  recvWindow: number
  /** Bytes that the application has read from the stream since the last window update. */
  consumed: number
  /** Written bytes that the send window does not yet allow to be sent. */
  pending: Buffer | undefined
  /** The local side has closed the stream, so further writes are ignored. */
  ending: boolean
  finSent: boolean
  finReceived: boolean
  /** When we opened the stream. Undefined once the peer has acknowledged the open. */
  unackedSinceMs: number | undefined
}

/** The state of a session. A client opens streams with odd IDs, and a server with even IDs. */
export interface YamuxState {
  readonly role: 'client' | 'server'
  readonly streams: Map<number, StreamState>
  nextId: number
  unacked: number
  remoteGoAway: boolean
  localGoAway: boolean
  /** The ID of the ping sent after our GoAway. Its pong confirms that the peer has received the GoAway. */
  goAwayPing: number | undefined
  /** Whether streams opened by the peer are accepted. If not, they are reset without an acknowledgement. */
  accepting: boolean
  ping: { readonly id: number; readonly sentAtMs: number } | undefined
  nextPing: number
  /** When any part of a frame last arrived. */
  receivedAtMs: number
  /** The start of the current PROGRESS_INTERVAL_MS. */
  progressAtMs: number | undefined
  /** The number of inbound streams refused, because of MAX_STREAMS_PER_SESSION or while not accepting. */
  refused: number
}

/** An input to the state machine: a received frame, a local stream operation, or a keepalive tick. */
export type YamuxInput =
  | { readonly type: 'header'; readonly header: FrameHeader }
  | { readonly type: 'payload'; readonly header: FrameHeader; readonly piece: Buffer; readonly last: boolean }
  | { readonly type: 'open' }
  | { readonly type: 'write'; readonly stream: number; readonly bytes: Buffer }
  | { readonly type: 'consumed'; readonly stream: number; readonly bytes: number }
  | { readonly type: 'end'; readonly stream: number }
  | { readonly type: 'reset'; readonly stream: number }
  | { readonly type: 'goAway' }
  /** Sends GoAway, followed by a ping whose pong confirms that the peer received the GoAway. */
  | { readonly type: 'confirmGoAway' }
  | { readonly type: 'keepAlive' }

/** An action that the driver must perform or report after a step. After `fatal`, the session is closed. */
export type YamuxEffect =
  | { readonly type: 'send'; readonly header: FrameHeader; readonly payload?: Buffer }
  | { readonly type: 'opened'; readonly stream: number }
  | { readonly type: 'openRefused'; readonly error: HanseError }
  | { readonly type: 'accepted'; readonly stream: number }
  /** The peer acknowledged a newly opened stream, so another stream may be opened. */
  | { readonly type: 'acknowledged'; readonly stream: number }
  | { readonly type: 'data'; readonly stream: number; readonly bytes: Buffer }
  | { readonly type: 'remoteEnd'; readonly stream: number }
  /**
   * `refused` means that the peer reset the stream before acknowledging it, so the peer processed none of the stream's
   * data.
   */
  | { readonly type: 'remoteReset'; readonly stream: number; readonly refused: boolean }
  /** The last write has been sent in full. */
  | { readonly type: 'written'; readonly stream: number }
  /** Both sides have closed the stream, and its ID is released. */
  | { readonly type: 'finished'; readonly stream: number }
  | { readonly type: 'pong'; readonly roundTripMs: number }
  /** The peer has received our GoAway, and all of its earlier frames have arrived. */
  | { readonly type: 'goAwayHeard' }
  | { readonly type: 'remoteGoAway'; readonly code: number }
  | { readonly type: 'fatal'; readonly error: HanseError }

export function newYamuxState(role: 'client' | 'server'): YamuxState {
  return {
    role,
    streams: new Map(),
    nextId: role === 'client' ? 1 : 2,
    unacked: 0,
    remoteGoAway: false,
    localGoAway: false,
    goAwayPing: undefined,
    accepting: true,
    ping: undefined,
    nextPing: 1,
    receivedAtMs: -Infinity,
    progressAtMs: undefined,
    refused: 0,
  }
}
