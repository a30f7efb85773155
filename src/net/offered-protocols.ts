/**
 * Finds the ALPN protocols that a client offers before the TLS handshake starts, because the protocol decides whether
 * the server requests a client certificate.
 */
import type { Socket } from 'node:net'
import { parseClientHello } from './client-hello.ts'

/**
 * Reads the ClientHello and puts its bytes back. The caller limits the time, and the parser limits the size.
 *
 * @param then - receives no protocols if the bytes are not a ClientHello, so that TLS reports the error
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
