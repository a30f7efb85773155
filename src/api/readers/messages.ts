/**
 * What the main thread and a reader tell each other. Bytes of connections go another way: through a socket that both have open.
 */
import type { SharedAddress } from '../http/ports.ts'
import type { Loan } from './marks.ts'

export interface ReaderOptions {
  /** By which the main thread knows it. */
  readonly id: number
  /** The socket of the main thread that takes what a reader does not know. */
  readonly socket: MainSocket
  readonly marks: SharedArrayBuffer
  readonly pins: SharedArrayBuffer
  readonly bodies: SharedArrayBuffer
  /** How long a client may leave an answer unread. */
  readonly unreadTimeoutMs: number
  /** How long a TLS handshake may take. */
  readonly handshakeTimeoutMs: number
  readonly http: readonly SharedAddress[]
  readonly dns: readonly Address[]
}

export interface MainSocket {
  readonly path: string
  /** The first bytes that the main thread writes to each connection; new for each socket. */
  readonly secret: string
}

/** Memory for the cache entries of all readers together, which each gets an equal share of. HTTP bodies are stored apart. */
export const HTTP_CACHE_BYTES = 16 * 1024 * 1024
export const DNS_CACHE_BYTES = 8 * 1024 * 1024

export interface Address {
  readonly host: string
  readonly port: number
}

/** An answer of the HTTP API that readers may give. */
export interface LentAnswer {
  readonly loan: Loan
  /** The status line and headers but the last ones, in two parts where the age of the data stands between them. */
  readonly head: readonly [string] | readonly [string, string]
  /** Where the body is in shared memory, while the loan holds. */
  readonly offset: number
  readonly length: number
}

/** An answer of DNS that readers may give, for a question but its ID. */
export interface LentDatagram {
  readonly loan: Loan
  /** Whether it is one of many orders, to be used in turn. */
  readonly isBalanced: boolean
}

export type ToReader =
  /** All that a connection has asked so far is answered. */
  | {
      readonly kind: 'answered'
      readonly connection: number
      /** Bytes that the main thread has read from the connection, and written to it. */
      readonly read: number
      readonly written: number
      /** The answer to the last request, where it may be given again. */
      readonly lent: LentAnswer | undefined
    }
  | {
      readonly kind: 'datagram'
      readonly id: number
      /** Undefined for what deserves no answer. */
      readonly answer: Uint8Array | undefined
      readonly lent: LentDatagram | undefined
    }
  /** The certificates of HTTPS are others now. */
  | { readonly kind: 'tls'; readonly http: readonly SharedAddress[] }
  /** The number of readers that share the memory for caches. */
  | { readonly kind: 'share'; readonly readers: number }
  /** The main thread has recreated its socket. */
  | { readonly kind: 'socket'; readonly socket: MainSocket }
  /** Closes its ports, forwards all requests, and reports `drained` when its last connection has closed. */
  | { readonly kind: 'drain' }
  /** Takes no connection any more. */
  | { readonly kind: 'close' }
  /** Gives clients what the main thread wrote before it closed their connections. */
  | { readonly kind: 'finish' }

export type FromReader =
  | { readonly kind: 'listening' }
  | { readonly kind: 'failed'; readonly reason: string }
  | {
      readonly kind: 'datagram'
      readonly id: number
      readonly message: Uint8Array
      /** The client's address and port. */
      readonly address: string
      readonly port: number
      /** The local address of the socket that received it. */
      readonly host: string
    }
  /** Connecting to the main thread's socket with this secret has failed. */
  | { readonly kind: 'unreachable'; readonly code: string; readonly secret: string }
  /** A client got status 503 because its connection could not be passed on. */
  | { readonly kind: 'rejected'; readonly code: string }
  | { readonly kind: 'drained' }
  /** It has taken what it was told last of `tls`, `close` or `finish`. */
  | { readonly kind: 'done' }

/** The first line of a connection that a reader passes on. */
export function introduction(reader: number, connection: number, server: Address, client: Address): string {
  return `${reader} ${connection} ${server.port} ${server.host} ${client.port} ${client.host}\n`
}
