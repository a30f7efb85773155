/**
 * Renders the lanes of a ledger: for each port an internal listener that selects the caller's filter chain, and for each
 * lane a cluster.
 */
import { escapeRegex, intentionWildcardRank, isNamespaceWildcard } from '#base'
import { namespaceRegex } from '#mesh'
import { packAny } from '../../messages.ts'
import { anySpelling } from '../../resources/authorization/intentions.ts'
import { selectFilterChainAction } from '../../resources/connection-matchers.ts'
import { tcpProxyFilter } from '../../resources/http-manager.ts'
import { CLOSE_CONNECTION_CHAIN } from '../../resources/inbound/inbound-selection.ts'
import type { Cluster, Listener, ProxyResources } from '../../resources/kinds.ts'
import { INTERNAL_BUFFERS } from '../../resources/values.ts'
import { revocationHealthCheck } from '../health-checks.ts'
import type { CallerTable } from './caller-table.ts'
import { OTHERS } from './grants.ts'
import { hasHeldCheck, withHeldCheck } from './held-checks.ts'
import type { Lane } from './lane.ts'
import { LANE_STATS, type LanePort, NAMESPACE_CHECK, removedPortExit } from './lane-port.ts'
import type { LaneLedger, RoutedPort } from './ledger.ts'
import { CALLER_STATE_KEY } from './public-chains.ts'

const CALLER = {
  name: 'caller',
  typed_config: packAny('envoy.extensions.matching.common_inputs.network.v3.FilterStateInput', {
    key: CALLER_STATE_KEY,
  }),
}
const CLOSED = CLOSE_CONNECTION_CHAIN.name!
const NO_CALLERS: CallerTable<string> = new Map([[OTHERS, new Map()]])
const ANY_NAME = '[^/]+'
/** Keeps each regex far below RE2's program size limit. */
const MAX_SOURCES_PER_REGEX = 200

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
    ...routed.map(({ port: { name, exit }, routes }) => ({ name, exit, routes })),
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
  const chains = lanes
    .filter(({ record }) => record.state !== 'draining')
    .map((lane) => ({ name: lane.name, filters: [tcpProxyFilter('internal', LANE_STATS, { cluster: lane.name })] }))
  const rows = [...routes].sort(([a], [b]) => Number(a === OTHERS) - Number(b === OTHERS))
  return {
    name,
    stat_prefix: LANE_STATS,
    internal_listener: {},
    ...INTERNAL_BUFFERS,
    filter_chains: [...chains, CLOSE_CONNECTION_CHAIN],
    filter_chain_matcher: {
      matcher_list: { matchers: rows.flatMap(([datacenter, row]) => matchersOf(datacenter, row)) },
      on_no_match: selectFilterChainAction(CLOSED),
    },
  }
}

const sourceRegex = (source: string) => (source === OTHERS ? ANY_NAME : (namespaceRegex(source) ?? anySpelling(source)))

/** Returns the matchers for one datacenter's callers, most specific first. The last one matches all of them. */
function matchersOf(datacenter: string, row: ReadonlyMap<string, string | null>) {
  const place = datacenter === OTHERS ? ANY_NAME : `(?i:${escapeRegex(encodeURIComponent(datacenter))})`
  const cells = [...new Map([[OTHERS, null], ...row])].reverse()
  const alike = Map.groupBy(
    cells,
    ([source, lane], index) => `${intentionWildcardRank(source)} ${Math.floor(index / MAX_SOURCES_PER_REGEX)} ${lane}`,
  )
  return [...alike.values()].map((group) => {
    const regex = `spiffe://${ANY_NAME}/ns/default/dc/${place}/svc/(?:${group.map(([source]) => sourceRegex(source)).join('|')})`
    return {
      predicate: { single_predicate: { input: CALLER, value_match: { safe_regex: { google_re2: {}, regex } } } },
      on_match: selectFilterChainAction(group[0]?.[1] ?? CLOSED),
    }
  })
}
