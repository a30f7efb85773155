/**
 * The limits of a namespace policy, and what audit mode does to intentions. Reasons: docs/decisions/0028-audit-mode.md.
 */
import { isIP } from 'node:net'
import { intentionNamespace, isNamespaceName } from '#base'
import { type Intention, type NamespacePolicy, ServiceIntentions, SourceIntention } from '#codec'
import { type ConfigEntrySource, overlayConfigEntryChange } from './entries/entry-source.ts'
import { intentionPrecedence } from './entries/intentions.ts'
import { isSameIntentionSource } from './intentions/view.ts'

/** `namespaces` applies to a datacenter, and the others to one namespace. */
export const NAMESPACE_POLICY_LIMITS = { namespaces: 10_000, exceptions: 256, joiningPods: 1_000, nameLength: 253 }

/** Whether a sidecar passes connections that leave the mesh through (empty), reports them too, or blocks them. */
export type EgressMode = '' | 'audit' | 'enforce'

/** The namespace whose policy lists the cluster's name servers. */
export const NAME_SERVERS_NAMESPACE = 'kube-system'

/** Describes why a policy cannot be stored, if it cannot. */
export function findNamespacePolicyProblem({
  Namespace,
  Exceptions,
  JoiningPods,
}: NamespacePolicy): string | undefined {
  const { exceptions, joiningPods, nameLength } = NAMESPACE_POLICY_LIMITS
  if (!isNamespaceName(Namespace) || Namespace !== Namespace.toLowerCase())
    return 'Namespace is not the name of a namespace'
  if ((Exceptions?.length ?? 0) > exceptions) return `the namespace would have more than ${exceptions} excepted ports`
  if ((JoiningPods?.length ?? 0) > joiningPods) return `JoiningPods has more than ${joiningPods} items`
  for (const { Service, Port } of Exceptions ?? []) {
    if (Service === '' || Service.length > nameLength || intentionNamespace(Service) !== Namespace)
      return `an exception names no service of namespace "${Namespace}"`
    if (Port < 1 || Port > 65_535) return `${Port} is not a port`
  }
  const areValid = (JoiningPods ?? []).every(
    ({ Name, Addresses }) => Name.length <= nameLength && Addresses && Addresses.length <= 2 && Addresses.every(isIP),
  )
  return areValid ? undefined : 'a joining pod has an invalid name or address'
}

const ALLOW_ALL = SourceIntention.of({
  Name: '*',
  Action: 'allow',
  Type: 'consul',
  Precedence: intentionPrecedence('*', '*'),
  Description: 'Audit mode',
})

/**
 * Returns the entries as they apply to a destination in audit mode: `*` may call `*`. That intention has the lowest
 * precedence, so it replaces only the default policy and the mesh-wide deny that stands for one.
 */
export function withAuditMode(entries: ConfigEntrySource): ConfigEntrySource {
  const stored = entries.get('service-intentions', '*') ?? ServiceIntentions.of({ Name: '*' })
  const others = (stored.Sources ?? []).filter(
    (each) => each && !isSameIntentionSource(each, { name: '*', datacenter: '' }),
  )
  const entry = { ...stored, Sources: [...others, ALLOW_ALL] }
  return overlayConfigEntryChange(entries, { kind: 'service-intentions', name: '*', entry })
}

/** Whether an intention is the one that `withAuditMode()` adds. */
export const isAuditIntention = ({ DestinationName, Description }: Intention): boolean =>
  DestinationName === '*' && Description === ALLOW_ALL.Description
