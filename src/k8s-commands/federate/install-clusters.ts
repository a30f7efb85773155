/**
 * Implements `hanse k8s install`: chooses what a new release starts with, and runs the steps of `hanse k8s federate`.
 */
import { DEFAULTS_GENERATIONS, HANSE_VERSION, NEWEST_DEFAULTS, resolveDefaults } from '#base'
import { type HelmValues, kubernetesError } from '#kubernetes'
import { readHelmValues } from '../cluster/releases.ts'
import { install } from '../helm/install.ts'
import { readUserValues } from '../helm/user-values.ts'
import { setImageOfThisVersion } from '../upgrade/upgrade.ts'
import { configureDnsOrExplain, federatePairs, routeThroughGateways, waitForPods } from './federate.ts'
import { type ClusterPlan, type FederateOptions, withInitialValues } from './federate-options.ts'
import { assertOwnServers, findGeneration } from './federate-plan.ts'
import { preflightCluster } from './federate-preflight.ts'
import { warnOfRejectedPodsDuring } from './federate-rejections.ts'
import { type VerifyingDependencies, verifyInstallation } from './federate-verify.ts'
import {
  at,
  generationIn,
  hasConsulNamespacesEnabled,
  isFederated,
  isMember,
  merged,
  standaloneHelmValues,
  withGeneration,
  withValue,
} from './federation-values.ts'
import { type ClusterToInstall, identifyClusters, type NamedCluster } from './install-identities.ts'

/** The values that let a running application join with its manifests unchanged. */
const ADOPTION_VALUES = [
  ['connectInject.allowAuditMode', 'audit mode'],
  ['connectInject.allowPortExceptions', 'port exceptions'],
] as const

/** The values without which a cluster may be unable to pull the images. */
const IMAGE_VALUES = [
  'global.image',
  'global.imageEnvoy',
  'global.imagePullPolicy',
  'global.imagePullSecrets',
  'connectInject.imagePullSecrets',
] as const

/** The options that apply to all clusters. `defaults` applies only to a new primary. */
export type InstallOptions = Omit<FederateOptions, 'primary' | 'secondary' | 'enableNamespaces' | 'protectsMembers'>

/**
 * Installs the first cluster, and federates the others with it.
 * @throws like federateClusters()
 */
export async function installClusters(
  clusters: readonly [ClusterToInstall, ...ClusterToInstall[]],
  { defaults: pinned, ...options }: InstallOptions,
  dependencies: VerifyingDependencies,
): Promise<void> {
  const { print, warn } = dependencies
  if (pinned !== undefined) resolveDefaults(pinned)
  const [head, ...tail] = await identifyClusters(clusters, options.release)
  const upgraded = (cluster: NamedCluster) => withImageOfThisVersion(cluster, options)
  const [first, ...further] = await Promise.all([upgraded(head), ...tail.map(upgraded)])
  const newest = withValue({}, 'global.defaults', pinned ?? NEWEST_DEFAULTS)
  const generation = (await findGeneration({ ...first, initialValues: newest }, undefined, first.present)) ?? ''
  const given = await readUserValues(first.valuesFiles, first.set)
  const ofPrimary = merged(first.present ?? adoptionValuesFor(generation, given), given)
  const followed = ADOPTION_VALUES.filter(([path]) => String(at(ofPrimary, path)) === 'true')
  const adoption = merged(...followed.map(([path]) => withValue({}, path, true)))
  // A new primary's values are either for all clusters, or meant for it alone.
  const inherited = IMAGE_VALUES.filter((path) => at(first.present, path) && String(at(ofPrimary, path) ?? '') !== '')
  const images = merged(...inherited.map((path) => withValue({}, path, at(ofPrimary, path))))
  for (const cluster of [first, ...further]) {
    const own = await readUserValues(cluster.valuesFiles, cluster.set)
    const used = generationIn(own) ?? (cluster.present ? (generationIn(cluster.present) ?? '') : generation)
    print(describeStart(cluster, used, merged(adoption, own)))
    const taken = cluster.present ? [] : inherited.filter((path) => at(own, path) === undefined)
    if (taken.length > 0) print(describeInheritance(cluster, taken))
    if (pinned !== undefined && pinned !== (used || DEFAULTS_GENERATIONS[0]))
      warn(
        `Warning: -defaults ${pinned} does not apply to ${cluster.tools.name}, because it only selects the generation of a new installation. See docs/upgrading/raise-the-generation.md`,
      )
  }
  const primary = { ...first, initialValues: merged(newest, adoption) }
  const [pair, ...pairs] = further.map((each) => ({
    ...options,
    protectsMembers: true,
    primary,
    secondary: { ...each, initialValues: merged(adoption, images) },
  }))
  if (pair) return federatePairs([pair, ...pairs], dependencies)
  await installAlone(
    { ...options, cluster: primary, role: 'primary', generation, present: first.present },
    dependencies,
  )
}

/** A release of an earlier version gets this version's chart, which its pinned image may not be able to run. */
async function withImageOfThisVersion(
  cluster: NamedCluster,
  { release, chart }: InstallOptions,
): Promise<NamedCluster> {
  const { tools, valuesFiles, set, present: values, listed } = cluster
  if (values === undefined || listed?.app_version === HANSE_VERSION) return cluster
  const image = await setImageOfThisVersion({ release, chart, valuesFiles, set, values }, tools)
  return { ...cluster, set: [...set, ...image] }
}

/** The values with which a single new cluster is installed, without those for its platform. @throws DEFAULTS_UNKNOWN */
export const newInstallationValues = (datacenter: string, generation: string): HelmValues =>
  merged(withGeneration(standaloneHelmValues(datacenter), generation, undefined), adoptionValuesFor(generation, {}))

/** The chart rejects these values unless pods have a fixed identity. */
function adoptionValuesFor(generation: string, given: HelmValues): HelmValues {
  const hasFixedIdentity =
    resolveDefaults(generation).qualifiedNames &&
    hasConsulNamespacesEnabled(withValue(given, 'global.defaults', generation)) &&
    !at(given, 'connectInject.consulNamespaces.migration')
  return hasFixedIdentity ? merged(...ADOPTION_VALUES.map(([path]) => withValue({}, path, true))) : {}
}

function describeStart(
  { tools, datacenter, present, listed }: NamedCluster,
  generation: string,
  values: HelmValues,
): string {
  const defaults = generation === '' ? 'the oldest defaults' : `defaults ${generation}`
  const version = listed?.app_version
  const upgrade = version === HANSE_VERSION ? '' : `, and is upgraded from Hanse ${version} to ${HANSE_VERSION}`
  if (present !== undefined)
    return `${tools.name}: the datacenter "${datacenter}" keeps its values, with ${defaults}${upgrade}`
  const allowed = ADOPTION_VALUES.filter(([path]) => String(at(values, path)) === 'true')
  const allows = allowed.map(([path, feature]) => `${feature} (${path})`).join(' and ')
  return `${tools.name}: the new datacenter "${datacenter}" gets ${defaults}${allows && `, and allows ${allows}`}`
}

function describeInheritance({ tools }: NamedCluster, paths: readonly string[]): string {
  const needsSecrets = paths.some((path) => path.endsWith('Secrets'))
  return `${tools.name}: it takes ${paths.join(', ')} from the primary${needsSecrets ? '. Create the pull secrets in this cluster too' : ''}`
}

/** Installs a cluster without mesh gateways, or upgrades a release without changing its role. */
async function installAlone(plan: ClusterPlan, dependencies: VerifyingDependencies): Promise<void> {
  const { cluster, release, generation } = plan
  const { tools, datacenter } = cluster
  const { print, clock } = dependencies
  const valuesFor = (present: HelmValues | undefined) =>
    present ??
    withInitialValues(withGeneration(standaloneHelmValues(datacenter), generation, undefined), cluster, undefined)
  await assertOwnServers(cluster, plan.present, 'install')
  print('Running preflight checks')
  const { problems, platformValues } = await preflightCluster(plan, valuesFor(plan.present), print, clock)
  if (problems.length > 0) throw kubernetesError('CLUSTERS_UNFIT', { problems })
  print(`1. Installing "${datacenter}" in ${tools.name}`)
  const values = merged(valuesFor(await readHelmValues(release, tools)), platformValues)
  const settings = await install(cluster, plan, values, dependencies)
  const start = async () => {
    print('2. Waiting for the servers and the controller')
    await waitForPods('the servers', `statefulset/${settings.name}-server`, tools, dependencies)
    await waitForPods('the controller', `deployment/${settings.name}-controller`, tools, dependencies)
    // Set now, so that a later federation need not change it. A federation has already chosen its mode.
    if (settings.customResources && !isFederated(values) && !isMember(values))
      await routeThroughGateways(cluster, dependencies)
  }
  await warnOfRejectedPodsDuring(start(), release, [tools], dependencies)
  print('4. Configuring DNS to resolve mesh names such as api.virtual.consul')
  await configureDnsOrExplain(release, tools, print)
  await verifyInstallation(plan, [{ tools, settings }], 5, dependencies)
  print(`Installed: ${datacenter}`)
}
