/**
 * Holds the reports of this datacenter's tunnel agents in the leader's memory, and notes what has been missing for too
 * long. Each grace period starts when this leader first expects a report or a tunnel, so elections and rollouts pass.
 */
import { type Clock, escapeControlCharacters, SECOND_MS } from '#base'
import type { TunnelObservation } from '#client'
import { type GatewayTrafficRequest, TUNNEL_REPORT_LIMITS, type TunnelPeerReport } from '#codec'
import { GATEWAY_TRAFFIC_REPORT_TTL_MS } from '../gateways/gateway-traffic.ts'
import type { TunnelPlan } from './tunnel-plan.ts'

/** Longer than the 15 seconds in which an agent replaces a dead tunnel. */
export const TUNNEL_GRACE_MS = 20 * SECOND_MS

interface Report {
  readonly atMs: number
  readonly peers: ReadonlyMap<string, TunnelPeerReport>
  readonly error: string
}

const oneLine = (text: string) =>
  escapeControlCharacters(text.slice(0, TUNNEL_REPORT_LIMITS.errorLength).replaceAll(/\s/g, ' '))

/** One server's record of the reports. It observes nothing unless the server leads. */
export class TunnelMonitor {
  readonly #clock: Clock
  readonly #plan: () => TunnelPlan
  /** By the address of a registered gateway. */
  readonly #reports = new Map<string, Report>()
  /** By a gateway's address for a report, and by address and datacenter for a tunnel. */
  #missingSinceMs = new Map<string, number>()
  #term: AbortSignal | undefined

  constructor(clock: Clock, plan: () => TunnelPlan) {
    this.#clock = clock
    this.#plan = plan
  }

  /** @param term - aborts when this server loses leadership */
  lead(term: AbortSignal): void {
    this.#term = term
    this.#missingSinceMs.clear()
  }

  /** Ignores the report of an unregistered gateway, and what it says about unknown datacenters. */
  report({ Service, Address, Tunnels }: GatewayTrafficRequest): void {
    const { gateways, datacenters } = this.#plan()
    if (!gateways.some(({ service, address }) => service === Service && address === Address)) return
    const peers = new Map<string, TunnelPeerReport>()
    for (const peer of Tunnels?.Peers ?? []) {
      if (datacenters.has(peer.Datacenter)) peers.set(peer.Datacenter, { ...peer, Error: oneLine(peer.Error) })
    }
    this.#reports.set(Address, { atMs: this.#clock.nowMs(), peers, error: oneLine(Tunnels?.Error ?? '') })
  }

  /** Returns the state of each healthy gateway. Call it periodically, because it starts and ends the grace periods. */
  observe(): readonly TunnelObservation[] {
    const nowMs = this.#clock.nowMs()
    for (const [address, { atMs }] of this.#reports)
      if (nowMs - atMs > GATEWAY_TRAFFIC_REPORT_TTL_MS) this.#reports.delete(address)
    if (!this.#term || this.#term.aborted) return []
    const before = this.#missingSinceMs
    this.#missingSinceMs = new Map()
    const isOverdue = (key: string, seenMs: number) => {
      const sinceMs = before.get(key) ?? nowMs
      this.#missingSinceMs.set(key, sinceMs)
      return seenMs - sinceMs >= TUNNEL_GRACE_MS
    }
    const { gateways, peers } = this.#plan()
    return gateways
      .filter(({ isHealthy }) => isHealthy)
      .map(({ address: Address }) => {
        const report = this.#reports.get(Address)
        if (!report)
          return { Address, HasReport: false, IsSilent: isOverdue(Address, nowMs), Peers: [], Overdue: [], Error: '' }
        const Overdue = peers.filter((name) => {
          const peer = report.peers.get(name)
          return (!peer?.Serving || peer.Error !== '') && isOverdue(`${Address} ${name}`, report.atMs)
        })
        const error = report.error !== '' && isOverdue(`error of ${Address}`, report.atMs) ? report.error : ''
        return { Address, HasReport: true, IsSilent: false, Peers: [...report.peers.values()], Overdue, Error: error }
      })
  }
}
