/**
 * Forwards queries for names outside our domains to the configured recursors, over the transport that they arrived on.
 * `recursor_strategy` determines the order. The next recursor is tried when one refuses, fails or is slow.
 *
 * A query is forwarded unchanged except for a random ID and a fresh source port, so that responses cannot be spoofed.
 */
import { connect } from 'node:net'
import { type Clock, DNS_PORT, type HostPort, parseHostPort, type Random, shuffled } from '#base'
import { udpRequest } from '#net'
import type { DnsTransport } from './encode-answer.ts'
import { DNS_HEADER_BYTES, MAX_DNS_MESSAGE_BYTES, RCODE } from './message.ts'
import { RecursorQueryLimiter, type RecursorQuerySource } from './recursor-slots.ts'
import type { DnsSettings } from './settings.ts'

/** Fraction of the timeout after which the query is also sent to the next recursor (hedging). */
const HEDGE_FRACTION = 1 / 4
/** How long an unresponsive recursor stays at the end of the list of recursors to try. */
const SLOW_PENALTY_MS = 10_000

export type RecursorSettings = Pick<DnsSettings, 'recursors' | 'recursorTimeoutMs' | 'recursorStrategy'>

export class Recursor {
  readonly #clock: Clock
  readonly #random: Random
  readonly #slots = new RecursorQueryLimiter()
  /** Unresponsive recursors, each with the time at which it was marked as slow. */
  readonly #slow = new Map<string, number>()

  constructor(options: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = options.clock
    this.#random = options.random
  }

  /**
   * Sends a query to the recursors. Returns the first NOERROR or NXDOMAIN response, with the query's ID, or undefined
   * if there is none.
   */
  query(
    message: Buffer,
    transport: DnsTransport,
    client: RecursorQuerySource,
    settings: RecursorSettings,
  ): Promise<Buffer | undefined> {
    const { recursors, recursorStrategy, recursorTimeoutMs } = settings
    const ordered = recursorStrategy === 'random' ? shuffled(recursors, this.#random) : recursors
    const servers = [
      ...ordered.filter((server) => !this.#isSlow(server)),
      ...ordered.filter((server) => this.#isSlow(server)),
    ]
    const one = (server: string, signal: AbortSignal) =>
      this.#queryRecursor(message, transport, server, { timeoutMs: recursorTimeoutMs, signal })
    return this.#slots.withSlot(client, (lost) =>
      this.#firstResponse(servers, recursorTimeoutMs * HEDGE_FRACTION, lost, one),
    )
  }

  #isSlow(server: string): boolean {
    const sinceMs = this.#slow.get(server)
    if (sinceMs === undefined || this.#clock.nowMs() - sinceMs < SLOW_PENALTY_MS) return sinceMs !== undefined
    this.#slow.delete(server)
    return false
  }

  /**
   * Tries the recursors in order, starting the next when the previous one fails or takes longer than `hedgeDelayMs`.
   */
  #firstResponse(
    servers: readonly string[],
    hedgeDelayMs: number,
    lost: AbortSignal,
    query: (server: string, signal: AbortSignal) => Promise<Buffer | undefined>,
  ): Promise<Buffer | undefined> {
    const done = new AbortController()
    return new Promise<Buffer | undefined>((resolve) => {
      const waiting = [...servers]
      let inFlight = 0
      let hedgeTimer: ReturnType<Clock['after']> | undefined
      const next = () => {
        hedgeTimer?.cancel()
        const server = waiting.shift()
        if (server === undefined) {
          if (inFlight === 0) resolve(undefined)
          return
        }
        inFlight++
        hedgeTimer = this.#clock.after(hedgeDelayMs, () => {
          this.#slow.set(server, this.#clock.nowMs())
          next()
        })
        query(server, done.signal).then((answer) => {
          inFlight--
          if (answer !== undefined) resolve(answer)
          else if (!done.signal.aborted) next()
        })
      }
      done.signal.addEventListener('abort', () => hedgeTimer?.cancel())
      lost.addEventListener('abort', () => resolve(undefined))
      next()
    }).finally(() => done.abort())
  }

  async #queryRecursor(
    message: Buffer,
    transport: DnsTransport,
    server: string,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<Buffer | undefined> {
    const address = parseHostPort(server, DNS_PORT)
    if (address === undefined) return undefined
    const question = Buffer.from(message)
    this.#random.bytes(2).copy(question)
    const late = new AbortController()
    const timer = this.#clock.after(timeoutMs, () => late.abort())
    const exchange = transport === 'udp' ? exchangeOverUdp : exchangeOverTcp
    try {
      const answer = await exchange(question, address, AbortSignal.any([signal, late.signal]))
      if (answer === undefined || !isGood(answer)) return undefined
      message.copy(answer, 0, 0, 2)
      return answer
    } catch {
      // The recursor refused the connection or is unreachable from this host.
      return undefined
    } finally {
      timer.cancel()
    }
  }
}

/**
 * Returns whether a recursor's response is a definitive result (NOERROR or NXDOMAIN) as opposed to a failure of the
 * recursor.
 */
function isGood(answer: Buffer): boolean {
  const rcode = (answer[3] ?? 0) & 0xf
  return rcode === RCODE.NOERROR || rcode === RCODE.NXDOMAIN
}

function matches(answer: Buffer, question: Buffer): boolean {
  return (
    answer.length >= DNS_HEADER_BYTES && answer.readUInt16BE(0) === question.readUInt16BE(0) && (answer[2] ?? 0) >= 0x80
  )
}

function exchangeOverUdp(question: Buffer, address: HostPort, signal: AbortSignal): Promise<Buffer | undefined> {
  return udpRequest(address, { bytes: question, isResponse: (received) => matches(received, question), signal })
}

function exchangeOverTcp(question: Buffer, { host, port }: HostPort, signal: AbortSignal): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const socket = connect(port, host)
    let received: Buffer = Buffer.alloc(0)
    const finish = (answer: Buffer | undefined) => {
      signal.removeEventListener('abort', giveUp)
      socket.destroy()
      resolve(answer)
    }
    const giveUp = () => finish(undefined)
    signal.addEventListener('abort', giveUp)
    socket.on('error', giveUp)
    socket.on('end', giveUp)
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk])
      if (received.length > MAX_DNS_MESSAGE_BYTES + 2) finish(undefined)
      else if (received.length >= 2 && received.length >= 2 + received.readUInt16BE(0)) {
        const answer = received.subarray(2, 2 + received.readUInt16BE(0))
        finish(matches(answer, question) ? Buffer.from(answer) : undefined)
      }
    })
    const length = Buffer.alloc(2)
    length.writeUInt16BE(question.length)
    socket.write(Buffer.concat([length, question]))
  })
}
