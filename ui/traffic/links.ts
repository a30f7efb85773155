/**
 * Builds the drill-down URLs of the Traffic page. Drilling down uses links, so that the browser's Back button returns
 * to the previous view.
 */
import { currentRoute, pageUrl } from '../parts/router.ts'
import { withQueryParams } from '../server/request.ts'

/**
 * Returns the URL of the Traffic page with the given filters. Preserves the current time window, sort order and `only`
 * filter.
 */
export function trafficPageUrl(filters: Readonly<Record<string, string | undefined>> = {}): string {
  const { datacenter, query } = currentRoute.value
  const kept = Object.fromEntries(['window', 'sort', 'only'].map((name) => [name, query.get(name) ?? undefined]))
  return withQueryParams(pageUrl(datacenter, 'traffic'), { ...kept, ...filters })
}
