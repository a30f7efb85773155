/**
 * Names the datacenters of `hanse k8s install`, and rejects a list of contexts that would damage a release or a federation.
 */
import { errorMessageOf } from '#base'
import { AGENT_SELF_RESOURCE } from '#client'
import { type HelmValues, type KubeObject, kubernetesError } from '#kubernetes'
import { withClusterConnection } from '../cluster/cluster-connection.ts'
import { findRelease } from '../cluster/releases.ts'
import { readUserValues } from '../helm/user-values.ts'
import { at } from '../helm/values.ts'
import { findUpgradeObstacle } from '../upgrade/installed-chart.ts'
import type { ClusterToFederate } from './federate-options.ts'
import { assertRepeatableValues, readReleases } from './federate-plan.ts'
import { isFederated, isMember } from './federation-values.ts'

/** As many as one run of `hanse k8s verify` takes. */
const MAX_CLUSTERS = 8
/** A datacenter's name is a label in DNS names and certificates. */
const DNS_LABEL = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/
const CHART_DATACENTER = 'dc1'
const PRIMARY_FIRST = "pass the primary's context first"

/** A cluster as the flags describe it. */
export interface ClusterToInstall extends Pick<ClusterToFederate, 'tools' | 'valuesFiles' | 'set'> {
  readonly datacenter?: string | undefined
}

/** A cluster with its datacenter's name. */
export interface NamedCluster extends ClusterToFederate {
  /** The release's values; undefined if it is not installed. */
  readonly present: HelmValues | undefined
}

const problemOf = ({ tools }: ClusterToInstall, text: string, hint: string) => `${tools.name}: ${text}\n  hint: ${hint}`

/** Changes nothing. @throws CLUSTERS_UNFIT */
export async function identifyClusters(
  clusters: readonly [ClusterToInstall, ...ClusterToInstall[]],
  release: string,
): Promise<readonly [NamedCluster, ...NamedCluster[]]> {
  const problems: string[] = []
  const stopAtProblems = () => {
    if (problems.length > 0) throw kubernetesError('CLUSTERS_UNFIT', { problems })
  }
  if (clusters.length > MAX_CLUSTERS)
    problems.push(
      `one run takes at most ${MAX_CLUSTERS} clusters\n  hint: add the others in another run, and ${PRIMARY_FIRST}`,
    )
  stopAtProblems()
  await assertRepeatableValues(clusters)
  const [inFirst, ...inFurther] = await readReleases(release, clusters)
  const [head, ...tail] = clusters
  const first = await nameCluster(head, release, inFirst, problems)
  const further: NamedCluster[] = []
  for (const [index, each] of tail.entries()) further.push(await nameCluster(each, release, inFurther[index], problems))
  if (further.length > 0) problems.push(...(await findDuplicates([first, ...further])))
  stopAtProblems()
  if (further.length > 0) problems.push(...(await findWrongRoles(first, further, release)))
  stopAtProblems()
  return [first, ...further]
}

/** A name cannot change later, so the command invents none: a number could also be that of a member that is not listed. */
async function nameCluster(
  cluster: ClusterToInstall,
  release: string,
  present: HelmValues | undefined,
  problems: string[],
): Promise<NamedCluster> {
  const listed = present && (await findRelease(release, cluster.tools))
  const obstacle = listed && findUpgradeObstacle(listed)
  if (obstacle) problems.push(problemOf(cluster, `release "${release}" ${obstacle.reason}`, obstacle.advice))
  const nameIn = (values: unknown) => String(at(values, 'global.datacenter') || '').toLowerCase() || undefined
  const wanted = [
    cluster.datacenter?.toLowerCase(),
    nameIn(await readUserValues(cluster.valuesFiles, cluster.set)),
  ].filter((name) => name !== undefined)
  const installed = present && (nameIn(present) ?? CHART_DATACENTER)
  const datacenter = installed ?? wanted[0] ?? cluster.tools.name.toLowerCase()
  const other = wanted.find((name) => name !== datacenter)
  if (other !== undefined) {
    const text = installed
      ? `the datacenter is named "${datacenter}", and cannot be renamed to "${other}"`
      : `-datacenter is "${datacenter}", but global.datacenter is "${other}"`
    problems.push(problemOf(cluster, text, `use "${datacenter}" in -datacenter and global.datacenter, or omit them`))
  } else if (!installed && !DNS_LABEL.test(datacenter)) {
    const text = `"${datacenter}" cannot name a datacenter, which takes up to 63 letters, digits and hyphens`
    problems.push(problemOf(cluster, text, 'pass -datacenter NAME once for each -context, in the same order'))
  }
  return { ...cluster, datacenter, present, listed }
}

async function findDuplicates(clusters: readonly NamedCluster[]): Promise<readonly string[]> {
  // Two contexts can differ only in their user. Without the right to read this, the contexts' names must do.
  const ids = await Promise.all(
    clusters.map(async ({ tools }) => {
      const system = await tools.get<KubeObject>(['namespace', 'kube-system']).catch(() => undefined)
      return system?.metadata.uid ?? tools.name
    }),
  )
  return clusters.flatMap((cluster, index) => {
    const earlier = clusters.slice(0, index)
    const same = earlier.find((_, other) => ids[other] === ids[index])
    if (same) return [problemOf(cluster, `this is the same cluster as ${same.tools.name}`, 'pass each cluster once')]
    const namesake = earlier.find(({ datacenter }) => datacenter === cluster.datacenter)
    const text = `the datacenter in ${namesake?.tools.name} is also named "${cluster.datacenter}"`
    return namesake ? [problemOf(cluster, text, 'give each new datacenter a unique name with -datacenter')] : []
  })
}

/** The order of the flags decides the roles, so a wrong order must not move a cluster out of its federation. */
async function findWrongRoles(
  first: NamedCluster,
  further: readonly NamedCluster[],
  release: string,
): Promise<readonly string[]> {
  const hasFederation = isFederated(first.present) || isMember(first.present)
  const problems = further.flatMap((cluster) => {
    if (!hasFederation && isMember(cluster.present))
      return [problemOf(cluster, `it is a secondary, but not of ${first.tools.name}`, PRIMARY_FIRST)]
    if (!isFederated(cluster.present) || isMember(cluster.present)) return []
    const hint = `${PRIMARY_FIRST}. To make a primary a secondary, use "hanse k8s federate"`
    return [problemOf(cluster, 'it was installed as the primary of a federation', hint)]
  })
  if (problems.length > 0 || !isMember(first.present)) return problems
  // A promotion changes the primary, but not the values.
  try {
    const { Config } = await withClusterConnection(first.tools, { release, access: 'management-token' }, ({ client }) =>
      client.get(AGENT_SELF_RESOURCE),
    )
    return Config.PrimaryDatacenter === first.datacenter ? [] : [problemOf(first, 'it is a secondary', PRIMARY_FIRST)]
  } catch (error) {
    first.tools.signal.throwIfAborted()
    const text = `it was installed as a secondary, and whether it has been promoted is unknown: ${errorMessageOf(error)}`
    return [problemOf(first, text, PRIMARY_FIRST)]
  }
}
