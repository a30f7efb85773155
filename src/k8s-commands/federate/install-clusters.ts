/**
 * Implements `hanse k8s install`: chooses what a new release starts with, and runs the steps of `hanse k8s federate`.
 */
import { HANSE_VERSION } from '#base'
import { type HelmValues, kubernetesError } from '#kubernetes'
import { readHelmValues } from '../cluster/releases.ts'
import { install } from '../helm/install.ts'
import { isSwitchedOn, NAMESPACES, newReleaseSwitches, SWITCHES } from '../helm/switches.ts'
import { readUserValues } from '../helm/user-values.ts'
import { at, merged, withValue } from '../helm/values.ts'
import { setImageOfThisVersion } from '../upgrade/upgrade.ts'
import { configureDnsOrExplain, federatePairs, routeThroughGateways, waitForPods } from './federate.ts'
import type { ClusterPlan, FederateOptions } from './federate-options.ts'
import { assertOwnServers } from './federate-plan.ts'
import { preflightCluster } from './federate-preflight.ts'
import { warnOfRejectedPodsDuring } from './federate-rejections.ts'
import { type VerifyingDependencies, verifyInstallation } from './federate-verify.ts'
import { isFederated, isMember } from './federation-values.ts'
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

const LIST = new Intl.ListFormat('en-GB')

/** The options that apply to all clusters. */
export type InstallOptions = Omit<FederateOptions, 'primary' | 'secondary' | 'enableNamespaces' | 'protectsMembers'>

/**
 * Installs the first cluster, and federates the others with it.
 * @throws like federateClusters()
 */
export async function installClusters(
  clusters: readonly [ClusterToInstall, ...ClusterToInstall[]],
  options: InstallOptions,
  dependencies: VerifyingDependencies,
): Promise<void> {
  const { print } = dependencies
  const [head, ...tail] = await identifyClusters(clusters, options.release)
  const upgraded = (cluster: NamedCluster) => withImageOfThisVersion(cluster, options)
  const [first, ...further] = await Promise.all([upgraded(head), ...tail.map(upgraded)])
  const given = await readUserValues(first.valuesFiles, first.set)
  const ofPrimary = merged(first.present ?? newInstallationValues(first.datacenter, given), given)
  const followed = ADOPTION_VALUES.filter(([path]) => String(at(ofPrimary, path)) === 'true')
  const adoption = merged(...followed.map(([path]) => withValue({}, path, true)))
  // A new primary's values are either for all clusters, or meant for it alone.
  const inherited = IMAGE_VALUES.filter((path) => at(first.present, path) && String(at(ofPrimary, path) ?? '') !== '')
  const images = merged(...inherited.map((path) => withValue({}, path, at(ofPrimary, path))))
  for (const cluster of [first, ...further]) {
    const own = await readUserValues(cluster.valuesFiles, cluster.set)
    print(describeStart(cluster, cluster === first ? ofPrimary : merged(adoption, own), cluster === first))
    const taken = cluster.present ? [] : inherited.filter((path) => at(own, path) === undefined)
    if (taken.length > 0) print(describeInheritance(cluster, taken))
  }
  const primary = { ...first, initialValues: adoption }
  const [pair, ...pairs] = further.map((each) => ({
    ...options,
    protectsMembers: true,
    primary,
    secondary: { ...each, initialValues: merged(adoption, images) },
  }))
  if (pair) return federatePairs([pair, ...pairs], dependencies)
  const plan = { ...options, cluster: first, role: 'primary', present: first.present } as const
  await installAlone(plan, newInstallationValues(first.datacenter, given), dependencies)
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

/**
 * The values with which a single new cluster is installed, without those for its platform. They have every setting of
 * a primary that cannot change under running pods, so that it can federate later.
 *
 * @param given - the user's values, which Helm applies on top
 */
export function newInstallationValues(datacenter: string, given: HelmValues = {}): HelmValues {
  const values = merged({ global: { name: 'consul', datacenter } }, newReleaseSwitches(given))
  // The chart rejects the adoption values unless pods have a fixed identity.
  const hasFixedIdentity =
    isSwitchedOn(merged(values, given), NAMESPACES) && !at(given, 'connectInject.consulNamespaces.migration')
  return hasFixedIdentity ? merged(values, ...ADOPTION_VALUES.map(([path]) => withValue({}, path, true))) : values
}

function describeStart(
  { tools, datacenter, present, listed }: NamedCluster,
  values: HelmValues,
  isPrimary: boolean,
): string {
  const version = listed?.app_version
  const upgrade = version === HANSE_VERSION ? '' : `, and is upgraded from Hanse ${version} to ${HANSE_VERSION}`
  if (present !== undefined) return `${tools.name}: the datacenter "${datacenter}" keeps its values${upgrade}`
  const features = SWITCHES.filter((each) => isSwitchedOn(values, each)).map(({ feature }) => feature)
  const switches = isPrimary ? `gets ${LIST.format(features) || 'no protection'}` : 'follows the primary'
  const allowed = ADOPTION_VALUES.filter(([path]) => String(at(values, path)) === 'true')
  const allows = allowed.map(([path, feature]) => `${feature} (${path})`).join(' and ')
  return `${tools.name}: the new datacenter "${datacenter}" ${switches}${allows && `, and allows ${allows}`}`
}

function describeInheritance({ tools }: NamedCluster, paths: readonly string[]): string {
  const needsSecrets = paths.some((path) => path.endsWith('Secrets'))
  return `${tools.name}: it takes ${paths.join(', ')} from the primary${needsSecrets ? '. Create the pull secrets in this cluster too' : ''}`
}

/** Installs a cluster without mesh gateways, or upgrades a release without changing its role. */
async function installAlone(
  plan: ClusterPlan,
  initialValues: HelmValues,
  dependencies: VerifyingDependencies,
): Promise<void> {
  const { cluster, release } = plan
  const { tools, datacenter } = cluster
  const { print, clock } = dependencies
  await assertOwnServers(cluster, plan.present, 'install')
  print('Running preflight checks')
  const { problems, platformValues } = await preflightCluster(plan, plan.present ?? initialValues, print, clock)
  if (problems.length > 0) throw kubernetesError('CLUSTERS_UNFIT', { problems })
  print(`1. Installing "${datacenter}" in ${tools.name}`)
  const values = merged((await readHelmValues(release, tools)) ?? initialValues, platformValues)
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
