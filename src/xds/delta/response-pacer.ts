/**
 * Takes the responses from a stream: small ones at once, and large ones when the server's send budget permits. A large
 * response is composed only then, so a waiting stream holds no outdated resources and skips intermediate versions.
 */
import type { DeltaStream } from './delta-stream.ts'
import type { SendPermit } from './send-budget.ts'
import type { DeltaResponse } from './types.ts'

/** Paces one stream. */
export class ResponsePacer {
  readonly #stream: DeltaStream
  readonly #request: (bytes: number) => SendPermit
  #permit: SendPermit | undefined
  #hasUsedPermit = false

  /** @param request - requests a permit, and arranges a call of next() for when it is granted */
  constructor(stream: DeltaStream, request: (bytes: number) => SendPermit) {
    this.#stream = stream
    this.#request = request
  }

  /** Returns the responses to write now. Call written() afterwards. */
  next(nowMs: number): readonly DeltaResponse[] {
    const small = this.#stream.next(nowMs, false)
    const { deferredBytes } = this.#stream
    if (deferredBytes > 0) this.#permit ??= this.#request(deferredBytes)
    // While an ACK is due, the stream may only have postponed its large response. It keeps its position in the queue.
    if (!this.#permit?.isGranted) return small
    // A deny can take several steps, each after the ACK of the one before, and those would queue behind the response.
    if (this.#stream.awaitsIntentionAck()) return small
    this.#hasUsedPermit = true
    return [...small, ...this.#stream.next(nowMs)]
  }

  /** Records that the responses of the last next() have been written. */
  written(): void {
    if (this.#hasUsedPermit) this.close()
  }

  close(): void {
    this.#permit?.release()
    this.#permit = undefined
    this.#hasUsedPermit = false
  }
}
