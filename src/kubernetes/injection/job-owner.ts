/**
 * Decides whether a Job's owner gives a pod its identity, and records that owner on the pod. The controller and the CLI
 * can then name the pod's workload without reading the Job. No I/O.
 */
import type { KubeObject } from '../api/kube-api.ts'
import { AnnotationReader, isFalseString } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import {
  derivePodIdentity,
  JOB_OWNER_KEY,
  type OwnedPod,
  type OwnerReference,
  ownerOf,
  recordsIdentity,
} from './pod-identity.ts'

/** The pod annotation with which a Job's pod takes its identity from the Job itself, if it is false. */
export const IDENTITY_FROM_OWNER = 'identity-from-owner'

/** The fields of a Job that bear on its pods' identity. */
export interface Job extends KubeObject {
  readonly metadata: KubeObject['metadata'] & Pick<OwnedPod['metadata'], 'generateName' | 'ownerReferences'>
}

/** Whether a pod takes the identity of its Job's owner. Injection rejects an invalid annotation. */
export function usesJobOwner({ metadata }: OwnedPod, settings: InjectionSettings): boolean {
  const value = new AnnotationReader(metadata.annotations).text('identity-from-owner')
  return !isFalseString(value) && recordsIdentity(settings)
}

/** The name of a pod's Job. Other API groups, such as Volcano's, also have a kind `Job`. */
export function jobNameOf(pod: OwnedPod): string | undefined {
  const { kind, name, apiVersion = 'batch/v1' } = ownerOf(pod) ?? {}
  return kind === 'Job' && apiVersion.startsWith('batch/') ? name : undefined
}

/** The name of a pod's Job, if the pod's identity depends on that Job's owner. */
export const decidingJobNameOf = (pod: OwnedPod, settings: InjectionSettings): string | undefined =>
  usesJobOwner(pod, settings) && derivePodIdentity(pod).source === 'workload' ? jobNameOf(pod) : undefined

/** A Job's controller. A tool that starts a CronJob by hand need not mark its reference as the controller. */
export const ownerOfJob = ({ metadata: { ownerReferences = [] } }: Job): OwnerReference | undefined =>
  ownerReferences.find(({ controller }) => controller) ?? ownerReferences.find(({ kind }) => kind === 'CronJob')

/** Removes the recorded owner, which a manifest may have copied from a running pod. */
export function withoutJobOwner<T extends OwnedPod>(pod: T): T {
  const { [JOB_OWNER_KEY]: recorded, ...annotations } = pod.metadata.annotations ?? {}
  return recorded === undefined ? pod : { ...pod, metadata: { ...pod.metadata, annotations } }
}

/** Records the owner of a pod's Job, if it decides the pod's identity. */
export function withJobOwner<T extends OwnedPod>(pod: T, job: Job | undefined, settings: InjectionSettings): T {
  const owner = job && decidingJobNameOf(pod, settings) !== undefined ? ownerOfJob(job) : undefined
  if (owner === undefined) return withoutJobOwner(pod)
  const annotations = { ...pod.metadata.annotations, [JOB_OWNER_KEY]: `${owner.kind}/${owner.name}` }
  return { ...pod, metadata: { ...pod.metadata, annotations } }
}

/** Returns a function that finds a pod's Job in a list. */
export function indexJobs(jobs: readonly Job[]): (pod: OwnedPod) => Job | undefined {
  const byName = new Map(jobs.map((job) => [`${job.metadata.namespace}/${job.metadata.name}`, job]))
  return (pod) => byName.get(`${pod.metadata.namespace}/${jobNameOf(pod) ?? ''}`)
}
