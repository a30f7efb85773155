/**
 * The routes of the leases that Kubernetes controllers hold at their servers.
 */
import { SECOND_MS, sleep, systemClock } from '#base'
import { ControllerGrant, type ControllerStatus, ControllersReply, ControllerWaitResult } from '#codec'
import type { HttpClient, RequestOptions } from './http-client.ts'
import type { ApiResource } from './resources.ts'

const path = '/v1/internal/kubernetes-controllers'
const POLL_MS = 100
const POLL_AFTER_FAILURE_MS = SECOND_MS
const REQUEST_TIMEOUT_MS = 5 * SECOND_MS

/** Takes a `ControllerRenewal`. */
export const CONTROLLER_RENEWAL_RESOURCE: ApiResource<ControllerGrant> = { path, kind: ControllerGrant }

/** Lists the controllers. */
export async function readControllers(
  client: HttpClient,
  options: RequestOptions = {},
): Promise<readonly ControllerStatus[]> {
  return (await client.get({ path, kind: ControllersReply }, options)).Controllers ?? []
}

function obstacleOf({ Pod, State, Obstacle }: ControllerStatus): string {
  if (State === 'stopped') return `the controller "${Pod}" has stopped`
  if (State === 'expired' || State === 'unknown') return `the controller "${Pod}" does not renew its lease`
  return `the controller "${Pod}" ${Obstacle || 'has not caught up'}`
}

async function ask(
  client: HttpClient,
  cluster: string,
  sinceMs: number,
  signal: AbortSignal,
): Promise<ControllerWaitResult> {
  // The request's travel time makes this age stricter, so no two clocks are compared.
  const maxAgeMs = Math.floor(systemClock.nowMs() - sinceMs)
  const query = { cluster, 'catch-up': String(maxAgeMs) }
  const all = await readControllers(client, { query, signal, timeoutMs: REQUEST_TIMEOUT_MS })
  const own = all.find(({ Cluster }) => Cluster === cluster)
  if (!own) return ControllerWaitResult.of({ Obstacle: 'no controller of this cluster has a lease at the servers' })
  const isCaughtUp = own.CaughtUpAgeMs >= 0 && own.CaughtUpAgeMs <= maxAgeMs
  return ControllerWaitResult.of({ Term: own.Term, Obstacle: isCaughtUp ? '' : obstacleOf(own) })
}

/** The times are on the system's clock. */
export interface CatchUpWait {
  readonly cluster: string
  readonly sinceMs: number
  readonly deadlineMs: number
  readonly signal: AbortSignal
  /** Turns a failed request into a result. Without it, the failure ends the wait. */
  readonly onError?: (error: unknown) => ControllerWaitResult
}

/** Asks a cluster's controller to reconcile everything from before `sinceMs`, and waits for that until the deadline. */
export async function waitForCatchUp(
  client: HttpClient,
  { cluster, sinceMs, deadlineMs, signal, onError }: CatchUpWait,
): Promise<ControllerWaitResult> {
  for (;;) {
    const result = await ask(client, cluster, sinceMs, signal).catch(onError)
    if (result.Obstacle === '' || systemClock.nowMs() >= deadlineMs) return result
    await sleep(systemClock, result.Term === '' ? POLL_AFTER_FAILURE_MS : POLL_MS, signal)
  }
}
