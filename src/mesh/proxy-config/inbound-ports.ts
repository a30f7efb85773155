/**
 * The ports that a sidecar serves, and the SNIs that select them. Envoy and the built-in sidecar use the same rules.
 *
 * See sniForEndpointSelector() for the SNI format. Subsets are chosen by the caller, so the sidecar accepts any subset
 * name.
 */
import { escapeRegex } from '#base'
import { serviceSni } from '../names.ts'
import type { InboundService, SidecarConfig } from './types.ts'

/** An application port of one service with one protocol. Several port names may map to the same port. */
export interface InboundPort {
  readonly service: InboundService
  readonly port: number
  readonly protocol: string
  /** Disables the default request timeout. An explicitly configured timeout still applies. */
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

/**
 * The service of the proxy's own registration. It decides what exists once per sidecar: the listener's name and address,
 * exposed paths, escape hatches, and the extensions for outbound traffic.
 */
export const primaryService = ({ Services }: SidecarConfig): InboundService => Services[0]

/** Returns a service's ports, starting with the main port. A client-only service has no ports. */
export function inboundPorts(service: InboundService): readonly InboundPort[] {
  const { LocalApp, Protocol, Untimed, Ports } = service.Public
  const hasMain =
    LocalApp.Port !== 0 || LocalApp.SocketPath !== '' || Boolean(service.Config['envoy_local_cluster_json'])
  const main = { service, port: LocalApp.Port, protocol: Protocol, isUntimed: Untimed, isMain: true, names: [] }
  const all: (InboundPort & { names: string[] })[] = hasMain ? [main] : []
  for (const { Name, Port: port, Protocol: protocol, Untimed: isUntimed } of Ports) {
    const known = all.find((each) => each.port === port && each.protocol === protocol)
    if (known) known.names.push(Name)
    else all.push({ service, port, protocol, isUntimed, isMain: false, names: [Name] })
  }
  return all
}

const LABEL = '[^.]+'
const quoted = (text: string) => escapeRegex(text.toLowerCase())

/**
 * Returns the rules that map an inbound SNI to one of `ports`, which may be a subset of the sidecar's ports. An SNI
 * without a service name, such as a prepared query's SNI, selects the main port of the sidecar's primary service.
 */
export function buildInboundSniRules(proxyConfig: SidecarConfig, ports: readonly InboundPort[]): readonly SniRule[] {
  const { TrustDomain, Datacenter: datacenter } = proxyConfig
  const primary = primaryService(proxyConfig)
  const { Public } = primary
  const instancesOf = ({ Service: service, Public: { Host } }: InboundService) => {
    // On a multi-service (`Shared`) listener, reject an SNI that contains another pod's host name. A caller with stale
    // endpoints may reach the wrong pod, and cannot detect that itself because all replicas have the same certificate
    // identity.
    const host = Public.Shared ? quoted(Host) : LABEL
    const narrowed = host === '' ? LABEL : `${LABEL}|${host}\\.pod`
    return `(?:(?:${narrowed})\\.)?${quoted(serviceSni(TrustDomain, { service, datacenter, subset: '' }))}`
  }
  // Longer names come first, so that the service `v1.wiki` is not mistaken for a subset of `wiki`.
  const selected = ports
    .toSorted((a, b) => b.service.Service.length - a.service.Service.length)
    .map((port) => {
      const named = port.names.length === 0 ? [] : [`(?:${port.names.join('|')})\\.port\\.`]
      return { pattern: `(?:${[...named, ...(port.isMain ? [''] : [])].join('|')})${instancesOf(port.service)}`, port }
    })
  const unserved = Public.Shared ? `.*\\.internal\\.${quoted(TrustDomain)}` : `.*\\.port\\.${instancesOf(primary)}`
  const own = ports.find(({ service, isMain }) => isMain && service.Service === proxyConfig.Service)
  return [...selected, { pattern: unserved, port: undefined }, { pattern: ANY_SNI, port: own }]
}

/** The pattern of the final, catch-all SNI rule. That rule also applies to connections without an SNI. */
export const ANY_SNI = '.*'
