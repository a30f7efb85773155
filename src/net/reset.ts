/**
 * Closes the connection of an unwanted client so that an Envoy in between closes it too. Envoy takes a FIN for a
 * half-close, and keeps both of its sockets for as long as the client likes.
 */
import type { Socket } from 'node:net'

/** Sends a RST, unless a FIN is on its way already. @param socket - a TCP socket, not its TLS socket */
export function resetConnection(socket: Socket): void {
  if (socket.destroyed || socket.writableEnded) socket.destroy()
  else socket.resetAndDestroy()
}
