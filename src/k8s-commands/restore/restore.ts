/**
 * Implements `hanse k8s restore`: installs a datacenter with the data of a backup, or of a snapshot of Consul.
 *
 * The Secrets and the servers' volumes come first, and the chart is then installed as usual, by this command or by any
 * other tool. The controller therefore finds nothing to generate or bootstrap. An interrupted run can be repeated.
 */

import { hash } from 'node:crypto'
import { errorMessageOf, HANSE_VERSION } from '#base'
import { compareVersions } from '#codec'
import {
  type ControllerSettings,
  type HelmValues,
  hasExternalServers,
  type KubeObject,
  kubernetesError,
} from '#kubernetes'
import { LATER_BLOCKS_WARNING } from '#snapshot'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listReleaseSettings } from '../cluster/releases.ts'
import { configureClusterDns } from '../dns/cluster-dns.ts'
import { type InstallDependencies, install, makeNamespace, waitFor } from '../helm/install.ts'
import { hasShorthand, isOmitted, TLS } from '../helm/switches.ts'
import { readUserValues } from '../helm/user-values.ts'
import { at, withValue } from '../helm/values.ts'
import { type RenderedChart, renderChart } from '../preflight/preflight.ts'
import { imageForVersion, versionOfImage } from '../upgrade/pinned-image.ts'
import type { RestoreSource, SourcePlan } from './restore-source.ts'
import { planVolumes, type ServerSet, type VolumePlan, writeVolumes } from './server-volumes.ts'

/** A decrypted backup or a snapshot, and how to install it. */
export interface RestoreOptions {
  readonly archive: Uint8Array
  readonly source: RestoreSource
  /** For the release's namespace. */
  readonly tools: ClusterTools
  readonly chart: string
  /** These override the source's values. */
  readonly valuesFiles: readonly string[]
  readonly set: readonly string[]
  /** Whether to leave the installation of the chart to another tool. */
  readonly preparesOnly: boolean
  readonly isDryRun: boolean
  readonly configuresDns: boolean
}

const IMAGE = 'global.image'

const unfit = (problem: string) => kubernetesError('CLUSTERS_UNFIT', { problems: [problem] })
const isServerSet = (object: KubeObject): object is ServerSet => object.kind === 'StatefulSet'

/** Rebuilds the datacenter. @throws CLUSTERS_UNFIT, RESTORE_BLOCKED, SERVERS_EXTERNAL, STEP_TIMEOUT, TOOL_FAILED, TOOL_MISSING */
export async function restoreCluster(options: RestoreOptions, dependencies: InstallDependencies): Promise<void> {
  const { archive, source, tools, chart } = options
  const { release, datacenter } = source
  const { print } = dependencies
  assertOwnServers(
    (await listReleaseSettings(tools, 'here')).find((each) => each.release === release),
    tools,
  )
  const { rendered, servers, values, notes } = await render(options)
  const { settings } = rendered
  print(`Restoring "${datacenter}" in ${tools.name}, as release "${release}" in namespace "${tools.namespace}"`)
  for (const note of notes) print(`   ${note}`)
  const checksum = hash('sha256', archive)
  const volumes = await planVolumes(servers, checksum, tools)
  const plan = await check(options, rendered, servers, volumes)
  if (options.isDryRun) {
    for (const note of plan?.notes ?? []) print(`   ${note}`)
    if (plan?.runningServers.length) print(`   Before the restore, delete ${plan.runningServers.join(', ')}`)
    return print('All checks have passed. Nothing was changed')
  }
  if (plan === undefined) print('   An earlier run has restored the Secrets and the volumes')
  else {
    print('1. Preparing the Secrets')
    for (const note of plan.notes) print(`   ${note}`)
    await makeNamespace(tools)
    await plan.createObjects()
    print("2. Writing the data to the servers' volumes")
    await waitFor('the default ServiceAccount', () => tools.kubectl(['get', 'serviceaccount', 'default']), dependencies)
    await writeVolumes(servers, volumes, { archive, checksum }, tools)
  }
  const nextSteps = source.nextSteps(settings, tools)
  print(`   Warning: ${LATER_BLOCKS_WARNING}`)
  if (options.preparesOnly) return print(`Prepared "${datacenter}". Install the chart, ${nextSteps}`)
  print('3. Installing the chart')
  // A repeated run must not undo a later upgrade.
  if (await isDeployed(source, tools))
    print('   The release is already installed. To change its values, use "hanse k8s upgrade"')
  else {
    await plan?.beforeInstall()
    await install(options, { release, chart }, values, dependencies)
  }
  print('4. Waiting for the servers, the controller and the gateways')
  const status = ['rollout', 'status', 'statefulsets,deployments', '--selector', `app=consul,release=${release}`]
  await waitFor('the pods', () => tools.kubectl([...status, '--timeout=60s']), dependencies)
  if (options.configuresDns && settings.injection.enabled) {
    print('5. Configuring cluster DNS to resolve mesh names')
    const dns = await configureClusterDns(release, tools).catch((error) => ({ notes: [errorMessageOf(error)] }))
    for (const note of dns.notes) print(`   ${note}`)
  }
  print(`Restored "${datacenter}". Check it with "hanse k8s status", ${nextSteps}`)
}

function assertOwnServers(settings: ControllerSettings | undefined, tools: ClusterTools): void {
  if (settings === undefined || !hasExternalServers(settings)) return
  const instead = 'run "hanse snapshot restore FILE" on a server. This cluster needs only the chart and its Secrets'
  throw kubernetesError('SERVERS_EXTERNAL', { action: 'restore', cluster: tools.name, instead })
}

/** False for a release of Consul's chart that the source replaces. */
async function isDeployed({ release, replacesRelease }: RestoreSource, tools: ClusterTools): Promise<boolean> {
  const names = (await tools.helm(['list', '--deployed', '--short'])).split('\n')
  if (!names.includes(release)) return false
  return !replacesRelease || (await listReleaseSettings(tools, 'here')).some((each) => each.release === release)
}

/** This version's chart cannot run the image of an earlier version, which a backup's values may have pinned. */
async function imageOfThisVersion({ source, valuesFiles, set }: RestoreOptions): Promise<string | undefined> {
  const pinned = String(at(source.values, IMAGE) ?? '')
  const isEarlier = compareVersions(versionOfImage(pinned) ?? HANSE_VERSION, HANSE_VERSION) < 0
  if (!isEarlier || at(await readUserValues(valuesFiles, set), IMAGE) !== undefined) return undefined
  return imageForVersion(pinned, HANSE_VERSION)
}

async function render(options: RestoreOptions) {
  const { source, tools, chart, valuesFiles, set } = options
  const { release, datacenter, name } = source
  if (source.values === undefined && valuesFiles.length === 0) throw unfit(source.missingValues)
  let values: HelmValues = source.values ?? {}
  const notes: string[] = []
  const image = await imageOfThisVersion(options)
  if (image !== undefined) {
    values = withValue(values, IMAGE, image)
    notes.push(`The release needs the image of this version: ${IMAGE}=${image}`)
  }
  // On OpenShift, the servers run as another user.
  const apiVersions = (await tools.kubectl(['api-versions'])).split('\n').filter(Boolean)
  const renderValues = () => renderChart({ release, chart, values, valuesFiles, set }, tools, apiVersions)
  let rendered = await renderValues()
  // The chart refuses a new release whose values mention no protection, but the source already ran without any.
  const omitsTls = (each: HelmValues) => isOmitted(each, TLS) && !hasShorthand(each)
  if ('level' in rendered && source.knowsSwitches && [values, await readUserValues(valuesFiles, set)].every(omitsTls)) {
    values = withValue(values, TLS.path, false)
    notes.push(`The values mention none of TLS, ACLs and gossip encryption, so the release needs ${TLS.path}=false`)
    rendered = await renderValues()
  }
  if ('level' in rendered) throw unfit(rendered.text)
  const { settings, objects } = rendered
  assertOwnServers(settings, tools)
  const servers = objects.find(isServerSet)
  if (servers === undefined) throw kubernetesError('CHART_UNKNOWN', { release, chart })
  if (settings.datacenter !== datacenter) throw unfit(`the data needs global.datacenter "${datacenter}"`)
  if (name !== undefined && settings.name !== name) throw unfit(`the backup needs global.name "${name}"`)
  return { rendered, servers, values, notes }
}

/** @returns undefined if an earlier run has got as far as the installation */
async function check(
  { source, tools, preparesOnly, isDryRun }: RestoreOptions,
  rendered: RenderedChart,
  servers: ServerSet,
  volumes: VolumePlan,
): Promise<SourcePlan | undefined> {
  const plan = await source.plan(rendered, tools, !preparesOnly)
  const { runningServers } = plan
  if (runningServers.length === 0 && (await tools.get(['statefulset', servers.metadata.name]))) {
    if (volumes.unwritten.length === 0) return undefined
    const problem = `release "${source.release}" is already installed. To resume a restore, name the backup that it printed`
    throw kubernetesError('RESTORE_BLOCKED', { problems: [problem], isOccupied: true })
  }
  const problems = [...volumes.problems, ...plan.problems]
  if (runningServers.length > 0 && !isDryRun)
    problems.push(
      `Consul's servers still exist: save the snapshot, freeze them with SIGSTOP so that they end with SIGKILL, and then delete ${runningServers.join(', ')}`,
    )
  if (problems.length > 0) throw kubernetesError('RESTORE_BLOCKED', { problems, isOccupied: source.name !== undefined })
  return plan
}
