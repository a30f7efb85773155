/**
 * Records in a sidecar's registration under which names its pod has called before. A sidecar keeps its ID when a Service
 * changes the pod's identity, so the catalog shows the change, also to a controller that has just started. No I/O.
 */
import { intentionNamespace } from '#base'
import { MAX_EARLIER_IDENTITIES, podConfigOf, podFactsIn } from '#mesh'
import { ROLLOUT_HASH_LABEL } from '../injection/pod-identity.ts'
import { SIDECAR_SUFFIX } from './instance-ids.ts'
import type { CatalogRegistration } from './pod-instances.ts'
import type { PodRegistrationPlan } from './pod-plan.ts'
import type { TrimmedKubeService } from './trimmed-objects.ts'

/** What the controller remembers of a registration. */
export interface NamedInstance {
  readonly id: string
  readonly service: string
  readonly earlier?: readonly string[]
}

/** Whether a registration's untyped field `Proxy` is set. */
export const isProxy = (value: unknown): value is { readonly Config?: Readonly<Record<string, unknown>> | null } =>
  typeof value === 'object' && value !== null

/** Returns the earlier identities in a registration's `Proxy`, as a field that is absent for most pods. */
export function earlierFieldOf(proxy: unknown): Pick<NamedInstance, 'earlier'> {
  const earlier = isProxy(proxy) ? podFactsIn(proxy.Config).earlierIdentities : []
  return earlier.length > 0 ? { earlier } : {}
}

const isSwitchedByArgo = (service: TrimmedKubeService | undefined): boolean =>
  service?.spec?.selector?.[ROLLOUT_HASH_LABEL] !== undefined

/**
 * Returns the Services that lead to a pod with a flat name. If the pod had the name of one, that name's restrictions
 * still apply. With qualified names, each Service has its own. Argo Rollouts leaves its preview Service on a promoted
 * pod, which a deny for the preview must not cut off.
 */
export function restrictingServicesOf(plan: PodRegistrationPlan | undefined): readonly string[] {
  const instance = plan?.hasQualifiedNames === false ? plan.instances[0] : undefined
  return (instance?.memberships ?? [])
    .filter(({ service }) => !(isSwitchedByArgo(service) && isSwitchedByArgo(instance?.service)))
    .map(({ service }) => service.metadata.name)
}

/**
 * Adds the earlier identities to a pod's new registrations.
 *
 * @param held - the pod's registrations in the catalog
 * @param restricting - the result of restrictingServicesOf()
 */
export const withEarlierIdentities = (
  registrations: readonly CatalogRegistration[],
  held: readonly NamedInstance[],
  restricting: readonly string[],
) =>
  registrations.map((registration): CatalogRegistration => {
    const { Service } = registration
    const proxy = Service['Proxy']
    if (!isProxy(proxy)) return registration
    const nameOf = (sidecar: string) => sidecar.slice(0, -SIDECAR_SUFFIX.length)
    const current = nameOf(Service.Service)
    const all = held
      .flatMap(({ id, service, earlier = [] }) => (id === Service.ID ? [...earlier, nameOf(service)] : []))
      // After a name migration, the pod's flat name means another service, in the namespace `default`.
      .filter((name) => name !== current && intentionNamespace(name) === intentionNamespace(current))
    if (all.length === 0) return registration
    const names = [...new Set(all)].slice(0, MAX_EARLIER_IDENTITIES)
    const destinations = names.filter((name) => restricting.includes(name))
    const Config = { ...proxy.Config, ...podConfigOf({ earlierIdentities: names, earlierDestinations: destinations }) }
    return { ...registration, Service: { ...Service, Proxy: { ...proxy, Config } } }
  })
