/**
 * Moves proxies away from a server that has lost its store (core/store-standing.ts), and keeps them from returning to
 * an older configuration.
 *
 * A proxy that keeps coming back has no other server. It is served again if it cannot have anything newer: it has no
 * configuration, or it has never stayed away for long. A server that is known to be behind takes no proxy back, because
 * a restarted Envoy would lose a deny, and a deleted token would obtain a certificate.
 */
import { BoundedMap, type Clock, credentialHash, foldCase, type Metrics, SECOND_MS } from '#base'
import { GRPC_STATUS, type GrpcCall, GrpcError, TOKEN_METADATA_KEY } from '#net'
import { peekHasResources, peekNamedProxy } from './client/proxy-relay/envoy-identity.ts'
import type { StoreStanding } from './core/store-standing.ts'

/** Envoy tries a dozen times in this period, so it finds another server even if it chooses at random. */
export const PATIENCE_MS = 20 * SECOND_MS
/** The longest time between two attempts of a proxy that also tries servers which are down. */
export const MAX_ABSENCE_MS = 15 * SECOND_MS
/** More than a server has streams. */
const MAX_CLIENTS = 100_000

interface Dependencies {
  readonly standing: Pick<StoreStanding, 'handsOver' | 'isBehind' | 'refusal' | 'confirm' | 'onChange'>
  readonly clock: Clock
  readonly metrics: Metrics
}

/** A proxy's stream or blocking query. */
export interface ProxyRequest {
  /** Identifies the proxy across its requests. Called only during a handover, like `inspect()`. */
  client(): string
  /** `isLocal` means that no other server can serve the proxy. */
  inspect(): Promise<{ readonly isLocal: boolean; readonly hasConfig: boolean }>
  end(reason: Error): void
  /** Aborted when the request has ended. */
  readonly signal: AbortSignal
}

/** A series of attempts without an absence. */
interface Attempts {
  readonly firstMs: number
  readonly lastMs: number
  /** Whether the series began with the handover. */
  readonly isUnbroken: boolean
}

export const proxyClientKey = (address: string, token: string, proxy: string): string =>
  credentialHash(JSON.stringify([address, token, proxy]))

export class ProxyHandover {
  readonly #nodeName: string
  readonly #dependencies: Dependencies
  readonly #served = new Set<ProxyRequest>()
  /** Undefined unless this server hands over. */
  #handover: { readonly sinceMs: number; readonly attempts: BoundedMap<string, Attempts> } | undefined

  constructor(nodeName: string, dependencies: Dependencies) {
    this.#nodeName = nodeName
    this.#dependencies = dependencies
    dependencies.standing.onChange(() => this.#onChange())
  }

  /** Returns once this server may serve the request, and ends it at a later handover. @throws SERVER_OUTDATED */
  async admit(request: ProxyRequest): Promise<void> {
    const { standing, metrics } = this.#dependencies
    const { signal } = request
    await standing.confirm(signal)
    if (standing.handsOver) {
      const { isLocal, hasConfig } = await request.inspect()
      if (!isLocal && standing.handsOver && !this.#hasNoOtherServer(request.client(), hasConfig)) {
        metrics.count('hanse.xds.streams_refused', 1, { reason: 'outdated' })
        throw standing.refusal
      }
    }
    signal.throwIfAborted()
    this.#served.add(request)
    signal.addEventListener('abort', () => this.#release(request), { once: true })
  }

  /**
   * Like `admit()`, for an xDS stream or a relayed query of a built-in proxy.
   *
   * @throws GrpcError
   */
  async admitCall(call: GrpcCall): Promise<void> {
    const { signal, relay, stream } = call
    // Envoy would open its next stream on the same connection, and so on the same server.
    const drain = ({ message }: Error) => {
      const reason = new GrpcError(GRPC_STATUS.unavailable, message)
      call.drainConnection?.(reason)
      return reason
    }
    const inspect = async () => {
      if (!stream) return { isLocal: false, hasConfig: true }
      const { node } = await peekNamedProxy(stream, signal)
      const isLocal = !relay && (node === '' || foldCase(node) === foldCase(this.#nodeName))
      return { isLocal, hasConfig: await peekHasResources(stream, signal) }
    }
    const client = () =>
      proxyClientKey(call.remote.address, call.metadata(TOKEN_METADATA_KEY), relay?.origin.ProxyID ?? '')
    await this.admit({ client, inspect, end: drain, signal }).catch((error: Error) => {
      throw error instanceof GrpcError || signal.aborted ? error : drain(error)
    })
  }

  #onChange(): void {
    const { standing, clock } = this.#dependencies
    if (!standing.handsOver) {
      this.#handover = undefined
      return
    }
    this.#handover = { sinceMs: clock.nowMs(), attempts: new BoundedMap({ maxEntries: MAX_CLIENTS }) }
    const served = [...this.#served]
    this.#served.clear()
    const reason = standing.refusal
    for (const request of served) request.end(reason)
  }

  #hasNoOtherServer(client: string, hasConfig: boolean): boolean {
    const { standing, clock } = this.#dependencies
    if (!this.#handover) return false
    const { sinceMs, attempts } = this.#handover
    const nowMs = clock.nowMs()
    const before = attempts.get(client) ?? { firstMs: nowMs, lastMs: sinceMs, isUnbroken: true }
    const wasAbsent = nowMs - before.lastMs > MAX_ABSENCE_MS
    const { firstMs, isUnbroken } = wasAbsent ? { firstMs: nowMs, isUnbroken: false } : before
    attempts.set(client, { firstMs, lastMs: nowMs, isUnbroken })
    return nowMs - firstMs >= PATIENCE_MS && !standing.isBehind && (!hasConfig || isUnbroken)
  }

  /** The time during which this server served a proxy is no absence. */
  #release(request: ProxyRequest): void {
    if (!this.#served.delete(request) || !this.#handover) return
    const { attempts } = this.#handover
    const client = request.client()
    const before = attempts.get(client)
    if (before) attempts.set(client, { ...before, lastMs: this.#dependencies.clock.nowMs(), isUnbroken: true })
  }
}
