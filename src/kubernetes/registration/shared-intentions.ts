/**
 * Finds the services whose allows a Service can inherit (mesh/proxy-config/port-intentions.ts). Its record lists them,
 * so that their callers get the Service as an upstream in every datacenter. No I/O.
 */
import { type IdentityScope, KUBERNETES_SERVICE_LIMITS } from '#mesh'
import { derivePodIdentity, type OwnedPod, recordedIdentityOf, workloadIdentityOf } from '../injection/pod-identity.ts'
import type { PlannedServiceInstance, PodRegistrationPlan } from './pod-plan.ts'

const targetsOf = ({ memberships, standbyRoutes = [] }: PlannedServiceInstance): readonly number[] =>
  [...standbyRoutes, ...memberships.flatMap(({ routes }) => routes)].map(({ target }) => target)

/** Returns where the intentions for a pod's identity apply. Adding a Service for its metrics must not cut callers off. */
export function identityScopeOf({ service, shortName }: PlannedServiceInstance, pod: OwnedPod): IdentityScope {
  if (service === undefined)
    return shortName === workloadIdentityOf(pod) || derivePodIdentity(pod).source === 'annotation' ? 'pod' : 'account'
  const ports = service.spec?.ports ?? []
  return ports.length > 0 && ports.every(({ name = '' }) => name.includes('metrics')) ? 'fallback' : 'service'
}

/** Returns the identities of a service's pods, and then their other services on the same ports; null if there are none. */
export function servicesSharingIntentions(service: string, plans: Iterable<PodRegistrationPlan>): string[] | null {
  const [identities, siblings] = [new Set<string>(), new Set<string>()]
  for (const { pod, instances } of plans) {
    const own = instances.find(({ name }) => name === service)
    if (instances.length < 2 || !own || recordedIdentityOf(pod) === undefined) continue
    const ports = targetsOf(own)
    for (const other of instances.filter((each) => each !== own)) {
      if (!other.isAdditional && identityScopeOf(other, pod) !== 'service') identities.add(other.name)
      else if (targetsOf(other).some((port) => port > 0 && ports.includes(port))) siblings.add(other.name)
    }
  }
  const names = new Set([...[...identities].sort(), ...[...siblings].sort()])
  return names.size === 0 ? null : [...names].slice(0, KUBERNETES_SERVICE_LIMITS.sharedIntentions)
}
