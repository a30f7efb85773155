/**
 * Enforces the issuer policy on a sidecar's inbound or outbound mTLS connections. A connection is checked when it opens
 * and again whenever the policy changes.
 */
import type { TLSSocket } from 'node:tls'
import type { Clock, Timer } from '#base'
import type { ProxyIssuerPolicy } from '#mesh'
import type { TlsPeerIdentity } from './caller.ts'
import { checkPeerIssuer, type IssuerCheckResult, revocationReason } from './issuers.ts'

/**
 * How long an existing connection with an unverified issuer stays open after enforcement of the issuer policy begins.
 * The connection is not closed immediately, because its certificate may be legitimate. Envoy drains such connections
 * for the same time.
 */
export const UNVERIFIED_ISSUER_DRAIN_MS = 600_000

export class IssuerPolicyEnforcer {
  readonly #clock: Clock
  readonly #peers = new Map<TLSSocket, IssuerCheckResult>()
  #policy: ProxyIssuerPolicy | null = null
  #drain: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The admitted connections that are still open. */
  get sockets(): Iterable<TLSSocket> {
    return this.#peers.keys()
  }

  /**
   * Tracks a new connection if the policy accepts its peer.
   *
   * @returns the reason if the peer is rejected, in which case the calling code must close the socket
   */
  admit(socket: TLSSocket, identity: TlsPeerIdentity): string | undefined {
    const peer = checkPeerIssuer(identity, this.#policy)
    const refusal = revocationReason(peer, this.#policy) ?? peer.mismatch
    if (refusal !== undefined || socket.destroyed) return refusal
    this.#peers.set(socket, peer)
    socket.once('close', () => this.#peers.delete(socket))
    return undefined
  }

  /** Applies a new issuer policy, and closes the connections of the peers that it revokes. */
  apply(policy: ProxyIssuerPolicy | null): void {
    const wasEnforced = this.#policy?.Enforced
    this.#policy = policy
    if (!policy?.Enforced) this.stop()
    else if (!wasEnforced && this.#peers.size > 0) {
      this.#drain = this.#clock.after(UNVERIFIED_ISSUER_DRAIN_MS, () => this.#close(({ isBound }) => !isBound))
    }
    if (policy) this.#close((peer) => revocationReason(peer, policy) !== undefined)
  }

  stop(): void {
    this.#drain?.cancel()
  }

  #close(isClosed: (peer: IssuerCheckResult) => boolean): void {
    for (const [socket, peer] of this.#peers) if (isClosed(peer)) socket.destroy()
  }
}
