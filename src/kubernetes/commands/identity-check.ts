/**
 * The preflight check of fixed identities: lists the running pods that will call under another name once they restart.
 */
import { qualifiedName } from '#mesh'
import type { KubeObject } from '../api/kube-api.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { AnnotationReader } from '../injection/annotations.ts'
import { derivePodIdentity, recordsIdentity, serviceAccountNameOf, workloadNameOf } from '../injection/pod-identity.ts'
import { namespacedNameOf } from '../registration/trimmed-objects.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'
import { ALL_NAMESPACES_ARGS, listInjectedPods, listObjectsIfAllowed, loadDesiredCatalogModel } from './mesh-pods.ts'

const fixesIdentities = ({ injection, defaults }: ControllerSettings): boolean =>
  injection.enabled && recordsIdentity({ ...injection, defaults })

/**
 * Returns the warnings for an upgrade that starts to record identities.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function identityChangeWarnings(
  before: ControllerSettings,
  after: ControllerSettings,
  tools: ClusterTools,
): Promise<readonly Omit<Finding, 'what'>[]> {
  if (!before.injection.enabled || fixesIdentities(before) || !fixesIdentities(after)) return []
  const pods = await listInjectedPods(before, tools)
  if (pods.length === 0) return []
  const [model, accounts] = await Promise.all([
    loadDesiredCatalogModel(pods, after, tools),
    after.acls.manage ? listObjectsIfAllowed<KubeObject>(tools, 'serviceaccounts', ...ALL_NAMESPACES_ARGS) : [],
  ])
  const byAccount = new Map(accounts.map((each) => [namespacedNameOf(each), each.metadata.annotations]))
  const [renamed, sharing] = [new Set<string>(), new Set<string>()]
  for (const pod of pods) {
    const { namespace = '', uid = '' } = pod.metadata
    const plan = model.planOf(uid)
    const names = plan?.hasQualifiedNames ? plan.instances.map(({ name }) => name) : []
    if (names.length === 0) continue
    const account = new AnnotationReader(
      byAccount.get(namespacedNameOf({ metadata: { namespace, name: serviceAccountNameOf(pod) } })),
    )
    const next = qualifiedName(namespace, derivePodIdentity(pod, account.text('service-name')).name)
    const workload = `${namespace}/${workloadNameOf(pod)}`
    if (next !== names[0]) renamed.add(`new pods of ${workload} will call as "${next}" instead of "${names[0]}"`)
    if (names.length > 1)
      sharing.add(`new pods of ${workload} will share intentions between ${names.toSorted().join(', ')}`)
  }
  const warnings = (texts: ReadonlySet<string>, hint: string) =>
    [...texts].sort().map((text) => ({ level: 'warning' as const, text, hint }))
  return [
    ...warnings(
      renamed,
      'add the new name to every allow and deny of the old name first, or keep the old name with the pod annotation consul.hashicorp.com/connect-service',
    ),
    ...warnings(sharing, 'see docs/guides/identities.md#several-services-on-one-pod'),
  ]
}
