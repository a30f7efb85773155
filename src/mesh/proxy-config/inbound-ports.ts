/**
 * The ports that a sidecar serves, and the SNIs that select them. Envoy and the built-in sidecar use the same rules.
 *
 * An SNI has the form of selectionSni(). Subsets are chosen by the caller, so the sidecar accepts any subset name.
 */
import { serviceSni } from '../names.ts'
import type { InboundService, SidecarConfig } from './types.ts'

/** An application port of one service with one protocol. Several port names may lead to it. */
export interface InboundPort {
  readonly service: InboundService
  readonly port: number
  readonly protocol: string
  /** Whether requests have no timeout unless one is configured. */
  readonly isUntimed: boolean
  /** Whether an SNI without a port name selects this port. */
  readonly isMain: boolean
  readonly names: readonly string[]
}

/** Selects a port by SNI. The first rule that matches wins. */
export interface SniRule {
  /** A regex for the whole SNI in lower case, valid in both RE2 and JavaScript. */
  readonly pattern: string
  /** Undefined if the connection must be closed. */
  readonly port: InboundPort | undefined
}

/** The services that a sidecar serves, starting with its own. */
export const inboundServices = (proxyConfig: SidecarConfig): readonly InboundService[] => [
  proxyConfig,
  ...proxyConfig.Additional,
]

/** Returns a service's ports, starting with the main port. A service that only makes calls has none. */
export function inboundPorts(service: InboundService): readonly InboundPort[] {
  const { LocalApp, Protocol, Untimed, Ports } = service.Public
  const hasMain =
    LocalApp.Port !== 0 || LocalApp.SocketPath !== '' || Boolean(service.Config['envoy_local_cluster_json'])
  const main = { service, port: LocalApp.Port, protocol: Protocol, isUntimed: Untimed, isMain: true, names: [] }
  const all: (InboundPort & { names: string[] })[] = hasMain ? [main] : []
  for (const { Name, Port: port, Protocol: declared, Untimed: isUntimed } of Ports) {
    // Servers of earlier Hanse versions send no protocol for a named port.
    const protocol = declared || (port === LocalApp.Port ? Protocol : 'tcp')
    const known = all.find((each) => each.port === port && each.protocol === protocol)
    if (known) known.names.push(Name)
    else all.push({ service, port, protocol, isUntimed, isMain: false, names: [Name] })
  }
  return all
}

const LABEL = '[^.]+'
const quoted = (text: string) => text.toLowerCase().replace(/[.*+?^${}()|[\]\\]/g, '\\$&')

/**
 * Returns the rules that select among `ports`, which may be fewer than all ports of the sidecar. An SNI that names no
 * service, such as that of a prepared query, selects the main port of the sidecar's own service.
 */
export function sniRules(proxyConfig: SidecarConfig, ports: readonly InboundPort[]): readonly SniRule[] {
  const { TrustDomain, Datacenter: datacenter, Public } = proxyConfig
  const instancesOf = ({ Service: service, Public: { Host } }: InboundService) => {
    // The caller's endpoints may be stale, and a pod's certificate does not tell it apart from its peers.
    const host = Public.Shared ? quoted(Host) : LABEL
    const narrowed = host === '' ? LABEL : `${LABEL}|${host}\\.pod`
    return `(?:(?:${narrowed})\\.)?${quoted(serviceSni(TrustDomain, { service, datacenter, subset: '' }))}`
  }
  // Longer names come first, so that the service `v1.wiki` is not taken for a subset of `wiki`.
  const selected = ports
    .toSorted((a, b) => b.service.Service.length - a.service.Service.length)
    .map((port) => {
      const named = port.names.length === 0 ? [] : [`(?:${port.names.join('|')})\\.port\\.`]
      return { pattern: `(?:${[...named, ...(port.isMain ? [''] : [])].join('|')})${instancesOf(port.service)}`, port }
    })
  const unserved = Public.Shared ? `.*\\.internal\\.${quoted(TrustDomain)}` : `.*\\.port\\.${instancesOf(proxyConfig)}`
  const own = ports.find(({ service, isMain }) => isMain && service.Service === proxyConfig.Service)
  return [...selected, { pattern: unserved, port: undefined }, { pattern: ANY_SNI, port: own }]
}

/** The pattern of the last rule, which also applies to a connection without an SNI. */
export const ANY_SNI = '.*'
