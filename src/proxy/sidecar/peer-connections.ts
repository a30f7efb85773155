/**
 * Applies the issuer policy to the mTLS connections of one direction, both when they open and when the policy changes.
 */
import type { TLSSocket } from 'node:tls'
import type { Clock, Timer } from '#base'
import type { ProxyIssuerPolicy } from '#mesh'
import type { Peer } from './caller.ts'
import { type PeerIssuer, peerIssuer, revocationOf } from './issuers.ts'

/**
 * How long a connection whose issuer was never checked stays open once the policy is enforced. Its certificate may be
 * honest or not. This is the time for which Envoy drains such a connection.
 */
export const UNBOUND_DRAIN_MS = 600_000

export class PeerConnections {
  readonly #clock: Clock
  readonly #peers = new Map<TLSSocket, PeerIssuer>()
  #policy: ProxyIssuerPolicy | null = null
  #drain: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Tracks a new connection if the policy accepts its peer.
   *
   * @returns the reason if the caller must close the connection
   */
  admit(socket: TLSSocket, identity: Peer): string | undefined {
    const peer = peerIssuer(identity, this.#policy)
    const refusal = revocationOf(peer, this.#policy) ?? peer.mismatch
    if (refusal !== undefined || socket.destroyed) return refusal
    this.#peers.set(socket, peer)
    socket.once('close', () => this.#peers.delete(socket))
    return undefined
  }

  /** Closes the connections of revoked peers. */
  apply(policy: ProxyIssuerPolicy | null): void {
    const wasEnforced = this.#policy?.Enforced
    this.#policy = policy
    if (!policy?.Enforced) this.stop()
    else if (!wasEnforced && this.#peers.size > 0) {
      this.#drain = this.#clock.after(UNBOUND_DRAIN_MS, () => this.#close(({ isBound }) => !isBound))
    }
    if (policy) this.#close((peer) => revocationOf(peer, policy) !== undefined)
  }

  stop(): void {
    this.#drain?.cancel()
  }

  #close(isClosed: (peer: PeerIssuer) => boolean): void {
    for (const [socket, peer] of this.#peers) if (isClosed(peer)) socket.destroy()
  }
}
