/**
 * Asks the API server whether it would admit a pod. A server-side dry run passes all of admission, and stores nothing.
 */
import { errorMessageOf } from '#base'
import {
  CONNECT_INJECT_KEY,
  INJECTED_METADATA_KEYS,
  INJECTED_STATUS,
  type InjectablePod,
  type LimitRange,
  type MeshPod,
  type ResourcePolicies,
  type ResourceQuota,
  serviceAccountNameOf,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjectsIfAllowed } from '../cluster/mesh-pods.ts'

/** `unknown` means that admission gave no verdict, for example because the user may not create pods. */
export type DryRunResult =
  | { readonly is: 'admitted'; readonly pod: InjectablePod }
  | { readonly is: 'rejected' | 'unknown'; readonly message: string }

const VERDICT = /is forbidden|is invalid|denied (?:the )?request|failed calling webhook/
const NO_VERDICT = /cannot create resource "pods"|status unknown for quota/
/** The API server and the scheduler set these fields, and admission may reject a new pod that has them. */
const ASSIGNED_FIELDS = ['nodeName', 'priority', 'preemptionPolicy', 'overhead', 'ephemeralContainers']
const FROM_STDIN = ['--validate=false', '--filename=-', '--output=json']
/** Names the security context constraint (SCC) that admitted a pod on OpenShift. */
const SCC_KEY = 'openshift.io/scc'

/** A copy of a pod under a generated name, as JSON. */
function copyOf({ metadata: { name, labels, annotations, ownerReferences: owners }, spec }: MeshPod): string {
  // Policies may require an owner. Blocking its deletion would need a further permission.
  const ownerReferences = owners?.flatMap((owner) => ('uid' in owner ? { ...owner, blockOwnerDeletion: false } : []))
  return JSON.stringify({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { generateName: `${name}-`, labels, annotations, ownerReferences },
    spec: Object.fromEntries(Object.entries(spec).filter(([field]) => !ASSIGNED_FIELDS.includes(field))),
  })
}

const needsSccReview = (scc: string | undefined): scc is string => Boolean(scc) && !scc?.startsWith('restricted')

/**
 * Submits many pods of one namespace with one kubectl, whose start costs more than a dry run.
 * @returns whether all were admitted with a sidecar. If not, only dryRunPod() can tell which was not, and why
 */
export async function areAllInjected(pods: readonly MeshPod[], tools: ClusterTools): Promise<boolean> {
  const field = (key: string) => `{.metadata.annotations.${key.replaceAll('.', '\\.')}}`
  const output = `--output=jsonpath=${field(INJECTED_METADATA_KEYS.status)} ${field(SCC_KEY)}{"\\n"}`
  const namespace = pods[0]?.metadata.namespace ?? tools.namespace
  const args = ['create', '--dry-run=server', ...FROM_STDIN.slice(0, -1), output, '--namespace', namespace]
  const text = await tools.kubectl(args, { input: pods.map(copyOf).join('\n') }).catch(() => '')
  const lines = text.split('\n').map((line) => line.split(' '))
  return lines.filter(([status, scc]) => status === INJECTED_STATUS && !needsSccReview(scc)).length === pods.length
}

/** Submits a copy of a pod in the pod's namespace. */
export async function dryRunPod(original: MeshPod, tools: ClusterTools): Promise<DryRunResult> {
  const { namespace = tools.namespace } = original.metadata
  const input = copyOf(original)
  try {
    const pod: InjectablePod = JSON.parse(
      await tools.kubectl(['create', '--dry-run=server', ...FROM_STDIN, '--namespace', namespace], { input }),
    )
    const scc = pod.metadata.annotations?.[SCC_KEY]
    if (!needsSccReview(scc) || (await mayUseScc(pod, namespace, scc, tools))) return { is: 'admitted', pod }
    // This is no rejection: OpenShift prefers an administrator's `anyuid` even for a pod that needs no privileges.
    const message = `OpenShift admitted the dry run through the security context constraint "${scc}", which the pod's ServiceAccount is not known to have`
    return { is: 'unknown', message }
  } catch (error) {
    tools.signal.throwIfAborted()
    // kubectl first prints the warnings of policies that do not reject the pod.
    const message = errorMessageOf(error)
      .replace(/^kubectl create: /, '')
      .replaceAll(/^Warning: .*\n/gm, '')
    return { is: VERDICT.test(message) && !NO_VERDICT.test(message) ? 'rejected' : 'unknown', message }
  }
}

/** A dry run may use the user's SCCs too, but a workload's pods have only those of their ServiceAccount. */
async function mayUseScc(pod: InjectablePod, namespace: string, name: string, tools: ClusterTools): Promise<boolean> {
  const input = JSON.stringify({
    apiVersion: 'authorization.k8s.io/v1',
    kind: 'LocalSubjectAccessReview',
    spec: {
      user: `system:serviceaccount:${namespace}:${serviceAccountNameOf(pod)}`,
      groups: ['system:authenticated', 'system:serviceaccounts', `system:serviceaccounts:${namespace}`],
      resourceAttributes: {
        verb: 'use',
        group: 'security.openshift.io',
        resource: 'securitycontextconstraints',
        name,
        namespace,
      },
    },
  })
  try {
    return JSON.parse(await tools.kubectl(['create', ...FROM_STDIN, '--namespace', namespace], { input })).status
      .allowed
  } catch {
    tools.signal.throwIfAborted()
    return false
  }
}

/** Sets the annotation that makes the webhook inject a pod, or skip it, whatever its namespace's label says. */
export const withInjection = (pod: InjectablePod, isOn: boolean): InjectablePod => ({
  ...pod,
  metadata: { ...pod.metadata, annotations: { ...pod.metadata.annotations, [CONNECT_INJECT_KEY]: String(isOn) } },
})

/** Reads those of a namespace's policies that the user may list. @throws TOOL_FAILED, TOOL_MISSING */
export async function readResourcePolicies(namespace: string, tools: ClusterTools): Promise<ResourcePolicies> {
  const [limitRanges, quotas] = await Promise.all([
    listObjectsIfAllowed<LimitRange>(tools, 'limitranges', '--namespace', namespace),
    listObjectsIfAllowed<ResourceQuota>(tools, 'resourcequotas', '--namespace', namespace),
  ])
  return { limitRanges, quotas }
}
