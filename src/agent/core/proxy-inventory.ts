/**
 * Lists the Envoy and built-in proxies that are connected to this server, and whether each has its configuration.
 */
import { type Clock, formatHostPort, isHanseBuild, type Metrics } from '#base'
import { type DeregisteredProxy, describeOmission, type ProxyDisconnection, type ProxyUpstream } from '#codec'
import {
  type ConnectedProxy,
  type ConnectedProxyState,
  type ProxyDirectory,
  proxyKey,
  type ServerCluster,
  STORE_UNRESPONSIVE_AFTER_MS,
  type StalenessReporter,
} from '#endpoints'
import type { GossipPool } from '#gossip'
import {
  CALLS_FROM_PEERS,
  findBuiltInClosures,
  inboundPorts,
  type ProxyConfig,
  type ResolvedCluster,
  type ResolvedUpstream,
} from '#mesh'
import { type ConfigProgress, gatewaySubscriberId, type ProxyConfigWatcher, type ProxySubscriber } from '#proxy-watch'
import type { State } from '#state'
import type { ConnectedProxies, ConnectedProxy as Envoy, ProxyLoadMonitor } from '#xds'
import type { RuntimeConfig } from '../config/runtime.ts'
import { OUTDATED_SERVER_REASON, ProxyStateMonitor } from './proxy-state-monitor.ts'

const MAX_REASON_CHARACTERS = 300

/** The components that track connected proxies. */
export interface ProxyInventorySources {
  readonly proxyConfigs: Pick<ProxyConfigWatcher, 'subscribers' | 'disconnections' | 'holdsRoutes'>
  readonly envoys: Pick<ConnectedProxies, 'list'>
}

interface Dependencies {
  readonly state: State
  readonly lan: Pick<GossipPool, 'member'>
  readonly servers: ServerCluster
  readonly freshness: StalenessReporter
  readonly clock: Clock
  readonly metrics: Metrics
}

/**
 * Lists connected proxies. The endpoints are created before the components that track proxies, so the list is empty
 * until `connect()` is called.
 */
export class ProxyInventory implements ProxyDirectory {
  /** Set once the gRPC ports serve proxies. */
  monitor: ProxyLoadMonitor | undefined
  readonly states: ProxyStateMonitor
  readonly #nodeName: string
  readonly #dependencies: Dependencies
  #sources: ProxyInventorySources | undefined

  constructor({ nodeName }: Pick<RuntimeConfig, 'nodeName'>, dependencies: Dependencies) {
    this.#nodeName = nodeName
    this.#dependencies = dependencies
    this.states = new ProxyStateMonitor({
      ...dependencies,
      proxies: this,
      forget: (isOver) => this.#sources?.proxyConfigs.disconnections.forget(isOver, this.list()),
    })
  }

  connect(sources: ProxyInventorySources): void {
    this.#sources = sources
  }

  list(): readonly ConnectedProxy[] {
    if (!this.#sources) return []
    const { proxyConfigs, envoys } = this.#sources
    const { freshness, clock } = this.#dependencies
    const staleMs = freshness.lastContactMs()
    const outdatedSinceMs = staleMs > STORE_UNRESPONSIVE_AFTER_MS ? clock.wallMs() - staleMs : undefined
    const subscribers = proxyConfigs.subscribers()
    let byKey: ReadonlyMap<string, ProxySubscriber> | undefined
    const sentTo = (node: string, id: string) => {
      byKey ??= new Map(subscribers.map((each) => [proxyKey(each.node, each.id), each]))
      return byKey.get(proxyKey(node, id))?.proxyConfig
    }
    return [
      ...envoys.list().map((envoy) => ofEnvoy(envoy, envoy.node || this.#nodeName, sentTo, outdatedSinceMs, clock)),
      // Each Envoy also appears among the subscribers.
      ...subscribers.flatMap((each) => (each.isEnvoy ? [] : ofBuiltIn(this.#withRegistration(each), outdatedSinceMs))),
    ]
  }

  disconnections(): readonly ProxyDisconnection[] {
    return this.#sources?.proxyConfigs.disconnections.list() ?? []
  }

  deregistered(): readonly DeregisteredProxy[] {
    return this.#sources?.proxyConfigs.disconnections.deregistered() ?? []
  }

  holdsRoutes(): boolean {
    return this.#sources?.proxyConfigs.holdsRoutes ?? false
  }

  runsConsul(node: string): boolean {
    const member = this.#dependencies.lan.member(node)
    return member !== undefined && !isHanseBuild(member.tags)
  }

  refusingPeers(): ReadonlySet<string> {
    return this.states.refusingPeers()
  }

  missingSinceMs(key: string): number | undefined {
    return this.states.missingSinceMs(key)
  }

  /** A built-in mesh gateway requests its config before it is registered, so it names its address instead of its ID. */
  #withRegistration(subscriber: ProxySubscriber): ProxySubscriber {
    if (subscriber.node !== '') return subscriber
    const registered = this.#dependencies.state
      .read((tx) => tx.services.ofKind('mesh-gateway'))
      .value.find(
        ({ node, service: { Service, Address, Port } }) =>
          gatewaySubscriberId({ meshGateway: Service, address: formatHostPort(Address || node.Address, Port) }) ===
          subscriber.id,
      )
    return registered ? { ...subscriber, id: registered.service.ID, node: registered.node.Node } : subscriber
  }
}

function ofEnvoy(
  envoy: Envoy,
  node: string,
  sentTo: (node: string, id: string) => ProxyConfig | undefined,
  outdatedSinceMs: number | undefined,
  clock: Clock,
): ConnectedProxy {
  const { id, version, sinceMs, isAuthorized, progress } = envoy
  const refusals = envoy.refusingSinceMs === undefined ? [] : envoy.refusals.map(nackOf)
  const config = () => envoy.trusted ?? sentTo(node, id)
  return {
    id,
    node,
    dataPlane: 'envoy',
    version,
    sinceMs,
    refusals,
    isAuthorized,
    status(index) {
      if (envoy.unsupportedReason !== '') return { state: 'unsupported', sinceMs, reason: envoy.unsupportedReason }
      const [nack] = refusals
      if (!nack) return stateOf(progress, index, outdatedSinceMs, 'Envoy has not acknowledged the last update')
      const problem = describeOmission(nack) ?? `rejected its ${nack.Kind}: ${nack.Reason.trim()}`
      const reason = `Envoy ${problem}`.slice(0, MAX_REASON_CHARACTERS)
      return { state: 'rejecting', sinceMs: envoy.refusingSinceMs ?? sinceMs, reason }
    },
    certificateEnds: () => certificateEndOf(envoy.trusted),
    certificates: () =>
      envoy.suppliedCertificates(clock.wallMs()).map(({ name, notAfterMs, unknownReason = '' }) => ({
        Name: name,
        NotAfter: notAfterMs === undefined ? '' : new Date(notAfterMs).toISOString().replace('.000', ''),
        Reason: unknownReason,
      })),
    upstreams: () => upstreamsOf(sentTo(node, id)),
    refusesPeers: () => refusals.some(({ Reason }) => Reason.startsWith(`not supported: ${CALLS_FROM_PEERS}`)),
    failingChecks() {
      const current = config()
      return current?.Kind === 'api-gateway' ? current.FailingChecks : undefined
    },
    acknowledgedPorts: (service) => servedPortsOf(envoy.acknowledged, service),
    additional: () => additionalOf(progress.behindSinceMs === undefined ? config() : (sentTo(node, id) ?? config())),
  }
}

function ofBuiltIn(subscriber: ProxySubscriber, outdatedSinceMs: number | undefined): ConnectedProxy {
  const { id, node, sinceMs, proxyConfig, progress, openRequests } = subscriber
  const closures = proxyConfig?.Kind === 'connect-proxy' ? findBuiltInClosures(proxyConfig.Services[0].Extensions) : []
  return {
    id,
    node,
    dataPlane: 'built-in',
    version: '',
    sinceMs,
    refusals: closures.map((Reason) => ({ Kind: 'listeners', Names: [], Reason })),
    isAuthorized: true,
    status(index) {
      const [reason] = closures
      if (reason) return { state: 'rejecting', sinceMs: progress.behindSinceMs ?? progress.currentSinceMs, reason }
      const status = stateOf(progress, index, outdatedSinceMs, 'it has not applied the last update')
      const isIdle = status.state === 'behind' && openRequests === 0
      if (isIdle) return { ...status, reason: 'it is not requesting its configuration' }
      return status
    },
    certificateEnds: () => certificateEndOf(proxyConfig),
    upstreams: () => upstreamsOf(proxyConfig),
    refusesPeers: () => proxyConfig?.Kind === 'connect-proxy',
  }
}

function stateOf(
  progress: ConfigProgress,
  index: number,
  outdatedSinceMs: number | undefined,
  unacknowledged: string,
): ConnectedProxyState {
  const { behindSinceMs, currentSinceMs, acknowledgedIndex, awaitsAck, failure } = progress
  if (index > 0 && acknowledgedIndex >= index) return { state: 'current', sinceMs: currentSinceMs, reason: '' }
  const behind = (sinceMs: number, reason: string) => ({ state: 'behind', sinceMs, reason }) as const
  if (outdatedSinceMs !== undefined) return behind(outdatedSinceMs, OUTDATED_SERVER_REASON)
  if (behindSinceMs === undefined) {
    if (index > 0) return behind(currentSinceMs, 'its server has not applied the change')
    return { state: 'current', sinceMs: currentSinceMs, reason: '' }
  }
  if (failure !== '')
    return behind(
      behindSinceMs,
      `its server cannot build its configuration: ${failure}`.slice(0, MAX_REASON_CHARACTERS),
    )
  return behind(behindSinceMs, awaitsAck ? unacknowledged : 'its server has not sent the last change')
}

function nackOf({ kind, names, reason }: Envoy['refusals'][number]): ConnectedProxy['refusals'][number] {
  return { Kind: kind, Names: names, Reason: reason }
}

/** A service's filter chains are rendered before its certificate is issued, but accept no connection until then. */
function servedPortsOf(proxyConfig: ProxyConfig | undefined, name: string): readonly number[] {
  const services = proxyConfig?.Kind === 'connect-proxy' ? proxyConfig.Services : []
  const service = services.find(({ Service, Leaf }) => Service === name && Leaf.CertPEM !== '')
  return service ? inboundPorts(service).map(({ port }) => port) : []
}

const additionalOf = (proxyConfig: ProxyConfig | undefined) =>
  proxyConfig?.Kind === 'connect-proxy'
    ? proxyConfig.Services.slice(1).map(({ ProxyID, Leaf }) => ({ id: ProxyID, certificateEnds: Leaf.ValidBefore }))
    : []

function certificateEndOf(config: ProxyConfig | undefined): string {
  if (!config || config.Kind === 'mesh-gateway') return ''
  if (config.Kind === 'connect-proxy') return config.Services[0]?.Leaf.ValidBefore ?? ''
  const leafs =
    'Services' in config ? config.Services.map(({ Leaf }) => Leaf) : [config.Leaf, config.HostLeaf ?? config.Leaf]
  return (
    leafs
      .map(({ ValidBefore }) => ValidBefore)
      .filter((end) => end !== '')
      .sort()[0] ?? ''
  )
}

function upstreamsOf(proxyConfig: ProxyConfig | undefined): readonly ProxyUpstream[] {
  if (proxyConfig?.Kind !== 'connect-proxy') return []
  const clusters = new Map(proxyConfig.Clusters.map((cluster) => [cluster.Name, cluster]))
  return proxyConfig.Upstreams.map((upstream) => upstreamOf(upstream, clusters))
}

function upstreamOf(
  { ID, Listener: { SocketPath, Address, Port }, ClusterOfNode }: ResolvedUpstream,
  clusters: ReadonlyMap<string, ResolvedCluster>,
): ProxyUpstream {
  const names = [...new Set(Object.values(ClusterOfNode))]
  return {
    ID,
    Listener: SocketPath || formatHostPort(Address, Port),
    Clusters: names.map((Name) => {
      const endpoints = (clusters.get(Name)?.Targets ?? []).flatMap(({ Endpoints }) => Endpoints)
      return { Name, Endpoints: endpoints.length, Healthy: endpoints.filter(({ Healthy }) => Healthy).length }
    }),
  }
}
