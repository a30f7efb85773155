/**
 * The outbound listener's filter chains for the destinations that its matcher does not list. Each takes its cluster from
 * an address table, which is an ECDS resource (xds/address-tables.ts). The last digits of the IP address select the
 * chain, so the listener does not depend on the subnets in use.
 */
import type { TransparentProxyRules } from '#mesh'
import { packAny } from '../../messages.ts'
import { discoveredFilter } from '../../stability/filter-discovery.ts'
import { matches, type OnMatch, selectFilterChainAction } from '../connection-matchers.ts'
import { tcpProxyFilter } from '../http-manager.ts'
import type { FilterChain } from '../kinds.ts'

/** The filter state that overrides a TCP proxy's cluster. */
export const CLUSTER_KEY = 'envoy.tcp_proxy.cluster'

/** No cluster has these names, so a TCP proxy closes the connection. Unlike a direct response, it has an access log. */
export const NO_CLUSTER = { denied: '(denied)', unmatched: '(unmatched)', failed: '(failed)' } as const

const PREFIX = 'addresses~'
/** Another name, so that turning passthrough off drains the chains that have such connections. */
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

type Layout = Pick<TransparentProxyRules, 'MeshOnly' | 'TableDigits'>

const nameOf = ({ MeshOnly }: Layout, digits: string) => (MeshOnly ? MESH_ONLY_PREFIX : PREFIX) + digits

function suffixesOf({ TableDigits: length }: Layout): readonly string[] {
  if (length === undefined) return []
  return Array.from({ length: 10 ** length }, (_, at) => String(10 ** length + at).slice(1))
}

/** Returns the names of a sidecar's tables. */
export const tableNamesOf = (layout: Layout): readonly string[] =>
  suffixesOf(layout).map((each) => nameOf(layout, each))

/** Returns the table that tableMatcher() selects for an address. The last one also has those with too few digits. */
export function tableNameOf(layout: Layout, address: string): string {
  const [digits, length] = [address.replace(/\D/g, ''), layout.TableDigits ?? 0]
  return nameOf(layout, digits.length < length ? '9'.repeat(length) : digits.slice(digits.length - length))
}

/** Selects a table's chain for every address. Undefined without tables. */
export function tableMatcher(layout: Layout): OnMatch | undefined {
  const matchers = suffixesOf(layout).map((digits, at, { length }) => {
    const regex = at === length - 1 ? '.*' : `.*${digits.replace(/\d/g, '$&[.:a-f]*')}`
    return {
      predicate: matches('DestinationIP', { safe_regex: { google_re2: {}, regex } }),
      on_match: selectFilterChainAction(nameOf(layout, digits)),
    }
  })
  return matchers.length > 0 ? { matcher: { matcher_list: { matchers } } } : undefined
}

/** Returns the chains of a sidecar's tables. */
export const tableChains = (layout: Layout): readonly FilterChain[] =>
  tableNamesOf(layout).map((name) => ({
    name,
    filters: [
      discoveredFilter(name, packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {})).filter,
      tcpProxyFilter('passthrough', 'addresses', { cluster: NO_CLUSTER.failed }),
    ],
  }))
