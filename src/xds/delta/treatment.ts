/**
 * Decides from a ruleset which rejected resources fail closed, which are shared by several services, and which are placeholders.
 */
import { MadeOnce } from '#base'
import { isPlaceholderChain, type ProxyRuleset, type RulesetCluster } from '#mesh'
import { directionOf } from '../extensions/apply.ts'
import { allUpstreams, routesName, routesNames } from '../resources/outbound.ts'
import type { Treatment } from './exchange.ts'

const NO_NAMES: ReadonlySet<string> = new Set()

/** For resources of which nothing else is known. */
export const FAILING_CLOSED: Treatment = {
  failsClosed: (kind, { enforces }) => kind === 'listeners' || enforces,
  isShared: () => true,
  pending: NO_NAMES,
}

export function treatmentOf(ruleset: ProxyRuleset): Treatment {
  const required = 'Extensions' in ruleset ? ruleset.Extensions.filter(({ Required }) => Required) : []
  // The last good version of a listener may lack the required extension that is to protect it.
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

/** The listeners and route tables of a sidecar's upstreams whose chains are invalid. */
const invalidOf = (ruleset: ProxyRuleset): readonly string[] =>
  ruleset.Kind === 'connect-proxy'
    ? ruleset.Upstreams.flatMap((each) =>
        isPlaceholderChain(each.Chain) ? [each.Listener.Name, routesName(ruleset, each)] : [],
      )
    : []

const pendingNames = new MadeOnce<ReadonlySet<string>>()

/** The same object while nothing is pending, which saves the stream a pass over all clusters at each change of endpoints. */
const pendingOf = (clusters: readonly RulesetCluster[]): ReadonlySet<string> =>
  pendingNames.get([clusters], () => {
    const names = clusters.flatMap(({ Targets }) => Targets.flatMap(({ Name, Pending }) => (Pending ? [Name] : [])))
    return names.length === 0 ? NO_NAMES : new Set(names)
  })
