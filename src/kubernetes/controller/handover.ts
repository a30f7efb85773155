/**
 * Keeps a controller working after SIGTERM until another replica can take over. A node drain evicts the controller
 * together with application pods, which it must report as terminating, and whose replacements it must admit.
 */
import { errorMessageOf, sleep } from '#base'
import { isPodReady, PODS, type Pod } from '../api/resources.ts'
import type { LeaderElectionDependencies } from './leader.ts'

/** Time for the ReplicaSet to create a replacement, and for the leader to report the pods that were evicted with it. */
const MIN_HANDOVER_MS = 3_000
/** Leaves time to release the Lease within the pod's grace period of 45 seconds. */
const MAX_HANDOVER_MS = 30_000
const POLL_INTERVAL_MS = 500

/** The terminating replica. */
export interface HandoverOptions {
  readonly namespace: string
  readonly release: string
  /** The name of this pod. */
  readonly identity: string
  /** Called while another replica is ready. */
  readonly onReplaced: () => void
}

/** Resolves when this replica may stop: another is ready, none is coming, or the time is up. Never rejects. */
export async function waitForHandover(
  { namespace, release, identity, onReplaced }: HandoverOptions,
  { api, clock, log }: LeaderElectionDependencies,
): Promise<void> {
  const earliestMs = clock.nowMs() + MIN_HANDOVER_MS
  const timeout = new AbortController()
  const timer = clock.after(MAX_HANDOVER_MS, () => timeout.abort())
  const labelSelector = `component=controller,release=${release}`
  try {
    for (;;) {
      const { items } = await api.until(timeout.signal).list<Pod>(PODS, namespace, { labelSelector })
      // Nothing replaces a pod whose container is only restarted.
      if (!items.some(({ metadata }) => metadata.name === identity && metadata.deletionTimestamp)) return
      const others = items.filter(({ metadata, status }) => !metadata.deletionTimestamp && status?.phase !== 'Failed')
      const isReplaced = others.some(isPodReady)
      if (isReplaced) onReplaced()
      if ((isReplaced || others.length === 0) && clock.nowMs() >= earliestMs) return
      await sleep(clock, POLL_INTERVAL_MS, timeout.signal)
    }
  } catch (error) {
    log.info('stopping without a ready successor', { reason: errorMessageOf(error) })
  } finally {
    timer.cancel()
  }
}
