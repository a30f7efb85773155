/**
 * Predicts the protocol of a Service's port, and finds the ports on which that protocol contradicts the pod. No I/O.
 */

import { isServiceIgnored, namespacedNameOf } from '#kubernetes'
import {
  effectivePortProtocol,
  explainPortProtocol,
  isL7Protocol,
  type PortProtocolSource,
  resolvePortProtocol,
} from '#mesh'
import type { Finding } from '../cluster/finding.ts'
import type { Configured } from './configured.ts'
import { describeWorkload, type Member, probedPorts, type ServedPort } from './members.ts'

/** The usual port names and `appProtocol` values of protocols that sidecars cannot parse as HTTP. */
const OTHER_PROTOCOLS = new Set(
  `tcp tls ssl https wss grpcs mysql mariadb postgres postgresql pg pgsql pgbouncer mssql sql db mongo mongodb redis valkey
  sentinel memcache memcached cassandra cql kafka zookeeper amqp amqps epmd mqtt mqtts nats stomp smtp smtps imap imaps
  ldap ldaps ssh ftp sftp dns gossip`.split(/\s+/),
)

/** Returns the label that marks a port as not HTTP. A name such as `redis-metrics` belongs to an HTTP exporter. */
function otherProtocolOf({ spec: { appProtocol, name, targetPort } }: ServedPort): string | undefined {
  const label = (appProtocol || name || String(targetPort)).toLowerCase().replace('kubernetes.io/', '')
  const [first = '', ...rest] = label.split('-')
  const isExporter =
    !/^(?:tcp|tls|https)$/.test(first) && rest.some((word) => /^(?:http|metrics|exporter|ui)$/.test(word))
  return OTHER_PROTOCOLS.has(first) && !isExporter ? label : undefined
}

/** Whether a port could serve HTTP without TLS, for all that its Service and its pod's probes show. */
export const mayServeHttp = (member: Member, port: ServedPort): boolean =>
  otherProtocolOf(port) === undefined && !httpsProbePorts(member).includes(port.target)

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
function httpsProbePorts({ pod, options }: Member): readonly number[] {
  const unchanged = probedPorts(pod).flatMap(({ port, isHttps }) => (isHttps ? port : []))
  const rewritten = [...options.listeners, ...options.exposedPaths].filter(({ protocol }) => protocol === 'https')
  return [...unchanged, ...rewritten.map(({ port }) => port)]
}

/** Warns of each port that serves TLS or another protocol, according to its probes or name, but on which sidecars parse HTTP. */
export function wrongProtocolFindings(member: Member, configured: Configured): readonly Finding[] {
  const secure = httpsProbePorts(member)
  return member.ports.flatMap((port): Finding[] => {
    const { service, spec, target } = port
    if (
      mayServeHttp(member, port) ||
      isServiceIgnored(service) ||
      member.options.excluded.inboundPorts.includes(target)
    )
      return []
    const { protocol, source } = servedPortProtocol(member, port, configured)
    if (!isL7Protocol(protocol)) return []
    // A protocol that was chosen for this very service outweighs a port's name.
    if (source === 'service-defaults' && !secure.includes(target)) return []
    const { Reason } = explainPortProtocol(source, protocol)
    const [evidence, calls] = secure.includes(target)
      ? [`${describeWorkload(member.pod)} probes this port with HTTPS`, 'TLS calls']
      : [`this port is declared as "${otherProtocolOf(port)}"`, 'calls in another protocol']
    const text = `${evidence}, but the mesh treats it as ${protocol}, because ${Reason}; ${calls} to it fail`
    const hint =
      source === 'service-defaults' || !member.options.hasQualifiedNames
        ? "set the protocol in the service's ServiceDefaults to tcp"
        : "set the port's appProtocol to tcp"
    return [{ level: 'warning', what: `Service ${namespacedNameOf(service)} port ${spec.port}`, text, hint }]
  })
}
