/**
 * Tracks each change of a proxy's inputs until the proxy has acknowledged it: queued, built, sent, and acknowledged.
 * A proxy is current only if no change is in any of these stages, so every cause of a delay is noticed.
 */
import type { Clock } from '#base'
import type { State } from '#state'

interface Sources {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly state: Pick<State, 'index'>
}

/** The progress of one xDS stream, or of one request of a built-in proxy. Times are Unix times in milliseconds. */
export class ConfigProgress {
  readonly #sources: Sources
  /** For each stage, the time of the oldest change in it. */
  #queuedMs: number | undefined
  #buildingMs: number | undefined
  #sentMs: number | undefined
  /** For each stage, the state's index when its newest build began. */
  #buildingIndex = 0
  #sentIndex = 0
  #acknowledgedIndex = 0
  /** When the proxy last caught up. */
  currentSinceMs = 0
  /** Why the server cannot build the config; empty after a successful build. */
  failure = ''

  /** @param behindSinceMs - when the proxy lost its previous connection, if that is known */
  constructor(sources: Sources, behindSinceMs = sources.clock.wallMs()) {
    this.#sources = sources
    this.#queuedMs = behindSinceMs
  }

  /** Records that an input has changed, or is no longer watched. */
  changed(): void {
    this.#queuedMs ??= this.#sources.clock.wallMs()
  }

  /** Records the start of a build, which includes all changes so far. */
  building(): void {
    this.#buildingMs ??= this.#queuedMs
    this.#queuedMs = undefined
    this.#buildingIndex = this.#sources.state.index
  }

  /** Records that the last build is the config that the proxy must acknowledge. */
  sent(): void {
    this.#sentMs ??= this.#buildingMs
    this.#buildingMs = undefined
    this.#sentIndex = this.#buildingIndex
    this.failure = ''
  }

  /** Records that the proxy has acknowledged everything that was sent. */
  acknowledged(): void {
    this.#acknowledgedIndex = this.#sentIndex
    if (this.#sentMs === undefined) return
    this.#sentMs = undefined
    this.currentSinceMs = this.#sources.clock.wallMs()
  }

  /** The time of the oldest change that the proxy has not acknowledged; undefined if the proxy is current. */
  get behindSinceMs(): number | undefined {
    return this.#sentMs ?? this.#buildingMs ?? this.#queuedMs
  }

  /** Whether the proxy was authorized, and got a config. */
  get wasSent(): boolean {
    return this.#sentMs !== undefined || this.currentSinceMs > 0
  }

  /** Whether the oldest change waits for the proxy, and not for the server. */
  get awaitsAck(): boolean {
    return this.#sentMs !== undefined
  }

  /** The proxy has acknowledged every change up to this index. Watches fire in the same tick as the index advances. */
  get acknowledgedIndex(): number {
    return this.behindSinceMs === undefined ? this.#sources.state.index : this.#acknowledgedIndex
  }
}
