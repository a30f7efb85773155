/**
 * Installs the chart and waits for its results, in steps that an interrupted command can repeat.
 */
import { type Clock, errorMessageOf, type Random, RetryLoop, type RetryPolicy, sleep } from '#base'
import { type ControllerSettings, type HelmValues, kubernetesError } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listReleaseSettings } from '../cluster/releases.ts'
import type { ClusterToFederate, FederateOptions } from '../federate/federate-options.ts'
import { toHelmArgsAndStdin } from '../preflight/preflight.ts'
import { FORCE_CONFLICTS, usesServerSideApply } from './field-conflicts.ts'

const STEP_TIMEOUT_SECONDS = 300
const POLL_BACKOFF: RetryPolicy = { name: 'federate', minMs: 250, maxMs: 2_000 }

/** What a command that installs the chart needs. */
export interface InstallDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
  /** Prints each step and its purpose. */
  readonly print: (line: string) => void
}

/**
 * Matches Helm's errors for a release that another Helm process has locked. That process may be left over from an
 * earlier command that was killed.
 */
const HELM_BUSY_PATTERN = /another operation .* is in progress|release: already exists/
/**
 * How long to wait for the other Helm process. Helm does not wait for pods here, so it normally finishes in seconds.
 */
const HELM_BUSY_TIMEOUT_SECONDS = 30
/** Matches a line of the chart's NOTES.txt. */
const KEPT_REPLICAS_PATTERN = /^Deployment .* keeps its \d+ replicas\.$/gm

/**
 * Installs or upgrades a release.
 * @returns the installed release's settings, since the user's additional values may have overridden `global.name`
 */
export async function install(
  { tools, valuesFiles, set }: Pick<ClusterToFederate, 'tools' | 'valuesFiles' | 'set'>,
  { release, chart }: Pick<FederateOptions, 'release' | 'chart'>,
  values: HelmValues,
  { clock, signal, print }: InstallDependencies,
): Promise<ControllerSettings> {
  const given = await toHelmArgsAndStdin({ valuesFiles, values, set })
  const args = ['upgrade', '--install', release, chart, '--create-namespace', ...given.args]
  const run = async () => {
    // Overwrite what others have changed in the chart's fields, instead of failing halfway. The chart itself keeps
    // the replicas of a scaled Deployment, and says so in its notes.
    const force = (await usesServerSideApply(release, tools)) ? [FORCE_CONFLICTS] : []
    const output = await tools.helm([...args, ...force], { input: given.input })
    for (const note of output.match(KEPT_REPLICAS_PATTERN) ?? []) print(`   ${note}`)
  }
  try {
    await run()
  } catch (error) {
    if (signal.aborted || !HELM_BUSY_PATTERN.test(errorMessageOf(error))) throw error
    print(
      `   Release "${release}" is locked by a running or killed helm process; waiting up to ${HELM_BUSY_TIMEOUT_SECONDS} s`,
    )
    // Selects the Secret in which Helm records a pending operation. A killed Helm process leaves that Secret behind,
    // and the Secret then blocks all later Helm operations on the release.
    const record = ['secret', '--selector', `owner=helm,name=${release},status in (${PENDING})`]
    const deadlineMs = clock.nowMs() + HELM_BUSY_TIMEOUT_SECONDS * 1_000
    while (clock.nowMs() < deadlineMs && (await tools.kubectl(['get', ...record, '--output', 'name'])) !== '') {
      await sleep(clock, POLL_BACKOFF.maxMs, signal)
    }
    await tools.kubectl(['delete', ...record])
    await run()
  }
  const settings = (await listReleaseSettings(tools, 'here')).find((each) => each.release === release)
  if (settings === undefined) throw kubernetesError('CHART_UNKNOWN', { release, chart })
  return settings
}

const PENDING = 'pending-install,pending-upgrade,pending-rollback'

/** Creates the namespace unless it exists. */
export async function makeNamespace(tools: ClusterTools): Promise<void> {
  const manifest = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: tools.namespace } }
  if ((await tools.get(['namespace', tools.namespace])) !== undefined) return
  await tools.kubectl(['create', '--filename', '-'], { input: JSON.stringify(manifest) })
}

/** Repeats `check` until it succeeds. @throws STEP_TIMEOUT */
export async function waitFor<T>(
  what: string,
  check: () => Promise<T>,
  dependencies: InstallDependencies,
  seconds = STEP_TIMEOUT_SECONDS,
): Promise<T> {
  const { clock, signal } = dependencies
  const deadlineMs = clock.nowMs() + seconds * 1_000
  return new RetryLoop(POLL_BACKOFF, dependencies).untilSuccess(signal, check, ({ error, reason }) => {
    if (clock.nowMs() > deadlineMs) throw kubernetesError('STEP_TIMEOUT', { what, seconds, reason }, error)
  })
}
