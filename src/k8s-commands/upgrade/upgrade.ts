/**
 * Implements `hanse k8s upgrade`. Helm records the values before it changes anything, so an interrupted run can be repeated.
 */
import { parseAllDocuments } from 'yaml'
import { HANSE_VERSION } from '#base'
import { type HelmValues, type KubeObject, kubernetesError } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { findRelease, readHelmValues } from '../cluster/releases.ts'
import { type InstallDependencies, install, waitFor } from '../helm/install.ts'
import { shorthandAssignment } from '../helm/switches.ts'
import { findUnrepeatableValues, readUserValues } from '../helm/user-values.ts'
import { at, merged } from '../helm/values.ts'
import { API_GATEWAY_STOPS } from '../preflight/gateway-effects.ts'
import { type PreflightOptions, renderChart, renderUpgrade, runClusterPreflightChecks } from '../preflight/preflight.ts'
import { describeDrainingGateways } from './draining-gateways.ts'
import { findUpgradeObstacle } from './installed-chart.ts'
import type { UpgradeCheck } from './installed-version.ts'
import { imageForVersion, versionOfImage } from './pinned-image.ts'

/** The release to upgrade, and the changes to its values. */
export interface UpgradeOptions {
  readonly tools: ClusterTools
  readonly release: string
  /** Path of this version's chart. */
  readonly chart: string
  readonly valuesFiles: readonly string[]
  /** Individual values in Helm's --set syntax. */
  readonly set: readonly string[]
  /** Merged into the release's values, before the files. */
  readonly values?: HelmValues
  /** The shorthand `global.defaults`. Without it, the release keeps its own. */
  readonly defaults?: string | undefined
  readonly upgradeCheck?: UpgradeCheck | undefined
  readonly isDryRun: boolean
  /** How long to wait for the pods; 0 does not wait. */
  readonly timeoutMs: number
}

const IMAGE = 'global.image'
/** Below the timeout of one kubectl command. */
const ROLLOUT_POLL_SECONDS = 20

const refused = (reason: string, advice: string) => kubernetesError('UPGRADE_REFUSED', { reason, advice })

/**
 * Checks the upgrade, applies the chart on top of the release's values, and waits for the pods.
 * @throws UPGRADE_REFUSED, DEFAULTS_UNKNOWN, STEP_TIMEOUT, TOOL_FAILED, TOOL_MISSING
 */
export async function upgradeRelease(
  options: UpgradeOptions,
  dependencies: InstallDependencies & { readonly report: (findings: readonly Finding[]) => void },
): Promise<void> {
  const { tools, release, chart, valuesFiles, defaults, upgradeCheck, timeoutMs } = options
  const { print, report, clock } = dependencies
  const set = [...options.set, ...shorthandAssignment(defaults)]
  const unrepeatable = await findUnrepeatableValues(valuesFiles)
  if (unrepeatable) throw kubernetesError('UPGRADE_REFUSED', unrepeatable)

  const installed = await readInstalled(release, tools)
  const versions = installed.version === HANSE_VERSION ? HANSE_VERSION : `${installed.version} to ${HANSE_VERSION}`
  print(`1. Checking the upgrade of release "${release}" in ${tools.name} (Hanse ${versions})`)
  if (installed.status !== 'deployed')
    print(`   Its last revision has the status "${installed.status}". The upgrade keeps that revision's values`)
  const values = options.values ? merged(installed.values, options.values) : installed.values
  const checked = { release, chart, valuesFiles, set, values, upgradeCheck }
  if (installed.version !== HANSE_VERSION) set.push(...(await setImageOfThisVersion(checked, tools)))
  const rendered = await renderUpgrade(checked, tools)
  const findings = 'level' in rendered ? [rendered] : await runClusterPreflightChecks(checked, rendered, tools, clock)
  report(findings)
  if ('level' in rendered || findings.some(({ level }) => level === 'problem'))
    throw refused('the preflight checks found a problem', 'correct it, and run the command again')
  const { image } = rendered.settings.injection
  print(`   The image is ${image}`)
  if ((versionOfImage(image) ?? HANSE_VERSION) !== HANSE_VERSION)
    print(`   Warning: ${IMAGE} names another version than the chart's, which is ${HANSE_VERSION}`)
  if (options.isDryRun) return print('Nothing was changed, because of -dry-run')

  print('2. Applying the chart')
  await install({ tools, valuesFiles, set }, options, values, dependencies)
  if (timeoutMs > 0) {
    print("3. Waiting for the chart's pods")
    await waitForRollouts(options, dependencies)
  }
  if (findings.some(({ code }) => code === API_GATEWAY_STOPS))
    print('   The controller changes the API gateways, and this command does not wait for that')
  for (const line of await describeDrainingGateways(release, tools)) print(`   ${line}`)
  if (timeoutMs === 0) return print(`Applied release "${release}", without waiting for its pods`)
  print(`Upgraded release "${release}" in ${tools.name}`)
}

/** Reads the release's last revision from Helm, because an upgrade also restores deleted objects. */
async function readInstalled(release: string, tools: ClusterTools) {
  const what = `release "${release}" in namespace "${tools.namespace}" of ${tools.name}`
  const [values, listed] = [await readHelmValues(release, tools), await findRelease(release, tools)]
  if (values === undefined || listed === undefined || listed.status.startsWith('uninstall'))
    throw refused(`there is no ${what}`, 'select it with -context, -namespace and -release, or run "hanse k8s install"')
  const obstacle = findUpgradeObstacle(listed)
  if (obstacle) throw refused(`${what} ${obstacle.reason}`, obstacle.advice)
  return { values, version: listed.app_version, status: listed.status }
}

/**
 * Returns the `-set` values that move the `global.image` of a release's values to this version. Without that value, the
 * chart chooses the image.
 * @throws UPGRADE_REFUSED
 */
export async function setImageOfThisVersion(
  options: PreflightOptions,
  tools: ClusterTools,
): Promise<readonly string[]> {
  const pinned = at(options.values, IMAGE)
  if (!pinned || at(await readUserValues(options.valuesFiles, options.set), IMAGE) !== undefined) return []
  // The chart ignores some images, such as Consul's.
  const rendered = await renderChart({ ...options, isUpgrade: true }, tools)
  if (!('level' in rendered) && rendered.settings.injection.image !== pinned) return []
  return [`${IMAGE}=${imageForVersion(String(pinned), HANSE_VERSION)}`]
}

interface Workload extends KubeObject {
  readonly spec: { readonly updateStrategy?: { readonly type?: string } }
}

async function waitForRollouts(
  { tools, release, timeoutMs }: UpgradeOptions,
  dependencies: InstallDependencies,
): Promise<void> {
  const { clock, print } = dependencies
  const deadlineMs = clock.nowMs() + timeoutMs
  const manifest = await tools.helm(['get', 'manifest', release])
  const objects: readonly Workload[] = parseAllDocuments(manifest).flatMap((each) => each.toJS() ?? [])
  for (const { kind = '', metadata, spec } of objects) {
    if (!['StatefulSet', 'Deployment', 'DaemonSet'].includes(kind)) continue
    const what = `${kind} "${metadata.name}"`
    if (spec.updateStrategy?.type === 'OnDelete') {
      print(`   ${what} has the strategy OnDelete, so its pods change only when you delete them`)
      continue
    }
    const seconds = Math.max(1, Math.ceil((deadlineMs - clock.nowMs()) / 1_000))
    const status = [
      'rollout',
      'status',
      `${kind}/${metadata.name}`,
      '--namespace',
      metadata.namespace || tools.namespace,
    ]
    const poll = () => tools.kubectl([...status, `--timeout=${Math.min(seconds, ROLLOUT_POLL_SECONDS)}s`])
    await waitFor(`the rollout of ${what}`, poll, dependencies, seconds)
    print(`   ${what} is rolled out`)
  }
}
