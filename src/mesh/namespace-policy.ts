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
export const NAMESPACE_POLICY_LIMITS = {
  namespaces: 10_000,
  exceptions: 256,
  joiningPods: 1_000,
  nameLength: 253,
  nameServers: 8,
}

/** The namespace label that selects an EgressMode. */
export const EGRESS_LABEL = 'hanse/egress'

/** Whether a sidecar passes connections that leave the mesh through (empty), reports them too, or blocks them. */
export type EgressMode = '' | 'audit' | 'enforce'

/** The namespace whose policy lists the cluster's name servers. */
export const NAME_SERVERS_NAMESPACE = 'kube-system'

/** Whether a policy may list an address as a name server. Envoy rejects an IPv6 zone. */
export const isNameServerAddress = (address: string): boolean => isIP(address) !== 0 && !address.includes('%')

/** Whether a policy has no effect, and so is not stored. */
export const isEmptyNamespacePolicy = ({ Audit, Exceptions, Egress, NameServers }: NamespacePolicy): boolean =>
  !Audit && !Exceptions?.length && Egress === '' && !NameServers?.length

/** Describes why a policy cannot be stored, if it cannot. */
export function findNamespacePolicyProblem({
  Namespace,
  Exceptions,
  JoiningPods,
  Egress,
  NameServers,
}: NamespacePolicy): string | undefined {
  const { exceptions, joiningPods, nameLength, nameServers } = NAMESPACE_POLICY_LIMITS
  if (!isNamespaceName(Namespace) || Namespace !== Namespace.toLowerCase())
    return 'Namespace is not the name of a namespace'
  if ((Exceptions?.length ?? 0) > exceptions) return `the namespace would have more than ${exceptions} excepted ports`
  if ((JoiningPods?.length ?? 0) > joiningPods) return `JoiningPods has more than ${joiningPods} items`
  if (!['', 'audit', 'enforce'].includes(Egress)) return 'Egress is neither "audit" nor "enforce"'
  if (NameServers?.length) {
    if (Namespace !== NAME_SERVERS_NAMESPACE) return `only the policy of ${NAME_SERVERS_NAMESPACE} has NameServers`
    if (NameServers.length > nameServers) return `NameServers has more than ${nameServers} items`
    if (!NameServers.every(isNameServerAddress)) return 'a name server is not an IP address'
  }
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
