/**
 * The part of the chart's post-delete hook that removes the cluster from its external servers.
 */
import { type Clock, errorMessageOf, raceWithAbort, SECOND_MS, sleep } from '#base'
import type { KubeApi } from '../api/kube-api.ts'
import { DEPLOYMENTS, NAMESPACES, PODS, type Pod, SECRETS, type Secret } from '../api/resources.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import { claimOf, IDENTITY_NAMESPACE } from './cluster-claim.ts'
import { detachUnlessCopy } from './detach.ts'
import { withDirectClient } from './direct-client.ts'

/** Less than the Job's deadline, so that the log tells what to do. */
const TIMEOUT_MS = 150 * SECOND_MS
/** More than the controller's grace period. A pod that outlasts it is on a lost node, and cannot renew its Lease. */
const CONTROLLER_WAIT_MS = 60 * SECOND_MS
const POLL_INTERVAL_MS = 500
/** The attempts outlast a leader election. */
const MAX_ATTEMPTS = 5
const RETRY_INTERVAL_MS = 3 * SECOND_MS

interface HookDependencies {
  readonly api: KubeApi
  readonly clock: Clock
  readonly signal: AbortSignal
}

/**
 * Detaches the cluster once its controller has stopped. Does nothing while the release is installed, because kubectl
 * applies the output of `helm template` including the hooks.
 *
 * @returns the lines to log
 * @throws CLUSTER_DETACH_FAILED
 */
export async function detachAfterUninstall(
  settings: ControllerSettings,
  given: HookDependencies,
): Promise<readonly string[]> {
  const signal = AbortSignal.any([given.signal, AbortSignal.timeout(TIMEOUT_MS)])
  const dependencies = { ...given, api: given.api.until(signal), signal }
  const waitsUntilMs = given.clock.nowMs() + CONTROLLER_WAIT_MS
  for (let attempt = 1; ; attempt++) {
    try {
      if (!(await waitForController(settings, waitsUntilMs, dependencies)))
        return [`Nothing to remove from the servers: release "${settings.release}" is installed`]
      return await raceWithAbort(detach(settings, dependencies), signal)
    } catch (error) {
      if (attempt === MAX_ATTEMPTS || signal.aborted)
        throw kubernetesError('CLUSTER_DETACH_FAILED', { cluster: settings.cluster, reason: errorMessageOf(error) })
    }
    await sleep(given.clock, RETRY_INTERVAL_MS, given.signal)
  }
}

/** Waits for the controller's pods to end, which would write everything back. @returns false if they are to stay */
async function waitForController(
  { name, namespace, release }: ControllerSettings,
  untilMs: number,
  { api, clock, signal }: HookDependencies,
): Promise<boolean> {
  const labelSelector = `component=controller,release=${release}`
  for (;;) {
    const deployment = await api.get(DEPLOYMENTS, `${name}-controller`, namespace)
    if (deployment !== undefined && deployment.metadata.deletionTimestamp === undefined) return false
    const { items } = await api.list<Pod>(PODS, namespace, { labelSelector })
    if (items.length === 0 || clock.nowMs() >= untilMs) return true
    await sleep(clock, POLL_INTERVAL_MS, signal)
  }
}

async function detach(settings: ControllerSettings, dependencies: HookDependencies): Promise<readonly string[]> {
  const { api, signal } = dependencies
  const claim = claimOf(settings, await api.get(NAMESPACES, IDENTITY_NAMESPACE))
  const readSecret = (name: string) => api.get<Secret>(SECRETS, name, settings.namespace)
  return await withDirectClient(settings, { readSecret, signal }, (client) =>
    detachUnlessCopy(client, claim, dependencies),
  )
}
