/**
 * Counts a mesh gateway's traffic to each remote datacenter: open connections, and bytes in both directions since
 * startup.
 */
import type { Socket } from 'node:net'
import { LimitCounters } from '../limit-counters.ts'

/** The traffic to and from one datacenter. */
export interface GatewayTrafficTotals {
  readonly Connections: number
  readonly BytesSent: number
  readonly BytesReceived: number
}

/** Traffic by datacenter. The number of entries is bounded by the routes. */
export class TrafficCounters {
  readonly limits = new LimitCounters()
  /** Holds wrapper objects rather than sockets, to reduce garbage collection cost: see gateway-connection.ts. */
  readonly #open = new Map<string, Set<{ upstream: Socket | undefined }>>()
  readonly #ended = new Map<string, { sent: number; received: number }>()

  /** Counts a connection to a datacenter. The connection's bytes stay in the totals after the connection closes. */
  count(datacenter: string, upstream: Socket): void {
    const open = this.#open.get(datacenter) ?? new Set()
    const connection: { upstream: Socket | undefined } = { upstream }
    this.#open.set(datacenter, open.add(connection))
    const ended = this.#ended.get(datacenter) ?? { sent: 0, received: 0 }
    this.#ended.set(datacenter, ended)
    upstream.once('close', () => {
      open.delete(connection)
      connection.upstream = undefined
      ended.sent += upstream.bytesWritten
      ended.received += upstream.bytesRead
    })
  }

  /** The traffic so far, by datacenter. */
  get totals(): Readonly<Record<string, GatewayTrafficTotals>> {
    const entries = [...this.#ended].map(([datacenter, { sent, received }]): [string, GatewayTrafficTotals] => {
      const open = [...(this.#open.get(datacenter) ?? [])]
      return [
        datacenter,
        {
          Connections: open.length,
          BytesSent: open.reduce((sum, { upstream }) => sum + (upstream?.bytesWritten ?? 0), sent),
          BytesReceived: open.reduce((sum, { upstream }) => sum + (upstream?.bytesRead ?? 0), received),
        },
      ]
    })
    return Object.fromEntries(entries)
  }
}
