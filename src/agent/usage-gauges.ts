/**
 * Usage gauges for dashboards: catalog and store object counts, gossip members, and connected proxies.
 *
 * Source: Consul's public telemetry reference.
 */
import type { Clock, MetricLabels, Metrics } from '#base'
import { CONFIG_ENTRY_KINDS } from '#codec'
import { type ConnectedProxy, countCatalogUsage } from '#endpoints'
import type { GossipPool } from '#gossip'
import type { ReadTx, State } from '#state'

const MEASURE_INTERVAL_MS = 10_000
/**
 * Maximum fraction of time spent counting store objects for the gauges. Counting blocks the event loop, and so delays
 * requests.
 */
const COUNTING_SHARE = 1 / 1000
const DATA_PLANES: readonly ConnectedProxy['dataPlane'][] = ['envoy', 'built-in']

export interface UsageGaugesDependencies {
  readonly state: State
  readonly lan: Pick<GossipPool, 'members'>
  /** The proxies connected to this server. */
  readonly proxies: { list(): readonly Pick<ConnectedProxy, 'dataPlane' | 'refusals'>[] }
  readonly clock: Clock
  readonly metrics: Metrics
}

export class UsageGauges {
  readonly #datacenter: string
  readonly #dependencies: UsageGaugesDependencies
  /**
   * The state index at which the store objects were last counted. They are not counted again until the index changes.
   */
  #counted = -1
  #countAgainMs = Number.NEGATIVE_INFINITY
  #timer: { cancel(): void } | undefined

  constructor(datacenter: string, dependencies: UsageGaugesDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
  }

  start(): void {
    this.#measure()
    this.#timer = this.#dependencies.clock.every(MEASURE_INTERVAL_MS, () => this.#measure())
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #measure(): void {
    const { state, lan, clock, metrics } = this.#dependencies
    const alive = lan.members().filter(({ status }) => status === 'alive')
    const servers = alive.filter(({ tags }) => tags['role'] === 'consul').length
    this.#set('consul.members.servers', servers)
    this.#set('consul.members.clients', alive.length - servers)
    this.#countProxies()
    const startedMs = clock.nowMs()
    if (state.index !== this.#counted && startedMs >= this.#countAgainMs) {
      this.#counted = state.index
      state.read((tx) => this.#count(tx))
      this.#countAgainMs = startedMs + (clock.nowMs() - startedMs) / COUNTING_SHARE
    }
    metrics.gauge('consul.raft.applied_index', state.index)
  }

  #countProxies(): void {
    const proxies = this.#dependencies.proxies.list()
    for (const data_plane of DATA_PLANES) {
      const connected = proxies.filter(({ dataPlane }) => dataPlane === data_plane).length
      this.#set('hanse.proxies.connected', connected, { data_plane })
    }
    const refusals = proxies.reduce((sum, proxy) => sum + proxy.refusals.length, 0)
    this.#set('hanse.proxies.refusals', refusals)
  }

  #count(tx: ReadTx): void {
    const usage = countCatalogUsage(tx)
    this.#set('consul.state.nodes', usage.Nodes)
    this.#set('consul.state.services', usage.Services)
    this.#set('consul.state.service_instances', usage.ServiceInstances)
    this.#set('consul.state.billable_service_instances', usage.BillableServiceInstances)
    for (const [kind, instances] of Object.entries(usage.ConnectServiceInstances ?? {})) {
      this.#set('consul.state.connect_instances', instances, { kind })
    }
    this.#set('consul.state.kv_entries', tx.kv.count())
    for (const kind of CONFIG_ENTRY_KINDS) {
      this.#set('consul.state.config_entries', tx.federationEntries.ofKind(kind).length, { kind })
    }
  }

  #set(name: string, value: number, labels: MetricLabels = {}): void {
    this.#dependencies.metrics.gauge(name, value, { datacenter: this.#datacenter, ...labels })
  }
}
