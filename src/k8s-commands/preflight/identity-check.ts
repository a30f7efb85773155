/**
 * The preflight check of fixed identities: lists the workloads whose next pods will call under another name.
 */
import { errorMessageOf, resolveWorkloadOptions } from '#base'
import {
  ANNOTATION_PREFIX,
  AnnotationReader,
  type ControllerSettings,
  derivePodIdentity,
  IDENTITY_FROM_OWNER,
  indexJobs,
  isSelectedForInjection,
  type Job,
  type KubeObject,
  type MeshPod,
  namespacedNameOf,
  recordsIdentity,
  serviceAccountNameOf,
  type Workload,
  withJobOwner,
  workloadNameOf,
  wouldInjectIfNamespaceLabeled,
} from '#kubernetes'
import { qualifiedName } from '#mesh'
import { templatePod } from '../admission/template-pod.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import {
  ALL_NAMESPACES_ARGS,
  listInjectedPods,
  listObjects,
  listObjectsIfAllowed,
  loadDesiredCatalogModel,
} from '../cluster/mesh-pods.ts'

type Warning = Omit<Finding, 'what'>

const ADD_NEW_NAME = 'add the new name to every allow and deny of the old name first'
const JOBS_SKIPPED: Warning = {
  level: 'warning',
  text: 'skipped the check for Jobs whose identity will change, because listing Jobs is forbidden',
  hint: 'run the command as a user who may list jobs.batch in all namespaces',
}

const injectionOf = ({ injection, defaults }: ControllerSettings) => ({ ...injection, defaults })
const fixesIdentities = (settings: ControllerSettings): boolean =>
  settings.injection.enabled && recordsIdentity(injectionOf(settings))
const usesJobOwners = (settings: ControllerSettings): boolean =>
  resolveWorkloadOptions(injectionOf(settings)).identityFromOwner
const warnings = (texts: Iterable<string>, hint: string): readonly Warning[] =>
  [...new Set(texts)].sort().map((text) => ({ level: 'warning', text, hint }))

/** Reads the Jobs and ServiceAccounts, from which it predicts the identity that the webhook gives a pod. */
async function readIdentityInputs({ acls }: ControllerSettings, tools: ClusterTools) {
  const [jobs, accounts] = await Promise.all([
    listObjects<Job & Workload>(tools, 'jobs.batch', ...ALL_NAMESPACES_ARGS).catch((error: unknown) => {
      if (!/\bforbidden\b/i.test(errorMessageOf(error))) throw error
      return undefined
    }),
    acls.manage ? listObjectsIfAllowed<KubeObject>(tools, 'serviceaccounts', ...ALL_NAMESPACES_ARGS) : [],
  ])
  const jobOf = indexJobs(jobs ?? [])
  const byAccount = new Map(accounts.map((each) => [namespacedNameOf(each), each.metadata.annotations]))
  const identityOf = (pod: MeshPod, settings: ControllerSettings) => {
    const { namespace = '' } = pod.metadata
    const account = new AnnotationReader(
      byAccount.get(namespacedNameOf({ metadata: { namespace, name: serviceAccountNameOf(pod) } })),
    )
    const owned = withJobOwner(pod, jobOf(pod), injectionOf(settings))
    return qualifiedName(namespace, derivePodIdentity(owned, account.text('service-name')).name)
  }
  return { jobs, identityOf }
}

/** Examines Jobs instead of pods, because most Jobs have finished at the time of an upgrade. */
async function jobWarnings(before: ControllerSettings, after: ControllerSettings, tools: ClusterTools) {
  const [{ jobs, identityOf }, namespaces] = await Promise.all([
    readIdentityInputs(after, tools),
    listObjectsIfAllowed<KubeObject>(tools, 'namespaces'),
  ])
  if (jobs === undefined) return [JOBS_SKIPPED]
  const labels = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata.labels]))
  const context = {
    settings: injectionOf(after),
    releaseNamespace: after.namespace,
    labelsOf: (name: string) => labels.get(name) ?? {},
  }
  const renamed = jobs.flatMap(templatePod).flatMap((pod) => {
    const { namespace = '' } = pod.metadata
    // The first test skips a pod with an invalid annotation, for which the second would throw.
    if (!wouldInjectIfNamespaceLabeled(pod, namespace, context) || !isSelectedForInjection(pod, namespace, context))
      return []
    const [old, next] = [identityOf(pod, before), identityOf(pod, after)]
    return old === next ? [] : `new pods of Job ${namespacedNameOf(pod)} will call as "${next}" instead of "${old}"`
  })
  const keep = `set the pod annotation ${ANNOTATION_PREFIX}${IDENTITY_FROM_OWNER} to "${usesJobOwners(before)}"`
  return warnings(renamed, `${ADD_NEW_NAME}, or ${keep}`)
}

/**
 * Returns the warnings for an upgrade that starts to record identities, or changes the identities of Jobs.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function identityChangeWarnings(
  before: ControllerSettings,
  after: ControllerSettings,
  tools: ClusterTools,
  listPods = () => listInjectedPods(before, tools),
): Promise<readonly Warning[]> {
  if (!before.injection.enabled || !fixesIdentities(after)) return []
  if (fixesIdentities(before))
    return usesJobOwners(before) === usesJobOwners(after) ? [] : jobWarnings(before, after, tools)
  const pods = await listPods()
  if (pods.length === 0) return []
  const [model, { jobs, identityOf }] = await Promise.all([
    loadDesiredCatalogModel(pods, after, tools),
    readIdentityInputs(after, tools),
  ])
  const [renamed, sharing] = [new Set<string>(), new Set<string>()]
  for (const pod of pods) {
    const { namespace = '', uid = '' } = pod.metadata
    const plan = model.planOf(uid)
    const names = plan?.hasQualifiedNames ? plan.instances.map(({ name }) => name) : []
    if (names.length === 0) continue
    const next = identityOf(pod, after)
    const workload = `${namespace}/${workloadNameOf(pod)}`
    if (next !== names[0]) renamed.add(`new pods of ${workload} will call as "${next}" instead of "${names[0]}"`)
    if (names.length > 1)
      sharing.add(`new pods of ${workload} will share intentions between ${names.toSorted().join(', ')}`)
  }
  return [
    ...(jobs === undefined && usesJobOwners(after) ? [JOBS_SKIPPED] : []),
    ...warnings(
      renamed,
      `${ADD_NEW_NAME}, or keep the old name with the pod annotation ${ANNOTATION_PREFIX}connect-service`,
    ),
    ...warnings(sharing, 'see docs/reference/identities.md#several-services-on-one-pod'),
  ]
}
