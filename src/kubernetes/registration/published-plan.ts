/**
 * Reconstructs from the catalog what an earlier controller has published for a pod, so that a new leader makes before it
 * breaks (endpoint-handover.ts), also for a selector that changed while there was no leader. No I/O.
 */
import { splitQualifiedName } from '#mesh'
import { resolvePodMeshOptions } from '../injection/pod-options.ts'
import { type PodRegistrationPlan, type PodRegistrationPlanInputs, serviceInstance } from './pod-plan.ts'

/** @param published - the services of which the catalog lists the pod as an endpoint */
export function publishedPlanOf(
  plan: PodRegistrationPlan,
  published: readonly string[],
  { settings, services }: PodRegistrationPlanInputs,
): PodRegistrationPlan {
  const { pod } = plan
  const kept = plan.instances.filter(({ name, isCalled }) => isCalled && published.includes(name))
  const left = published
    // A pod that only shares a Service's name, such as a Job's pod, is registered under it without being an endpoint.
    .filter((name) => !plan.instances.some((each) => each.name === name && !each.standbyRoutes))
    .map((name) => splitQualifiedName(name))
    .flatMap(
      ({ namespace, name }) => (namespace === pod.metadata.namespace && services.get(`${namespace}/${name}`)) || [],
    )
    .map((service) => {
      const selection = { service }
      const options = resolvePodMeshOptions(pod, {}, settings)
      return serviceInstance(selection, { pod, options, selecting: [selection, ...services.selecting(pod)] }, 0)
    })
  return { ...plan, instances: [...kept, ...left] }
}
