/**
 * Keeps the earlier version of a changed filter chain in its listener, so that Envoy does not drain its connections.
 * The new version gets another name, and the listener's matcher selects it for new connections.
 *
 * Reasons and alternatives: docs/decisions/0024-retained-filter-chains.md.
 */

import { hash } from 'node:crypto'
import type { ProxyConfig, ProxyIssuerPolicy, TransparentProxyRules } from '#mesh'
import { findResourceReferences } from '../delta/references.ts'
import type { FilterChain, Listener, ProxyResources } from '../resources/kinds.ts'
import type { RenderContext } from '../resources/render-context.ts'
import type { OutboundSettings } from '../resources/sidecar-parts.ts'
import { memoized } from '../resources/stage-memo.ts'
import { CONNECTION_REVOCATION_LISTENER } from '../revocation/health-checks.ts'
import {
  type AliasedChains,
  acceptedListenerNames,
  chainAliasesOf,
  joinAliases,
  withInheritedRoutes,
} from './chain-aliases.ts'
import {
  baseChainName,
  type ChainAliases,
  type ChainHistory,
  chainGenerationName,
  HistoryCodec,
  isRetaining,
  isVersionOf,
  versionSuffixes,
} from './chain-history.ts'
import { chainJson, chainsJson } from './chain-json.ts'
import { matcherOf, supportsMatcher, withRenamedChains } from './chain-selection.ts'
import { withReconnectFilter, withReconnects } from './graceful-reconnect.ts'
import { isHarmlessChange } from './harmless-changes.ts'
import { movedChains } from './moved-chains.ts'

/** The version of each listener that Envoy has accepted, by name. */
export type ListenerVersions = ReadonlyMap<string, string>

/** The server cannot see which retained chains still have connections, and Envoy pays memory for each. */
export const maxRetainedChains = (selected: number): number => 32 + 2 * selected
const MAX_MOVED_CHAINS = 8_192

const MIB = 1024 * 1024
/** Follows the proxy's real size, so that a small proxy cannot make the server decompress a huge history. */
const maxHistoryBytes = (renderedBytes: number) => Math.min(MIB + maxRetainedChains(1) * renderedBytes, 16 * MIB)

interface RetentionContext extends Pick<RenderContext, 'envoy' | 'memo' | 'isFallback'> {
  readonly listenerVersions?: ListenerVersions
  readonly aliases?: TransparentProxyRules['Aliases']
}

/** A listener as rendered, without a history. */
interface Rendered {
  readonly listener: Listener
  /** The filter chains; empty if the listener cannot retain any. */
  readonly json: string
  readonly aliases: ChainAliases
}

interface Result extends AliasedChains {
  readonly listener: Listener
  /** The retained chains that Envoy has stopped selecting. Until its ACK, a client would reconnect to the same chain. */
  readonly outdated: readonly FilterChain[]
}

/** The pipeline stage. Every filter chain must have a name. */
export function withRetainedChains(
  config: ProxyConfig | OutboundSettings,
  resources: ProxyResources,
  context: RetentionContext,
): ProxyResources {
  const { envoy, listenerVersions = new Map<string, string>() } = context
  const policy = config.Kind === 'mesh-gateway' ? null : config.IssuerPolicy
  const reconnects = envoy.gracefulReconnect
  const [nameOf, aliasesOf] = [acceptedListenerNames(listenerVersions), chainAliasesOf(config, envoy, context.aliases)]
  const renderedListeners = resources.listeners.map((listener): Rendered => {
    if (!supportsMatcher(listener)) return { listener, json: '', aliases: [] }
    const { filter_chains: chains = [] } = listener
    // A deny must also close connections in an Envoy that rejects Lua.
    const avoidsLua = context.isFallback && listener.name === CONNECTION_REVOCATION_LISTENER
    const filter_chains =
      reconnects && !avoidsLua ? chains.map(memoized(context, 'reconnect', withReconnectFilter)) : chains
    return {
      listener: { ...listener, filter_chains },
      json: chainsJson(filter_chains),
      aliases: aliasesOf(listener),
    }
  })
  const maxBytes = maxHistoryBytes(renderedListeners.reduce((sum, { json }) => sum + json.length, 0))
  const [codec, reader] = [new HistoryCodec(maxBytes), new HistoryCodec(maxBytes)]
  const listeners = renderedListeners.map((each): Rendered => {
    const name = nameOf(each.listener)
    if (each.json === '' || name === each.listener.name) return each
    // Outside a migration, `db` and `shop_db` are different services.
    const isAlias = each.aliases.length > 0 || hasRecordedAliases(listenerVersions.get(name) ?? '', reader)
    return isAlias ? { ...each, listener: { ...each.listener, name } } : each
  })
  const results = listeners.map((rendered): Result => {
    const { listener, json } = rendered
    if (json === '') return { listener, selected: [], retained: [], outdated: [] }
    try {
      return succeeding(listenerVersions.get(listener.name ?? '') ?? '', rendered, policy, codec)
    } catch {
      // The client has reported a version that no server wrote.
      return succeeding('', rendered, policy, codec)
    }
  })
  const all = (key: 'selected' | 'outdated') => results.flatMap((each) => each[key])
  return {
    ...resources,
    listeners: results.map(({ listener }) => listener),
    routes: withReconnects(withInheritedRoutes(resources.routes, results), all('outdated'), all('selected')),
  }
}

function hasRecordedAliases(version: string, codec: HistoryCodec): boolean {
  try {
    return codec.decode(version)?.aliases !== undefined
  } catch {
    return false
  }
}

const digest = (text: string) => hash('sha256', text).slice(0, 24)
const revocationsOf = (policy: ProxyIssuerPolicy | null) => digest(`${policy?.Enforced} ${policy?.RevokedDatacenters}`)

/** Returns the listener that follows the one with `version`. */
function succeeding(
  version: string,
  { listener: rendered, json, aliases }: Rendered,
  policy: ProxyIssuerPolicy | null,
  codec: HistoryCodec,
): Result {
  const { filter_chains: chains = [], filter_chain_matcher: _, ...wide } = rendered
  const fields = digest(JSON.stringify(Object.entries(wide).sort(([a], [b]) => (a < b ? -1 : 1))))
  const renderedHash = digest(fields + digest(json) + aliases.join())
  const hasChains = isVersionOf(version, renderedHash)
  const isPlain = hasChains && !isRetaining(version)
  const before = isPlain ? undefined : codec.decode(version)
  if (before?.fields !== fields) {
    const first = { fields, selected: chains, retained: [], unchecked: [], ...(aliases.length > 0 && { aliases }) }
    versionSuffixes.set(rendered, isPlain ? codec.keep(version) : codec.encode(first, renderedHash))
    return { listener: rendered, selected: chains, retained: [], outdated: [] }
  }
  const isCurrent = hasChains && before.revocations === revocationsOf(policy)
  const history = isCurrent
    ? before
    : nextHistory(before, chains, aliases, rendered.traffic_direction === 'OUTBOUND', policy)
  const { selected, retained } = history
  const names = new Map(
    chains.flatMap(({ name = '' }, at) => (name === selected[at]!.name ? [] : [[name, selected[at]!.name!]])),
  )
  const listener =
    names.size + retained.length === 0
      ? rendered
      : {
          ...rendered,
          filter_chains: [...selected, ...retained],
          filter_chain_matcher: withRenamedChains(matcherOf(rendered), names),
        }
  const wasRetained = new Set(before.retained)
  const outdated = retained.filter((chain) => wasRetained.has(chain))
  const switches = outdated.length < retained.length
  versionSuffixes.set(listener, isCurrent ? codec.keep(version) : codec.encode(history, renderedHash, switches))
  return { ...history, listener, outdated }
}

function nextHistory(
  before: ChainHistory,
  chains: readonly FilterChain[],
  currentAliases: ChainAliases,
  isOutbound: boolean,
  policy: ProxyIssuerPolicy | null,
): ChainHistory {
  const revoked = policy?.RevokedDatacenters ?? []
  const unchecked = isOutbound ? [] : uncheckedDatacenters(before, policy)
  const scope = {
    isOutbound,
    keepsUnchecked: unchecked.length > 0 && !unchecked.some((name) => revoked.includes(name)),
  }
  const earlier = [...before.selected, ...before.retained]
  const bases = new Set(chains.map(({ name }) => name))
  // A service's own name may look like a generation of another's.
  const byName = Map.groupBy(earlier, ({ name }) => (bases.has(name) ? name : baseChainName(name)))
  const taken = new Set([...earlier, ...chains].map(({ name }) => name))
  const aliases = joinAliases(before.aliases, currentAliases, bases)
  const kept = new Set<FilterChain>()
  /** The names of the chains that drain an earlier version. */
  const restricted = new Set<string>()
  const selected = chains.map((rendered) => {
    const { name: base = '' } = rendered
    const versions = byName.get(base) ?? []
    const text = chainJson(rendered)
    const same = versions.find((each) => JSON.stringify({ ...each, name: base }) === text)
    // Nearly all chains are unchanged, and their rendered objects are already serialized and encoded.
    if (versions.length === 1 && same?.name === base) return rendered
    // Parsing drops undefined members, which the chains of the history lack too.
    const chain: FilterChain = JSON.parse(text)
    const inheritsRoutes = isOutbound && aliases.has(base)
    const harmless = versions.filter(
      (each) =>
        each !== same && isHarmlessChange(each, chain, { ...scope, inheritsRoutes }) && !routesTo(each, revoked),
    )
    for (const each of harmless) kept.add(each)
    if (harmless.length + (same ? 1 : 0) < versions.length) restricted.add(base)
    if (same || harmless.length === 0) return same ?? chain
    let generation = 2
    while (taken.has(chainGenerationName(base, generation))) generation++
    return { ...chain, name: chainGenerationName(base, generation) }
  })
  // A chain whose name a migration has removed stays as long as the earlier versions of its alias do. An inbound chain
  // needs that alias, whose intentions now decide about its connections.
  for (const [name, alias] of aliases) {
    if (bases.has(name) || restricted.has(alias) || !(isOutbound || bases.has(alias))) continue
    for (const each of byName.get(name) ?? [])
      if (!routesTo(each, revoked) && !isUpstreamIn(name, revoked)) kept.add(each)
  }
  // One table replaces any number of chains, so these have a limit of their own.
  const moved = new Set(isOutbound ? movedChains(earlier, chains).slice(0, MAX_MOVED_CHAINS) : [])
  const replaced = earlier.filter((chain) => kept.has(chain) && !moved.has(chain))
  const retained = [...replaced.slice(0, maxRetainedChains(chains.length)), ...moved]
  const present = new Set([...bases, ...retained.map(({ name }) => baseChainName(name))])
  const inUse = [...aliases].filter(([name]) => present.has(name))
  const history = {
    fields: before.fields,
    selected,
    retained,
    unchecked: [],
    ...(inUse.length > 0 && { aliases: inUse }),
  }
  return retained.length === 0 ? history : { ...history, unchecked, revocations: revocationsOf(policy) }
}

/**
 * Returns the members of the federation at the time when issuer checks began. Any of them may have opened a connection
 * under a forged identity, so revoking one must drain the chains from before that time.
 */
function uncheckedDatacenters(before: ChainHistory, policy: ProxyIssuerPolicy | null): readonly string[] {
  if (!policy?.Enforced) return []
  if (before.unchecked.length > 0) return before.unchecked
  return [
    ...new Set([...policy.Issuers.map(({ Datacenter }) => Datacenter.toLowerCase()), ...policy.RevokedDatacenters]),
  ]
}

/** An HTTP chain names no cluster, but the ID of its upstream names a remote datacenter. */
const isUpstreamIn = (chain: string, datacenters: readonly string[]): boolean =>
  datacenters.includes(/\?dc=([^?]+)/.exec(chain)?.[1]?.toLowerCase() ?? '')

const routesTo = (chain: FilterChain, datacenters: readonly string[]): boolean =>
  datacenters.length > 0 &&
  findResourceReferences('routes', '', chain).clusters.some((cluster) =>
    datacenters.some((name) => cluster.toLowerCase().includes(`.${name}.internal.`)),
  )
