/**
 * Tracks the proxies that are watching their config on this server, that is, waiting in a blocking query with the hash
 * of their current config.
 */
import type { Clock, Timer } from '#base'
import type { ProxyConfig } from '#mesh'
import type { ConfigProgress } from './config-progress.ts'

/**
 * How long a proxy stays listed after its last request. This exceeds the longest pause that an authorized proxy makes
 * between requests.
 */
export const SUBSCRIBER_TIMEOUT_MS = 15_000

/** A proxy that is watching this server, and its current config. */
export interface ProxySubscriber {
  readonly id: string
  readonly node: string
  readonly sinceMs: number
  readonly proxyConfig: ProxyConfig
  /**
   * Whether the proxy is an Envoy. An Envoy counts as connected only while its xDS stream is open, even though the
   * Envoy stays in the subscriber list for a while after the stream closes.
   */
  readonly isEnvoy: boolean
  /** The progress of the last request. */
  readonly progress: ConfigProgress
  readonly openRequests: number
}

type Snapshot = Pick<ProxySubscriber, 'proxyConfig'>

interface SubscriberState extends Omit<ProxySubscriber, 'proxyConfig'> {
  snapshot: Snapshot
  isEnvoy: boolean
  progress: ConfigProgress
  openRequests: number
  timer: Timer | undefined
}

const subscriberOf = (state: SubscriberState): ProxySubscriber => ({
  ...state,
  proxyConfig: state.snapshot.proxyConfig,
})

export class ProxySubscribers {
  readonly #clock: Clock
  readonly #onTimeout: (subscriber: ProxySubscriber) => void
  readonly #subscribers = new Map<string, SubscriberState>()

  constructor(clock: Clock, onTimeout: (subscriber: ProxySubscriber) => void = () => {}) {
    this.#clock = clock
    this.#onTimeout = onTimeout
  }

  list(): readonly ProxySubscriber[] {
    return Array.from(this.#subscribers.values(), subscriberOf)
  }

  /**
   * Records that a proxy has this config and is waiting for the next config change.
   *
   * @returns a function to call when the request finishes
   */
  track(id: string, node: string, snapshot: Snapshot, progress: ConfigProgress, isEnvoy = false): () => void {
    const key = keyOf(id, node)
    const known = this.#subscribers.get(key)
    const subscriber = known ?? {
      id,
      node,
      sinceMs: this.#clock.wallMs(),
      snapshot,
      isEnvoy,
      progress,
      openRequests: 0,
      timer: undefined,
    }
    subscriber.snapshot = snapshot
    subscriber.isEnvoy = isEnvoy
    subscriber.progress = progress
    subscriber.openRequests++
    subscriber.timer?.cancel()
    this.#subscribers.set(key, subscriber)
    return () => {
      if (--subscriber.openRequests > 0 || this.#subscribers.get(key) !== subscriber) return
      subscriber.timer = this.#clock.after(SUBSCRIBER_TIMEOUT_MS, () => {
        this.#subscribers.delete(key)
        this.#onTimeout(subscriberOf(subscriber))
      })
    }
  }

  /** Removes a proxy that reports that it is shutting down. */
  remove(id: string, node: string): void {
    const key = keyOf(id, node)
    this.#subscribers.get(key)?.timer?.cancel()
    this.#subscribers.delete(key)
  }

  close(): void {
    for (const { timer } of this.#subscribers.values()) timer?.cancel()
    this.#subscribers.clear()
  }
}

const keyOf = (id: string, node: string): string => JSON.stringify([node, id])
