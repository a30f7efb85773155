/**
 * Derives the fallback policy from a proxy config: which rejected resources fail closed, which are shared by several
 * services, and which are placeholders.
 */
import { MadeOnce } from '#base'
import { isPlaceholderChain, type ProxyRuleset, type RulesetCluster } from '#mesh'
import { directionOf } from '../extensions/apply.ts'
import { allUpstreams, routesName, routesNames } from '../resources/outbound.ts'
import type { Treatment } from './exchange.ts'

const NO_NAMES: ReadonlySet<string> = new Set()

/** The conservative default policy. */
export const FAILING_CLOSED: Treatment = {
  failsClosed: (kind, { enforces }) => kind === 'listeners' || enforces,
  isShared: () => true,
  pending: NO_NAMES,
}

export function treatmentOf(ruleset: ProxyRuleset): Treatment {
  const required = 'Extensions' in ruleset ? ruleset.Extensions.filter(({ Required }) => Required) : []
  // A listener's last good version may lack a required extension that is meant to protect it.
  const closesAll = required.some((each) => ruleset.Kind !== 'connect-proxy' || directionOf(each, '') === 'outbound')
  const pending = 'Clusters' in ruleset ? pendingOf(ruleset.Clusters) : NO_NAMES
  const invalid = closesAll ? [] : invalidOf(ruleset)
  return {
    failsClosed: (kind, { enforces }) => enforces || (closesAll && kind === 'listeners'),
    isShared: (routes) =>
      ruleset.Kind !== 'connect-proxy' || !allUpstreams(ruleset).some((each) => routesNames(each).includes(routes)),
    pending: invalid.length === 0 ? pending : new Set([...pending, ...invalid]),
  }
}

/** Returns the listeners and route configurations of a sidecar's upstreams with invalid chains. */
const invalidOf = (ruleset: ProxyRuleset): readonly string[] =>
  ruleset.Kind === 'connect-proxy'
    ? ruleset.Upstreams.flatMap((each) =>
        isPlaceholderChain(each.Chain) ? [each.Listener.Name, routesName(ruleset, each)] : [],
      )
    : []

const pendingNames = new MadeOnce<ReadonlySet<string>>()

/**
 * Returns the same object while nothing is pending, which saves the stream a pass over all clusters on every endpoint
 * change.
 */
const pendingOf = (clusters: readonly RulesetCluster[]): ReadonlySet<string> =>
  pendingNames.get([clusters], () => {
    const names = clusters.flatMap(({ Targets }) => Targets.flatMap(({ Name, Pending }) => (Pending ? [Name] : [])))
    return names.length === 0 ? NO_NAMES : new Set(names)
  })
