/**
 * Finds the ALPN protocols that a client offers before the TLS handshake starts, because the protocol decides whether
 * the server requests a client certificate.
 */
import type { Socket } from 'node:net'
import { parseClientHello } from './client-hello.ts'

/**
 * Reads the TLS ClientHello, then pushes its bytes back onto the socket for the handshake. The caller must enforce a
 * timeout. The parser enforces a size limit.
 *
 * @param then - called with the offered ALPN protocols. For an invalid ClientHello the list is empty, and the TLS
 *   handshake that follows reports the error.
 */
export function peekOfferedProtocols(socket: Socket, then: (alpn: readonly string[]) => void): void {
  let bytes: Buffer = Buffer.alloc(0)
  const offered = () => {
    try {
      const hello = parseClientHello(bytes)
      return hello.complete ? hello.alpn : undefined
    } catch {
      return []
    }
  }
  const onReadable = () => {
    const chunk: Buffer | null = socket.read()
    if (chunk === null) return
    bytes = Buffer.concat([bytes, chunk])
    const alpn = offered()
    if (alpn === undefined) return
    socket.removeListener('readable', onReadable)
    socket.unshift(bytes)
    then(alpn)
  }
  socket.on('readable', onReadable)
  onReadable()
}
