/**
 * The kinds of call in the benchmark `failures`. Each has a Service port of its own, and so a cluster of its own in
 * Envoy: otherwise the failures of one kind would eject an instance for all.
 */

const APP_PROTOCOLS = { get: 'http', post: 'http', http2: 'http2', grpc: 'grpc', tcp: 'tcp' } as const
const FIRST_PORT = 8_080

/** A call during an event fails if it takes longer. */
export const CALL_TIMEOUT_MS = 5_000

/** `get` and `post` use HTTP/1.1. `http2` is a POST too. */
export type Protocol = keyof typeof APP_PROTOCOLS

/** A protocol, on new or on pooled connections. */
export interface Kind {
  readonly name: string
  readonly protocol: Protocol
  readonly appProtocol: string
  readonly isPooled: boolean
  readonly port: number
}

/** All kinds, with names such as `grpc-pooled`. */
export const KINDS: readonly Kind[] = (Object.keys(APP_PROTOCOLS) as Protocol[])
  .flatMap((protocol) => [false, true].map((isPooled) => ({ protocol, isPooled })))
  .map(({ protocol, isPooled }, at) => ({
    name: `${protocol}-${isPooled ? 'pooled' : 'new'}`,
    protocol,
    appProtocol: APP_PROTOCOLS[protocol],
    isPooled,
    port: FIRST_PORT + at,
  }))

/** Wraps an ASCII text in a gRPC message frame. */
export function grpcFrame(text: string): Buffer {
  const frame = Buffer.from(`\0\0\0\0\0${text}`, 'latin1')
  frame.writeUInt32BE(text.length, 1)
  return frame
}
