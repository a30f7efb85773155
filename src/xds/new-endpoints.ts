/**
 * Instances come and go all the time, which changes nothing that an Envoy is told but endpoints: then the rest stays as it is.
 */
import { isDeepStrictEqual } from 'node:util'
import { MadeOnce } from '#base'
import type { ProxyRuleset, RulesetCluster, SidecarRuleset } from '#mesh'
import { clusterEndpoints, upstreamOfCluster } from './resources/clusters.ts'
import type { LoadAssignment, ProxyResources } from './resources/kinds.ts'
import { allUpstreams } from './resources/outbound.ts'
import { outlierInputs, targetOutliers } from './resources/outlier-detection.ts'

/** The endpoints that a ruleset was made into. */
export interface ToldEndpoints extends Pick<ProxyResources, 'endpoints'> {
  readonly ruleset: ProxyRuleset
}

/**
 * The endpoints of a ruleset that differs from an earlier one in nothing else.
 *
 * @returns undefined where it differs in more, or where people changed endpoints that are others now
 */
export function newEndpoints(ruleset: ProxyRuleset, before: ToldEndpoints): ProxyResources['endpoints'] | undefined {
  if (ruleset === before.ruleset) return before.endpoints
  if (ruleset.Kind !== 'connect-proxy' || before.ruleset.Kind !== 'connect-proxy') return undefined
  const [earlier, { Clusters }] = [before.ruleset, ruleset]
  const { Clusters: old } = earlier
  const isSame = (name: string) =>
    name === 'Clusters' || ruleset[name as keyof SidecarRuleset] === earlier[name as keyof SidecarRuleset]
  if (Clusters.length !== old.length || !Object.keys(ruleset).every(isSame)) return undefined
  const replaced = new Map<LoadAssignment, LoadAssignment>()
  for (const [index, cluster] of Clusters.entries()) {
    if (cluster === old[index]) continue
    const pairs = replacements.get([old[index]!, cluster], () => replacementsOf(old[index]!, cluster))
    if (!pairs || !hasSameOutlierDetection(ruleset, old[index]!, cluster)) return undefined
    for (const [from, to] of pairs) replaced.set(from, to)
  }
  let found = 0
  const endpoints = before.endpoints.map((each) => {
    const now = replaced.get(each)
    if (now) found++
    return now ?? each
  })
  return found === replaced.size ? endpoints : undefined
}

/** By the old and the new version of a cluster. */
const sameOutlierInputs = new MadeOnce<boolean>()

/** Outlier detection is part of the cluster, and depends on how many endpoints are healthy. */
function hasSameOutlierDetection(ruleset: SidecarRuleset, old: RulesetCluster, now: RulesetCluster): boolean {
  if (sameOutlierInputs.get([old, now], () => isDeepStrictEqual(outlierInputs(old), outlierInputs(now)))) return true
  const upstream = upstreamOfCluster(allUpstreams(ruleset), now.Name)
  const outliers = (cluster: RulesetCluster) => upstream && targetOutliers(ruleset.Datacenter, cluster, upstream)
  return isDeepStrictEqual(outliers(old), outliers(now))
}

type Replacements = readonly (readonly [from: LoadAssignment, to: LoadAssignment])[]

/** By a cluster as it was and as it is. Many proxies have the same. */
const replacements = new MadeOnce<Replacements | undefined>()

function replacementsOf(old: RulesetCluster, now: RulesetCluster): Replacements | undefined {
  const besides = ({ Targets, ...cluster }: RulesetCluster) => [
    cluster,
    Targets.map(({ Endpoints: _, ...target }) => target),
  ]
  const [from, to] = [clusterEndpoints(old), clusterEndpoints(now)]
  // Endpoints that Envoy looks up by name stand in the cluster itself.
  const isAsked = from.length === old.Targets.length && to.length === from.length
  if (!isAsked || !isDeepStrictEqual(besides(old), besides(now))) return undefined
  return from.map((each, index) => [each, to[index]!] as const)
}
