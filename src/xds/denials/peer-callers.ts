/**
 * Names the callers in log entries that come from cluster peers.
 *
 * A peer issues its own certificates, so their fields are hostile text. The server name selects the peer's filter chain
 * and its roots, and therefore decides whose call an entry is. The datacenter in the certificate is ignored.
 */
import { type Clock, foldCase, HOUR_MS } from '#base'
import { peerLocation } from '#codec'
import { parseServiceSpiffeId } from '#mesh'
import type { ReadTx } from '#state'
import type { AccessLogEntry } from './log-entries.ts'

/** Each service remembers this many callers of each peer for an hour. The rest share one name. */
export const MAX_CALLERS_PER_PEER = 50
const OTHERS = '(others)'
const PLAIN_NAME = /^[\w.-]{1,128}$/
const PEER_SNI = /\.([^.]+)\.external\.([^.]+\.consul)$/

/** Returns the peer on whose filter chain a connection has arrived; empty for the mesh's own chains. */
export function peerOfLogEntry({ serverName }: AccessLogEntry, trustDomain: string): string {
  const [, peer = '', domain] = PEER_SNI.exec(foldCase(serverName)) ?? []
  return domain === foldCase(trustDomain) ? peer : ''
}

/** Bounds the names that peers can add to one server's traffic records. */
export class PeerCallers {
  readonly #clock: Clock
  #names = new Map<string, Set<string>>()
  #hour = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns undefined unless the certificate is in the peer's trust domain. */
  callerOf(tx: ReadTx, peer: string, uri: string, callee: string) {
    const id = parseServiceSpiffeId(uri)
    const domain = tx.peerings.get(peer)?.PeerTrustDomain
    if (!id || !domain || foldCase(id.trustDomain) !== foldCase(domain)) return undefined
    const hour = Math.floor(this.#clock.nowMs() / HOUR_MS)
    if (hour !== this.#hour) [this.#hour, this.#names] = [hour, new Map()]
    const key = `${peer} ${callee}`
    const names = this.#names.get(key) ?? new Set()
    this.#names.set(key, names)
    if (names.size < MAX_CALLERS_PER_PEER && PLAIN_NAME.test(id.service)) names.add(id.service)
    return { caller: names.has(id.service) ? id.service : OTHERS, callerDatacenter: peerLocation(peer) }
  }
}
