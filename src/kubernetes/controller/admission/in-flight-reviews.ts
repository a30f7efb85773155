/**
 * Limits the number and total size of in-flight admission reviews. The limits allow hundreds of small reviews at once.
 * Without limits, any pod could exhaust the controller's memory or starve other requests, because every pod can reach
 * the webhook port.
 */
import type { IncomingMessage } from 'node:http'

/**
 * Maximum number of in-flight admission reviews. By default, the Kubernetes API server runs no more concurrent mutating
 * requests than this.
 */
export const MAX_IN_FLIGHT_ADMISSION_REVIEWS = 256
const MAX_BYTES = 32 * 1024 * 1024

/**
 * Tracks in-flight admission reviews. Evicts the oldest review when there are too many, and the largest review when
 * their total size is too high.
 */
export class AdmissionReviewLimiter {
  /** Bytes received per request, oldest first. */
  readonly #bytes = new Map<IncomingMessage, number>()
  #allBytes = 0

  begin(request: IncomingMessage): void {
    const [oldest] = this.#bytes.keys()
    if (oldest !== undefined && this.#bytes.size >= MAX_IN_FLIGHT_ADMISSION_REVIEWS) this.#evict(oldest)
    this.#bytes.set(request, 0)
  }

  add(request: IncomingMessage, bytes: number): void {
    const before = this.#bytes.get(request)
    if (before === undefined) return
    this.#bytes.set(request, before + bytes)
    this.#allBytes += bytes
    if (this.#allBytes <= MAX_BYTES) return
    const [largest] = [...this.#bytes].reduce((one, other) => (other[1] > one[1] ? other : one))
    this.#evict(largest)
  }

  end(request: IncomingMessage): void {
    this.#allBytes -= this.#bytes.get(request) ?? 0
    this.#bytes.delete(request)
  }

  #evict(request: IncomingMessage): void {
    this.end(request)
    request.destroy()
  }
}
