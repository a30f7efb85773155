/**
 * Installs the chart and waits for its results, in steps that an interrupted command can repeat.
 */
import { type Clock, errorMessageOf, type Random, RetryLoop, type RetryPolicy } from '#base'
import { type ControllerSettings, type HelmValues, kubernetesError } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listReleaseSettings } from '../cluster/releases.ts'
import type { ClusterToFederate, FederateOptions } from '../federate/federate-options.ts'
import { toHelmArgsAndStdin } from '../preflight/preflight.ts'
import { FORCE_CONFLICTS, usesServerSideApply } from './field-conflicts.ts'
import { waitForReleaseLock } from './release-lock.ts'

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

/** Matches Helm's errors for a release that another Helm process has locked. */
const HELM_BUSY_PATTERN = /another operation .* is in progress|release: already exists/
/** Matches a line of the chart's NOTES.txt. */
const KEPT_REPLICAS_PATTERN = /^Deployment .* keeps its \d+ replicas\.$/gm

/**
 * Installs or upgrades a release.
 * @returns the installed release's settings, since the user's additional values may have overridden `global.name`
 * @throws RELEASE_LOCKED, CHART_UNKNOWN, TOOL_FAILED, TOOL_MISSING
 */
export async function install(
  { tools, valuesFiles, set }: Pick<ClusterToFederate, 'tools' | 'valuesFiles' | 'set'>,
  { release, chart }: Pick<FederateOptions, 'release' | 'chart'>,
  values: HelmValues,
  { clock, signal, print }: InstallDependencies,
): Promise<ControllerSettings> {
  const given = await toHelmArgsAndStdin({ valuesFiles, values, set })
  const args = ['upgrade', '--install', release, chart, '--create-namespace']
  const run = async () => {
    // Overwrite what others have changed in the chart's fields, instead of failing halfway. The chart itself keeps
    // the replicas of a scaled Deployment, and says so in its notes.
    const force = (await usesServerSideApply(release, tools)) ? [FORCE_CONFLICTS] : []
    const label = await waitForReleaseLock(release, tools, { clock, signal, print })
    const output = await tools.helm([...args, label, ...given.args, ...force], { input: given.input })
    for (const note of output.match(KEPT_REPLICAS_PATTERN) ?? []) print(`   ${note}`)
  }
  try {
    await run()
  } catch (error) {
    if (signal.aborted || !HELM_BUSY_PATTERN.test(errorMessageOf(error))) throw error
    // The Helm of a killed command keeps running, and may have taken the lock just now.
    await run()
  }
  const settings = (await listReleaseSettings(tools, 'here')).find((each) => each.release === release)
  if (settings === undefined) throw kubernetesError('CHART_UNKNOWN', { release, chart })
  return settings
}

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
