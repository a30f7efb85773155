/**
 * Fast path for endpoint-only changes. Instances come and go constantly, and such a change affects only EDS, so the
 * other resources are not regenerated.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Defaults, ObjectIdentityMemo } from '#base'
import type { ProxyConfig, ResolvedCluster, SidecarConfig } from '#mesh'
import type { LoadAssignment, ProxyResources } from './resources/kinds.ts'
import { clusterEndpoints, upstreamOfCluster } from './resources/outbound/clusters.ts'
import { allUpstreams } from './resources/outbound/outbound.ts'
import { outlierDetectionInputs, targetOutlierDetection } from './resources/outbound/outlier-detection.ts'

/** The EDS resources that were generated from a proxy config. */
export interface RenderedEndpoints extends Pick<ProxyResources, 'endpoints'> {
  readonly proxyConfig: ProxyConfig
}

/**
 * Returns the EDS resources for a config that differs from the previous config only in its endpoints.
 *
 * @returns undefined if anything else differs. Also undefined if user configuration, such as an extension, had modified
 *   one of the affected EDS resources.
 */
export function tryEndpointsOnlyUpdate(
  proxyConfig: ProxyConfig,
  before: RenderedEndpoints,
  defaults?: Defaults,
): ProxyResources['endpoints'] | undefined {
  if (proxyConfig === before.proxyConfig) return before.endpoints
  if (proxyConfig.Kind !== 'connect-proxy' || before.proxyConfig.Kind !== 'connect-proxy') return undefined
  const [earlier, { Clusters }] = [before.proxyConfig, proxyConfig]
  const { Clusters: old } = earlier
  const isSame = (name: string) =>
    name === 'Clusters' || proxyConfig[name as keyof SidecarConfig] === earlier[name as keyof SidecarConfig]
  if (Clusters.length !== old.length || !Object.keys(proxyConfig).every(isSame)) return undefined
  const replaced = new Map<LoadAssignment, LoadAssignment>()
  for (const [index, cluster] of Clusters.entries()) {
    if (cluster === old[index]) continue
    const inputs = [...(defaults ? [defaults] : []), old[index]!, cluster]
    const pairs = replacements.get(inputs, () => replacementsOf(old[index]!, cluster, defaults))
    if (!pairs || !hasSameOutlierDetection(proxyConfig, old[index]!, cluster)) return undefined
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

/** Whether the inputs of outlier detection are unchanged, memoized by the old and the new version of a cluster. */
const sameOutlierInputs = new ObjectIdentityMemo<boolean>()

/**
 * Whether an endpoint change leaves outlier detection unchanged. That setting is part of the CDS resource, but depends
 * on how many endpoints are healthy.
 */
function hasSameOutlierDetection(proxyConfig: SidecarConfig, old: ResolvedCluster, now: ResolvedCluster): boolean {
  if (
    sameOutlierInputs.get([old, now], () => isDeepStrictEqual(outlierDetectionInputs(old), outlierDetectionInputs(now)))
  )
    return true
  const upstream = upstreamOfCluster(allUpstreams(proxyConfig), now.Name)
  const outliers = (cluster: ResolvedCluster) =>
    upstream && targetOutlierDetection(proxyConfig.Datacenter, cluster, upstream)
  return isDeepStrictEqual(outliers(old), outliers(now))
}

type Replacements = readonly (readonly [from: LoadAssignment, to: LoadAssignment])[]

/** The EDS resources to replace, memoized by the old and the new version of a cluster, which many proxies share. */
const replacements = new ObjectIdentityMemo<Replacements | undefined>()

function replacementsOf(old: ResolvedCluster, now: ResolvedCluster, defaults?: Defaults): Replacements | undefined {
  const withoutEndpoints = ({ Targets, ...cluster }: ResolvedCluster) => [
    cluster,
    Targets.map(({ Endpoints, Tiers: _, Remote, ...target }) => [
      target,
      // CDS contains a remote target's gateways, but not its instances.
      Remote && [Endpoints, { ...Remote, Instances: undefined }],
    ]),
  ]
  const [from, to] = [clusterEndpoints(old, defaults), clusterEndpoints(now, defaults)]
  // The fast path requires EDS for every target. Endpoints that Envoy resolves by DNS are inlined in the cluster
  // instead.
  const usesEds = [from, to].every((all) =>
    old.Targets.every(({ Name }) => all.some((each) => each.cluster_name === Name)),
  )
  if (!usesEds || !isDeepStrictEqual(withoutEndpoints(old), withoutEndpoints(now))) return undefined
  return from.map((each, index) => [each, to[index]!] as const)
}
