/**
 * Sends one UDP datagram and waits for the response.
 *
 * Node passes a connect failure (no route, unknown host) to the callback of `connect()`, although its types do not
 * declare that. Sending after such a failure would throw an uncaught exception.
 */
import { createSocket } from 'node:dgram'
import { isIPv6 } from 'node:net'
import type { HostPort } from '#base'

/** The datagram to send, and how to wait for its response. */
export interface UdpRequestOptions {
  readonly bytes: Uint8Array
  /**
   * Whether a received datagram is the response. By default, the first datagram received is treated as the response.
   */
  readonly isResponse?: (received: Buffer) => boolean
  /** Cancels the wait. */
  readonly signal: AbortSignal
}

/**
 * Returns the first response, or undefined if the signal is aborted first. Only datagrams from the target address are
 * received.
 *
 * @throws the system error if the address is unreachable or the port is closed
 */
export async function udpRequest({ host, port }: HostPort, options: UdpRequestOptions): Promise<Buffer | undefined> {
  const { bytes, isResponse = () => true, signal } = options
  if (signal.aborted) return undefined
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4')
  socket.unref()
  const { promise, resolve, reject } = Promise.withResolvers<Buffer | undefined>()
  let isOver = false
  const giveUp = () => resolve(undefined)
  const fail = (error?: Error | null) => {
    if (error) reject(error)
  }
  const send = (error?: Error) => {
    if (error) reject(error)
    else if (!isOver) socket.send(bytes, fail)
  }
  signal.addEventListener('abort', giveUp)
  // This listener is never removed, because an ICMP error can arrive after the response.
  socket.on('error', fail)
  socket.on('message', (received) => {
    if (isResponse(received)) resolve(received)
  })
  try {
    socket.connect(port, host, send)
    return await promise
  } finally {
    isOver = true
    signal.removeEventListener('abort', giveUp)
    socket.close()
  }
}
