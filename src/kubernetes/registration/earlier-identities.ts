/**
 * Records in a sidecar's registration under which names its pod has called before. A sidecar keeps its ID when a Service
 * changes the pod's identity, so the catalog shows the change, also to a controller that has just started. No I/O.
 */
import { intentionNamespace } from '#base'
import {
  EARLIER_DESTINATIONS_CONFIG_KEY,
  EARLIER_IDENTITIES_CONFIG_KEY,
  earlierIdentitiesOf,
  MAX_EARLIER_IDENTITIES,
} from '#mesh'
import { SIDECAR_SUFFIX } from './instance-ids.ts'
import type { CatalogRegistration } from './pod-instances.ts'
import type { PodRegistrationPlan } from './pod-plan.ts'

/** What the controller remembers of a registration. */
export interface NamedInstance {
  readonly id: string
  readonly service: string
  readonly earlier?: readonly string[]
  /** The earlier identities whose restrictions apply to the calls to the pod. */
  readonly destinations?: readonly string[]
}

/** Whether a registration's untyped field `Proxy` is set. */
export const isProxy = (value: unknown): value is { readonly Config?: Readonly<Record<string, unknown>> | null } =>
  typeof value === 'object' && value !== null

/** Returns the earlier identities in a registration's `Proxy`, as fields that are absent for most pods. */
export function earlierFieldsOf(proxy: unknown): Pick<NamedInstance, 'earlier' | 'destinations'> {
  const config = isProxy(proxy) ? proxy.Config : undefined
  const earlier = earlierIdentitiesOf(config)
  if (earlier.length === 0) return {}
  return { earlier, destinations: earlierIdentitiesOf(config, EARLIER_DESTINATIONS_CONFIG_KEY) }
}

/**
 * Whether a pod that gets this plan's name keeps the restrictions on the calls to its old name. With qualified names,
 * each Service has its own. A Service that is older than the pod renames it in a blue-green switch, and a deny for the
 * preview Service must not cut off the promoted pod.
 */
export function keepsRestrictions(plan: PodRegistrationPlan | undefined): boolean {
  if (plan === undefined || plan.hasQualifiedNames) return false
  const serviceCreated = plan.instances[0]?.service?.metadata.creationTimestamp
  return serviceCreated === undefined || serviceCreated > (plan.pod.metadata.creationTimestamp ?? '')
}

/**
 * Adds the earlier identities to a pod's new registrations.
 *
 * @param held - the pod's registrations in the catalog
 * @param isRestricted - the result of keepsRestrictions()
 */
export const withEarlierIdentities = (
  registrations: readonly CatalogRegistration[],
  held: readonly NamedInstance[],
  isRestricted: boolean,
) =>
  registrations.map((registration): CatalogRegistration => {
    const { Service } = registration
    const proxy = Service['Proxy']
    if (!isProxy(proxy)) return registration
    const nameOf = (sidecar: string) => sidecar.slice(0, -SIDECAR_SUFFIX.length)
    const current = nameOf(Service.Service)
    const before = held.find(({ id }) => id === Service.ID)
    if (before === undefined) return registration
    const { earlier = [], destinations = [] } = before
    const previous = nameOf(before.service)
    const others = (names: readonly string[]) =>
      // After a name migration, the pod's flat name means another service, in the namespace `default`.
      [...new Set(names)]
        .filter((name) => name !== current && intentionNamespace(name) === intentionNamespace(current))
        .slice(0, MAX_EARLIER_IDENTITIES)
    const names = others([...earlier, previous])
    if (names.length === 0) return registration
    // A pod that returns to a name, as in a rollback, keeps only the restrictions that it had under that name.
    const returnsAt = earlier.indexOf(current)
    const restricting =
      returnsAt >= 0
        ? destinations.filter((name) => earlier.indexOf(name) < returnsAt)
        : previous === current
          ? destinations
          : others(isRestricted ? [...destinations, previous] : [])
    const Config = {
      ...proxy.Config,
      [EARLIER_IDENTITIES_CONFIG_KEY]: names,
      ...(restricting.length > 0 && { [EARLIER_DESTINATIONS_CONFIG_KEY]: restricting }),
    }
    return { ...registration, Service: { ...Service, Proxy: { ...proxy, Config } } }
  })
