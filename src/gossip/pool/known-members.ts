/**
 * The Serf snapshot: a pool's live members and Lamport clocks, which let a restarted node rejoin.
 *
 * Lines are appended as events occur and replayed at startup. This file handles the format; known-members-file.ts
 * handles the I/O.
 *
 * Source: docs/protocol/gossip.md §14.
 */
import { formatHostPort } from '#base'

/** Maximum number of members stored. */
export const MAX_KNOWN_MEMBERS = 50_000

/** Formats the snapshot line for a live member, with the address through which this node can rejoin the pool. */
export const formatAliveSnapshotLine = (name: string, address: string, port: number): string =>
  `alive: ${name} ${formatHostPort(address, port)}`
/** Formats the snapshot line for a member that left or failed. */
export const formatNotAliveSnapshotLine = (name: string): string => `not-alive: ${name}`
/** Formats the snapshot line that records the latest time of one of Serf's three Lamport clocks. */
export const formatClockSnapshotLine = (kind: 'clock' | 'event-clock' | 'query-clock', time: number): string =>
  `${kind}: ${time}`
export const LEAVE_SNAPSHOT_LINE = 'leave'

/** The state that results from replaying the file. */
export class KnownMembers {
  /** The live members: node name → "ip:port". */
  readonly alive = new Map<string, string>()
  clock = 0
  eventClock = 0
  queryClock = 0
  readonly #rejoinAfterLeave: boolean

  constructor(options: { rejoinAfterLeave: boolean }) {
    this.#rejoinAfterLeave = options.rejoinAfterLeave
  }

  /**
   * Applies one line of the snapshot. Invalid lines are skipped, since a crash may have truncated the file's last line.
   */
  apply(line: string): void {
    if (line === LEAVE_SNAPSHOT_LINE) {
      if (!this.#rejoinAfterLeave) this.#clear()
      return
    }
    const colon = line.indexOf(': ')
    if (colon < 0) return
    const value = line.slice(colon + 2)
    switch (line.slice(0, colon)) {
      case 'alive': {
        const space = value.lastIndexOf(' ')
        if (space <= 0 || (this.alive.size >= MAX_KNOWN_MEMBERS && !this.alive.has(value.slice(0, space)))) return
        this.alive.set(value.slice(0, space), value.slice(space + 1))
        return
      }
      case 'not-alive':
        this.alive.delete(value)
        return
      case 'clock':
        this.clock = readTime(value, this.clock)
        return
      case 'event-clock':
        this.eventClock = readTime(value, this.eventClock)
        return
      case 'query-clock':
        this.queryClock = readTime(value, this.queryClock)
    }
  }

  replay(text: string): void {
    for (const line of text.split('\n')) if (line !== '' && !line.startsWith('#')) this.apply(line)
  }

  #clear(): void {
    this.alive.clear()
    this.clock = 0
    this.eventClock = 0
    this.queryClock = 0
  }

  /** Returns the compacted snapshot: the fewest lines that reproduce the current state when replayed. */
  compact(): string {
    const lines = [...this.alive].map(([name, address]) => `alive: ${name} ${address}`)
    lines.push(formatClockSnapshotLine('clock', this.clock), formatClockSnapshotLine('event-clock', this.eventClock))
    lines.push(formatClockSnapshotLine('query-clock', this.queryClock))
    return `${lines.join('\n')}\n`
  }
}

function readTime(text: string, current: number): number {
  return /^\d{1,15}$/.test(text) ? Number(text) : current
}
