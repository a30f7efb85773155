/**
 * Counts the traffic of a mesh gateway to each other datacenter: open connections, and bytes both ways since its start.
 */
import type { Socket } from 'node:net'

/** The traffic to one datacenter and back. */
export interface Traffic {
  readonly Connections: number
  readonly BytesSent: number
  readonly BytesReceived: number
}

/** Traffic by datacenter; there are no more of them than routes lead to. */
export class TrafficCounters {
  /** Not the sockets themselves: see PassedConnection. */
  readonly #open = new Map<string, Set<{ upstream: Socket | undefined }>>()
  readonly #ended = new Map<string, { sent: number; received: number }>()

  /** Counts a connection to a datacenter, for as long as it is open and after. */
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

  /** The traffic until now, by datacenter. */
  get totals(): Readonly<Record<string, Traffic>> {
    const entries = [...this.#ended].map(([datacenter, { sent, received }]): [string, Traffic] => {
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
