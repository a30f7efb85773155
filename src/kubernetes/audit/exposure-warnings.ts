/**
 * Warns at admission if sidecars will refuse the clients of a LoadBalancer or NodePort Service.
 */
import { isDeepStrictEqual } from 'node:util'
import type { KubeApi } from '../api/kube-api.ts'
import { NAMESPACES, PODS } from '../api/resources.ts'
import { PORT_EXCEPTIONS, type PortException } from '../definitions/port-exceptions.ts'
import { INJECTED_METADATA_KEYS } from '../injection/annotations.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { resolvePodMeshOptions, shouldInject } from '../injection/pod-options.ts'
import { hasSelector, isHeadless } from '../registration/service-index.ts'
import { mapServicePorts } from '../registration/service-ports.ts'
import { type MeshPod, type TrimmedKubeService, trimPod } from '../registration/trimmed-objects.ts'
import { isAudited } from './policy-plan.ts'

const exposureOf = (service: TrimmedKubeService | undefined) => [
  service?.spec?.type,
  service?.spec?.selector,
  service?.spec?.ports,
]

/** Whether a write sends outside clients to new pods or ports. The Services of Hanse's own gateways do not count. */
export const isNewlyExposed = (before: TrimmedKubeService | undefined, after: TrimmedKubeService): boolean =>
  ['LoadBalancer', 'NodePort'].includes(after.spec?.type ?? '') &&
  hasSelector(after) &&
  // Only a forged review is exposed and headless. Its warning would name the pods' ports.
  !isHeadless(after) &&
  after.spec?.selector?.['app'] !== 'consul' &&
  !isDeepStrictEqual(exposureOf(before), exposureOf(after))

/** Returns at most one warning. @throws the API server's errors */
export async function exposureWarnings(
  service: TrimmedKubeService,
  name: string,
  settings: InjectionSettings,
  api: KubeApi,
): Promise<readonly string[]> {
  const labelSelector = Object.entries(service.spec?.selector ?? {})
    .map((pair) => pair.join('='))
    .join()
  const [namespace, { items }, exceptions] = await Promise.all([
    api.get(NAMESPACES, name),
    api.list(PODS, name, { labelSelector, trim: trimPod }),
    settings.allowPortExceptions ? api.list<PortException>(PORT_EXCEPTIONS, name) : undefined,
  ])
  if (namespace === undefined || isAudited(namespace, settings)) return []
  const { labels = {} } = namespace.metadata
  // A Service is often applied before its pods exist. The namespace then decides whether they get a sidecar.
  const pods: readonly MeshPod[] = items.length > 0 ? items : [{ metadata: { name: '' }, spec: { containers: [] } }]
  // The pods' identities may not be known yet, so any exception for the port counts. `hanse k8s check` is exact.
  const excepted = exceptions?.items.flatMap(({ spec }) => spec.ports) ?? []
  const refused = pods.flatMap((pod) => {
    if (!pod.metadata.annotations?.[INJECTED_METADATA_KEYS.status] && !shouldInject(pod, name, settings, labels))
      return []
    const { transparentProxy, excluded } = resolvePodMeshOptions(pod, labels, settings)
    const open = [...excepted, ...excluded.inboundPorts]
    return transparentProxy ? mapServicePorts({ service }, pod).filter(({ target }) => !open.includes(target)) : []
  })
  if (refused.length === 0) return []
  const ports = [...new Set(refused.map(({ port }) => port))].join(', ')
  return [
    `sidecars refuse the clients of this ${service.spec?.type} on port ${ports}, unless the target port has a PortException or is permissive: for the fix, run hanse k8s check -preview ${name}`,
  ]
}
