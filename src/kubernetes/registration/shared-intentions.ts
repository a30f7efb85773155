/**
 * Finds the services whose allows a Service can inherit (mesh/proxy-config/port-intentions.ts). Its record lists them,
 * so that their callers get the Service as an upstream in every datacenter. No I/O.
 */
import type { KubernetesService } from '#codec'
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

/** Returns the identities of a service's pods, and then their other services on the same ports. */
export function servicesSharingIntentions(
  service: string,
  plans: Iterable<PodRegistrationPlan>,
): Pick<KubernetesService, 'SharesIntentionsWith' | 'SharesPartlyWith'> {
  const [identities, siblings] = [new Set<string>(), new Set<string>()]
  /** The services whose allows apply on all ports of all pods so far. */
  let complete: readonly string[] | undefined
  for (const { pod, instances } of plans) {
    const own = instances.find(({ name }) => name === service)
    if (!own) continue
    const others = recordedIdentityOf(pod) === undefined ? [] : instances.filter((each) => each !== own)
    const ports = targetsOf(own).filter((port) => port > 0)
    const identity = others.find((each) => !each.isAdditional && identityScopeOf(each, pod) !== 'service')
    const onPorts = others.filter((each) => each !== identity && targetsOf(each).some((port) => ports.includes(port)))
    if (identity) identities.add(identity.name)
    for (const { name } of onPorts) siblings.add(name)
    // A pod that stands by receives none of the Service's calls.
    if (own.standbyRoutes) continue
    const covering = onPorts.filter((each) => ports.every((port) => targetsOf(each).includes(port)))
    // A shared ServiceAccount's allows give way to those of a Service on the same port.
    if (identity && (onPorts.length === 0 || identityScopeOf(identity, pod) !== 'account')) covering.push(identity)
    complete = covering.map(({ name }) => name).filter((name) => complete?.includes(name) ?? true)
  }
  const names = [...new Set([...[...identities].sort(), ...[...siblings].sort()])].slice(
    0,
    KUBERNETES_SERVICE_LIMITS.sharedIntentions,
  )
  const partly = names.filter((name) => !complete?.includes(name))
  return { SharesIntentionsWith: names.length > 0 ? names : null, SharesPartlyWith: partly.length > 0 ? partly : null }
}
