/**
 * Writes HTTP responses directly to the socket, with the same bytes that node:http would write.
 */
import type { Socket } from 'node:net'
import type { Clock } from '#base'

/** Idle timeout of a keep-alive connection. */
export const KEEP_ALIVE_TIMEOUT_MS = 120_000
/** Bodies up to this size are sent in one write with their headers. */
export const MAX_SINGLE_WRITE_BYTES = 2_048

export class RawResponseWriter {
  readonly #clock: Clock
  #last = ''
  #lastSecond = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Writes one response.
   *
   * @param head - the status line and all headers except those that node:http adds
   * @param keepAlive - whether the connection stays open for more requests
   */
  write(socket: Socket, head: string, body: Buffer, keepAlive = true): void {
    const whole = head + (keepAlive ? this.#lastHeaders() : `Date: ${this.#date()}\r\nConnection: close\r\n\r\n`)
    if (body.length <= MAX_SINGLE_WRITE_BYTES) socket.write(whole + body.toString('latin1'), 'latin1')
    else {
      socket.cork()
      socket.write(whole, 'latin1')
      socket.write(body)
      socket.uncork()
    }
  }

  #lastHeaders(): string {
    const second = Math.floor(this.#clock.wallMs() / 1_000)
    if (second !== this.#lastSecond) {
      const keepAliveSeconds = KEEP_ALIVE_TIMEOUT_MS / 1_000
      this.#last = `Date: ${this.#date()}\r\nConnection: keep-alive\r\nKeep-Alive: timeout=${keepAliveSeconds}\r\n\r\n`
      this.#lastSecond = second
    }
    return this.#last
  }

  #date(): string {
    return new Date(this.#clock.wallMs()).toUTCString()
  }
}
