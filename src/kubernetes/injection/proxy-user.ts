/**
 * Rejects application containers that run as Envoy's UID. The redirection rules exempt that UID, so the outbound
 * connections of such containers would bypass the proxy. Admission sees only `runAsUser`, not the USER of an image. No
 * I/O.
 */
import { kubernetesError } from '../errors.ts'
import { INJECTION_KEYS } from './annotations.ts'
import { PROXY_UID } from './injected-pod.ts'
import type { Container, InjectablePod } from './pods.ts'

/** A pod with transparent proxy has one service, so its sidecar's name has no suffix. */
const SIDECAR_CONTAINER_NAME = 'envoy-sidecar'

/**
 * Rejects an injected pod if one of its containers runs as Envoy's user.
 *
 * @param containers - the containers to check; by default the pod's init and application containers
 * @throws POD_RUNS_AS_PROXY
 */
export function assertNoContainerRunsAsProxy(
  { metadata, spec }: InjectablePod,
  containers: readonly Container[] = [...(spec.initContainers ?? []), ...spec.containers],
): void {
  if (metadata.annotations?.[INJECTION_KEYS.transparentProxyStatus] !== 'enabled') return
  for (const { name, securityContext } of containers) {
    const own = securityContext?.runAsUser
    if (name === SIDECAR_CONTAINER_NAME || (own ?? spec.securityContext?.runAsUser) !== PROXY_UID) continue
    const field = own === undefined ? "the pod's securityContext.runAsUser" : 'its securityContext.runAsUser'
    throw kubernetesError('POD_RUNS_AS_PROXY', { container: name, user: PROXY_UID, field })
  }
}
