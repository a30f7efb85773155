/**
 * Finds the identities that come from a generated name, and so lose their intentions at the next run. No I/O.
 */
import {
  ANNOTATION_PREFIX,
  asAdmitted,
  derivePodIdentity,
  IDENTITY_FROM_OWNER,
  type InjectionContext,
  type Job,
  type MeshPod,
  type OwnedPod,
  ownerOfJob,
  recordsIdentity,
  usesJobOwner,
  withJobOwner,
  workloadNameOf,
  workloadOwnerOf,
  wouldInjectIfNamespaceLabeled,
} from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'
import { hasSidecar } from './members.ts'

/** Users name these once, so a number in the name is no sign of a run. */
const LASTING_KINDS = ['Deployment', 'ReplicaSet', 'StatefulSet', 'DaemonSet', 'CronJob']
const GENERATED_PARTS = [
  // A revision, version, date or timestamp.
  /(?:v|r|rev)?\d+(?:t\d+z?)?/,
  // A hash.
  /(?=[a-f]*\d)[\da-f]{6,}/,
  // The random suffix of Kubernetes, which has no vowels.
  /(?=[a-z]*\d)[bcdfghj-np-tv-xz24-9]{5,10}/,
  // Other random text, in which letters and digits alternate.
  /[a-z]*\d+[a-z]+\d[a-z\d]*/,
]
const GENERATED_PART = new RegExp(`[-.](?:${GENERATED_PARTS.map(({ source }) => source).join('|')})(?:[-.]|$)`)
const OWN_NAME = `give the pods their own ServiceAccount, or the annotation ${ANNOTATION_PREFIX}connect-service`
const FROM_OWNER = `set the pod annotation ${ANNOTATION_PREFIX}${IDENTITY_FROM_OWNER} to "true", or ${OWN_NAME}`

/** Warns if the next run of a pod's workload may have another identity. All runs get the same finding. */
export function changingIdentityFindings(written: MeshPod, context: InjectionContext): readonly Finding[] {
  const { settings, job, accountService } = context
  const { namespace = '' } = written.metadata
  const joins = hasSidecar(written) || wouldInjectIfNamespaceLabeled(written, namespace, context)
  if (!joins || !recordsIdentity(settings) || derivePodIdentity(written, accountService).source !== 'workload')
    return []
  const pod = withJobOwner(written, job, settings)
  const { kind = 'Pod' } = workloadOwnerOf(pod) ?? {}
  const warning = (name: string, text: string, hint: string): Finding[] => [
    { level: 'warning', what: `${kind} ${namespace}/${name}`, text, hint },
  ]
  if (kind === 'CronJob' && !usesJobOwner(pod, settings))
    return warning(workloadNameOf(pod), "a run that is started by hand has its Job's name as its identity", FROM_OWNER)
  const jobOwner = job && ownerOfJob(job)
  if (LASTING_KINDS.includes(kind) || jobOwner?.kind === 'CronJob') return []
  const prefix = generatedPrefixOf(pod, kind, job)
  if (prefix === undefined) return []
  const text =
    'its identity comes from a name that seems to change with each run, so its intentions would not cover the next run'
  return warning(`${prefix}*`, text, jobOwner && kind === 'Job' ? FROM_OWNER : OWN_NAME)
}

/** Returns the part of a workload's name before its generated part; undefined if it seems to have none. */
function generatedPrefixOf(pod: OwnedPod, kind: string, job: Job | undefined): string | undefined {
  if (kind === 'Job' && job?.metadata.generateName) return job.metadata.generateName
  const name = workloadNameOf(asAdmitted(pod))
  const at = name.search(GENERATED_PART)
  return at < 0 ? undefined : name.slice(0, at + 1)
}
