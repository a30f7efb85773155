/**
 * The ports and messages that the test and its pods share. The pods have only Node and the files of this directory.
 */
import { createHash } from 'node:crypto'

/** The echo server's ports. HTTP comes first, which makes it the port of explicit upstreams. */
export const PORTS = { http: 8080, grpc: 8081, tcp: 8082 } as const
/** The port on which the shop's pods are scraped. */
export const METRICS_PORT = 9100
/** The port on which the test controls a caller. It bypasses the sidecar. */
export const CONTROL_PORT = 9000
/** A slower call has failed, even if its response arrives later. */
export const CALL_TIMEOUT_MS = 5_000
/** A call or a stream hangs if it gets neither a response nor an error for this long. */
export const HANG_MS = 30_000

export type CallKind = 'GET' | 'POST' | 'gRPC' | 'new TCP'
export type ConnectionKind = 'gRPC stream' | 'WebSocket' | 'idle TCP'

/** One way for a caller to reach the echo servers of one cluster. */
export interface Path {
  readonly name: string
  readonly host: string
  /** Replaces the HTTP port. */
  readonly port?: number
  /** `host` is a namespace, and the steady calls go to the IP of each of its ready pods. */
  readonly isScrape?: boolean
  readonly calls: readonly CallKind[]
  readonly connections: readonly ConnectionKind[]
}

/** A failed call or a closed connection. */
export interface Incident {
  /** When the call started or the connection closed. */
  readonly atMs: number
  readonly path: string
  readonly kind: CallKind | ConnectionKind
  readonly error: string
  /** How long the caller had been waiting for a response. */
  readonly waitedMs: number
  /** The echo pod, if it had responded. */
  readonly pod?: string
}

/** A caller's observations since its previous report. */
export interface Report {
  /** The number of calls by path. */
  readonly calls: Record<string, number>
  readonly failed: Incident[]
  readonly closed: Incident[]
}

/** RFC 6455 §1.3. */
const WEBSOCKET_GUID = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'

/** The response that accepts a WebSocket with this `Sec-WebSocket-Key`. */
export function webSocketResponse(key = ''): string {
  const accept = createHash('sha1').update(`${key}${WEBSOCKET_GUID}`).digest('base64')
  return `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`
}

/** Frames a short text as a server's WebSocket message. */
export const webSocketMessage = (text: string): Buffer => Buffer.from([0x81, text.length, ...Buffer.from(text)])

/** Frames a short text as a gRPC message. */
export const grpcMessage = (text: string): Buffer => Buffer.from([0, 0, 0, 0, text.length, ...Buffer.from(text)])
