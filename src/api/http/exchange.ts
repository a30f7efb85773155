/**
 * A request and the way back of its answer, whoever reads the one and writes the other: node:http (incoming.ts), or the short
 * way (direct.ts).
 */
import type { Clock, HanseError } from '#base'
import type { Answer } from './answer.ts'
import type { KnownRequest } from './known-requests.ts'
import type { ReadCaller } from './read-plan.ts'
import type { RequestTimes } from './request-times.ts'

export abstract class Exchange implements ReadCaller {
  /**
   * Counts how long the request took; undefined while no route has taken it, so that paths of clients make no series.
   */
  times: RequestTimes | undefined
  readonly #clock: Clock
  readonly #startedMs: number
  #controller: AbortController | undefined

  constructor(clock: Clock) {
    this.#clock = clock
    this.#startedMs = clock.nowMs()
  }

  abstract readonly method: string
  /** The path with its parameters, as it was sent. */
  abstract readonly target: string
  abstract readonly remoteAddress: string

  /** @param name - in small letters */
  abstract header(name: string): string | undefined

  /**
   * Reads the body.
   *
   * @param allowLarge - asked before more than MAX_UNASKED_BODY_BYTES are taken; the body is refused with what it throws
   */
  abstract body(
    limitBytes: number,
    tooLarge: (size: number) => HanseError,
    allowLarge: () => Promise<void>,
  ): Promise<Buffer>

  /** The body as it comes. Whoever stops reading leaves the rest to be dropped, so that the answer still goes out. */
  abstract stream(): AsyncIterable<Uint8Array>

  abstract onGone(callback: () => void): void

  abstract stayFor(work: Promise<unknown>): void

  /** Writes the answer, unless there is one already or nobody to read it. */
  protected abstract write(answer: Answer): void

  /** Tells how the answer is made, so that the next request with the same bytes needs not be read. */
  abstract answeredBy(known: KnownRequest): void

  /** Whether the caller takes answers that are zipped. */
  get gzip(): boolean {
    return /\bgzip\b/.test(this.header('accept-encoding') ?? '')
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      const controller = new AbortController()
      this.#controller = controller
      this.onGone(() => controller.abort())
    }
    return this.#controller.signal
  }

  deliver(answer: Answer): void {
    this.times?.add(this.#clock.nowMs() - this.#startedMs)
    this.write(answer)
  }
}
