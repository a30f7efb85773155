/**
 * Readiness of a controller pod, which has to satisfy both the webhook Service and Helm.
 *
 * The webhook's Service needs a ready pod as soon as admission works, because the servers may depend on a pod that
 * needs admission, such as a CSI driver. But `helm install --wait` must not return until the bootstrap token works and
 * components can log in.
 *
 * So the leader's readiness waits for the servers only during the first installation. Even then it stops waiting while
 * a server pod is unschedulable: that pod's volume may depend on a pod that needs admission, and Helm keeps waiting for
 * the server pod anyway.
 */
import type { Pod } from '../api/resources.ts'

/**
 * Annotation that records that ACLs have been bootstrapped. It is set on the MutatingWebhookConfiguration, because that
 * object survives a cluster restart but is deleted with the release.
 */
export const BOOTSTRAPPED_ANNOTATION = 'hanse/bootstrapped'

/** Longer than volume provisioning usually takes, so that readiness does not flap during a normal installation. */
const SCHEDULING_GRACE_MS = 30_000

/** The facts that readiness depends on. */
export interface ReadinessFacts {
  /** The webhook serves, and the API server has been given its CA. */
  readonly isAdmitting: boolean
  /** ACLs have been bootstrapped once, or this replica does not need to wait for that. */
  readonly isBootstrapped: boolean
  /** Undefined if not listed yet, or if pod admission does not depend on readiness. */
  readonly serverPods: readonly Pod[] | undefined
}

/** Whether the readiness probe succeeds. */
export function isControllerReady(
  { isAdmitting, isBootstrapped, serverPods }: ReadinessFacts,
  wallMs: number,
): boolean {
  if (!isAdmitting) return false
  if (isBootstrapped || serverPods?.length === 0) return true
  const isStuck = ({ metadata, spec }: Pod) =>
    !spec?.nodeName && wallMs - new Date(metadata.creationTimestamp ?? 0).getTime() > SCHEDULING_GRACE_MS
  return serverPods?.some(isStuck) ?? false
}
