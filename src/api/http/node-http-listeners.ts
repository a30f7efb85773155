/**
 * Sets node:http up for a connection of the fast path, which then decides which of the socket's events node:http gets.
 */
import type { Socket } from 'node:net'

type Listener = (this: Socket, chunk?: Buffer) => void

/** The listeners that node:http has added to a socket. */
export type NodeHttpListeners = Readonly<Record<'data' | 'end' | 'timeout', Listener>>

/** Calls `startNodeHttp`, and removes the listeners that it adds from the socket. */
export function takeNodeHttpListeners(socket: Socket, startNodeHttp: () => void): NodeHttpListeners {
  // node:http clears only an idle timeout that it has set itself. Another one would cut off a blocking query.
  socket.setTimeout(0)
  startNodeHttp()
  const take = (event: keyof NodeHttpListeners): Listener => {
    const listener = socket.listeners(event).at(-1) as Listener
    socket.off(event, listener)
    return listener
  }
  const listeners = { data: take('data'), end: take('end'), timeout: take('timeout') }
  // The parser reads directly from the socket's handle, until anyone adds a 'data' listener.
  socket.on('data', listeners.data).off('data', listeners.data)
  return listeners
}
