/**
 * Renders the lanes of a ledger: for each port an internal listener that selects the caller's filter chain, and for each
 * lane a cluster.
 */
import { isNamespaceWildcard } from '#base'
import { tcpProxyFilter } from '../../resources/http-manager.ts'
import { CLOSE_CONNECTION_CHAIN } from '../../resources/inbound/inbound-selection.ts'
import type { Cluster, Listener, ProxyResources } from '../../resources/kinds.ts'
import { INTERNAL_BUFFERS } from '../../resources/values.ts'
import { revocationHealthCheck } from '../health-checks.ts'
import { callerMatcher } from './caller-matcher.ts'
import type { CallerTable } from './caller-table.ts'
import { OTHERS } from './grants.ts'
import { hasHeldCheck, withHeldCheck } from './held-checks.ts'
import { lanesIn } from './interim-routes.ts'
import type { Lane } from './lane.ts'
import { LANE_STATS, type LanePort, NAMESPACE_CHECK, removedPortExit } from './lane-port.ts'
import type { LaneLedger, RoutedPort } from './ledger.ts'

const NO_CALLERS: CallerTable<string> = new Map([[OTHERS, new Map()]])

/** @param ports - the ports as rendered now. They differ from the ledger's only in the fallback after a NACK. */
export function laneResources(
  ledger: LaneLedger,
  ports: ReadonlyMap<string, LanePort>,
): Pick<ProxyResources, 'clusters' | 'listeners' | 'routes'> {
  const routed = [...ledger.ports].map(([name, each]) => ({ ...each, port: ports.get(name) ?? each.port }))
  const byPort = Map.groupBy(ledger.lanes, ({ record }) => record.port)
  const clusterOf = (lane: Lane): Cluster => {
    const { port, backend } = lane.record
    const current = ledger.ports.get(port)?.port.backend === backend ? ports.get(port)?.template : undefined
    return laneCluster(lane, current)
  }
  const listening = [
    ...routed.map(({ port: { name, exit }, routes, interim }) => ({ name, exit, routes: interim ?? routes })),
    ...[...ledger.inherited]
      .filter(([name]) => byPort.has(name))
      .map(([name, { hasExit }]) => ({ name, exit: hasExit ? removedPortExit(name) : undefined, routes: NO_CALLERS })),
  ]
  return {
    clusters: [
      ...routed.flatMap(({ port }) => port.connector ?? []),
      ...routed.map(entryOf),
      ...ledger.lanes.map(clusterOf),
    ],
    listeners: listening.flatMap(({ name, exit, routes }) => [
      ...(exit ? [exit.listener] : []),
      selectingListener(name, byPort.get(name) ?? [], routes),
    ]),
    routes: listening.flatMap(({ exit }) => exit?.routes ?? []),
  }
}

/** Returns the cluster of one lane. */
export function laneCluster({ name, serial, record, template }: Lane, settings = template): Cluster {
  if (settings && hasHeldCheck(settings)) return withHeldCheck({ ...settings, name }, String(serial))
  const check = { ...revocationHealthCheck(String(serial)), ...(isNamespaceWildcard(record.source) && NAMESPACE_CHECK) }
  return { ...settings, name, health_checks: [check] }
}

/**
 * A pooled HTTP connection stays in the lane in which it began. The entry cluster is therefore replaced once new lanes
 * are ready: new requests then use new connections, while running requests finish on the old ones.
 */
function entryOf({ port: { entry, isL7 }, ackedRouting: lanes = '' }: RoutedPort): Cluster {
  return isL7 ? { ...entry, metadata: { filter_metadata: { hanse: { lanes } } } } : entry
}

function selectingListener(name: string, lanes: readonly Lane[], routes: CallerTable<string>): Listener {
  const selected = lanesIn(routes)
  const chains = lanes
    .filter((lane) => selected.has(lane.name) || (lane.hasChain && lane.record.state !== 'draining'))
    .map((lane) => ({ name: lane.name, filters: [tcpProxyFilter('internal', LANE_STATS, { cluster: lane.name })] }))
  return {
    name,
    stat_prefix: LANE_STATS,
    internal_listener: {},
    ...INTERNAL_BUFFERS,
    filter_chains: [...chains, CLOSE_CONNECTION_CHAIN],
    filter_chain_matcher: callerMatcher(routes),
  }
}
