/**
 * Decides which callers get a lane of their own. Each lane costs Envoy memory and a health check, so their number is
 * limited. A caller without its own lane shares the lane of its namespace, or else of its datacenter.
 */
import { isNamespaceWildcard } from '#base'
import type { KnownCallers } from '#mesh'
import { type Grants, OTHERS } from './grants.ts'

/**
 * A lane of each kind is added only while the Envoy has fewer lanes than this, not counting two for each port. The
 * limits differ, so that lanes for possible callers leave room for the callers that intentions name.
 */
export const LANE_LIMITS = { datacenter: 160, named: 128, audited: 96, namespace: 64, service: 24 }

/** A lane that a port should have. */
export interface WantedLane {
  readonly datacenter: string
  readonly source: string
  readonly limit: number
}

/**
 * Returns the lanes that a port should have, those of the local datacenter first.
 *
 * @param audited - local callers that need their own lanes, so that the end of audit mode can close them singly
 */
export function wantedLanes(
  grants: Grants,
  here: string,
  known: KnownCallers,
  audited: readonly string[] = [],
): readonly WantedLane[] {
  const lanesIn = (datacenter: string): readonly WantedLane[] => {
    const isAllowed = (source: string) => grants.of(datacenter, source) !== null
    const named = grants.sources.filter(isAllowed)
    if (named.length === 0 && !isAllowed(OTHERS)) return []
    const possible = known.find(({ Datacenter }) => Datacenter === datacenter)?.Sources ?? []
    return [
      { datacenter, source: OTHERS, limit: datacenter === here ? Infinity : LANE_LIMITS.datacenter },
      ...named.map((source) => ({ datacenter, source, limit: LANE_LIMITS.named })),
      ...(datacenter === here ? audited : [])
        .filter(isAllowed)
        .map((source) => ({ datacenter, source, limit: LANE_LIMITS.audited })),
      ...possible.filter(isAllowed).map((source) => ({
        ...{ datacenter, source },
        limit: isNamespaceWildcard(source) ? LANE_LIMITS.namespace : LANE_LIMITS.service,
      })),
    ]
  }
  const datacenters = new Set([here, ...grants.datacenters, ...known.map(({ Datacenter }) => Datacenter)])
  return [...[...datacenters].flatMap(lanesIn), { datacenter: OTHERS, source: OTHERS, limit: Infinity }]
}
