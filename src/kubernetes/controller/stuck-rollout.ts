/**
 * Detects a stuck StatefulSet rollout of the Hanse servers. Kubernetes updates the last pod first and waits for it to
 * become ready. But servers that are bootstrapping a datacenter only become ready together, so that wait may never end.
 * No I/O.
 *
 * Source: "Forced rollback", https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/
 */
import { isPodReady, type Pod } from '../api/resources.ts'

const REVISION = 'controller-revision-hash'
/** Annotation with the desired server count at the time the pod was created. */
const SERVER_COUNT_ANNOTATION = 'hanse/servers'
/**
 * How long all servers must have been unready before the rollout counts as stuck. A shorter outage may just be a leader
 * election.
 */
const UNREADY_MS = 20_000
/** A server that has been running this long has loaded its configuration. */
const STARTED_MS = 5_000

/**
 * Finds the old-revision pods that block a rollout and are safe to delete. There are two such cases:
 * - No server is ready, so deleting a pod interrupts nothing.
 * - The datacenter is being scaled up from one server, and the new servers are waiting for the old one because it has
 *   the data.
 *
 * @param pods - all server pods
 */
export function podsBlockingRollout(pods: readonly Pod[], nowMs: number): readonly Pod[] {
  const last = pods.toSorted((a, b) => numberOf(b) - numberOf(a))[0]
  if (last === undefined || isPodReady(last)) return []
  const old = pods.filter((pod) => revisionOf(pod) !== revisionOf(last) && pod.metadata.deletionTimestamp === undefined)
  const [only] = old
  if (old.length === 1 && only?.metadata.annotations?.[SERVER_COUNT_ANNOTATION] === '1') {
    return pods.every((pod) => pod === only || hasStarted(pod, nowMs)) ? old : []
  }
  return pods.every((pod) => isUnready(pod, nowMs)) ? old : []
}

const revisionOf = ({ metadata }: Pod): string => metadata.labels?.[REVISION] ?? ''
const numberOf = ({ metadata }: Pod): number => Number(/\d+$/.exec(metadata.name)?.[0] ?? 0)

const hasStarted = ({ status }: Pod, nowMs: number): boolean =>
  status?.containerStatuses?.some(({ state }) => nowMs - Date.parse(state?.running?.startedAt ?? '') > STARTED_MS) ===
  true

function isUnready(pod: Pod, nowMs: number): boolean {
  const since = pod.status?.conditions?.find(({ type }) => type === 'Ready')?.lastTransitionTime
  return !isPodReady(pod) && nowMs - Date.parse(since ?? '') > UNREADY_MS
}
