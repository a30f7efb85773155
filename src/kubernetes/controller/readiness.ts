/**
 * The readiness of a controller pod, which has two users.
 *
 * The webhook's Service needs a ready pod as soon as admission works: the servers may be waiting for a pod that has to be
 * admitted, such as that of a CSI driver. `helm install --wait` must not return before the bootstrap token works and components
 * can log in. So the leader stays unready for the servers only during the first installation, and not while a server pod is
 * stuck without a node: its volume may need such a pod, and that server holds Helm back by itself.
 */
import type { Pod } from '../api/resources.ts'

/** On the MutatingWebhookConfiguration, which survives a restart of the cluster but not the release. */
export const BOOTSTRAPPED = 'hanse/bootstrapped'

/** Longer than provisioning a volume usually takes, so that in an ordinary installation readiness is never granted and withdrawn. */
const SCHEDULING_MS = 30_000

/** The facts that readiness depends on. */
export interface ReadinessFacts {
  /** The webhook serves, and the API server has been given its CA. */
  readonly isAdmitting: boolean
  /** Access control has been set up once, or is not this replica's to wait for. */
  readonly isBootstrapped: boolean
  /** Undefined where they are not known yet, or no admission of pods depends on readiness. */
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
    !spec?.nodeName && wallMs - new Date(metadata.creationTimestamp ?? 0).getTime() > SCHEDULING_MS
  return serverPods?.some(isStuck) ?? false
}
