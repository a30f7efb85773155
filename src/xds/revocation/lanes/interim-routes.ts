/**
 * Make before break for lanes: a caller that stays allowed keeps its lane until its next one is warm. Envoy closes a
 * connection whose cluster is still warming, and the listener cannot wait, because it may also reject a caller. Pure.
 */
import { buildCallerTable, type CallerTable, lookUpCaller, sourcesIn } from './caller-table.ts'
import { OTHERS } from './grants.ts'
import type { Lane } from './lane.ts'

type Routes = CallerTable<string>

/** The most lookups that infer a port's routes. Envoy reports the records, and each caller is sought in each lane. */
const MAX_LOOKUPS = 500_000

const tableOver = (
  tables: readonly CallerTable<unknown>[],
  laneOf: (datacenter: string, source: string) => string | null,
) =>
  buildCallerTable(
    tables.flatMap((table) => [...table.keys()]),
    (datacenter) => tables.flatMap((table) => [...sourcesIn(table, datacenter)]),
    laneOf,
  )

/** Returns the lanes that a table selects. */
export const lanesIn = (routes: Routes | undefined): ReadonlySet<string | null> =>
  new Set([...(routes?.values() ?? [])].flatMap((row) => [...row.values()]))

/**
 * Infers the routes of a reconnecting Envoy: each caller has the newest lane that admitted it. If the records are too
 * large, no caller has one.
 *
 * @param lanes - the reported open lanes of one port, oldest first
 * @param backend - the port's current settings, whose lanes are preferred
 */
export function reportedRoutes(lanes: readonly Lane[], backend: string): Routes {
  const tables = lanes.map(({ record }) => record.admitted)
  const rows = tables.flatMap((table) => [...table])
  const datacenters = new Set(rows.map(([datacenter]) => datacenter)).size
  const callers = rows.reduce((sum, [name, row]) => sum + row.size * (name === OTHERS ? datacenters : 1), datacenters)
  if (callers * lanes.length > MAX_LOOKUPS) return new Map()
  const isCurrent = ({ record }: Lane) => Number(record.backend === backend)
  const ranked = lanes.toSorted((a, b) => isCurrent(a) - isCurrent(b))
  return tableOver(
    tables,
    (datacenter, source) =>
      ranked.findLast(({ record }) => lookUpCaller(record.admitted, datacenter, source))?.name ?? null,
  )
}

/** Returns the routes to use while the lanes in `warming` are not ready; undefined if `desired` will do. */
export function interimRoutes(previous: Routes, desired: Routes, warming: ReadonlySet<string>): Routes | undefined {
  let keepsLane = false
  const routes = tableOver([previous, desired], (datacenter, source) => {
    const next = lookUpCaller(desired, datacenter, source)
    const lane = (next && warming.has(next) && lookUpCaller(previous, datacenter, source)) || next
    keepsLane ||= lane !== next
    return lane
  })
  return keepsLane ? routes : undefined
}
