/**
 * The `filter_chain_matcher` of the transparent proxy listener: selects a filter chain by the original destination's
 * address, then its port, then the range, SNI or protocol of an external destination.
 *
 * Envoy drains a filter chain whenever the chain changes, including its `filter_chain_match`. With a matcher the
 * addresses are outside the chains, so they can change without closing a connection.
 */
import { isIP } from 'node:net'
import { WeakValueMap } from '#base'
import { type AddressPort, ANY_NODE } from '#mesh'
import {
  destinationIsIn,
  type Input,
  inputOf,
  isAnyOf,
  matches,
  type OnMatch,
  type Predicate,
  selectFilterChainAction,
} from '../connection-matchers.ts'
import type { Filter, FilterChain, Listener } from '../kinds.ts'

/** A filter chain, and the original destinations that select it. */
export interface FilterChainWithAddresses {
  /** The filter chain's name, which must be unique in the listener. */
  readonly name: string
  readonly filters: readonly Filter[]
  /** Addresses that select the chain on any port. A match in any chain's `addressPorts` takes precedence. */
  readonly addresses: readonly string[]
  readonly addressPorts: readonly AddressPort[]
}

/** A filter chain that CIDRs or IPs select, unless another chain lists the address. */
export interface FilterChainWithRanges extends Pick<FilterChainWithAddresses, 'name' | 'filters'> {
  readonly ranges: readonly string[]
  /** The networks within `ranges` that do not select it. */
  readonly except: readonly string[]
  /** Unset for any port. */
  readonly port?: number
}

export type FilterChainsWithMatcher = Pick<Listener, 'filter_chains' | 'filter_chain_matcher'>

/**
 * Returns the filter chains that can be selected, and their matcher. If two chains list the same address, or the same
 * address and port, the first chain wins.
 *
 * @param external - the chains of external destinations, whose `filter_chain_match` is moved into the matcher
 * @param nodes - the addresses that ANY_NODE stands for
 * @param tables - selects the chain for all other destinations
 * @param ranged - the first that matches wins
 */
export function buildOriginalDstChainMatcher(
  inMesh: readonly FilterChainWithAddresses[],
  external: readonly FilterChain[],
  nodes: readonly string[] = [],
  tables?: OnMatch,
  ranged: readonly FilterChainWithRanges[] = [],
): FilterChainsWithMatcher {
  const outside = external.map(({ filter_chain_match: match = {}, filters = [] }) => {
    const { destination_port: Port = 0, prefix_ranges: ranges = [], server_names: [serverName = ''] = [] } = match
    const addressPorts = ranges.map(({ address_prefix: Address = '' }) => ({ Address, Port }))
    const name = `destination~${addressPorts[0]?.Address ?? serverName}:${Port}`
    return { name, filters, addresses: [], addressPorts, match, serverName }
  })
  const byName = outside.filter(({ addressPorts }) => addressPorts.length === 0)
  const byAddress = [...inMesh, ...outside].filter((each) => each.addresses.length + each.addressPorts.length > 0)
  // Addresses and ranges can select the same chain.
  const onlyRanged = ranged.filter(({ name }) => !byAddress.some((each) => each.name === name))
  const filter_chains = [...byAddress, ...onlyRanged, ...byName].map(({ name, filters }) => ({ name, filters }))
  const otherwise = rangeMatch(ranged, exactMatch('DestinationPort', actionsByName(byName), tables))
  const actions = actionsByAddress(byAddress)
  const atNodes = nodePortMatch(nodes, actions.get(ANY_NODE), otherwise)
  actions.delete(ANY_NODE)
  const matcher = exactMatch('DestinationIP', actions, atNodes)?.matcher
  return matcher ? { filter_chains, filter_chain_matcher: matcher } : { filter_chains }
}

/** Envoy calls a connection local if its source is its original destination, or a loopback address. */
const TO_OWN_IP: Predicate = {
  and_matcher: {
    predicate: [
      matches('SourceType', { exact: 'local' }),
      { not_matcher: matches('SourceIP', { prefix: '127.' }) },
      { not_matcher: matches('SourceIP', { exact: '::1' }) },
    ],
  },
}

/**
 * Passes a pod's connections to its own IP through. The matcher does not name that IP, so all pods can share it.
 *
 * @param chain - the chain that passes them; undefined for a `default_filter_chain` that will not get a name
 */
export function passingOwnIp(routing: FilterChainsWithMatcher, chain: string | undefined): FilterChainsWithMatcher {
  const { filter_chain_matcher: matcher } = routing
  if (!matcher) return routing
  if (chain === undefined) {
    // Envoy uses `default_filter_chain` only if nothing matches. An unknown name closes the connection.
    const others = { predicate: { not_matcher: TO_OWN_IP }, on_match: { matcher } }
    return { ...routing, filter_chain_matcher: { matcher_list: { matchers: [others] } } }
  }
  const matchers = [{ predicate: TO_OWN_IP, on_match: select(chain) }]
  return { ...routing, filter_chain_matcher: { matcher_list: { matchers }, on_no_match: { matcher } } }
}

/** Whether a chain belongs to an external destination that is selected by SNI or protocol, not by address. */
export function isSelectedByName({ name = '' }: FilterChain): boolean {
  const host = /^destination~(.*):\d+$/.exec(name)?.[1]
  return host !== undefined && isIP(host) === 0
}

function rangeMatch(chains: readonly FilterChainWithRanges[], otherwise: OnMatch | undefined): OnMatch | undefined {
  const matchers = chains
    .filter(({ ranges }) => ranges.length > 0)
    .map(({ name, ranges, except, port }) => {
      const predicate = [
        ...(port === undefined ? [] : [matches('DestinationPort', { exact: String(port) })]),
        ...destinationIsIn(ranges, except, 'destination'),
      ]
      // Envoy rejects an `and_matcher` with one predicate.
      return {
        predicate: predicate.length > 1 ? { and_matcher: { predicate } } : predicate[0]!,
        on_match: select(name),
      }
    })
  if (matchers.length === 0) return otherwise
  return { matcher: { matcher_list: { matchers }, ...(otherwise && { on_no_match: otherwise }) } }
}

function nodePortMatch(
  nodes: readonly string[],
  on_match: OnMatch | undefined,
  otherwise: OnMatch | undefined,
): OnMatch | undefined {
  if (!on_match) return otherwise
  const matchers = [{ predicate: isAnyOf('DestinationIP', nodes.length > 0 ? nodes : [ANY_NODE]), on_match }]
  return { matcher: { matcher_list: { matchers }, ...(otherwise && { on_no_match: otherwise }) } }
}

function actionsByAddress(chains: readonly FilterChainWithAddresses[]): Map<string, OnMatch> {
  const anyPort = new Map<string, string>()
  const byPort = new Map<string, Map<number, string>>()
  for (const { name, addresses, addressPorts } of chains) {
    for (const address of addresses) if (!anyPort.has(address)) anyPort.set(address, name)
    for (const { Address, Port } of addressPorts) {
      const ports = byPort.get(Address) ?? new Map<number, string>()
      if (!ports.has(Port)) byPort.set(Address, ports.set(Port, name))
    }
  }
  const actions = new Map<string, OnMatch>()
  for (const [address, name] of anyPort) actions.set(address, selectByPort([], name))
  // If an address has no action for a port, Envoy continues with the outer matcher's `on_no_match`.
  for (const [address, ports] of byPort) actions.set(address, selectByPort([...ports], anyPort.get(address)))
  return actions
}

/** A service's pods share one action, as do the listeners of all its callers, so it is stored and encoded once. */
const addressActions = new WeakValueMap<OnMatch>()

/** Returns the action for one address. It needs at least one chain. */
function selectByPort(
  ports: readonly (readonly [port: number, chain: string])[],
  otherwise: string | undefined,
): OnMatch {
  return addressActions.get(JSON.stringify([ports, otherwise]), () => {
    const actions = new Map(ports.map(([port, chain]) => [String(port), select(chain)]))
    return exactMatch('DestinationPort', actions, otherwise === undefined ? undefined : select(otherwise))!
  })
}

interface NamedChain {
  readonly name: string
  readonly match: NonNullable<FilterChain['filter_chain_match']>
  /** The SNI that selects the filter chain; empty for the chain of plaintext HTTP requests. */
  readonly serverName: string
}

/** Returns, for each port, a matcher that selects an external destination's chain by SNI or by protocol. */
function actionsByName(chains: readonly NamedChain[]): ReadonlyMap<string, OnMatch> {
  return new Map(
    [...Map.groupBy(chains, ({ match }) => String(match.destination_port))].map(([port, same]) => {
      const matchers = same
        .toSorted((a, b) => rankOf(b) - rankOf(a))
        .map((chain) => ({ predicate: predicateOf(chain), on_match: select(chain.name) }))
      return [port, { matcher: { matcher_list: { matchers } } }]
    }),
  )
}

/** Exact names keep their order, and precede the longest wildcard. */
const rankOf = ({ serverName }: NamedChain) => (serverName.startsWith('*') ? serverName.length : 256)

function predicateOf({ serverName, match }: NamedChain): Predicate {
  if (serverName.startsWith('*')) return matches('ServerName', { suffix: serverName.slice(1), ignore_case: true })
  if (serverName !== '') return matches('ServerName', { exact: serverName, ignore_case: true })
  // Envoy presents the detected protocols as one string of quoted names.
  const protocols = (match.application_protocols ?? []).map((name) =>
    matches('ApplicationProtocol', { contains: `'${name}'` }),
  )
  const transport = matches('TransportProtocol', { exact: match.transport_protocol ?? '' })
  return { and_matcher: { predicate: [transport, { or_matcher: { predicate: protocols } }] } }
}

/**
 * Builds an exact-match map on one input. Returns `otherwise` if there are no actions, because Envoy rejects an empty
 * map.
 */
function exactMatch(
  input: Input,
  actions: ReadonlyMap<string, OnMatch>,
  otherwise: OnMatch | undefined,
): OnMatch | undefined {
  if (actions.size === 0) return otherwise
  const matcher_tree = { input: inputOf(input), exact_match_map: { map: dictionaryOf(actions) } }
  return { matcher: { matcher_tree, ...(otherwise ? { on_no_match: otherwise } : {}) } }
}

/** Like Object.fromEntries(), for which V8 would keep a hidden class for each address of each listener. */
function dictionaryOf(actions: ReadonlyMap<string, OnMatch>): Record<string, OnMatch> {
  const dictionary: Record<string, OnMatch> = Object.create(null)
  for (const [key, action] of actions) dictionary[key] = action
  return Object.setPrototypeOf(dictionary, Object.prototype)
}

const select = (chain: string) => selectFilterChainAction(chain, 'chain')
