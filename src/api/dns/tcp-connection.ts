/**
 * Serves one DNS-over-TCP connection: length-prefixed queries, answered in order of completion.
 *
 * Backpressure stops reading from a client that does not read its responses, which bounds the buffered data. Idle
 * connections are closed. A client that pipelines thousands of queries gets only a few answered per event-loop tick, so
 * that other clients are not starved.
 *
 * Source: RFC 1035 §4.2.2; RFC 7766 §6.2.3 (idle connections), §7 (answers out of order).
 */
import type { Socket } from 'node:net'
import { MAX_DNS_QUERY_BYTES } from './message.ts'
import type { DnsResponder } from './responder.ts'

/** Maximum pending queries per connection. Above it the connection is closed. */
const MAX_PIPELINED = 128
export const DNS_TCP_IDLE_TIMEOUT_MS = 30_000
/** Queries answered per connection before yielding to the event loop. */
const QUERIES_PER_TICK = 16
const LENGTH_BYTES = 2

export function serveDnsOverTcp(
  socket: Socket,
  responder: Pick<DnsResponder, 'respond'>,
  idleMs = DNS_TCP_IDLE_TIMEOUT_MS,
): void {
  let received: Buffer = Buffer.alloc(0)
  let waiting = 0
  let turn: NodeJS.Immediate | undefined

  const send = (answer: Buffer) => {
    const framed = Buffer.allocUnsafe(LENGTH_BYTES + answer.length)
    framed.writeUInt16BE(answer.length)
    answer.copy(framed, LENGTH_BYTES)
    if (!socket.write(framed)) socket.pause()
  }
  const settle = (answer: Buffer) => {
    waiting--
    if (!socket.destroyed) send(answer)
  }
  /** Processes the next query. @returns false if there is none, or the client must read its responses first */
  const next = (): boolean => {
    if (socket.destroyed || socket.writableNeedDrain || received.length < LENGTH_BYTES) return false
    const end = LENGTH_BYTES + received.readUInt16BE(0)
    if (end > LENGTH_BYTES + MAX_DNS_QUERY_BYTES) {
      socket.destroy()
      return false
    }
    if (received.length < end) return false
    const answer = responder.respond(received.subarray(LENGTH_BYTES, end), 'tcp', socket.remoteAddress)
    received = received.subarray(end)
    if (answer === undefined || ++waiting > MAX_PIPELINED) {
      socket.destroy()
      return false
    }
    if (answer instanceof Promise) answer.then(settle, () => socket.destroy())
    else settle(answer)
    return true
  }
  const proceed = () => {
    turn = undefined
    for (let answered = 0; next(); answered++) {
      if (answered < QUERIES_PER_TICK) continue
      socket.pause()
      turn = setImmediate(proceed)
      return
    }
    if (!socket.writableNeedDrain) socket.resume()
  }

  socket.setTimeout(idleMs, () => socket.destroy())
  socket.on('error', () => {})
  socket.on('data', (chunk: Buffer) => {
    received = received.length === 0 ? chunk : Buffer.concat([received, chunk])
    if (turn === undefined) proceed()
  })
  socket.on('drain', () => {
    if (turn === undefined) proceed()
  })
}
