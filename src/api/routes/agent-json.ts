/**
 * The /v1/agent JSON format of local services and checks, which differs from the catalog's.
 */
import { createHash } from 'node:crypto'
import {
  type ConnectProxyConfig,
  DEFAULT_WEIGHTS,
  type FilterFields,
  type HealthCheck,
  map,
  type NodeService,
  ConnectProxyConfig as ProxyShape,
  ServiceAddress,
  ServicePort,
} from '#codec'

const taggedAddresses = map(ServiceAddress)

/**
 * Converts a service to the agent's JSON format.
 *
 * @param contentHash - included only by the single-service endpoint
 */
export function agentServiceJson(
  service: NodeService,
  datacenter: string,
  contentHash?: string,
): Record<string, unknown> {
  return {
    Kind: service.Kind === '' ? undefined : service.Kind,
    ID: service.ID,
    Service: service.Service,
    Tags: service.Tags ?? [],
    Meta: service.Meta ?? {},
    Port: service.Port,
    Ports: service.Ports?.length ? service.Ports.map(ServicePort.toJson) : undefined,
    Address: service.Address,
    SocketPath: service.SocketPath === '' ? undefined : service.SocketPath,
    TaggedAddresses: taggedAddresses.isEmpty(service.TaggedAddresses)
      ? undefined
      : taggedAddresses.toJson(service.TaggedAddresses),
    Weights: service.Weights ?? DEFAULT_WEIGHTS,
    EnableTagOverride: service.EnableTagOverride,
    ContentHash: contentHash,
    Proxy: service.Kind === '' ? undefined : proxyJson(service.Proxy),
    Connect: service.Connect.Native ? { Native: true } : undefined,
    PeerName: service.PeerName === '' ? undefined : service.PeerName,
    Locality: service.Locality ?? undefined,
    Datacenter: datacenter,
  }
}

/**
 * Converts a proxy's configuration to the catalog's JSON format, but omits an unset mode and the empty datacenter of a
 * local upstream.
 */
function proxyJson(proxy: ConnectProxyConfig): unknown {
  const json = ProxyShape.toJson(proxy)
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return json
  const Mode = proxy.Mode === '' ? undefined : proxy.Mode
  if (!('Upstreams' in json) || !Array.isArray(json.Upstreams)) return { ...json, Mode }
  const Upstreams = json.Upstreams.map((upstream: Record<string, unknown>) => ({
    ...upstream,
    Datacenter: upstream.Datacenter === '' ? undefined : upstream.Datacenter,
  }))
  return { ...json, Mode, Upstreams }
}

const HASH_HEX_DIGITS = 16

/** Returns a hash of the JSON, in hexadecimal without leading zeros. */
export function jsonContentHash(json: unknown): string {
  const digest = createHash('sha256').update(JSON.stringify(json)).digest('hex')
  return digest.slice(0, HASH_HEX_DIGITS).replace(/^0+(?=.)/, '')
}

/** The check definition in /v1/agent/health responses, where all fields are present and always empty. */
const EMPTY_DEFINITION = {
  Interval: '0s',
  Timeout: '0s',
  DeregisterCriticalServiceAfter: '0s',
  HTTP: '',
  Header: null,
  Method: '',
  Body: '',
  TLSServerName: '',
  TLSSkipVerify: false,
  TCP: '',
  TCPUseTLS: false,
  UDP: '',
  GRPC: '',
  OSService: '',
  GRPCUseTLS: false,
}

/** Converts a check to the /v1/agent/health format. */
export function healthCheckJson(check: HealthCheck): Record<string, unknown> {
  return {
    Node: check.Node,
    CheckID: check.CheckID,
    Name: check.Name,
    Status: check.Status,
    Notes: check.Notes,
    Output: check.Output,
    ServiceID: check.ServiceID,
    ServiceName: check.ServiceName,
    ServiceTags: check.ServiceID === '' ? null : (check.ServiceTags ?? []),
    Type: '',
    ExposedPort: check.ExposedPort,
    Definition: EMPTY_DEFINITION,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

const serviceAddresses: FilterFields = { '*': { Address: 'string', Port: 'number' } }

/** The fields of local services that `?filter=` can select. */
export const agentServiceFilterFields: FilterFields = {
  Address: 'string',
  Connect: { Native: 'bool' },
  ContentHash: 'string',
  Datacenter: 'string',
  EnableTagOverride: 'bool',
  ID: 'string',
  Kind: 'string',
  Meta: 'map',
  PeerName: 'string',
  Port: 'number',
  Proxy: {
    DestinationServiceID: 'string',
    DestinationServiceName: 'string',
    LocalServiceAddress: 'string',
    LocalServicePort: 'number',
    Mode: 'string',
  },
  Service: 'string',
  SocketPath: 'string',
  TaggedAddresses: serviceAddresses,
  Tags: 'list',
  Weights: { Passing: 'number', Warning: 'number' },
}

/** The fields of members that `?filter=` can select. */
export const memberFilterFields: FilterFields = {
  Addr: 'string',
  DelegateCur: 'number',
  DelegateMax: 'number',
  DelegateMin: 'number',
  Name: 'string',
  Port: 'number',
  ProtocolCur: 'number',
  ProtocolMax: 'number',
  ProtocolMin: 'number',
  Status: 'number',
  Tags: 'map',
}
