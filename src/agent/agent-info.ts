/**
 * Builds the responses of /v1/agent/self, /v1/agent/host and /v1/agent/version, including the sections of `hanse info`.
 *
 * Secrets in the configuration are redacted as "hidden".
 */
import os from 'node:os'
import type { AgentMember, AgentSelf, AgentVersion } from '#api'
import { BUILD_DATE, type Clock, CONSUL_VERSION, formatHostPort, HANSE_VERSION, NS_PER_MS } from '#base'
import type { GossipPool, Member } from '#gossip'
import { ENVOY_VERSIONS } from '#mesh'
import type { RuntimeConfig } from './config/runtime.ts'
import { firstTcpPort, type GrpcAddresses } from './listeners.ts'

const STATUS: Readonly<Record<Member['status'], number>> = { none: 0, alive: 1, leaving: 2, left: 3, failed: 4 }

/** Converts a gossip member to its HTTP API representation. */
export function toAgentMember(member: Member): AgentMember {
  return {
    Name: member.name,
    Addr: member.address,
    Port: member.port,
    Tags: member.tags,
    Status: STATUS[member.status],
    ProtocolMin: member.protocolMin,
    ProtocolMax: member.protocolMax,
    ProtocolCur: member.protocolCur,
    DelegateMin: member.delegateMin,
    DelegateMax: member.delegateMax,
    DelegateCur: member.delegateCur,
  }
}

export const agentVersion: AgentVersion = {
  SHA: '',
  BuildDate: BUILD_DATE,
  HumanVersion: `${CONSUL_VERSION}+hanse${HANSE_VERSION}`,
  FIPS: '',
}

const SECRET = /^(encrypt|cloudJoin|tokens|.*token|.*key|.*secret|.*password|(proxy-)?authorization|(set-)?cookie)$/i
/** Patterns that redact secrets inside a string, such as passwords and tokens in URLs. */
const SECRET_PARTS = [
  [/(:\/\/[^/\s:@]*):[^/\s@]+@/g, '$1:hidden@'],
  [/\b(?=\w*(?:secret|password|token|key))(\w+)=[^&\s]+/gi, '$1=hidden'],
] as const

/** Returns `DebugConfig`: the runtime configuration with secrets redacted. */
export function buildDebugConfig(config: RuntimeConfig, open: GrpcAddresses): Readonly<Record<string, unknown>> {
  const hide = (key: string, value: unknown): unknown => {
    const isSecret = SECRET.test(key) || value === config.connect.vault?.auth
    if (isSecret && value !== undefined && value !== '') return 'hidden'
    if (typeof value !== 'string') return value
    return SECRET_PARTS.reduce((text, [pattern, shown]) => text.replace(pattern, shown), value)
  }
  const capital = (key: string) => key.charAt(0).toUpperCase() + key.slice(1)
  const plain: unknown = JSON.parse(JSON.stringify(config, hide))
  const entries = Object.entries(plain as Record<string, unknown>).map(([key, value]) => [capital(key), value] as const)
  // Controllers read these before they attach a cluster. Those of 0.6.0 refuse audit mode without `meshAddresses`.
  const Defaults = { acceptsClusters: config.acceptsClusters, meshAddresses: true }
  return { ...Object.fromEntries(entries), Defaults, ...consulCompatibleFields(config, open) }
}

/**
 * Returns the fields of Consul's `DebugConfig` that clients read. Nomad uses these fields to fingerprint a node's
 * features. A closed port is reported as -1.
 */
function consulCompatibleFields(
  { acl, advertiseAddress, advertiseAddressWan, connect, listen, ports, server }: RuntimeConfig,
  { grpc, grpcTls }: GrpcAddresses,
): Readonly<Record<string, unknown>> {
  const addresses = (protocol: string, hosts: readonly string[], port: number) =>
    port < 0
      ? []
      : hosts.map((host) => (host.startsWith('unix://') ? host : `${protocol}://${formatHostPort(host, port)}`))
  const tcp = (host: string, port: number) => addresses('tcp', [host], port)[0] ?? ''
  return {
    ACLsEnabled: acl.enabled,
    // `consul debug` requires the field. If it is false, the command skips the Go profiles, which Hanse does not have.
    EnableDebug: false,
    ConnectEnabled: connect.enabled,
    DNSAddrs: [...addresses('tcp', listen.dns, ports.dns), ...addresses('udp', listen.dns, ports.dns)],
    DNSPort: ports.dns,
    GRPCPort: firstTcpPort(grpc),
    GRPCTLSPort: firstTcpPort(grpcTls),
    HTTPAddrs: addresses('tcp', listen.http, ports.http),
    HTTPPort: ports.http,
    HTTPSAddrs: addresses('tcp', listen.https, ports.https),
    HTTPSPort: ports.https,
    AdvertiseAddrLAN: advertiseAddress,
    AdvertiseAddrWAN: advertiseAddressWan,
    RPCAdvertiseAddr: tcp(advertiseAddress, ports.server),
    RPCBindAddr: tcp(listen.server, ports.server),
    SerfAdvertiseAddrLAN: tcp(advertiseAddress, ports.serfLan),
    SerfAdvertiseAddrWAN: tcp(advertiseAddressWan, ports.serfWan),
    SerfBindAddrLAN: tcp(listen.serfLan, ports.serfLan),
    SerfBindAddrWAN: tcp(listen.serfWan, ports.serfWan),
    SerfPortLAN: ports.serfLan,
    SerfPortWAN: ports.serfWan,
    ServerMode: server,
    ServerPort: ports.server,
  }
}

/** A snapshot of this agent's state, from which /v1/agent/self is built. */
export interface AgentSelfInputs {
  readonly config: RuntimeConfig
  readonly nodeId: string
  readonly open: GrpcAddresses
  readonly lan: GossipPool
  readonly wan: GossipPool | undefined
  readonly lanStats: Readonly<Record<string, string>>
  readonly wanStats: Readonly<Record<string, string>>
  /** The sections of `hanse info` that depend on the agent's role. */
  readonly roleStats: AgentSelf['Stats']
  readonly meta: Readonly<Record<string, string>>
  readonly services: number
  readonly checks: number
}

/** Builds the response of `GET /v1/agent/self`. */
export function buildAgentSelfResponse(facts: AgentSelfInputs): AgentSelf {
  const { config, nodeId, lan } = facts
  const own = lan.members().find((member) => member.name === lan.localName)
  return {
    Config: {
      Datacenter: config.datacenter,
      PrimaryDatacenter: config.primaryDatacenter,
      NodeName: config.nodeName,
      NodeID: nodeId,
      Revision: '',
      Server: config.server,
      Version: CONSUL_VERSION,
      BuildDate: BUILD_DATE,
    },
    DebugConfig: buildDebugConfig(config, facts.open),
    Coord: lan.coordinate(),
    Member: own ? toAgentMember(own) : emptyMember(config.nodeName),
    Stats: stats(facts),
    Meta: facts.meta,
    xDS: xdsInfo(facts.open),
  }
}

/**
 * Returns the data needed to start Envoy: the supported Envoy versions and the xDS ports. `Port` is the gRPC TLS port
 * if that port is open, otherwise the plaintext gRPC port.
 */
function xdsInfo({ grpc, grpcTls }: GrpcAddresses): AgentSelf['xDS'] {
  const Ports = { Plaintext: firstTcpPort(grpc), TLS: firstTcpPort(grpcTls) }
  const Port = Ports.TLS < 0 ? Ports.Plaintext : Ports.TLS
  return { SupportedProxies: { envoy: ENVOY_VERSIONS }, Port, Ports }
}

function emptyMember(name: string): AgentMember {
  const zero = { ProtocolMin: 0, ProtocolMax: 0, ProtocolCur: 0, DelegateMin: 0, DelegateMax: 0, DelegateCur: 0 }
  return { Name: name, Addr: '', Port: 0, Tags: {}, Status: 0, ...zero }
}

/** Returns the sections of `hanse info`. */
function stats(facts: AgentSelfInputs): AgentSelf['Stats'] {
  return {
    agent: { check_monitors: '0', check_ttls: '0', checks: String(facts.checks), services: String(facts.services) },
    build: { prerelease: '', revision: '', version: CONSUL_VERSION, version_metadata: `hanse${HANSE_VERSION}` },
    ...facts.roleStats,
    runtime: {
      arch: os.arch() === 'x64' ? 'amd64' : os.arch(),
      cpu_count: String(os.availableParallelism()),
      os: os.platform(),
      version: `node${process.version}`,
    },
    serf_lan: facts.lanStats,
    ...(facts.wan ? { serf_wan: facts.wanStats } : {}),
  }
}

/** Builds the response of `GET /v1/agent/host`. */
export function hostInfo(clock: Clock): Readonly<Record<string, unknown>> {
  const total = os.totalmem()
  const free = os.freemem()
  return {
    Memory: { total, free, available: free, used: total - free, usedPercent: ((total - free) / total) * 100 },
    CPU: os.cpus().map((cpu, index) => ({ cpu: index, modelName: cpu.model, mhz: cpu.speed, cores: 1 })),
    Host: {
      hostname: os.hostname(),
      uptime: Math.round(os.uptime()),
      os: os.platform(),
      platform: os.type().toLowerCase(),
      kernelVersion: os.release(),
      kernelArch: os.machine(),
    },
    Disk: null,
    CollectionTime: clock.wallMs() * NS_PER_MS,
    Errors: null,
  }
}
