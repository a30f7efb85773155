/**
 * Normalizes service and check definitions: fills in addresses, expands sidecar definitions and assigns check IDs. No
 * I/O.
 */
import { serviceCheckDefinitions } from '#api'
import { formatDuration, formatHostPort, withoutBrackets } from '#base'
import { type CheckKind, inferCheckKind, isProbedCheckKind } from '#checks'
import {
  type AgentCheckDefinition,
  AgentCheckType,
  AgentServiceDefinition,
  ConnectProxyConfig,
  DEFAULT_WEIGHTS,
  HealthCheck,
  NodeService,
  normalizeDefinitionKeys,
  type ServiceAddress,
} from '#codec'
import { CONSUL_SERVICE_NAME, SERF_HEALTH_CHECK_ID } from '../members/member-registration.ts'
import { localServiceError } from './errors.ts'
import { DEFAULT_PORT_RANGES, lowestFreePort, type PortRange, type TakenPorts } from './port-ranges.ts'

const SIDECAR_CHECK_NS = 10e9
const MAX_ID_CHARACTERS = 1_024
/**
 * Maximum number of checks per service. Renaming or removing a service updates all of its checks, and those updates
 * must fit in one store transaction.
 */
export const MAX_CHECKS_PER_SERVICE = 100

/** A normalized check definition. */
export interface CheckSpec {
  readonly id: string
  readonly kind: CheckKind
  readonly serviceId: string
  readonly type: AgentCheckType
  /**
   * Set if the check was registered separately from a service. The catalog record of such a check shows the interval
   * and timeout even if their values are 0.
   */
  readonly alone?: true
  /** The ACL token with which the check was registered. */
  readonly token?: string
}

/** Sets `Port` to the default port of a multi-port service. */
export function withDefaultPort(definition: AgentServiceDefinition): AgentServiceDefinition {
  const ports = definition.Ports ?? []
  const { Port } = ports.find((each) => each.Default) ?? ports[0] ?? definition
  return Port === definition.Port ? definition : { ...definition, Port }
}

/** Converts a service definition to its catalog record. */
export function toNodeService(definition: AgentServiceDefinition): NodeService {
  const { Address, Port } = definition
  return NodeService.of({
    Kind: definition.Kind,
    ID: definition.ID || definition.Name,
    Service: definition.Name,
    Tags: definition.Tags ?? [],
    Address,
    TaggedAddresses: taggedAddresses(definition.TaggedAddresses, Address, Port),
    Meta: definition.Meta,
    Port,
    Ports: definition.Ports?.length ? definition.Ports : null,
    SocketPath: definition.SocketPath,
    Weights: definition.Weights ?? DEFAULT_WEIGHTS,
    EnableTagOverride: definition.EnableTagOverride,
    Proxy: proxyOf(definition.Proxy ?? ConnectProxyConfig.of()),
    Connect: { Native: definition.Connect?.Native ?? false, SidecarService: null, PeerMeta: null },
    Locality: definition.Locality,
  })
}

/** Defaults each upstream's destination type to `service`. */
function proxyOf(proxy: ConnectProxyConfig): ConnectProxyConfig {
  if (proxy.Upstreams === null) return proxy
  const Upstreams = proxy.Upstreams.map((each) => ({ ...each, DestinationType: each.DestinationType || 'service' }))
  return { ...proxy, Upstreams }
}

/**
 * Adds a service's IP address to its tagged addresses, under the `lan_` and `wan_` keys for the address's IP family.
 */
function taggedAddresses(
  given: Readonly<Record<string, ServiceAddress>> | null,
  address: string,
  port: number,
): Readonly<Record<string, ServiceAddress>> | null {
  const family = /^\d+\.\d+\.\d+\.\d+$/.test(address) ? 'ipv4' : address.includes(':') ? 'ipv6' : undefined
  if (!family) return given
  const own = { Address: address, Port: port }
  return { [`lan_${family}`]: own, [`wan_${family}`]: own, ...given }
}

/**
 * Expands `Connect.SidecarService` into a full service definition. Returns undefined if there is none.
 *
 * @param takenPorts - the ports of this agent's other services
 * @param portBefore - the sidecar's previous port, which is reused if the definition specifies none
 * @throws SIDECAR_PORTS_USED_UP, NESTED_SIDECAR; JSON_ codes of #codec
 */
export function expandSidecarDefinition(
  definition: AgentServiceDefinition,
  takenPorts: TakenPorts,
  portBefore?: number,
  range = DEFAULT_PORT_RANGES.sidecar,
): AgentServiceDefinition | undefined {
  const asked = definition.Connect?.SidecarService
  if (asked === null || asked === undefined) return undefined
  const given = AgentServiceDefinition.fromJson(normalizeDefinitionKeys(asked), 'Connect.SidecarService', {
    unknownKeys: 'refuse',
  })
  const id = definition.ID || definition.Name
  if (given.Connect?.SidecarService) throw localServiceError('NESTED_SIDECAR', { service: id })
  const proxy = given.Proxy ?? ConnectProxyConfig.of()
  const port = given.Port || freePort(id, range, takenPorts, portBefore)
  const address = given.Address || definition.Address
  const checks = serviceCheckDefinitions(given)
  return AgentServiceDefinition.of({
    ...given,
    Kind: 'connect-proxy',
    ID: sidecarId(definition),
    Name: given.Name || `${definition.Name}-sidecar-proxy`,
    Tags: given.Tags?.length ? given.Tags : definition.Tags,
    Meta: Object.keys(given.Meta ?? {}).length > 0 ? given.Meta : definition.Meta,
    Locality: given.Locality ?? definition.Locality,
    Address: address,
    Port: port,
    Proxy: {
      ...proxy,
      DestinationServiceName: proxy.DestinationServiceName || definition.Name,
      DestinationServiceID: proxy.DestinationServiceID || id,
      ...localService(proxy, definition),
      LocalServicePorts: proxy.LocalServicePorts ?? definition.Ports,
    },
    Check: null,
    Checks: checks.length > 0 ? checks : defaultSidecarChecks(id, address || '127.0.0.1', port),
    Connect: null,
  })
}

/**
 * Returns the address at which the sidecar connects to its application: the Unix socket if there is one, otherwise the
 * address and port.
 */
function localService(proxy: ConnectProxyConfig, { SocketPath, Port }: AgentServiceDefinition) {
  if (proxy.LocalServiceSocketPath !== '') return {}
  if (SocketPath !== '') return { LocalServiceSocketPath: SocketPath }
  return {
    LocalServiceAddress: proxy.LocalServiceAddress || '127.0.0.1',
    LocalServicePort: proxy.LocalServicePort || Port,
  }
}

export function sidecarId(definition: AgentServiceDefinition): string {
  return `${definition.ID || definition.Name}-sidecar-proxy`
}

export function withoutSidecar(definition: AgentServiceDefinition): AgentServiceDefinition {
  if (!definition.Connect) return definition
  return { ...definition, Connect: { ...definition.Connect, SidecarService: null } }
}

/** Records in a definition that its service has a sidecar, whose own definition is stored separately. */
export function withSidecarMarker(definition: AgentServiceDefinition): AgentServiceDefinition {
  return { ...definition, Connect: { Native: definition.Connect?.Native ?? false, SidecarService: {} } }
}

/** Copies the sidecar definition from another service definition. */
export function withSidecarCopiedFrom(
  definition: AgentServiceDefinition,
  { Connect }: AgentServiceDefinition,
): AgentServiceDefinition {
  const SidecarService = Connect?.SidecarService ?? null
  return { ...definition, Connect: { Native: definition.Connect?.Native ?? false, SidecarService } }
}

/** Writes the sidecar's assigned port into the service definition, so that the port stays the same after a restart. */
export function withSidecarPort(definition: AgentServiceDefinition, port: number | undefined): AgentServiceDefinition {
  const asked = definition.Connect?.SidecarService
  if (!definition.Connect || !asked || port === undefined) return definition
  if (typeof asked !== 'object' || Array.isArray(asked) || asked instanceof Uint8Array) return definition
  const others = Object.entries(asked).filter(([key]) => key.toLowerCase() !== 'port')
  const SidecarService = { ...Object.fromEntries(others), Port: port }
  return { ...definition, Connect: { ...definition.Connect, SidecarService } }
}

function freePort(service: string, range: PortRange, taken: TakenPorts, before: number | undefined): number {
  if (before !== undefined && before > 0 && !taken.has(before)) return before
  const port = lowestFreePort(range, taken)
  if (port === undefined) throw localServiceError('SIDECAR_PORTS_USED_UP', { service, ...range })
  return port
}

function defaultSidecarChecks(id: string, host: string, port: number): readonly AgentCheckType[] {
  // A registered IPv6 address may already have brackets.
  const TCP = formatHostPort(withoutBrackets(host), port)
  return [
    AgentCheckType.of({ Name: 'Connect Sidecar Listening', TCP, Interval: SIDECAR_CHECK_NS }),
    AgentCheckType.of({ Name: `Connect Sidecar Aliasing ${id}`, AliasService: id }),
  ]
}

/** The service ID and check ID that are reserved for Hanse servers: "consul" and `serfHealth`. */
const RESERVED_IDS = { service: CONSUL_SERVICE_NAME, check: SERF_HEALTH_CHECK_ID } as const

/** Validates an ID, which becomes part of a catalog key. @throws ID_INVALID, ID_RESERVED */
function checkId(kind: keyof typeof RESERVED_IDS, id: string): void {
  if (id === RESERVED_IDS[kind]) throw localServiceError('ID_RESERVED', { kind, id })
  if (id.length > MAX_ID_CHARACTERS || id.includes('\0')) throw localServiceError('ID_INVALID', { kind, id })
}

/** Rejects a service that would exceed the limit on checks. @throws TOO_MANY_CHECKS */
export function enforceMaxChecks(service: string, checks: number): void {
  if (service === '' || checks <= MAX_CHECKS_PER_SERVICE) return
  throw localServiceError('TOO_MANY_CHECKS', { service, checks, limit: MAX_CHECKS_PER_SERVICE })
}

/** Returns the checks in a service definition. @throws ID_INVALID, ID_RESERVED, TOO_MANY_CHECKS */
export function buildServiceCheckSpecs(definition: AgentServiceDefinition): readonly CheckSpec[] {
  const serviceId = definition.ID || definition.Name
  const types = serviceCheckDefinitions(definition)
  checkId('service', serviceId)
  enforceMaxChecks(serviceId, types.length)
  for (const type of types) checkId('check', type.CheckID)
  return types.map((type, index) => ({
    id: type.CheckID || (types.length === 1 ? `service:${serviceId}` : `service:${serviceId}:${index + 1}`),
    kind: inferCheckKind(type),
    serviceId,
    type: { ...type, Name: type.Name || `Service '${definition.Name}' check` },
  }))
}

/** Normalizes a check that is registered separately from a service. @throws ID_INVALID, ID_RESERVED */
export function buildStandaloneCheckSpec(definition: AgentCheckDefinition): CheckSpec {
  checkId('check', definition.ID || definition.CheckID || definition.Name)
  return {
    id: definition.ID || definition.CheckID || definition.Name,
    kind: inferCheckKind(definition),
    serviceId: definition.ServiceID,
    type: definition,
    alone: true,
  }
}

/** Returns a check's record before its first run. */
export function initialCheckRecord(spec: CheckSpec, node: string, service: NodeService | undefined): HealthCheck {
  const { type, kind, alone = false } = spec
  const duration = (ns: number) => (alone || (isProbedCheckKind(kind) && ns > 0) ? formatDuration(ns) : '')
  return HealthCheck.of({
    Node: node,
    CheckID: spec.id,
    Name: type.Name,
    Status: type.Status || 'critical',
    Notes: type.Notes,
    ServiceID: spec.serviceId,
    ServiceName: service?.Service ?? '',
    ServiceTags: service?.Tags ?? null,
    Type: kind,
    Interval: duration(type.Interval),
    Timeout: duration(type.Timeout),
  })
}
