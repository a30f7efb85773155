/**
 * Serves the trust bundles of the cluster peers that may call a service. The list is always empty, because the
 * proxies of Consul's client agents neither call nor admit a peer.
 *
 * Consul client agents request the bundles from their servers, and do not configure a mesh gateway's Envoy until they
 * get a response. The agents then repeat the request immediately, because they expect the server to block until
 * something changes. Responses to repeated requests are therefore delayed.
 */
import { type Clock, sleep } from '#base'
import type { GrpcCall } from '#net'

export const GRPC_TRUST_BUNDLES_PATH = '/hashicorp.consul.internal.peering.PeeringService/TrustBundleListByService'
/** Delay before responding to a repeated request. */
export const TRUST_BUNDLE_REPEAT_DELAY_MS = 15_000
/**
 * Maximum number of requests that are remembered per connection to detect repeats. At the limit, all remembered
 * requests are forgotten, so their next repeat is served without delay.
 */
const MAX_REMEMBERED = 4096

/** Serves the trust bundle requests of one connection. */
export class TrustBundleHandler {
  readonly #clock: Clock
  readonly #served = new Set<string>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Responds with an empty list, which encodes as zero bytes. */
  async *serve({ message, signal }: Pick<GrpcCall, 'message' | 'signal'>): AsyncGenerator<Buffer> {
    const request = message.toString('base64')
    if (this.#served.has(request)) await sleep(this.#clock, TRUST_BUNDLE_REPEAT_DELAY_MS, signal)
    if (this.#served.size >= MAX_REMEMBERED) this.#served.clear()
    this.#served.add(request)
    yield Buffer.alloc(0)
  }
}
