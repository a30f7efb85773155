/**
 * The URLs by which the Traffic page narrows its view. They are links, so the browser's Back button widens it again.
 */
import { currentRoute, pathTo } from '../parts/router.ts'
import { withQuery } from '../server/request.ts'

/** The Traffic page with other filters, and the current period and sort order. */
export function trafficUrl(filters: Readonly<Record<string, string | undefined>> = {}): string {
  const { datacenter, query } = currentRoute.value
  const kept = Object.fromEntries(['window', 'sort', 'only'].map((name) => [name, query.get(name) ?? undefined]))
  return withQuery(pathTo(datacenter, 'traffic'), { ...kept, ...filters })
}
