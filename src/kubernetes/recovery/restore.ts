/**
 * Implements `hanse k8s restore`: rebuilds a datacenter in an empty cluster from one backup.
 *
 * The Secrets and the servers' volumes come first, and the chart is then installed as usual, by this command or by any
 * other tool. The controller therefore finds nothing to generate or bootstrap. An interrupted run can be repeated.
 */
import { hash } from 'node:crypto'
import { errorMessageOf } from '#base'
import type { KubeObject } from '../api/kube-api.ts'
import { configureClusterDns } from '../commands/cluster-dns.ts'
import type { ClusterTools } from '../commands/cluster-tools.ts'
import { type InstallDependencies, install, makeNamespace, waitFor } from '../commands/install.ts'
import { renderChart } from '../commands/preflight.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import type { ReleaseBackup } from './release-backup.ts'
import { createObjects, finishRestoreHint, planObjects } from './restore-objects.ts'
import { planVolumes, type ServerSet, writeVolumes } from './server-volumes.ts'

/** A decrypted backup, and how to install it. */
export interface RestoreOptions {
  readonly archive: Uint8Array
  readonly saved: ReleaseBackup
  /** For the namespace of `saved`. */
  readonly tools: ClusterTools
  readonly chart: string
  /** These override the backup's values. */
  readonly valuesFiles: readonly string[]
  readonly set: readonly string[]
  /** Whether to leave the installation of the chart to another tool. */
  readonly preparesOnly: boolean
  readonly configuresDns: boolean
}

const unfit = (problem: string) => kubernetesError('CLUSTERS_UNFIT', { problems: [problem] })
const isServerSet = (object: KubeObject): object is ServerSet => object.kind === 'StatefulSet'

/** Rebuilds the datacenter. @throws CLUSTERS_UNFIT, RESTORE_BLOCKED, STEP_TIMEOUT, TOOL_FAILED, TOOL_MISSING */
export async function restoreCluster(options: RestoreOptions, dependencies: InstallDependencies): Promise<void> {
  const { saved, tools, chart } = options
  const { release, datacenter } = saved
  const { print } = dependencies
  const { settings, servers } = await render(options)
  print(`Restoring "${datacenter}" in ${tools.name}, as release "${release}" in namespace "${tools.namespace}"`)
  await prepare(options, settings, servers, dependencies)
  if (options.preparesOnly) {
    print(`Prepared "${datacenter}". Install the chart, ${finishRestoreHint(settings, tools)}`)
    return
  }
  print('3. Installing the chart')
  // A repeated run must not undo a later upgrade.
  const isDeployed = (await tools.helm(['list', '--deployed', '--short'])).split('\n').includes(release)
  if (isDeployed) print('   The release is already installed. To change its values, use helm upgrade')
  else await install(options, { release, chart }, saved.values ?? {}, dependencies)
  print('4. Waiting for the servers, the controller and the gateways')
  const status = ['rollout', 'status', 'statefulsets,deployments', '--selector', `app=consul,release=${release}`]
  await waitFor('the pods', () => tools.kubectl([...status, '--timeout=60s']), dependencies)
  if (options.configuresDns && settings.injection.enabled) {
    print('5. Configuring cluster DNS to resolve mesh names')
    const { notes } = await configureClusterDns(release, tools).catch((error) => ({ notes: [errorMessageOf(error)] }))
    for (const note of notes) print(`   ${note}`)
  }
  print(`Restored "${datacenter}". Check it with "hanse k8s status", ${finishRestoreHint(settings, tools)}`)
}

async function render({ saved, tools, chart, valuesFiles, set }: RestoreOptions) {
  const { release, values, datacenter } = saved
  if (values === undefined && valuesFiles.length === 0)
    throw unfit('the backup has no Helm values, because another tool installed the chart: pass them with -values')
  // On OpenShift, the servers run as another user.
  const apiVersions = (await tools.kubectl(['api-versions'])).split('\n').filter(Boolean)
  const rendered = await renderChart({ release, chart, values, valuesFiles, set }, tools, apiVersions)
  if ('level' in rendered) throw unfit(rendered.text)
  const { settings, objects } = rendered
  const servers = objects.find(isServerSet)
  if (servers === undefined) throw kubernetesError('CHART_UNKNOWN', { release, chart })
  if (settings.datacenter !== datacenter || settings.name !== saved.name)
    throw unfit(`the backup needs global.datacenter "${datacenter}" and global.name "${saved.name}"`)
  return { settings, servers }
}

async function prepare(
  { archive, saved, tools }: RestoreOptions,
  settings: ControllerSettings,
  servers: ServerSet,
  dependencies: InstallDependencies,
): Promise<void> {
  const { print } = dependencies
  const checksum = hash('sha256', archive)
  const volumes = await planVolumes(servers, checksum, tools)
  if (await tools.get(['statefulset', servers.metadata.name])) {
    if (volumes.unwritten.length === 0) return print('   An earlier run has restored the Secrets and the volumes')
    const problem = `release "${saved.release}" is already installed. To resume a restore, name the backup that it printed`
    throw kubernetesError('RESTORE_BLOCKED', { problems: [problem] })
  }
  const objects = await planObjects(saved, settings, tools)
  const problems = [...volumes.problems, ...objects.problems]
  if (problems.length > 0) throw kubernetesError('RESTORE_BLOCKED', { problems })
  print('1. Creating the Secrets')
  for (const note of objects.notes) print(`   ${note}`)
  await makeNamespace(tools)
  await createObjects(objects.missing, settings, tools)
  print("2. Writing the backup to the servers' volumes")
  await waitFor('the default ServiceAccount', () => tools.kubectl(['get', 'serviceaccount', 'default']), dependencies)
  await writeVolumes(servers, volumes, { archive, checksum }, tools)
}
