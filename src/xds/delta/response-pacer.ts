/**
 * Takes the responses from a stream: small ones at once, and large ones when the server's send budget permits. A large
 * response is composed only then, so a waiting stream holds no outdated resources and skips intermediate versions.
 */
import type { DeltaStream } from './delta-stream.ts'
import type { SendPermit } from './send-budget.ts'
import type { DeltaResponse } from './types.ts'

/** How long a deny may postpone a large response that has its permit. A lane's check starts to fail within a second. */
export const DENY_PRIORITY_MS = 1_500

/** Paces one stream. */
export class ResponsePacer {
  readonly #stream: DeltaStream
  readonly #request: (bytes: number) => SendPermit
  #permit: SendPermit | undefined
  #grantedMs: number | undefined
  #hasUsedPermit = false

  /** @param request - requests a permit. If the permit has to wait, next() must be called when it is granted */
  constructor(stream: DeltaStream, request: (bytes: number) => SendPermit) {
    this.#stream = stream
    this.#request = request
  }

  /**
   * Returns the responses to write now. Call written() afterwards.
   *
   * @param isRevoking - whether a response that closes a denied caller's connections is due soon
   */
  next(nowMs: number, isRevoking = () => false): readonly DeltaResponse[] {
    const isWaiting = this.#permit?.isGranted === false && this.#stream.wakeMs === undefined
    if (isWaiting && this.#stream.isStarting) return []
    const small = this.#stream.next(nowMs, false)
    const { deferredBytes } = this.#stream
    if (deferredBytes > 0) this.#permit ??= this.#request(deferredBytes)
    // While an ACK is due, the stream may only have postponed its large response. It keeps its position in the queue.
    if (!this.#permit?.isGranted) return small
    this.#grantedMs ??= nowMs
    // A deny can take several steps, each after the ACK of the one before, and those would queue behind the response.
    const isDenying = this.#stream.awaitsIntentionAck() || isRevoking()
    if (isDenying && this.#stream.isBefore(this.#grantedMs + DENY_PRIORITY_MS)) return small
    this.#hasUsedPermit = true
    return [...small, ...this.#stream.next(nowMs)]
  }

  /** Whether Envoy has ACKed its trust configuration, and no large response that may change it is still waiting. */
  get hasAckedTrust(): boolean {
    const isDeferring = this.#permit !== undefined && !this.#hasUsedPermit
    return this.#stream.hasAckedTrust && !isDeferring
  }

  /** Records that the responses of the last next() have been written. */
  written(): void {
    if (this.#hasUsedPermit) this.close()
  }

  close(): void {
    this.#permit?.release()
    this.#permit = undefined
    this.#grantedMs = undefined
    this.#hasUsedPermit = false
  }
}
