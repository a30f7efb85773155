/**
 * Asks a cluster's controller to catch up, for `hanse connect status -wait`.
 */
import { SECOND_MS, systemClock } from '#base'
import { waitForCatchUp } from '#client'
import type { ControllerWaitResult } from '#codec'
import { type ControllerSettings, currentTermOf, LEASE_DURATION_SECONDS, type Lease } from '#kubernetes'
import type { ClusterConnection } from './cluster-connection.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { isForbidden } from './mesh-pods.ts'
import { failedCheck, forbiddenCheck, type WaitCheck } from './wait-check.ts'

/** Whether a replica holds the controller's Kubernetes Lease. It allows for skewed clocks. */
export const hasLeader = (lease: Lease['spec'], wallMs: number): boolean =>
  Boolean(lease?.holderIdentity) && wallMs - Date.parse(lease?.renewTime ?? '') < 2 * LEASE_DURATION_SECONDS * SECOND_MS

interface WaitTimes {
  readonly sinceMs: number
  readonly timeoutMs: number
}

/** Waits until the servers have everything that was written to the cluster before `sinceMs`, on the system's clock. */
export async function waitForController(
  connection: ClusterConnection,
  { sinceMs, timeoutMs }: WaitTimes,
): Promise<WaitCheck> {
  const { client, tools } = connection
  const settings = await connection.settings()
  try {
    const wait = {
      cluster: settings.cluster,
      sinceMs,
      deadlineMs: systemClock.nowMs() + timeoutMs,
      signal: tools.signal,
    }
    return await compareWithLease(tools, settings, await waitForCatchUp(client, wait))
  } catch (error) {
    return failedCheck(`the controller (deployment/${settings.name}-controller)`, error)
  }
}

async function compareWithLease(
  tools: ClusterTools,
  settings: ControllerSettings,
  { Obstacle, Term }: ControllerWaitResult,
): Promise<WaitCheck> {
  const { name, cluster } = settings
  const isCaughtUp = Obstacle === ''
  if (isCaughtUp && cluster === '') return { obstacles: [] }
  let lease: Lease | undefined
  try {
    lease = await tools.get<Lease>(['lease', `${name}-controller`])
  } catch (error) {
    if (!isForbidden(error)) throw error
    if (!isCaughtUp) return { obstacles: [Obstacle] }
    return forbiddenCheck('whether the servers follow this cluster or a copy of it', error)
  }
  const term = lease && currentTermOf(lease)
  if (isCaughtUp && term?.ID === Term) return { obstacles: [] }
  if (!hasLeader(lease?.spec, systemClock.wallMs()))
    return { obstacles: [`the controller has no leader: see deployment/${name}-controller`] }
  return { obstacles: [Obstacle || "this cluster's controller does not hold the lease: see `hanse k8s status`"] }
}
