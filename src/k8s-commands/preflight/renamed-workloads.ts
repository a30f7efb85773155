/**
 * The preflight check of fixed identities, which pods get once a migration from flat names ends: lists the workloads
 * whose next pods will call under another name.
 */
import {
  ANNOTATION_PREFIX,
  AnnotationReader,
  derivePodIdentity,
  indexJobs,
  type Job,
  type KubeObject,
  type MeshPod,
  namespacedNameOf,
  serviceAccountNameOf,
  type Workload,
  withJobOwner,
  workloadNameOf,
} from '#kubernetes'
import { qualifiedName } from '#mesh'
import {
  ALL_NAMESPACES_ARGS,
  isForbidden,
  listObjects,
  listObjectsIfAllowed,
  loadDesiredCatalogModel,
} from '../cluster/mesh-pods.ts'
import type { ReleaseUpgrade, UpgradeWarning } from '../upgrade/installed-version.ts'

const JOBS_SKIPPED: UpgradeWarning = {
  level: 'warning',
  text: 'skipped the check for Jobs whose identity will change, because listing Jobs is forbidden',
  hint: 'run the command as a user who may list jobs.batch in all namespaces',
}

const warnings = (texts: Iterable<string>, hint: string): readonly UpgradeWarning[] =>
  [...new Set(texts)].sort().map((text) => ({ level: 'warning', text, hint }))

/**
 * Reads the Jobs and ServiceAccounts, from which it predicts the identity that the webhook gives a pod.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function predictIdentities({ after: { acls, injection }, tools }: ReleaseUpgrade) {
  const [jobs, accounts] = await Promise.all([
    listObjects<Job & Workload>(tools, 'jobs.batch', ...ALL_NAMESPACES_ARGS).catch((error: unknown) => {
      if (!isForbidden(error)) throw error
      return undefined
    }),
    acls.manage ? listObjectsIfAllowed<KubeObject>(tools, 'serviceaccounts', ...ALL_NAMESPACES_ARGS) : [],
  ])
  const jobOf = indexJobs(jobs ?? [])
  const byAccount = new Map(accounts.map((each) => [namespacedNameOf(each), each.metadata.annotations]))
  const identityOf = (pod: MeshPod) => {
    const { namespace = '' } = pod.metadata
    const account = new AnnotationReader(
      byAccount.get(namespacedNameOf({ metadata: { namespace, name: serviceAccountNameOf(pod) } })),
    )
    const owned = withJobOwner(pod, jobOf(pod), injection)
    return qualifiedName(namespace, derivePodIdentity(owned, account.text('service-name')).name)
  }
  return { jobs: jobs ?? [], skipped: jobs ? [] : [JOBS_SKIPPED], identityOf }
}

/**
 * Returns the warnings for an upgrade that starts to record identities.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function findRenamedWorkloads(upgrade: ReleaseUpgrade): Promise<readonly UpgradeWarning[]> {
  const pods = await upgrade.listPods()
  if (pods.length === 0) return []
  const [model, { skipped, identityOf }] = await Promise.all([
    loadDesiredCatalogModel(pods, upgrade.after, upgrade.tools),
    predictIdentities(upgrade),
  ])
  const [renamed, sharing] = [new Set<string>(), new Set<string>()]
  for (const pod of pods) {
    const { namespace = '', uid = '' } = pod.metadata
    const plan = model.planOf(uid)
    const names = plan?.hasQualifiedNames ? plan.instances.map(({ name }) => name) : []
    if (names.length === 0) continue
    const next = identityOf(pod)
    const workload = `${namespace}/${workloadNameOf(pod)}`
    if (next !== names[0]) renamed.add(`new pods of ${workload} will call as "${next}" instead of "${names[0]}"`)
    if (names.length > 1)
      sharing.add(`new pods of ${workload} will share intentions between ${names.toSorted().join(', ')}`)
  }
  return [
    ...skipped,
    ...warnings(
      renamed,
      `add the new name to every allow and deny of the old name first, or keep the old name with the pod annotation ${ANNOTATION_PREFIX}connect-service`,
    ),
    ...warnings(sharing, 'see docs/reference/identities.md#several-services-on-one-pod'),
  ]
}
