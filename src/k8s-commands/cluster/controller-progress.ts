/**
 * Asks a cluster's controller to catch up, for `hanse connect status -wait`.
 */
import { SECOND_MS, systemClock } from '#base'
import { ControllerWaitResult } from '#codec'
import { currentTermOf, kubernetesError, LEASE_DURATION_SECONDS, type Lease } from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { readReleaseSettings } from './releases.ts'
import { runHanseInServerPod } from './server-shell.ts'

/** Whether a replica holds the controller's Kubernetes Lease. It allows for skewed clocks. */
export const hasLeader = (lease: Lease['spec'], wallMs: number): boolean =>
  Boolean(lease?.holderIdentity) && wallMs - Date.parse(lease?.renewTime ?? '') < 2 * LEASE_DURATION_SECONDS * SECOND_MS

/** The outcome of one wait for a controller. */
export interface ControllerProgress {
  /** Why the controller may have missed a change. */
  readonly obstacle?: string
  /** Whether the controller or the servers predate 0.5.0, so that only a live leader was observed. */
  readonly isEarlierRelease?: boolean
}

/** Waits until the servers have everything that was written to the cluster before `sinceMs`, on the system's clock. */
export async function waitForController(
  tools: ClusterTools,
  release: string | undefined,
  { sinceMs, timeoutMs }: { readonly sinceMs: number; readonly timeoutMs: number },
): Promise<ControllerProgress> {
  const { name, cluster } = await readReleaseSettings(release, tools)
  const [age, timeout] = [Math.floor(systemClock.nowMs() - sinceMs), Math.ceil(timeoutMs)]
  const flags = [`-cluster=${cluster}`, `-older-than=${age}ms`, `-timeout=${timeout}ms`, '-format=json']
  const { Obstacle, Term, IsUnsupported } = await runHanseInServerPod(
    ['operator', 'kubernetes', 'wait', ...flags],
    release,
    tools,
  ).then(
    (json) => ControllerWaitResult.fromJson(json, '', { unknownKeys: 'skip' }),
    (error: unknown) => {
      if (!kubernetesError.is(error, 'SERVER_COMMAND_FAILED') || !error.facts['isEarlierRelease']) throw error
      return ControllerWaitResult.of({ IsUnsupported: true })
    },
  )
  const isCaughtUp = !IsUnsupported && Obstacle === ''
  if (isCaughtUp && cluster === '') return {}
  const lease = await tools.get<Lease>(['lease', `${name}-controller`])
  const term = lease && currentTermOf(lease)
  if (isCaughtUp && term?.ID === Term) return {}
  if (!hasLeader(lease?.spec, systemClock.wallMs()))
    return { obstacle: `the controller has no leader: see deployment/${name}-controller` }
  if (IsUnsupported || term === undefined) return { isEarlierRelease: true }
  return { obstacle: Obstacle || "this cluster's controller does not hold the lease: see `hanse k8s status`" }
}
