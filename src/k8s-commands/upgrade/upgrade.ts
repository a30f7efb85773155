/**
 * Implements `hanse k8s upgrade`. Helm records the values before it changes anything, so an interrupted run can be repeated.
 */
import { stat } from 'node:fs/promises'
import { parseAllDocuments } from 'yaml'
import { HANSE_VERSION, resolveDefaults } from '#base'
import { compareVersions } from '#codec'
import { type HelmValues, type KubeObject, kubernetesError } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { readHelmValues } from '../cluster/releases.ts'
import { at, withValue } from '../federate/federation-values.ts'
import { type InstallDependencies, install, waitFor } from '../helm/install.ts'
import { readUserValues } from '../helm/user-values.ts'
import { type PreflightOptions, renderChart, renderUpgrade, runClusterPreflightChecks } from '../preflight/preflight.ts'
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
  /** The generation of defaults. Without it, the release keeps its own. */
  readonly defaults?: string | undefined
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
  const { tools, release, chart, valuesFiles, defaults, timeoutMs } = options
  const { print, report, clock } = dependencies
  // Validates the text before it becomes part of Helm's --set syntax.
  if (defaults !== undefined) resolveDefaults(defaults)
  const set = [...options.set, ...(defaults === undefined ? [] : [`global.defaults=${defaults}`])]
  for (const file of valuesFiles) await assertRereadable(file)

  const installed = await readInstalled(release, tools)
  const versions = installed.version === HANSE_VERSION ? HANSE_VERSION : `${installed.version} to ${HANSE_VERSION}`
  print(`1. Checking the upgrade of release "${release}" in ${tools.name} (Hanse ${versions})`)
  if (installed.status !== 'deployed')
    print(`   Its last revision has the status "${installed.status}". The upgrade keeps that revision's values`)
  const given = { release, chart, valuesFiles, set, values: installed.values }
  const values = installed.version === HANSE_VERSION ? installed.values : await withImageOfThisVersion(given, tools)
  const checked = { ...given, values }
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
  if (timeoutMs === 0) return print(`Applied release "${release}", without waiting for its pods`)
  print("3. Waiting for the chart's pods")
  await waitForRollouts(options, dependencies)
  print(`Upgraded release "${release}" in ${tools.name}`)
}

/** Helm runs several times, and all but its first run would find a pipe empty. */
async function assertRereadable(file: string): Promise<void> {
  // Helm reports a missing file, and reads URLs.
  const found = await stat(file).catch(() => undefined)
  if (file === '-' || file === '/dev/stdin' || found?.isFile() === false)
    throw refused(`the values in "${file}" are not in a regular file`, 'save them to a file, or use -set')
}

/** Reads the release's last revision from Helm, because an upgrade also restores deleted objects. */
async function readInstalled(release: string, tools: ClusterTools) {
  const what = `release "${release}" in namespace "${tools.namespace}" of ${tools.name}`
  const missing = () =>
    refused(`there is no ${what}`, 'select it with -context, -namespace and -release, or run "hanse k8s install"')
  const values = await readHelmValues(release, tools)
  if (values === undefined) throw missing()
  const { chart, appVersion, status }: Record<'chart' | 'appVersion' | 'status', string> = JSON.parse(
    await tools.helm(['get', 'metadata', release, '--output', 'json']),
  )
  if (status.startsWith('uninstall')) throw missing()
  if (chart !== 'hanse') {
    const advice = "upgrade it with Helm. For Consul's chart, see docs/guides/migrate-from-consul-on-kubernetes.md"
    throw refused(`${what} was installed with the chart "${chart}"`, advice)
  }
  if (compareVersions(appVersion, HANSE_VERSION) > 0) {
    const advice = `install the command of Hanse ${appVersion} or later. To downgrade, see docs/upgrading.md#rollback`
    throw refused(`${what} has Hanse ${appVersion}, and this command would downgrade it to ${HANSE_VERSION}`, advice)
  }
  return { values, version: appVersion, status }
}

/** Moves the `global.image` of the release's values to this version. Without that value, the chart chooses the image. */
async function withImageOfThisVersion(
  options: PreflightOptions & { readonly values: HelmValues },
  tools: ClusterTools,
): Promise<HelmValues> {
  const { values } = options
  const pinned = at(values, IMAGE)
  if (!pinned || at(await readUserValues(options.valuesFiles, options.set), IMAGE) !== undefined) return values
  // The chart ignores some images, such as Consul's.
  const rendered = await renderChart(options, tools)
  if (!('level' in rendered) && rendered.settings.injection.image !== pinned) return values
  return withValue(values, IMAGE, imageForVersion(String(pinned), HANSE_VERSION))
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
