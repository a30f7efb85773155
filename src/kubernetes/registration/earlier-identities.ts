/**
 * Records in a sidecar's registration under which names its pod has called before. A sidecar keeps its ID when a Service
 * changes the pod's identity, so the catalog shows the change, also to a controller that has just started. No I/O.
 */
import { intentionNamespace } from '#base'
import { EARLIER_IDENTITIES_CONFIG_KEY, earlierIdentitiesOf, MAX_EARLIER_IDENTITIES } from '#mesh'
import { SIDECAR_SUFFIX } from './instance-ids.ts'
import type { CatalogRegistration } from './pod-instances.ts'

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
  const earlier = isProxy(proxy) ? earlierIdentitiesOf(proxy.Config) : []
  return earlier.length > 0 ? { earlier } : {}
}

/** Adds the earlier identities to a pod's new registrations. @param held - the pod's registrations in the catalog */
export const withEarlierIdentities = (registrations: readonly CatalogRegistration[], held: readonly NamedInstance[]) =>
  registrations.map((registration): CatalogRegistration => {
    const { Service } = registration
    const proxy = Service['Proxy']
    if (!isProxy(proxy)) return registration
    const nameOf = (sidecar: string) => sidecar.slice(0, -SIDECAR_SUFFIX.length)
    const current = nameOf(Service.Service)
    const names = held
      .flatMap(({ id, service, earlier = [] }) => (id === Service.ID ? [...earlier, nameOf(service)] : []))
      // After a name migration, the pod's flat name means another service, in the namespace `default`.
      .filter((name) => name !== current && intentionNamespace(name) === intentionNamespace(current))
    if (names.length === 0) return registration
    const Config = {
      ...proxy.Config,
      [EARLIER_IDENTITIES_CONFIG_KEY]: [...new Set(names)].slice(0, MAX_EARLIER_IDENTITIES),
    }
    return { ...registration, Service: { ...Service, Proxy: { ...proxy, Config } } }
  })
