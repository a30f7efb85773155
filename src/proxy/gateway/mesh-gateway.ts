/**
 * The built-in mesh gateway: connects the SNI data path to a source of proxy configs.
 *
 * The gateway starts listening only after the first config has arrived, so a load balancer or health check can treat an
 * open port as readiness. If the source fails, the last good routes stay in use and the source is retried with backoff,
 * so that the gateway survives server restarts.
 */
import {
  type BackoffLimits,
  type Clock,
  errorMessageOf,
  type Logger,
  MINUTE_MS,
  SECOND_MS,
  silentLogger,
  sleep,
  systemClock,
  systemRandom,
  waitForAbort,
} from '#base'
import { watchWithRetry } from '#client'
import type { MeshGatewayProxyConfig } from '#mesh'
import { throwIfUnsupportedServer } from '../unsupported-server.ts'
import { buildSniRoutes } from './routes.ts'
import { SniGateway, type SniGatewayOptions } from './sni-passthrough.ts'

/** Yields the current proxy config and each change until the signal aborts. Throws on failure. */
export type GatewayConfigSource = (signal: AbortSignal) => AsyncIterable<MeshGatewayProxyConfig>

/** Retries quickly for a server that is starting, and backs off during a longer outage. */
const SOURCE_RETRY: BackoffLimits = { minMs: 50, maxMs: 2_000 }
/** Without its servers, a gateway would not learn that it must stop waiting. */
const MAX_WAIT_WITHOUT_SERVERS_MS = MINUTE_MS

/** The SniGateway options, plus the source of the proxy configs from which routes are built. */
export interface MeshGatewayOptions extends SniGatewayOptions {
  readonly source: GatewayConfigSource
}

/** Whether a gateway's routes are up to date. */
export interface MeshGatewayStatus {
  /** Whether a proxy config has arrived. The gateway does not listen until the first config arrives. */
  readonly ready: boolean
  /** The current error of the proxy config source; undefined while the source works. */
  readonly sourceError: string | undefined
  readonly updates: number
}

/** Runs an SniGateway, which forwards the connections, and keeps its routes up to date. */
export class MeshGateway {
  readonly gateway: SniGateway
  readonly #options: MeshGatewayOptions
  readonly #clock: Clock
  readonly #log: Logger
  readonly #stop = new AbortController()
  readonly #routed = Promise.withResolvers<void>()
  #updates = 0
  #sourceError: string | undefined
  #trustDomain = ''

  constructor(options: MeshGatewayOptions) {
    this.#options = options
    this.#clock = options.clock ?? systemClock
    this.#log = options.log ?? silentLogger
    this.gateway = new SniGateway(options)
  }

  /**
   * Starts watching the proxy config source, and listens once the first routes arrive. Resolves when the gateway is
   * listening or has been closed.
   *
   * @throws LISTEN_IN_USE, LISTEN_FAILED; SERVER_WITHOUT_PROXIES if the source can never provide routes
   */
  async start(): Promise<void> {
    const { signal } = this.#stop
    this.#watch().catch(this.#routed.reject)
    await Promise.race([this.#routed.promise, waitForAbort(signal)])
    if (!signal.aborted) await this.gateway.listen()
  }

  get status(): MeshGatewayStatus {
    return { ready: this.#updates > 0, sourceError: this.#sourceError, updates: this.#updates }
  }

  /**
   * Keeps listening while calls are open, as the preStop hook of an Envoy gateway does. The connections between servers
   * do not count, because they never close.
   *
   * @param mayWait - asks the servers whether the gateway may still wait
   */
  async waitForCalls(limitMs: number, mayWait: () => Promise<boolean>): Promise<void> {
    const clock = this.#clock
    const isCall = (sni: string) => sni.toLowerCase().endsWith(`.${this.#trustDomain}`)
    let allowedMs = clock.nowMs()
    const endsMs = allowedMs + limitMs
    while (
      clock.nowMs() < Math.min(endsMs, allowedMs + MAX_WAIT_WITHOUT_SERVERS_MS) &&
      this.gateway.hasConnection(isCall)
    ) {
      const isAllowed = await mayWait().catch(() => undefined)
      if (isAllowed === false) return
      if (isAllowed) allowedMs = clock.nowMs()
      await sleep(clock, SECOND_MS)
    }
  }

  /** Stops accepting connections, and resolves when the open connections have closed or the timeout expires. */
  drain(timeoutMs: number): Promise<void> {
    return this.gateway.drain(timeoutMs)
  }

  /** Stops watching and listening, and destroys all connections. */
  async close(): Promise<void> {
    this.#stop.abort()
    await this.gateway.close()
  }

  /** Watches the source until the gateway closes. */
  #watch(): Promise<void> {
    const { signal } = this.#stop
    return watchWithRetry(() => this.#options.source(signal), {
      signal,
      clock: this.#clock,
      random: this.#options.random ?? systemRandom,
      retry: SOURCE_RETRY,
      onValue: (proxyConfig) => {
        this.gateway.setRoutes(buildSniRoutes(proxyConfig))
        this.gateway.closeConnectionsTo(proxyConfig.RevokedDatacenters)
        this.#trustDomain = proxyConfig.TrustDomain.toLowerCase()
        this.#updates++
        this.#routed.resolve()
        this.#sourceError = undefined
      },
      onFailure: (error) => {
        if (this.#updates === 0) throwIfUnsupportedServer(error)
        this.#sourceError = errorMessageOf(error)
        const routes = this.#updates > 0 ? 'last good' : 'none yet'
        this.#log.warn('failed to update routes', { routes, error: this.#sourceError })
      },
      onRecovery: () => this.#log.info('route updates resumed'),
    })
  }
}
