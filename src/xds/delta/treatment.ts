/**
 * Decides from a ruleset which rejected resources fail closed, which are shared by several services, and which are placeholders.
 */
import { MadeOnce } from '#base'
import type { ProxyRuleset, RulesetCluster } from '#mesh'
import { directionOf } from '../extensions/apply.ts'
import { allUpstreams, routesNames } from '../resources/outbound.ts'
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
  return {
    failsClosed: (kind, { enforces }) => enforces || (closesAll && kind === 'listeners'),
    isShared: (routes) =>
      ruleset.Kind !== 'connect-proxy' || !allUpstreams(ruleset).some((each) => routesNames(each).includes(routes)),
    pending: 'Clusters' in ruleset ? pendingOf(ruleset.Clusters) : NO_NAMES,
  }
}

const pendingNames = new MadeOnce<ReadonlySet<string>>()

const pendingOf = (clusters: readonly RulesetCluster[]): ReadonlySet<string> =>
  pendingNames.get(
    [clusters],
    () => new Set(clusters.flatMap(({ Targets }) => Targets.flatMap(({ Name, Pending }) => (Pending ? [Name] : [])))),
  )
