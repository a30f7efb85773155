/**
 * Asks a cluster's controller to catch up, for `hanse connect status -wait`.
 */
import { SECOND_MS, systemClock } from '#base'
import { ControllerWaitResult } from '#codec'
import {
  type ControllerSettings,
  currentTermOf,
  kubernetesError,
  LEASE_DURATION_SECONDS,
  type Lease,
} from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { isForbidden } from './mesh-pods.ts'
import { runHanseInServerPod } from './server-shell.ts'
import { failedCheck, forbiddenCheck, type WaitCheck } from './wait-check.ts'

/** Whether a replica holds the controller's Kubernetes Lease. It allows for skewed clocks. */
export const hasLeader = (lease: Lease['spec'], wallMs: number): boolean =>
  Boolean(lease?.holderIdentity) && wallMs - Date.parse(lease?.renewTime ?? '') < 2 * LEASE_DURATION_SECONDS * SECOND_MS

const EARLIER_RELEASE: WaitCheck = {
  obstacles: [],
  warning: 'the controller or the servers predate 0.5.0, so only existing custom resources were followed',
}

interface WaitTimes {
  readonly sinceMs: number
  readonly timeoutMs: number
}

/** Waits until the servers have everything that was written to the cluster before `sinceMs`, on the system's clock. */
export async function waitForController(
  tools: ClusterTools,
  settings: ControllerSettings,
  times: WaitTimes,
): Promise<WaitCheck> {
  try {
    return await compareWithLease(tools, settings, await askServers(tools, settings, times))
  } catch (error) {
    return failedCheck(`the controller (deployment/${settings.name}-controller)`, error)
  }
}

function askServers(
  tools: ClusterTools,
  { release, cluster }: ControllerSettings,
  { sinceMs, timeoutMs }: WaitTimes,
): Promise<ControllerWaitResult> {
  const [age, timeout] = [Math.floor(systemClock.nowMs() - sinceMs), Math.ceil(timeoutMs)]
  const flags = [`-cluster=${cluster}`, `-older-than=${age}ms`, `-timeout=${timeout}ms`, '-format=json']
  return runHanseInServerPod(['operator', 'kubernetes', 'wait', ...flags], release, tools).then(
    (json) => ControllerWaitResult.fromJson(json, '', { unknownKeys: 'skip' }),
    (error: unknown) => {
      if (!kubernetesError.is(error, 'SERVER_COMMAND_FAILED') || !error.facts['isEarlierRelease']) throw error
      return ControllerWaitResult.of({ IsUnsupported: true })
    },
  )
}

async function compareWithLease(
  tools: ClusterTools,
  settings: ControllerSettings,
  { Obstacle, Term, IsUnsupported }: ControllerWaitResult,
): Promise<WaitCheck> {
  const { name, cluster } = settings
  const isCaughtUp = !IsUnsupported && Obstacle === ''
  if (isCaughtUp && cluster === '') return { obstacles: [] }
  let lease: Lease | undefined
  try {
    lease = await tools.get<Lease>(['lease', `${name}-controller`])
  } catch (error) {
    if (!isForbidden(error)) throw error
    if (!isCaughtUp && !IsUnsupported) return { obstacles: [Obstacle] }
    const question = isCaughtUp
      ? 'whether the servers follow this cluster or a copy of it'
      : 'whether the controller runs, because the servers predate 0.5.0'
    return forbiddenCheck(question, error, settings)
  }
  const term = lease && currentTermOf(lease)
  if (isCaughtUp && term?.ID === Term) return { obstacles: [] }
  if (!hasLeader(lease?.spec, systemClock.wallMs()))
    return { obstacles: [`the controller has no leader: see deployment/${name}-controller`] }
  // A controller without a term cannot be the one that has caught up.
  if (IsUnsupported || (term === undefined && !isCaughtUp)) return EARLIER_RELEASE
  return { obstacles: [Obstacle || "this cluster's controller does not hold the lease: see `hanse k8s status`"] }
}
