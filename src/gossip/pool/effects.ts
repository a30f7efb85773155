/**
 * The inputs and output effects of a pool's I/O-free core. They are plain values, so that both real sockets and
 * simulations can drive the core.
 */
import type { LogFields, LogLevel } from '#base'
import type { ConfigMismatchEvent, Member, MemberEvent, QueryEvent, UserEvent } from '../api.ts'
import type { Coordinate } from '../serf/coordinates.ts'
import type { EncryptionMismatchKind, StreamMessage } from '../wire/stream.ts'

/** A message's destination. Mesh gateways route by the node name, which is "" if unknown. */
export interface GossipDestination {
  readonly name: string
  /** IP address; "" when only the node name is known. */
  readonly address: string
  readonly port: number
}

/** An input to the core: a clock tick or network activity. */
export type PoolCoreInput =
  | { readonly kind: 'tick' }
  /** `sender` is the datacenter in the sender's certificate, for a message that came through a mesh gateway. */
  | {
      readonly kind: 'datagram'
      readonly bytes: Buffer
      readonly address: string
      readonly port: number
      readonly sender?: string | undefined
    }
  /** An inbound stream has delivered its message. The core replies with an `answer` effect. */
  | {
      readonly kind: 'request'
      readonly stream: number
      readonly message: StreamMessage
      readonly address: string
      readonly sender?: string | undefined
    }
  /** An inbound stream could not be read. */
  | {
      readonly kind: 'badRequest'
      readonly stream: number
      readonly error: string
      readonly problem?: EncryptionMismatchKind
      readonly address: string
    }
  /** The response to an outbound `exchange`. */
  | {
      readonly kind: 'answered'
      readonly exchange: number
      readonly message: StreamMessage
      readonly sender?: string | undefined
    }
  | {
      readonly kind: 'failed'
      readonly exchange: number
      readonly error: string
      readonly problem?: EncryptionMismatchKind
    }

/** An event emitted by the core. A query event includes the ID that is needed to respond to the query. */
export type PoolCoreEvent =
  | MemberEvent
  | UserEvent
  /** A query event. To respond, pass its `id` to PoolCore.respond(). */
  | (QueryEvent & { readonly id: number })
  | ConfigMismatchEvent
  | { readonly type: 'keyring' }

/** An action that the driver must perform after a step of the core. */
export type PoolCoreEffect =
  | { readonly kind: 'send'; readonly to: GossipDestination; readonly bytes: Buffer }
  /**
   * Open a stream, write `bytes` and read one message. Then report the result to the core as an `answered` or `failed`
   * input.
   */
  | {
      readonly kind: 'exchange'
      readonly exchange: number
      readonly to: GossipDestination
      readonly bytes: Buffer
      readonly timeoutMs: number
    }
  /**
   * Write `bytes` as the response to an inbound stream, then close the stream. If `bytes` is undefined, only close the
   * stream.
   */
  | { readonly kind: 'answer'; readonly stream: number; readonly bytes: Buffer | undefined }
  | { readonly kind: 'members'; readonly changed: readonly Member[]; readonly removed: readonly string[] }
  | { readonly kind: 'coordinate'; readonly node: string; readonly coordinate: Coordinate }
  | { readonly kind: 'event'; readonly event: PoolCoreEvent }
  /** Append a line to the known members file. */
  | { readonly kind: 'record'; readonly line: string }
  | { readonly kind: 'saveKeyring'; readonly keysBase64: readonly string[] }
  | { readonly kind: 'count'; readonly metric: string; readonly by: number }
  | { readonly kind: 'log'; readonly level: LogLevel; readonly message: string; readonly fields: LogFields }
