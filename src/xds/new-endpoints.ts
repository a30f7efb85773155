/**
 * Fast path for endpoint-only changes. Instances come and go constantly, and such a change affects only EDS, so the
 * other resources are not regenerated.
 */
import { isDeepStrictEqual } from 'node:util'
import { MadeOnce } from '#base'
import type { ProxyRuleset, RulesetCluster, SidecarRuleset } from '#mesh'
import { clusterEndpoints, upstreamOfCluster } from './resources/clusters.ts'
import type { LoadAssignment, ProxyResources } from './resources/kinds.ts'
import { allUpstreams } from './resources/outbound.ts'
import { outlierInputs, targetOutliers } from './resources/outlier-detection.ts'

/** The EDS resources that were generated from a proxy config. */
export interface ToldEndpoints extends Pick<ProxyResources, 'endpoints'> {
  readonly ruleset: ProxyRuleset
}

/**
 * Returns the EDS resources for a config that differs from the previous one only in its endpoints.
 *
 * @returns undefined if anything else differs, or if the user's configuration had modified endpoints that have now
 *   changed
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

/** Memoized by the old and the new version of a cluster, which many proxies share. */
const replacements = new MadeOnce<Replacements | undefined>()

function replacementsOf(old: RulesetCluster, now: RulesetCluster): Replacements | undefined {
  const besides = ({ Targets, ...cluster }: RulesetCluster) => [
    cluster,
    Targets.map(({ Endpoints: _, ...target }) => target),
  ]
  const [from, to] = [clusterEndpoints(old), clusterEndpoints(now)]
  // Endpoints that Envoy resolves by DNS are inlined in the cluster.
  const isAsked = from.length === old.Targets.length && to.length === from.length
  if (!isAsked || !isDeepStrictEqual(besides(old), besides(now))) return undefined
  return from.map((each, index) => [each, to[index]!] as const)
}
