/**
 * Implements `AgentBackend`, the HTTP API's view of the agent: local services and checks, gossip pools, agent
 * information and commands.
 */

import type { AgentBackend, AgentMember, AgentSelf } from '#api'
import { type Clock, formatHostPort, type LogListener, type LogSink, type Metrics, parseHostPort } from '#base'
import { type Gossip, type GossipPool, gossipError } from '#gossip'
import { agentError } from './agent-errors.ts'
import { agentVersion, buildAgentSelfResponse, hostInfo, toAgentMember } from './agent-info.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import type { LeafCache } from './leaf-cache.ts'
import type { GrpcAddresses } from './listeners.ts'
import { localNodeFromConfig } from './local-node.ts'
import type { RegisteredServices } from './services/registered-services.ts'
import type { UserEvents } from './user-events.ts'

const SERF_PORTS = { lan: 8301, wan: 8302 } as const

/** The requests that a server handles itself, and that a client agent passes to a server. */
export interface AgentRole
  extends Pick<
    AgentBackend,
    | 'trafficMetrics'
    | 'proxyConfig'
    | 'reportProxyStopping'
    | 'trafficRecorder'
    | 'federationStatus'
    | 'connectedProxies'
    | 'proxyAcknowledgements'
    | 'gatewayTraffic'
  > {
  /** Runs before a leaf is served. A client agent has none, because its servers check each signature. @throws HanseError */
  checkLeafRequest?(token: string): Promise<void>
  /** Returns the sections of `hanse info` that depend on the role. */
  stats(): AgentSelf['Stats']
}

export interface AgentAdapterDependencies {
  readonly role: AgentRole
  readonly gossip: Pick<Gossip, 'lan' | 'wan'>
  readonly grpcAddresses: GrpcAddresses
  readonly local: RegisteredServices
  readonly events: UserEvents
  /** Undefined if the service mesh (`connect`) is disabled. */
  readonly leafs: LeafCache | undefined
  readonly logSink: LogSink
  readonly metrics: Metrics
  readonly clock: Clock
}

/** Commands that act on the whole agent. */
export interface AgentCommands {
  leave(): Promise<void>
  reload(): Promise<void>
}

export class AgentAdapter implements AgentBackend {
  readonly nodeName: string
  readonly datacenter: string
  readonly remoteScriptChecks: boolean
  readonly metrics: Metrics
  readonly prometheusRetentionMs: number
  readonly #config: RuntimeConfig
  readonly #nodeId: string
  readonly #meta: Readonly<Record<string, string>>
  readonly #dependencies: AgentAdapterDependencies
  #commands: AgentCommands | undefined

  constructor(
    facts: { readonly config: RuntimeConfig; readonly nodeId: string },
    dependencies: AgentAdapterDependencies,
  ) {
    this.#config = facts.config
    this.#nodeId = facts.nodeId
    this.#meta = localNodeFromConfig(facts.config).meta
    this.#dependencies = dependencies
    this.nodeName = facts.config.nodeName
    this.datacenter = facts.config.datacenter
    this.remoteScriptChecks = facts.config.scriptChecks === 'all'
    this.metrics = dependencies.metrics
    this.prometheusRetentionMs = facts.config.telemetry.prometheusRetentionMs
  }

  /** Supplies the agent-wide commands. Must be called before the first request is served. */
  connect(commands: AgentCommands): void {
    this.#commands = commands
  }

  async self(): Promise<AgentSelf> {
    const { gossip, grpcAddresses, role, local } = this.#dependencies
    const { lan, wan } = gossip
    const [lanStats, wanStats = {}] = await Promise.all([lan.stats(), wan?.stats()])
    return buildAgentSelfResponse({
      config: this.#config,
      nodeId: this.#nodeId,
      open: grpcAddresses,
      lan,
      wan,
      lanStats,
      wanStats,
      roleStats: role.stats(),
      meta: this.#meta,
      services: local.services().length,
      checks: local.checks().length,
    })
  }

  version() {
    return agentVersion
  }

  host(): Readonly<Record<string, unknown>> {
    return hostInfo(this.#dependencies.clock)
  }

  members({ wan }: { readonly wan: boolean }): readonly AgentMember[] {
    if (wan && !this.#config.server) return []
    return this.#pool(wan).members().map(toAgentMember)
  }

  async join(address: string, { wan }: { readonly wan: boolean }): Promise<void> {
    const pool = this.#pool(wan)
    const at = parseHostPort(address, wan ? SERF_PORTS.wan : SERF_PORTS.lan)
    const target = at ? formatHostPort(at.host, at.port) : address
    const { joined, errors } = await pool.join([target])
    if (joined === 0) throw agentError('JOIN_FAILED', { address: target, reasons: errors })
  }

  async leave(): Promise<void> {
    await this.#commands?.leave()
  }

  async forceLeave(node: string, { prune, wan }: { readonly prune: boolean; readonly wan: boolean }): Promise<void> {
    try {
      await this.#pool(wan).forceLeave(node, { prune })
    } catch (error) {
      throw gossipError.is(error, 'GOSSIP_UNKNOWN_NODE') ? agentError('UNKNOWN_MEMBER', { node }, error) : error
    }
  }

  async reload(): Promise<void> {
    await this.#commands?.reload()
  }

  get events(): UserEvents {
    return this.#dependencies.events
  }

  get local(): RegisteredServices {
    return this.#dependencies.local
  }

  async leaf(service: string, options: Parameters<AgentBackend['leaf']>[1]): ReturnType<AgentBackend['leaf']> {
    const { leafs, role } = this.#dependencies
    if (!leafs) throw agentError('CONNECT_OFF', {})
    await role.checkLeafRequest?.(options.token ?? '')
    return leafs.get(service, options)
  }

  monitor(listener: LogListener): () => void {
    return this.#dependencies.logSink.listen(listener)
  }

  readonly trafficMetrics: AgentRole['trafficMetrics'] = (...asked) => this.#dependencies.role.trafficMetrics(...asked)
  readonly proxyConfig: AgentRole['proxyConfig'] = (...asked) => this.#dependencies.role.proxyConfig(...asked)
  readonly reportProxyStopping: AgentRole['reportProxyStopping'] = (...asked) =>
    this.#dependencies.role.reportProxyStopping(...asked)
  readonly trafficRecorder: AgentRole['trafficRecorder'] = (...asked) =>
    this.#dependencies.role.trafficRecorder(...asked)
  readonly federationStatus: AgentRole['federationStatus'] = (...asked) =>
    this.#dependencies.role.federationStatus(...asked)
  readonly proxyAcknowledgements: AgentRole['proxyAcknowledgements'] = (...asked) =>
    this.#dependencies.role.proxyAcknowledgements(...asked)

  readonly connectedProxies: AgentRole['connectedProxies'] = (...asked) =>
    this.#dependencies.role.connectedProxies(...asked)
  readonly gatewayTraffic: AgentRole['gatewayTraffic'] = (...asked) => this.#dependencies.role.gatewayTraffic(...asked)

  #pool(wan: boolean): GossipPool {
    const { gossip } = this.#dependencies
    if (!wan) return gossip.lan
    if (!gossip.wan) throw agentError('NO_WAN_POOL', {})
    return gossip.wan
  }
}
