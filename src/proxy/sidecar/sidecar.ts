/**
 * The built-in sidecar: inbound and outbound mTLS for one service, driven by its proxy config.
 *
 * - inbound.ts verifies the downstream service's certificate, enforces intentions and forwards to the application.
 * - outbound.ts accepts the application's local connections and forwards them to an upstream endpoint, after verifying
 *   the endpoint's identity.
 * - exposed.ts serves selected paths without mTLS.
 * - traffic-meter.ts counts calls and denials, and traffic-report.ts sends the counts to the agent.
 *
 * Source: docs/protocol/federation.md §7, §8, §10.
 */

import type { Timer } from '#base'
import { asTrustAnchor } from '#codec'
import type { BuiltInSidecarConfig } from '#mesh'
import { isSameTlsIdentity, RateLimitedLog, type TlsIdentity } from '#net'
import { settleAllOrThrow } from '../apply-all.ts'
import { startDeadPeerChecks } from '../dead-peers.ts'
import { drainConnections } from '../relay.ts'
import type { SidecarDependencies } from './dependencies.ts'
import { ExposedPathListeners } from './exposed.ts'
import { HANDSHAKE_LIMITS, type HandshakeLimits, InboundListener } from './inbound.ts'
import { OutboundListeners } from './outbound.ts'
import { TrafficMeter } from './traffic-meter.ts'
import { unsupportedSettings, withoutGuardedTraffic } from './unsupported.ts'

type Direction = keyof BuiltInSidecarConfig['TLS']

/** Proxies one service's inbound and outbound traffic according to the latest proxy config. */
export class Sidecar {
  readonly traffic: TrafficMeter
  readonly #dependencies: SidecarDependencies
  readonly #inbound: InboundListener
  readonly #outbound: OutboundListeners
  readonly #exposed: ExposedPathListeners
  readonly #identities = new Map<Direction, TlsIdentity>()
  /** The unsupported settings that have already been logged. */
  #logged: ReadonlySet<string> = new Set()
  #deadPeerChecks: Timer | undefined

  constructor(dependencies: SidecarDependencies, limits: HandshakeLimits = HANDSHAKE_LIMITS) {
    this.#dependencies = dependencies
    const log = new RateLimitedLog(dependencies.log, dependencies.clock)
    const refused = (why: string, detail: string) => {
      dependencies.metrics.count('hanse.sidecar.refused', 1, { why })
      log.warn(why, 'connection refused', { why, detail })
    }
    this.traffic = new TrafficMeter(dependencies.clock)
    const shared = { ...dependencies, refused, traffic: this.traffic }
    this.#inbound = new InboundListener(shared, limits)
    this.#outbound = new OutboundListeners(shared)
    this.#exposed = new ExposedPathListeners(shared)
  }

  /**
   * Applies a proxy config. Connections that the config's intentions deny are closed; all other connections stay open.
   *
   * @throws LISTEN_IN_USE, LISTEN_FAILED or SOCKET_FAILED, naming the listener; the other listeners are still opened
   */
  async apply(complete: BuiltInSidecarConfig): Promise<void> {
    this.#logUnsupported(complete)
    const proxyConfig = withoutGuardedTraffic(complete)
    this.#deadPeerChecks ??= startDeadPeerChecks(this.#dependencies.clock, () => [
      ...this.#inbound.peerSockets,
      ...this.#outbound.peerSockets,
    ])
    await settleAllOrThrow([
      this.#inbound.apply(proxyConfig, this.#identityOf(proxyConfig, 'Incoming')),
      this.#outbound.apply(proxyConfig, this.#identityOf(proxyConfig, 'Outgoing')),
      this.#exposed.apply(proxyConfig),
    ])
  }

  /**
   * Stops accepting inbound connections, and resolves when requests in progress have finished or the timeout expires.
   * Outbound connections keep working until then, because the application may need its upstreams to finish those
   * requests.
   */
  async drain(timeoutMs: number): Promise<void> {
    this.#inbound.stopListening()
    await drainConnections(
      () => [...this.#inbound.drainables, ...this.#outbound.drainables],
      timeoutMs,
      this.#dependencies.clock,
    )
  }

  /** Closes all listeners and destroys all connections. Applying a new config reopens the sidecar. */
  close(): void {
    this.#deadPeerChecks?.cancel()
    this.#deadPeerChecks = undefined
    this.#inbound.close()
    this.#outbound.close()
    this.#exposed.close()
  }

  #logUnsupported(proxyConfig: BuiltInSidecarConfig): void {
    const unsupported = new Set(unsupportedSettings(proxyConfig))
    for (const setting of unsupported) {
      if (!this.#logged.has(setting))
        this.#dependencies.log.warn('a setting has no effect on the built-in sidecar', { setting })
    }
    this.#logged = unsupported
  }

  /**
   * Returns the TLS identity. The same object is returned while its content is unchanged, because a TLS secure context
   * is created once per identity object.
   */
  #identityOf({ Leaf, Roots, TLS }: BuiltInSidecarConfig, direction: Direction): TlsIdentity {
    const { MinVersion, CipherSuites } = TLS[direction]
    const next: TlsIdentity = {
      ...{ caPem: Roots.map(asTrustAnchor).join('\n'), certPem: Leaf.CertPEM, keyPem: Leaf.PrivateKeyPEM },
      minVersion: MinVersion === 'TLSv1_3' ? 'TLSv1.3' : 'TLSv1.2',
      cipherSuites: CipherSuites,
    }
    const known = this.#identities.get(direction)
    if (known && isSameTlsIdentity(known, next)) return known
    this.#identities.set(direction, next)
    return next
  }
}
