/**
 * The built-in sidecar: inbound and outbound mTLS for one service, driven by its proxy config.
 *
 * Inbound (inbound.ts) verifies the caller's certificate, enforces intentions and forwards to the application. Outbound
 * (outbound.ts) accepts the application's local connections and forwards them to an endpoint of the target, after
 * verifying its identity. Exposed (exposed.ts) serves selected paths without mTLS.
 *
 * Source: docs/protocol/federation.md §7, §8, §10.
 */
import type { SidecarRuleset } from '#mesh'
import { LimitedLog, sameIdentity, type TlsIdentity } from '#net'
import { allApplied } from '../all-applied.ts'
import { drain } from '../relay.ts'
import type { SidecarDependencies } from './dependencies.ts'
import { Exposed } from './exposed.ts'
import { HANDSHAKE_LIMITS, type HandshakeLimits, Inbound } from './inbound.ts'
import { Outbound } from './outbound.ts'
import { unsupportedSettings } from './unsupported.ts'

type Direction = keyof SidecarRuleset['TLS']

/** Proxies one service's inbound and outbound traffic according to the latest proxy config. */
export class Sidecar {
  readonly #dependencies: SidecarDependencies
  readonly #inbound: Inbound
  readonly #outbound: Outbound
  readonly #exposed: Exposed
  readonly #identities = new Map<Direction, TlsIdentity>()
  /** The unsupported settings that have already been logged. */
  #named: ReadonlySet<string> = new Set()

  constructor(dependencies: SidecarDependencies, limits: HandshakeLimits = HANDSHAKE_LIMITS) {
    this.#dependencies = dependencies
    const log = new LimitedLog(dependencies.log, dependencies.clock)
    const refused = (why: string, detail: string) => {
      dependencies.metrics.count('hanse.sidecar.refused', 1, { why })
      log.warn(why, 'connection refused', { why, detail })
    }
    this.#inbound = new Inbound({ ...dependencies, refused }, limits)
    this.#outbound = new Outbound({ ...dependencies, refused })
    this.#exposed = new Exposed({ ...dependencies, refused })
  }

  /**
   * Applies a proxy config. Connections that its intentions deny are closed; all others stay open.
   *
   * @throws LISTEN_IN_USE, LISTEN_FAILED or SOCKET_FAILED, naming the listener; the other listeners are still opened
   */
  async apply(ruleset: SidecarRuleset): Promise<void> {
    this.#nameUndone(ruleset)
    await allApplied([
      this.#inbound.apply(ruleset, this.#identityOf(ruleset, 'Incoming')),
      this.#outbound.apply(ruleset, this.#identityOf(ruleset, 'Outgoing')),
      this.#exposed.apply(ruleset),
    ])
  }

  /**
   * Stops accepting inbound connections, and resolves when requests in progress have finished or the timeout expires.
   * Outbound connections keep working until then, because the application may need them to respond.
   */
  async drain(timeoutMs: number): Promise<void> {
    this.#inbound.stopListening()
    await drain(() => [...this.#inbound.drainables, ...this.#outbound.drainables], timeoutMs, this.#dependencies.clock)
  }

  /** Closes all listeners and destroys all connections. Applying a new config reopens the sidecar. */
  close(): void {
    this.#inbound.close()
    this.#outbound.close()
    this.#exposed.close()
  }

  #nameUndone(ruleset: SidecarRuleset): void {
    const unsupported = new Set(unsupportedSettings(ruleset))
    for (const setting of unsupported) {
      if (!this.#named.has(setting))
        this.#dependencies.log.warn('a setting has no effect on the built-in sidecar', { setting })
    }
    this.#named = unsupported
  }

  /** Returns the same object while the content is unchanged, because a secure context is created once per object. */
  #identityOf({ Leaf, Roots, TLS }: SidecarRuleset, direction: Direction): TlsIdentity {
    const { MinVersion, CipherSuites } = TLS[direction]
    const next: TlsIdentity = {
      ...{ caPem: Roots.join('\n'), certPem: Leaf.CertPEM, keyPem: Leaf.PrivateKeyPEM },
      minVersion: MinVersion === 'TLSv1_3' ? 'TLSv1.3' : 'TLSv1.2',
      cipherSuites: CipherSuites,
    }
    const known = this.#identities.get(direction)
    if (known && sameIdentity(known, next)) return known
    this.#identities.set(direction, next)
    return next
  }
}
