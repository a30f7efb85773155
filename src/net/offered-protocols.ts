/**
 * Finds the ALPN protocols and the SNI of a client before the TLS handshake starts, because they decide whether the
 * server requests a client certificate.
 */
import type { Socket } from 'node:net'
import { readBuffered } from './chunks.ts'
import { parseClientHello } from './client-hello.ts'

/** The first byte of a TLS handshake. No HTTP/2 preface starts with it. */
export const TLS_HANDSHAKE_BYTE = 22

/**
 * Reads the TLS ClientHello, then pushes its bytes back onto the socket for the handshake. The caller must enforce a
 * timeout. The parser enforces a size limit.
 *
 * @param then - called with the offered ALPN protocols. For an invalid ClientHello the list is empty, and the TLS
 *   handshake that follows reports the error.
 */
export function peekOfferedProtocols(
  socket: Socket,
  then: (alpn: readonly string[], sni: string | undefined) => void,
): void {
  let bytes: Buffer = Buffer.alloc(0)
  const offered = () => {
    try {
      const hello = parseClientHello(bytes)
      return hello.complete ? hello : undefined
    } catch {
      return { alpn: [], sni: undefined }
    }
  }
  const onReadable = () => {
    bytes = Buffer.concat([bytes, readBuffered(socket)])
    const hello = offered()
    if (hello === undefined) return
    socket.removeListener('readable', onReadable)
    socket.unshift(bytes)
    then(hello.alpn, hello.sni)
  }
  socket.on('readable', onReadable)
  onReadable()
}

/** A service that takes over a port's TLS connections with one SNI, before their handshake. */
export interface SniService {
  serverName(): string | undefined
  /** Takes ownership of the socket, and enforces its own limits. */
  accept(socket: Socket, sni: string): void
}

/** Returns whether the service has taken the connection. @param onTaken - stops the port's own handshake timeout */
export function offerToSniService(
  service: SniService,
  socket: Socket,
  sni: string | undefined,
  onTaken: () => void,
): boolean {
  if (sni === undefined || sni !== service.serverName()) return false
  onTaken()
  service.accept(socket, sni)
  return true
}
