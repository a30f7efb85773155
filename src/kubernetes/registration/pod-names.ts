/**
 * Chooses the service names of a pod that has no fixed identity (injection/pod-identity.ts). No I/O.
 */

import {
  MAX_NAME_LENGTH,
  sanitizeServiceName,
  serviceAccountNameOf,
  workloadNameOf,
} from '../injection/pod-identity.ts'
import { isHeadless, type PodServiceMatch } from './service-index.ts'
import type { MeshPod } from './trimmed-objects.ts'

const CLIENT_SUFFIX = '-client'

export { sanitizeServiceName, serviceAccountNameOf, workloadNameOf }

/**
 * Chooses the Service whose name is the pod's identity in outbound calls, when Consul namespaces are enabled. Older
 * Services win, so that a new Service does not affect running pods. Services without a selector come last, because
 * operators move them between pods.
 *
 * @param selecting - oldest first
 * @param account - the service name of the pod's ServiceAccount
 */
export function choosePrimaryService(
  pod: MeshPod,
  selecting: readonly PodServiceMatch[],
  account: string,
): PodServiceMatch | undefined {
  const named = (name: string) => selecting.find(({ service }) => service.metadata.name === name)
  return (
    named(account) ??
    named(workloadNameOf(pod)) ??
    selecting.find(({ service, listed }) => !listed && !isHeadless(service)) ??
    selecting.find(({ listed }) => !listed) ??
    selecting[0]
  )
}

/**
 * Chooses the service name of a pod that no Service selects, when Consul namespaces are enabled. Uses the
 * ServiceAccount's name or, for the `default` account, the workload's name. If a Service has the workload's name,
 * `-client` is appended, so that the pod does not get that Service's identity.
 *
 * @param isTaken - whether the pod's namespace has a Service with this name
 */
export function chooseClientOnlyServiceName(pod: MeshPod, account: string, isTaken: (name: string) => boolean): string {
  if (account !== 'default') return sanitizeServiceName(account)
  const workload = sanitizeServiceName(workloadNameOf(pod))
  const stem = workload.slice(0, MAX_NAME_LENGTH - CLIENT_SUFFIX.length - 8) + CLIENT_SUFFIX
  let name = workload
  for (let attempt = 1; isTaken(name); attempt++) name = attempt === 1 ? stem : `${stem}-${attempt}`
  return name
}

/**
 * A pod's default service name without Consul namespaces. If several Kubernetes Services select the pod, such as a
 * headless and a regular Service, the Service named like the pod's ServiceAccount wins. If none has that name, the
 * oldest Service wins, so that a new Service does not affect running pods. A client-only pod is named after its
 * ServiceAccount, or after its first container.
 *
 * @param selecting - the Services with a selector that select the pod, oldest first
 */
export function defaultFlatServiceName(pod: MeshPod, selecting: readonly PodServiceMatch[]): string {
  const account = serviceAccountNameOf(pod)
  const own = selecting.find(({ service }) => service.metadata.name === account) ?? selecting[0]
  return own?.service.metadata.name ?? (account === 'default' ? (pod.spec.containers[0]?.name ?? '') : account)
}
