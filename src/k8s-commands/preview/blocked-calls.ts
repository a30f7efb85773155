/**
 * Reports the calls that work without the mesh but not with it, for pods that have joined or are about to.
 */
import { AUDIT_LABEL, type ControllerSettings, exceptedPorts } from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'
import { type Configured, readConfigured } from './configured.ts'
import { describeWorkload, distinctFindings, isIntercepted, type Member } from './members.ts'
import { type NetworkPolicy, networkPolicyFindings } from './network-policies.ts'
import { type OutsideCall, readOutsideCalls } from './outside-callers.ts'
import { wrongProtocolFindings } from './port-protocols.ts'
import type { ObjectReader } from './reader.ts'

/** Whether the operator allows audit mode, and a namespace has its label. */
export const isAudited = (namespace: string, { namespaceOf }: Configured, { injection }: ControllerSettings): boolean =>
  injection.allowAuditMode && namespaceOf(namespace)?.labels?.[AUDIT_LABEL] === 'true'

/** Returns only warnings, because a caller may have a sidecar, and the cluster may not enforce NetworkPolicies. */
export async function checkBlockedCalls(
  members: readonly Member[],
  settings: ControllerSettings,
  reader: ObjectReader,
): Promise<readonly Finding[]> {
  const [callsOf, configured, all] = await Promise.all([
    readOutsideCalls(reader),
    readConfigured(reader, settings),
    reader.list<NetworkPolicy>('networkpolicies.networking.k8s.io'),
  ])
  const policies = Map.groupBy(all, ({ metadata }) => metadata.namespace)
  const callees = [...new Map(members.map((member) => [describeWorkload(member.pod), member])).values()]
  const labels = new Map<string, Readonly<Record<string, string>>>()
  const labelsOf = (name: string) => {
    const own = labels.get(name) ?? { ...configured.namespaceOf(name)?.labels, 'kubernetes.io/metadata.name': name }
    labels.set(name, own)
    return own
  }
  const blocking = new Map<string, ReadonlySet<NetworkPolicy>>()
  const findings = members.flatMap((member) => {
    const calls = callsOf(member)
    const inputs = { policies: policies.get(member.namespace) ?? [], callees, blocking, settings, labelsOf }
    return [
      ...wrongProtocolFindings(member, configured),
      ...calls
        .filter(({ port }) => !acceptsPlaintext(member, port, configured))
        .map((call) => refusedCall(call, member, configured, settings)),
      ...networkPolicyFindings(
        member,
        calls.map(({ port }) => port),
        inputs,
      ),
    ]
  })
  return [...distinctFindings(findings), ...reader.gaps]
}

function acceptsPlaintext(
  member: Member,
  port: number,
  { exceptions, serviceDefaults, proxyDefaults }: Configured,
): boolean {
  const { options, namespace, instances } = member
  const { listeners, exposedPaths, metrics } = options
  const isPermissive = (name: string) =>
    (serviceDefaults(member, name)?.mutualTLSMode || proxyDefaults?.mutualTLSMode) === 'permissive'
  const serving = instances.filter(
    (each) => each.port === port || each.memberships.some(({ routes }) => routes.some(({ target }) => target === port)),
  )
  return (
    !isIntercepted(member, port) ||
    (metrics.enabled && metrics.port === port) ||
    [...listeners, ...exposedPaths].some(({ listenerPort }) => listenerPort === port) ||
    exceptedPorts(
      exceptions,
      namespace,
      instances.map(({ shortName }) => shortName),
    ).includes(port) ||
    serving.some(({ shortName }) => isPermissive(shortName))
  )
}

function refusedCall(
  { what, caller, port }: OutsideCall,
  member: Member,
  configured: Configured,
  settings: ControllerSettings,
): Finding {
  const { pod, namespace, instances } = member
  const when = isAudited(namespace, configured, settings) ? 'once audit mode ends' : 'in the mesh'
  const text = `${when}, port ${port} of ${describeWorkload(pod)} requires mTLS, and refuses ${caller}`
  const exception = `a PortException in ${namespace} with the spec {service: ${instances[0].shortName}, ports: [${port}]}`
  const hint = settings.injection.allowPortExceptions
    ? `apply ${exception}; see docs/guides/adopt.md`
    : `set connectInject.allowPortExceptions, which needs defaults 0.3, and apply ${exception}; for other ways, see docs/guides/transparent-proxy.md#callers-outside-the-mesh`
  return { level: 'warning', what, text, hint }
}
