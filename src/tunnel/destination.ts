/**
 * Reads where a mesh connection is going, from the SNI in its TLS ClientHello.
 */
import type { Socket } from 'node:net'
import { parseClientHello } from '#net'
import type { PassthroughClient } from '#proxy'

/** A complete ClientHello. */
export interface FirstFlight {
  /** Everything that was read from the connection. */
  readonly bytes: Buffer
  readonly sni: string
}

/** A paused connection that the agent passes on. */
export interface Caller {
  readonly socket: Socket
  readonly clientHello: Buffer
  readonly client: PassthroughClient
  /** Whether it is for a datacenter's servers, which have a reserve in each limit. */
  readonly isForServers: boolean
}

/** Enough for the parser to accept or reject any ClientHello. */
const MAX_FIRST_FLIGHT_BYTES = 32 * 1024

/** Reads a ClientHello, and leaves the socket paused. Rejects if the bytes are not one, or the client leaves. */
export function readFirstFlight(socket: Socket): Promise<FirstFlight> {
  const { promise, resolve, reject } = Promise.withResolvers<FirstFlight>()
  let bytes = Buffer.alloc(0)
  const onEnd = () => reject(new Error('the connection closed before its ClientHello'))
  const onData = (chunk: Buffer) => {
    try {
      bytes = Buffer.concat([bytes, chunk])
      const hello = parseClientHello(bytes)
      if (!hello.complete) return
      socket.pause().off('data', onData).off('end', onEnd).off('close', onEnd)
      if (bytes.length > MAX_FIRST_FLIGHT_BYTES) socket.unshift(bytes.subarray(MAX_FIRST_FLIGHT_BYTES))
      resolve({ bytes: bytes.subarray(0, MAX_FIRST_FLIGHT_BYTES), sni: hello.sni ?? '' })
    } catch (error) {
      reject(error)
    }
  }
  socket.on('data', onData).on('end', onEnd).on('close', onEnd)
  return promise
}

/** Returns the datacenter of a service's or a server's SNI, and undefined for any other name. */
export function datacenterOfSni(sni: string, domain: string): string | undefined {
  const inDomain = sni.endsWith(`.${domain}`) ? sni.slice(0, -domain.length - 1) : ''
  return (/(?:^|\.)server\.([^.]+)$/.exec(inDomain) ?? /\.([^.]+)\.internal\.[^.]+\.consul$/.exec(sni))?.[1]
}

/** Whether an SNI that has a datacenter names its servers. */
export const isServerSni = (sni: string, datacenter: string, domain: string): boolean =>
  `.${sni}`.endsWith(`.server.${datacenter}.${domain}`)
