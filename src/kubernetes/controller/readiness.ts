/**
 * Readiness of a controller pod, which has to satisfy both the webhook Service and Helm.
 *
 * The webhook's Service needs a ready pod as soon as admission works, because the Hanse servers may depend on a pod
 * that needs admission, such as a CSI driver. But `helm install --wait` must not return until the bootstrap token works
 * and components can log in.
 *
 * So the leader's readiness waits for the Hanse servers only during the first installation. Even then, the leader
 * reports ready while a server pod is unschedulable, because that pod's volume may depend on a pod that needs
 * admission. Helm does not return early in that case, since it still waits for the server pod.
 */
import type { Pod } from '../api/resources.ts'

/**
 * Annotation that records that ACLs have been bootstrapped. It is set on the MutatingWebhookConfiguration, because that
 * object survives a cluster restart but is deleted with the release.
 */
export const ACLS_BOOTSTRAPPED_ANNOTATION = 'hanse/bootstrapped'

/**
 * How long a server pod may be unschedulable before the controller reports ready anyway. Longer than volume
 * provisioning usually takes, so that readiness does not flap during a normal installation.
 */
const SCHEDULING_GRACE_MS = 30_000

/** The facts that readiness depends on. */
export interface ControllerReadinessInputs {
  /** Whether the webhook is serving and its CA has been written to the `caBundle` of the webhook configurations. */
  readonly isAdmitting: boolean
  /**
   * Whether the wait for the ACL bootstrap is over: either the bootstrap has completed, or this replica is exempt from
   * waiting.
   */
  readonly isBootstrapped: boolean
  /**
   * The Hanse server pods. Undefined until the pods have been listed. Also undefined if pod admission does not depend
   * on the controller's readiness.
   */
  readonly serverPods: readonly Pod[] | undefined
}

/** Whether the readiness probe succeeds. */
export function isControllerReady(
  { isAdmitting, isBootstrapped, serverPods }: ControllerReadinessInputs,
  wallMs: number,
): boolean {
  if (!isAdmitting) return false
  if (isBootstrapped || serverPods?.length === 0) return true
  const isStuck = ({ metadata, spec }: Pod) =>
    !spec?.nodeName && wallMs - new Date(metadata.creationTimestamp ?? 0).getTime() > SCHEDULING_GRACE_MS
  return serverPods?.some(isStuck) ?? false
}
