/**
 * Decides which callers get a lane of their own. Each lane costs Envoy memory and a health check, so their number is
 * limited. A caller without its own lane shares the lane of its namespace, or else of its datacenter.
 */
import { intentionNamespace, isNamespaceWildcard, isWildcardName } from '#base'
import type { KnownCallers } from '#mesh'
import { type Grants, OTHERS } from './grants.ts'
import type { LanePort } from './lane-port.ts'

/**
 * A lane of each kind is added only while the Envoy has fewer lanes than this, not counting two for each port. The
 * limits differ, so that lanes for possible callers leave room for the callers that intentions name.
 */
export const LANE_LIMITS = { datacenter: 160, named: 128, audited: 96, namespace: 64, service: 24 }

/**
 * The most lanes for foreign callers in audit mode. They do not count towards LANE_LIMITS, because they exist before the
 * namespace's own pods have restarted, and would take their lanes. HTTP ports have a smaller limit of their
 * own: they check each request, so only a stream depends on its lane.
 */
export const MAX_FOREIGN_LANES = { tcp: 64, http: 32 }

/**
 * Returns how many spare lanes do not count towards a limit. A lane is spare if it would not be added again, usually
 * because its caller has left the catalog. It stays for a while, because it may still have connections.
 */
export const freeSpareLanes = (limit: number): number => Math.min(4 * limit, 320)

interface GrantedPort {
  readonly port: LanePort
  readonly grants: Grants
}

/** Whether only audit mode admits a service of another namespace or datacenter to a port. */
export const isForeignAuditedCaller = (
  { port, grants }: GrantedPort,
  { datacenter, source }: Pick<WantedLane, 'datacenter' | 'source'>,
  here: string,
): boolean =>
  grants.isAudited &&
  !isWildcardName(source) &&
  (datacenter !== here || !isInNamespaceOf(port, source)) &&
  grants.of(datacenter, source)?.[0] === 'audit'

/** Whether a caller is in the namespace of a port's service. */
export const isInNamespaceOf = ({ service }: LanePort, source: string): boolean =>
  intentionNamespace(source) === intentionNamespace(service)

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

/** Returns the lanes with which the end of audit mode can close a port's foreign callers singly, the local ones first. */
export function wantedForeignLanes(
  port: GrantedPort,
  here: string,
  known: KnownCallers,
  audited: readonly string[],
): readonly WantedLane[] {
  if (!port.grants.isAudited) return []
  return [{ Datacenter: here, Sources: audited }, ...known]
    .flatMap(({ Datacenter, Sources }) =>
      Sources.map((source) => ({ datacenter: Datacenter, source, limit: LANE_LIMITS.named })),
    )
    .filter((lane) => isForeignAuditedCaller(port, lane, here))
}

/** Returns the lanes of a peer's port. Its datacenters and services are unknown, so only its intentions name callers. */
export const wantedPeerLanes = (grants: Grants): WantedLane[] =>
  [...new Set([OTHERS, ...grants.sources])]
    .filter((source) => source === OTHERS || grants.of(OTHERS, source))
    .map((source) => ({ datacenter: OTHERS, source, limit: source === OTHERS ? Infinity : LANE_LIMITS.named }))
