/**
 * The limits and the validation of KubernetesService records. The servers reject invalid records. The controller can
 * run the same checks first, so that one invalid Service does not fail a whole batch of writes.
 */
import { ipToBytes } from '#base'
import type { KubernetesService, KubernetesServicePort } from '#codec'
import { isPortName } from './named-ports.ts'
import { isNamespaceName } from './namespaces.ts'

export const KUBERNETES_SERVICE_LIMITS = {
  /** Maximum number of put and delete operations in one request. */
  operations: 64,
  /**
   * Maximum number of records per datacenter. Kubernetes supports 10,000 Services, and a name migration needs two
   * records for each.
   */
  records: 20_000,
  /** Maximum number of records per Kubernetes namespace, so that one tenant cannot exhaust the datacenter's limit. */
  recordsPerNamespace: 5_000,
  /** Additional records for namespaces with few records, so that a few full namespaces cannot lock out all others. */
  reserve: { records: 10_000, perNamespace: 100 },
  /** Maximum length of `ID` and `Service`. */
  nameLength: 256,
  /** Kubernetes assigns one ClusterIP per IP family. */
  clusterIps: 2,
  externalIps: 16,
  ports: 256,
  hosts: 512,
  sharedIntentions: 32,
} as const

const PROTOCOLS: readonly string[] = ['', 'tcp', 'http', 'http2', 'grpc']
/** A lowercase DNS label, which becomes part of an SNI and of an upstream ID. */
const isHostName = isPortName
const quoted = (text: string): string => JSON.stringify(text.slice(0, KUBERNETES_SERVICE_LIMITS.nameLength))

/** Returns why a string cannot be a record's ID, or undefined if it can. */
export function findKubernetesServiceIdProblem(id: string): string | undefined {
  return nameProblem('ID', id)
}

function nameProblem(field: string, name: string): string | undefined {
  const { nameLength } = KUBERNETES_SERVICE_LIMITS
  if (name === '') return `${field} is required`
  if (name.length > nameLength) return `${field} has ${name.length} characters; the limit is ${nameLength}`
  return /[\p{Cc}\p{Cs}]/u.test(name) ? `${field} contains a control character` : undefined
}

/** Returns the first reason why a record is invalid, or undefined if it is valid. */
export function findKubernetesServiceProblem(record: KubernetesService): string | undefined {
  const { clusterIps, externalIps, ports, hosts } = KUBERNETES_SERVICE_LIMITS
  return (
    findKubernetesServiceIdProblem(record.ID) ??
    labelProblem('Namespace', record.Namespace) ??
    labelProblem('Name', record.Name) ??
    nameProblem('Service', record.Service) ??
    // `?` is rejected because upstream IDs use it as the separator before a port, host or datacenter.
    (/[?*]/.test(record.Service) ? `Service ${quoted(record.Service)} contains "?" or "*"` : undefined) ??
    listProblem('ClusterIPs', record.ClusterIPs ?? [], clusterIps, clusterIpProblem) ??
    listProblem('ExternalIPs', record.ExternalIPs ?? [], externalIps, clusterIpProblem) ??
    listProblem('ExcludedPorts', (record.ExcludedPorts ?? []).map(String), ports, () => undefined) ??
    listProblem('NodePorts', record.NodePorts?.map(({ NodePort }) => String(NodePort)) ?? [], ports, (port) =>
      Number(port) < 1 || Number(port) > 65_535 ? 'is not between 1 and 65535' : undefined,
    ) ??
    portsProblem(record.Ports ?? []) ??
    listProblem(
      'SharesIntentionsWith',
      record.SharesIntentionsWith ?? [],
      KUBERNETES_SERVICE_LIMITS.sharedIntentions,
      (name) => nameProblem('name', name),
    ) ??
    listProblem('SharesPartlyWith', record.SharesPartlyWith ?? [], KUBERNETES_SERVICE_LIMITS.sharedIntentions, (name) =>
      nameProblem('name', name),
    ) ??
    (/^.{0,253}$/.test(record.TrafficDistribution) ? undefined : 'TrafficDistribution is too long') ??
    listProblem('Hosts', record.Hosts ?? [], hosts, (host) =>
      isHostName(host) ? undefined : 'is not a lowercase DNS label',
    )
  )
}

const labelProblem = (field: string, name: string): string | undefined =>
  isNamespaceName(name) ? undefined : `${field} ${quoted(name)} is not a DNS label`

function clusterIpProblem(address: string): string | undefined {
  const bytes = address.includes('%') ? undefined : ipToBytes(address)
  if (bytes === undefined) return 'is not an IP address'
  return bytes.every((byte) => byte === 0) ? 'is the unspecified address' : undefined
}

function listProblem(
  field: string,
  items: readonly string[],
  limit: number,
  problemOf: (item: string) => string | undefined,
): string | undefined {
  if (items.length > limit) return `${field} has ${items.length} entries; the limit is ${limit}`
  const seen = new Set<string>()
  for (const item of items) {
    const problem = seen.has(item) ? 'is listed twice' : problemOf(item)
    if (problem !== undefined) return `${field}: ${quoted(item)} ${problem}`
    seen.add(item)
  }
  return undefined
}

function portsProblem(ports: readonly KubernetesServicePort[]): string | undefined {
  const { ports: limit } = KUBERNETES_SERVICE_LIMITS
  if (ports.length > limit) return `Ports has ${ports.length} entries; the limit is ${limit}`
  const seen = new Set<number>()
  for (const { Port, Name, Protocol, PortName, ProtocolSource } of ports) {
    if (Port < 1 || Port > 65_535) return `Ports: ${Port} is not between 1 and 65535`
    if (seen.has(Port)) return `Ports: ${Port} is listed twice`
    seen.add(Port)
    if (Name !== '' && !isPortName(Name)) return `Ports: name ${quoted(Name)} is not a lowercase DNS label`
    if (PortName !== '' && !isPortName(PortName)) return `Ports: name ${quoted(PortName)} is not a lowercase DNS label`
    if (!/^[\w-]{0,32}$/.test(ProtocolSource)) return `Ports: protocol source ${quoted(ProtocolSource)} is invalid`
    if (!PROTOCOLS.includes(Protocol)) return `Ports: protocol ${quoted(Protocol)} is not tcp, http, http2 or grpc`
  }
  return undefined
}
