/**
 * Computes the namespace policies that a cluster's namespace labels and PortExceptions ask for. No I/O.
 */
import { canonicalHost, qualifiedName } from '#base'
import { type ExceptedPort, type JoiningPod, NamespacePolicy } from '#codec'
import {
  EGRESS_LABEL,
  type EgressMode,
  findNamespacePolicyProblem,
  isNameServerAddress,
  NAME_SERVERS_NAMESPACE,
  NAMESPACE_POLICY_LIMITS,
} from '#mesh'
import type { KubeObject } from '../api/kube-api.ts'
import { namespaceOf } from '../definitions/namespace-rules.ts'
import { AUDIT_LABEL, type PortException } from '../definitions/port-exceptions.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { isNamespaceAllowed, shouldInject } from '../injection/pod-options.ts'
import type { MeshPod } from '../registration/trimmed-objects.ts'

/** A namespace in audit mode, and its pods without a sidecar. */
export interface AuditedNamespace {
  readonly namespace: KubeObject
  readonly pods: readonly MeshPod[]
}

/** Whether a namespace asks for audit mode, and may have it. */
export const isAudited = ({ metadata }: KubeObject, settings: InjectionSettings): boolean =>
  metadata.labels?.[AUDIT_LABEL] === 'true' && settings.allowAuditMode && isNamespaceAllowed(metadata.name, settings)

/** Returns a namespace's egress mode. An unknown value audits: blocking might cause an outage, and ignoring it would hide it. */
export function egressModeOf({ metadata }: KubeObject, settings: InjectionSettings): EgressMode {
  const value = metadata.labels?.[EGRESS_LABEL]
  if (value === undefined || !isNamespaceAllowed(metadata.name, settings)) return ''
  return value === 'enforce' ? value : 'audit'
}

/** Describes why a namespace's egress label does not do what it says, if it does not. */
export function findEgressLabelProblem(namespace: KubeObject, settings: InjectionSettings): string | undefined {
  const [value, mode] = [namespace.metadata.labels?.[EGRESS_LABEL], egressModeOf(namespace, settings)]
  if (value === undefined) return undefined
  if (mode === '') return `the label ${EGRESS_LABEL} has no effect, because the namespace is excluded from the mesh`
  if (value === mode) return undefined
  return `the label ${EGRESS_LABEL} is "${value}" instead of "audit" or "enforce", so sidecars audit and block nothing`
}

/** The cluster's inputs to egress control. */
export interface EgressInputs {
  readonly namespaces: readonly KubeObject[]
  /** The addresses of cluster DNS, the most important first. Empty if they are not to be published. */
  readonly nameServers: readonly string[]
}

function joiningPods(
  {
    namespace: {
      metadata: { name, labels },
    },
    pods,
  }: AuditedNamespace,
  settings: InjectionSettings,
): JoiningPod[] {
  const willJoin = (pod: MeshPod) => {
    try {
      return shouldInject(pod, name, settings, labels)
    } catch {
      // The webhook will reject the pod's invalid annotation.
      return false
    }
  }
  return pods
    .filter((pod) => pod.status?.podIP && !['Succeeded', 'Failed'].includes(pod.status.phase ?? '') && willJoin(pod))
    .map(({ metadata, status }) => ({
      Name: metadata.name,
      Addresses: status?.podIPs?.map(({ ip }) => ip) ?? [status?.podIP ?? ''],
      IsTerminating: metadata.deletionTimestamp !== undefined,
    }))
    .sort((a, b) => (a.Name < b.Name ? -1 : 1))
    .slice(0, NAMESPACE_POLICY_LIMITS.joiningPods)
}

function findExceptionProblem(object: PortException, settings: InjectionSettings): string | undefined {
  if (!settings.allowPortExceptions) return "the mesh's operator has not set connectInject.allowPortExceptions"
  if (!isNamespaceAllowed(namespaceOf(object), settings)) return 'the namespace is excluded from the mesh'
  return undefined
}

/** Returns the policies by namespace, and the reason for each exception that they omit. */
export function planNamespacePolicies(
  audited: readonly AuditedNamespace[],
  exceptions: readonly PortException[],
  egress: EgressInputs,
  settings: InjectionSettings,
) {
  const policies = new Map<string, NamespacePolicy>()
  const problems = new Map<PortException, string>()
  for (const each of audited) {
    const { name: Namespace } = each.namespace.metadata
    policies.set(
      Namespace,
      NamespacePolicy.of({ Namespace, Audit: true, Exceptions: [], JoiningPods: joiningPods(each, settings) }),
    )
  }
  const policyOf = (Namespace: string) =>
    policies.get(Namespace) ?? NamespacePolicy.of({ Namespace, Exceptions: [], JoiningPods: [] })
  for (const each of egress.namespaces) {
    const Egress = egressModeOf(each, settings)
    if (Egress !== '') policies.set(each.metadata.name, { ...policyOf(each.metadata.name), Egress })
  }
  const addresses = new Set(egress.nameServers.filter(isNameServerAddress).map(canonicalHost))
  const NameServers = [...addresses].slice(0, NAMESPACE_POLICY_LIMITS.nameServers)
  if (NameServers.length > 0) policies.set(NAME_SERVERS_NAMESPACE, { ...policyOf(NAME_SERVERS_NAMESPACE), NameServers })
  // Oldest first, so that a new exception never displaces one that works.
  const age = ({ metadata }: PortException) => `${metadata.creationTimestamp} ${metadata.name}`
  for (const object of exceptions.toSorted((a, b) => (age(a) < age(b) ? -1 : 1))) {
    const Namespace = namespaceOf(object)
    const before = policyOf(Namespace)
    const added = object.spec.ports.map(
      (Port): ExceptedPort => ({ Service: qualifiedName(Namespace, object.spec.service), Port }),
    )
    const policy = { ...before, Exceptions: [...(before.Exceptions ?? []), ...added] }
    const problem = findExceptionProblem(object, settings) ?? findNamespacePolicyProblem({ ...policy, JoiningPods: [] })
    if (problem === undefined) policies.set(Namespace, policy)
    else problems.set(object, problem)
  }
  return { policies, problems }
}
