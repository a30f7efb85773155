/**
 * Predicts the protocol of a Service's port, and finds the ports on which that protocol contradicts the pod. No I/O.
 */
import {
  effectivePortProtocol,
  explainPortProtocol,
  isL7Protocol,
  type PortProtocolSource,
  resolvePortProtocol,
} from '#mesh'
import { PROBE_KINDS, resolveContainerPort } from '../../injection/pods.ts'
import { isServiceIgnored } from '../../registration/service-index.ts'
import { namespacedNameOf } from '../../registration/trimmed-objects.ts'
import type { Finding } from '../finding.ts'
import type { Configured } from './configured.ts'
import { describeWorkload, type Member, type ServedPort } from './members.ts'

/** Returns the protocol that sidecars use for a port, and what decides it. */
export function servedPortProtocol(
  member: Member,
  { service, spec, target }: ServedPort,
  { serviceDefaults, proxyDefaults }: Configured,
): { readonly protocol: string; readonly source: PortProtocolSource } {
  const declared = resolvePortProtocol(spec, member.options)
  const main = member.instances.find((each) => each.service === service && each.isCalled && each.port === target)
  const ofMesh = proxyDefaults?.config?.protocol ?? ''
  const { protocol, decidedBy } = effectivePortProtocol({
    isMain: main !== undefined,
    ofService: (main && serviceDefaults(member, main.shortName)?.protocol) ?? '',
    ofPort: declared.protocol,
    ofMesh,
  })
  if (decidedBy === 'service') return { protocol, source: 'service-defaults' }
  return { protocol, source: decidedBy === 'mesh' && ofMesh !== '' ? 'proxy-defaults' : declared.source }
}

/** Returns the ports that a pod's probes call with HTTPS. Injection moves a probe's port and scheme to its listener. */
function httpsProbePorts({ pod: { spec }, options }: Member): readonly number[] {
  const containers = [...spec.containers, ...(spec.initContainers ?? [])]
  const unchanged = containers.flatMap((container) =>
    PROBE_KINDS.flatMap((kind) => {
      const action = container[kind]?.httpGet
      return action?.scheme === 'HTTPS' && !action.host
        ? resolveContainerPort([container, ...containers], action.port)
        : []
    }),
  )
  const rewritten = [...options.listeners, ...options.exposedPaths].filter(({ protocol }) => protocol === 'https')
  return [...unchanged, ...rewritten.map(({ port }) => port)]
}

/** Warns of each port that serves TLS, according to the pod's probes, but on which sidecars parse HTTP. */
export function tlsOnHttpPortFindings(member: Member, configured: Configured): readonly Finding[] {
  const secure = httpsProbePorts(member)
  return member.ports.flatMap((port): Finding[] => {
    const { service, spec, target } = port
    if (!secure.includes(target) || isServiceIgnored(service) || member.options.excluded.inboundPorts.includes(target))
      return []
    const { protocol, source } = servedPortProtocol(member, port, configured)
    if (!isL7Protocol(protocol)) return []
    const { Reason } = explainPortProtocol(source, protocol)
    const text = `${describeWorkload(member.pod)} probes this port with HTTPS, but the mesh treats it as ${protocol}, because ${Reason}; TLS calls to it fail`
    const hint =
      source === 'service-defaults' || !member.options.hasQualifiedNames
        ? "set the protocol in the service's ServiceDefaults to tcp"
        : "set the port's appProtocol to tcp"
    return [{ level: 'warning', what: `Service ${namespacedNameOf(service)} port ${spec.port}`, text, hint }]
  })
}
