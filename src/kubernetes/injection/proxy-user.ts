/**
 * The UIDs of the injected containers. The webhook rejects a pod whose application runs with Envoy's UID: the traffic
 * redirection rules exempt that UID, so the application's outbound connections would bypass the proxy. Admission sees
 * only `runAsUser`, not the USER of an image. No I/O.
 */
import { kubernetesError } from '../errors.ts'
import { INJECTED_METADATA_KEYS } from './annotations.ts'
import type { Container, InjectablePod } from './pods.ts'

/** The UIDs of Envoy, and of the init container when it needs no privileges. */
export interface SidecarUids {
  readonly proxy: number
  readonly init: number
}

/** The UIDs used on clusters other than OpenShift. */
export const DEFAULT_SIDECAR_UIDS: SidecarUids = { proxy: 5995, init: 5996 }

/** A pod with transparent proxy has one sidecar, so the sidecar's name has no suffix. */
const SIDECAR_CONTAINER_NAME = 'envoy-sidecar'
const UID_RANGE = 'openshift.io/sa.scc.uid-range'

/**
 * Picks two UIDs that the pod does not use from the end of the namespace's UID range. The start of the range is
 * avoided, because OpenShift gives the first UID to containers that do not set `runAsUser`.
 *
 * @throws POD_NO_UID_RANGE
 */
export function pickOpenShiftSidecarUids(
  { metadata, spec }: InjectablePod,
  namespaceAnnotations: Readonly<Record<string, string>>,
): SidecarUids {
  const [, start, form, end] = /^(\d{1,10})([/-])(\d{1,10})(?:,|$)/.exec(namespaceAnnotations[UID_RANGE] ?? '') ?? []
  const first = Number(start)
  const last = form === '/' ? first + Number(end) - 1 : Number(end)
  const owners = [spec, ...spec.containers, ...(spec.initContainers ?? [])]
  const used = new Set(owners.map(({ securityContext }) => securityContext?.runAsUser))
  const free: number[] = []
  for (let uid = last; uid > first && free.length < 2; uid--) if (!used.has(uid)) free.push(uid)
  const [proxy, init] = free
  if (proxy === undefined || init === undefined)
    throw kubernetesError('POD_NO_UID_RANGE', { namespace: metadata.namespace ?? '', annotation: UID_RANGE })
  return { proxy, init }
}

/**
 * Rejects an injected pod if one of its containers runs as Envoy's user.
 *
 * @param containers - the containers to check; by default the pod's init and application containers
 * @throws POD_RUNS_AS_PROXY
 */
export function assertNoContainerUsesProxyUid(
  { metadata, spec }: InjectablePod,
  containers?: readonly Container[],
): void {
  if (metadata.annotations?.[INJECTED_METADATA_KEYS.transparentProxyStatus] !== 'enabled') return
  const all = [...(spec.initContainers ?? []), ...spec.containers]
  const sidecar = all.find(({ name }) => name === SIDECAR_CONTAINER_NAME)
  const user = sidecar?.securityContext?.runAsUser ?? DEFAULT_SIDECAR_UIDS.proxy
  for (const { name, securityContext } of containers ?? all) {
    const own = securityContext?.runAsUser
    if (name === SIDECAR_CONTAINER_NAME || (own ?? spec.securityContext?.runAsUser) !== user) continue
    const field = own === undefined ? "the pod's securityContext.runAsUser" : 'its securityContext.runAsUser'
    throw kubernetesError('POD_RUNS_AS_PROXY', { container: name, user, field })
  }
}
