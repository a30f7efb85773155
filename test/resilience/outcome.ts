/**
 * Judges what the callers observed during an event, and formats the results.
 */
import type { Route } from './callers.ts'
import type { Pod } from './federation.ts'
import type { MeshEvent } from './mesh-event.ts'
import { HANG_MS, type Incident, type Report } from './pods/protocol.ts'

/** How soon after an outage the calls through a tunnel must succeed again. */
const TUNNEL_RECOVERY_MS = 15_000

/** The times at which a fault began and was removed. */
export interface Outage {
  readonly startMs: number
  readonly endMs: number
}

/** Formats a time like the timestamps of the pods' logs. */
export const timeOf = (ms: number): string => new Date(ms).toISOString().slice(11, 23)

/** Describes incidents, with one line for those that differ only in time. */
export function describe(what: string, incidents: readonly Incident[]): string[] {
  const sorted = incidents.toSorted((one, other) => one.atMs - other.atMs)
  const groups = Map.groupBy(
    sorted,
    ({ path, kind, pod, error }) => `${path}, ${kind}${pod ? `, ${pod}` : ''}: ${error}`,
  )
  return [...groups].map(([text, group]) => {
    const times = group.map(({ atMs }) => atMs)
    const span = [...new Set([Math.min(...times), Math.max(...times)])].map(timeOf).join(' to ')
    const waitedMs = Math.max(...group.map((one) => one.waitedMs))
    return `${span}: ${group.length} ${what}, ${text} (waited up to ${waitedMs} ms)`
  })
}

/** The results of one event. */
export class Outcome {
  readonly event: MeshEvent
  /** The broken promises. The event passes if there are none. */
  readonly problems: string[] = []
  /** The steps and the pods that stopped, for diagnosis. */
  readonly timeline: string[] = []
  /** The time from applying the deny until the denied caller's last connection closed. */
  denyMs: number | undefined
  readonly #mesh = { calls: 0, failed: 0, closed: 0 }
  readonly #plain = { calls: 0, failed: 0, closed: 0 }
  #margin = 0

  constructor(event: MeshEvent) {
    this.event = event
  }

  /** Adds a line to the timeline. */
  note(text: string): void {
    this.timeline.push(`${timeOf(Date.now())}: ${text}`)
  }

  /** Judges the callers' reports of a period in which these pods stopped. */
  add(routes: readonly Route[], reports: readonly Report[], stopped: readonly Pod[], outage?: Outage): void {
    const isOutage = outage !== undefined
    const observed = routes.map((route) => ({
      ...route,
      count: reports.reduce((sum, { calls }) => sum + (calls[route.name] ?? 0), 0),
      failed: reports.flatMap(({ failed }) => failed).filter(({ path }) => path === route.name),
      closed: reports.flatMap(({ closed }) => closed).filter(({ path }) => path === route.name),
    }))
    // A caller cannot see which gateways carry its connection.
    const isCrossingLost = (from: Route['from']) =>
      isOutage ||
      stopped.some(
        ({ role, context }) => role === 'mesh-gateway' && (context !== from || from !== this.event.bypassesOwnGateways),
      )
    for (const { name, mode, from, to, isTunneled, count, failed, closed } of observed) {
      if (isOutage && isTunneled) {
        const late = failed.filter(({ atMs }) => atMs - outage.endMs > TUNNEL_RECOVERY_MS)
        this.problems.push(...describe('failed after the outage', late))
      } else if (mode === 'plain' || mode === 'transparent') {
        const totals = mode === 'plain' ? this.#plain : this.#mesh
        totals.calls += count
        totals.failed += failed.length
        totals.closed += closed.length
      }
      if (failed.length > 0) this.note(`${name}: ${failed.length} of ${count} calls failed`)
      if (mode === 'plain') continue
      const needless = closed.filter(({ pod }) => !stopped.some((one) => one.name === pod))
      if (from === to || !isCrossingLost(from)) this.problems.push(...describe('closed', needless))
      const hung = [...failed, ...closed].filter(({ waitedMs }) => waitedMs > HANG_MS)
      this.problems.push(...describe('hung', hung))
      const stale = closed.filter((one) => isOutage && one.atMs - outage.startMs > HANG_MS && !needless.includes(one))
      this.problems.push(...describe('stayed open to a dead pod', stale))
      const list = isOutage ? this.timeline : this.problems
      list.push(...describe('failed', failed))
    }
    // A route and its twin call at different moments of each second, so a cut can hit one more round of calls.
    const oneRound = observed.filter(({ mode, failed }) => mode === 'transparent' && failed.length > 0)
    if (this.event.stopsAllCalls) this.#margin += oneRound.flatMap(({ calls }) => calls).length
  }

  /** Compares the failures of all steps of an outage with those without the mesh. */
  compare(): void {
    if (!this.event.isOutage || this.#mesh.failed <= this.#plain.failed + this.#margin) return
    this.problems.push(`${this.#mesh.failed} calls failed in the mesh, but only ${this.#plain.failed} without it`)
  }

  /** The event's row in the table. It counts the routes that have a twin, and in planned events also the tunnel's. */
  get row(): string {
    const cells = [
      this.event.title + (this.problems.length > 0 ? ' (**failed**)' : ''),
      ...[this.#mesh, this.#plain].map(({ failed, calls }) => `${failed} of ${calls.toLocaleString('en')}`),
      this.#mesh.closed,
      this.#plain.closed,
      this.denyMs === undefined ? 'no effect' : `${(this.denyMs / 1000).toFixed(1)} s`,
    ]
    return `| ${cells.join(' | ')} |`
  }
}

/** Formats the results as a Markdown table for the manual. */
export const tableOf = (outcomes: readonly Outcome[]): string =>
  [
    '| Event | Failed calls | Without the mesh | Closed connections | Without the mesh | Next deny |',
    '|---|---|---|---|---|---|',
    ...outcomes.map(({ row }) => row),
  ].join('\n')
