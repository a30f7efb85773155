/**
 * The outbound listener's filter chains for the destinations that its matcher does not list. Each takes its cluster from
 * an address table, which is an ECDS resource (xds/address-tables.ts). The last digit of the IP address selects the
 * chain, so the listener does not depend on the subnets in use.
 */
import type { TransparentProxyRules } from '#mesh'
import { typeUrlOf } from '../../messages.ts'
import { matches, type OnMatch, selectFilterChainAction } from '../connection-matchers.ts'
import { tcpProxyFilter } from '../http-manager.ts'
import type { FilterChain } from '../kinds.ts'
import { filterStateSetter, PASSTHROUGH_CLUSTER } from '../values.ts'

/** The filter state that overrides a TCP proxy's cluster. */
export const CLUSTER_KEY = 'envoy.tcp_proxy.cluster'

/** No cluster has these names, so a TCP proxy closes the connection. Unlike a direct response, it has an access log. */
export const NO_CLUSTER = { denied: '(denied)', unmatched: '(unmatched)', failed: '(failed)' } as const

const PREFIX = 'addresses~'
/** Another chain name, so that turning passthrough off drains the chains that have such connections. */
const MESH_ONLY_PREFIX = 'mesh_addresses~'

/** Whether a table's chain may have passthrough connections. */
export const isPassthroughTable = (name = ''): boolean => name.startsWith(PREFIX)
/** Whether a name belongs to an address table, or to its filter chain. */
export const isAddressTable = (name = ''): boolean => isPassthroughTable(name) || name.startsWith(MESH_ONLY_PREFIX)

/** A CEL condition for access logs: whether a table has selected one of these clusters, whose names are constants. */
export const hasSelected = (...clusters: readonly string[]): string =>
  `filter_state['${CLUSTER_KEY}'] in [${clusters.map((name) => `b'${name}'`)}]`

/** The clusters that each rendered table selects, which must reach Envoy first. */
export const tableClusters = new WeakMap<object, readonly string[]>()

type Layout = Pick<TransparentProxyRules, 'MeshOnly' | 'HasTables'>

const DIGITS = [...'0123456789']

/** The same in every sidecar. Otherwise a retained chain, or a listener that lags, would have a table without updates. */
export const TABLE_NAMES: readonly string[] = DIGITS.map((digit) => PREFIX + digit)

/** Returns the table that tableMatcher() selects for an address. The last one also has those without a digit. */
export const tableNameOf = (address: string): string => PREFIX + (address.replace(/\D/g, '').at(-1) ?? '9')

const chainNameOf = ({ MeshOnly }: Layout, digit: string) => (MeshOnly ? MESH_ONLY_PREFIX : PREFIX) + digit

/** Selects a table's chain for every address. Undefined without tables. */
export function tableMatcher(layout: Layout): OnMatch | undefined {
  if (!layout.HasTables) return undefined
  const matchers = DIGITS.map((digit) => {
    const regex = digit === '9' ? '.*' : `.*${digit}[.:a-f]*`
    return {
      predicate: matches('DestinationIP', { safe_regex: { google_re2: {}, regex } }),
      on_match: selectFilterChainAction(chainNameOf(layout, digit)),
    }
  })
  return { matcher: { matcher_list: { matchers } } }
}

const DISCOVERY = {
  // After a timeout, Envoy would activate the listener without its tables, and close all passthrough connections.
  config_source: { ads: {}, initial_fetch_timeout: '0s', resource_api_version: 'V3' } as const,
  type_urls: [typeUrlOf('envoy.extensions.filters.network.set_filter_state.v3.Config')],
}

/** Returns the chains of a sidecar's tables. Each sets the cluster for unknown addresses, which its table overrides. */
export function tableChains(layout: Layout): readonly FilterChain[] {
  if (!layout.HasTables) return []
  const otherwise = filterStateSetter(CLUSTER_KEY, layout.MeshOnly ? NO_CLUSTER.unmatched : PASSTHROUGH_CLUSTER)
  const proxy = tcpProxyFilter('passthrough', 'addresses', { cluster: NO_CLUSTER.failed })
  return DIGITS.map((digit) => ({
    name: chainNameOf(layout, digit),
    filters: [otherwise, { name: PREFIX + digit, config_discovery: DISCOVERY }, proxy],
  }))
}
