/**
 * Reads gossip stream messages from any Duplex, whether a TCP socket or a stream tunneled through mesh gateways.
 */
import type { Duplex } from 'node:stream'
import { type Clock, errorCodeOf, errorMessageOf } from '#base'
import type { PacketFramingOptions } from '../wire/packet.ts'
import { type EncryptionMismatchKind, type StreamMessage, StreamReader } from '../wire/stream.ts'

/** Why an exchange failed. `problem` is set for an encryption mismatch. */
export interface StreamFailure {
  readonly error: string
  readonly problem?: EncryptionMismatchKind
}

/** The result of an exchange: the peer's message or a failure. */
export type StreamOutcome = { readonly message: StreamMessage } | StreamFailure

const DIAL_ERRORS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connect: connection refused',
  EHOSTUNREACH: 'connect: no route to host',
  ENETUNREACH: 'connect: network is unreachable',
  ECONNRESET: 'connection reset by peer',
  ETIMEDOUT: 'i/o timeout',
}

/** Formats a network error the way Consul does. */
export function networkErrorText(thrown: unknown): string {
  return DIAL_ERRORS[errorCodeOf(thrown) ?? ''] ?? errorMessageOf(thrown)
}

/**
 * Reads one message from a stream and leaves the stream open. Never rejects.
 *
 * @param writer - which side of the exchange wrote these bytes
 */
export function readStreamMessage(
  stream: Duplex,
  options: {
    layers: PacketFramingOptions
    writer: 'initiator' | 'responder'
    timeoutMs: number
    clock: Clock
    /** Called with the number of bytes buffered for an incomplete message. */
    onBuffered?: (bytes: number) => void
  },
): Promise<StreamOutcome> {
  return new Promise((resolve) => {
    const reader = new StreamReader(options.layers, options.writer)
    const finish = (outcome: StreamOutcome) => {
      timer.cancel()
      stream.off('data', onData)
      stream.off('end', onEnd)
      stream.off('close', onEnd)
      stream.off('error', onError)
      resolve(outcome)
    }
    const onData = (chunk: Buffer) => {
      try {
        const message = reader.push(chunk)
        if (message) finish({ message })
        else options.onBuffered?.(reader.bufferedBytes)
      } catch (thrown) {
        finish({ error: errorMessageOf(thrown), problem: reader.problem })
      }
    }
    const onEnd = () => finish({ error: 'EOF' })
    const onError = (thrown: Error) => finish({ error: networkErrorText(thrown) })
    const timer = options.clock.after(options.timeoutMs, () => finish({ error: 'i/o timeout' }))
    stream.on('data', onData)
    stream.on('end', onEnd)
    stream.on('close', onEnd)
    stream.on('error', onError)
  })
}
