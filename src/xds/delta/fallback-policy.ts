/**
 * Derives the fallback policy from a proxy config: which rejected resources fail closed, which are shared by several
 * services, and which are placeholders.
 */
import { ObjectIdentityMemo, WeakValueMap } from '#base'
import {
  extensionListenerDirection,
  isPlaceholderChain,
  type ProxyConfig,
  primaryService,
  type ResolvedCluster,
} from '#mesh'
import { renderedTargets } from '../resources/outbound/last-resort.ts'
import { allUpstreams, candidateRouteConfigNames, routeConfigName } from '../resources/outbound/outbound.ts'
import { flatListenerName } from '../stability/chain-aliases.ts'
import type { ResourceFallbackPolicy } from './types.ts'

const NO_NAMES: ReadonlySet<string> = new Set()

/** The conservative default policy. */
export const FAIL_CLOSED_POLICY: ResourceFallbackPolicy = {
  failsClosed: (kind, { enforces }) => kind === 'listeners' || enforces,
  isShared: () => true,
  pending: NO_NAMES,
}

export function buildResourceFallbackPolicy(proxyConfig: ProxyConfig): ResourceFallbackPolicy {
  const owner = proxyConfig.Kind === 'connect-proxy' ? primaryService(proxyConfig) : proxyConfig
  const required = 'Extensions' in owner ? owner.Extensions.filter(({ Required }) => Required) : []
  // If an extension is required, a rejected listener must fail closed, because the listener's last good version may
  // lack the extension that is meant to protect the listener.
  const closesAll = required.some(
    (each) => proxyConfig.Kind !== 'connect-proxy' || extensionListenerDirection(each, '') === 'outbound',
  )
  const pending = 'Clusters' in proxyConfig ? pendingOf(proxyConfig.Clusters) : NO_NAMES
  const invalid = closesAll ? [] : invalidOf(proxyConfig)
  return {
    failsClosed: (kind, { enforces }) => enforces || (closesAll && kind === 'listeners'),
    isShared: (routes) =>
      proxyConfig.Kind !== 'connect-proxy' ||
      !allUpstreams(proxyConfig).some((each) => candidateRouteConfigNames(each).includes(routes)),
    pending: invalid.length === 0 ? pending : new Set([...pending, ...invalid]),
  }
}

/** Returns the listeners and route configurations of a sidecar's upstreams whose discovery chains are invalid. */
const invalidOf = (proxyConfig: ProxyConfig): readonly string[] =>
  proxyConfig.Kind === 'connect-proxy'
    ? proxyConfig.Upstreams.flatMap((each) =>
        isPlaceholderChain(each.Chain)
          ? [each.Listener.Name, flatListenerName(each.Listener.Name), routeConfigName(proxyConfig, each)]
          : [],
      )
    : []

const nameSets = new WeakValueMap<ReadonlySet<string>>()
const pendingNames = new ObjectIdentityMemo<ReadonlySet<string>>()

/**
 * Returns the names of the targets with pending endpoints. The same names give the same set.
 * The stream can then skip a pass over all clusters on every endpoint change.
 */
const pendingOf = (clusters: readonly ResolvedCluster[]): ReadonlySet<string> =>
  pendingNames.get([clusters], () => {
    const names = clusters
      .filter(({ Targets }) => Targets.some(({ Pending }) => Pending))
      .flatMap(renderedTargets)
      .flatMap(({ Name, Pending }) => (Pending ? [Name] : []))
    return names.length === 0 ? NO_NAMES : nameSets.get(JSON.stringify(names), () => new Set(names))
  })
