/**
 * Reports the calls that work without the mesh but not with it, for pods that have joined or are about to, and the
 * connections of Hanse itself that NetworkPolicies block.
 */
import { AUDIT_LABEL, type ControllerSettings, exceptedPorts, isInstalledAsSecondary, type MeshPod } from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'
import { type Configured, readConfigured } from './configured.ts'
import { describeWorkload, distinctFindings, isIntercepted, type Member } from './members.ts'
import { movedPortFindings, requiredConnectionFindings } from './network-policies.ts'
import { type OutsideCall, readOutsideCalls } from './outside-callers.ts'
import { type OtherDatacenters, readPolicyInputs } from './policy-inputs.ts'
import { wrongProtocolFindings } from './port-protocols.ts'
import type { ObjectReader } from './reader.ts'

/** Whether the operator allows audit mode, and a namespace has its label. */
export const isAudited = (namespace: string, { namespaceOf }: Configured, { injection }: ControllerSettings): boolean =>
  injection.allowAuditMode && namespaceOf(namespace)?.labels?.[AUDIT_LABEL] === 'true'

/**
 * Checks the connections to and from injected pods. A refused caller is only a warning, because it may have a sidecar.
 *
 * @param others - called only if there are NetworkPolicies
 */
export async function checkBlockedCalls(
  members: readonly Member[],
  settings: ControllerSettings,
  reader: ObjectReader,
  others = async () => assumedDatacenters(settings),
): Promise<readonly Finding[]> {
  const [callsOf, configured, inputs] = await Promise.all([
    readOutsideCalls(reader),
    readConfigured(reader, settings),
    readPolicyInputs(members, [], settings, reader, others),
  ])
  const findings = members.flatMap((member) => {
    const calls = callsOf(member)
    const outsidePorts = calls.map(({ port }) => port)
    return [
      ...wrongProtocolFindings(member, configured),
      ...calls
        .filter(({ port }) => !acceptsPlaintext(member, port, configured))
        .map((call) => refusedCall(call, member, configured, settings)),
      ...(inputs ? movedPortFindings(member, outsidePorts, inputs) : []),
    ]
  })
  // Of findings that differ only in their level, the last remains.
  const ordered = findings.toSorted((a, b) => Number(a.level === 'problem') - Number(b.level === 'problem'))
  return [...distinctFindings(ordered), ...(inputs ? requiredConnectionFindings(inputs, true) : []), ...reader.gaps]
}

/**
 * Checks the connections of the release's own pods, other than those with injected pods.
 *
 * @param gateways - the release's gateway pods in other namespaces
 */
export async function checkReleaseConnections(
  gateways: readonly MeshPod[],
  settings: ControllerSettings,
  reader: ObjectReader,
  others: () => Promise<OtherDatacenters>,
): Promise<readonly Finding[]> {
  const inputs = await readPolicyInputs([], gateways, settings, reader, others)
  return [...(inputs ? requiredConnectionFindings(inputs, false) : []), ...reader.gaps]
}

/** What the settings alone show. */
export const assumedDatacenters = (settings: ControllerSettings): OtherDatacenters => ({
  isFederated: isInstalledAsSecondary(settings),
  gatewayPorts: [],
})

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
    ? `apply ${exception}; see docs/reference/adoption.md#port-exceptions`
    : `set connectInject.allowPortExceptions, which needs global.enableConsulNamespaces, and apply ${exception}; for other ways, see docs/reference/transparent-proxy.md#callers-outside-the-mesh`
  return { level: 'warning', what, text, hint }
}
