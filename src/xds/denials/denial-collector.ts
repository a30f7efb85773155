/**
 * Counts the denied calls (denial-logs.ts), the plaintext connections (plaintext.ts) and the egress that Envoys log to
 * this server.
 *
 * The Envoy's xDS stream may be on another server, so everything about the proxy is read from the catalog.
 */

import { type Clock, foldCase, type Metrics } from '#base'
import { trustDomainForClusterId } from '#ca'
import { type NodeService, TrafficSample } from '#codec'
import {
  checkEnforcedIntention,
  DeniedDestinationResolver,
  listGatewayLinks,
  peeringsThatImport,
  readEgressMode,
  readSidecarPolicy,
} from '#endpoints'
import { clusterOfInstance } from '#mesh'
import { authorizeAdditionalProxies, readIssuerPolicy, withAdditionalProxies } from '#proxy-watch'
import type { ReadTx, State } from '#state'
import {
  type EgressCalls,
  isCountedStatus,
  type LimitedCallers,
  type OutsideCallers,
  type ReachedLimits,
  type TrafficSink,
} from '#traffic'
import { type ReportingProxy, serviceOfProxy } from '../traffic/report-streams.ts'
import { RBAC_DENIAL_PREFIX } from './denial-logs.ts'
import { egressSamplesOf } from './egress-samples.ts'
import { FilteredConnections } from './filtered-connections.ts'
import {
  deniedCallFromLogEntry,
  type InboundDenialContext,
  inboundCallFromLogEntry,
  limitedCallFromLogEntry,
} from './inbound-denials.ts'
import { type AccessLogEntry, decodeAccessLogEntries, isOutboundConnection } from './log-entries.ts'
import { PeerCallers } from './peer-callers.ts'
import { PlaintextCallerResolver } from './plaintext-callers.ts'

/**
 * Rate limits for decoding denial logs, in bytes per second. One entry is about 700 bytes. Each service may use
 * `perService`, or only `floor` once the server has reached `total`. Excess messages are dropped, because backpressure
 * would make Envoy buffer them.
 */
export const MAX_DENIAL_LOG_BYTES_PER_SECOND = { perService: 2 << 20, total: 8 << 20, floor: 64 << 10 }

/** The dependencies of a `DenialCollector`. */
export interface DenialCollectorDependencies {
  readonly state: State
  readonly sink: Pick<TrafficSink, 'reportDenials'> & {
    readonly outsideCallers?: OutsideCallers
    readonly egress?: EgressCalls
    readonly reachedLimits?: Pick<ReachedLimits, 'report'>
    readonly limitedCallers?: LimitedCallers
    markIncomplete?(): void
  }
  /** Whether a call that no intention covers is allowed. */
  readonly defaultAllow: boolean
  readonly clock: Clock
  readonly metrics: Pick<Metrics, 'count'>
}

/** The services for which a proxy enforces intentions. */
function servicesOf(tx: ReadTx, proxy: ReportingProxy): readonly string[] {
  const { service, rights } = proxy
  if (service.Kind === 'terminating-gateway') {
    const links = listGatewayLinks(tx, service.Service).filter(({ GatewayKind }) => GatewayKind === service.Kind)
    return links.map(({ Service }) => Service.Name).filter((name) => rights.allows.serviceWrite(name))
  }
  return sidecarsOf(tx, proxy).map(({ Proxy: own }) => own.DestinationServiceName)
}

function sidecarsOf(tx: ReadTx, { node: name, service, rights }: ReportingProxy): readonly NodeService[] {
  const node = tx.nodes.get(name)
  if (service.Kind !== 'connect-proxy' || !node) return []
  const { additional } = authorizeAdditionalProxies(withAdditionalProxies(tx, { node, service }), rights)
  return [service, ...additional]
}

/** Skips a denied call, which has a second entry without the tag. */
function admittedPeerCalls(entry: AccessLogEntry, Code: number, Count: number, facts: InboundDenialContext) {
  const call = entry.details.startsWith(RBAC_DENIAL_PREFIX) ? undefined : inboundCallFromLogEntry(entry, facts)
  if (!call) return undefined
  const Statuses = Code > 0 && isCountedStatus(Code) ? [{ Code, Count }] : null
  const counts = entry.isHttp
    ? { Requests: Count, Errors: Code === 0 || Code >= 500 ? Count : 0, Statuses }
    : { Connections: Count }
  const ends = { Peer: call.caller, PeerDatacenter: call.callerDatacenter, IsInbound: true }
  return { service: call.service, sample: TrafficSample.of({ ...ends, ...counts }) }
}

/** Converts Envoy's gRPC access log messages into traffic samples that count denied calls. */
export class DenialCollector {
  readonly #dependencies: DenialCollectorDependencies
  readonly #addresses: DeniedDestinationResolver
  readonly #callers: PlaintextCallerResolver
  readonly #filtered: FilteredConnections
  readonly #peerCallers: PeerCallers
  /** The bytes that have been decoded in the current second. */
  #spent = { second: 0, total: 0, byService: new Map<string, number>() }

  constructor(dependencies: DenialCollectorDependencies) {
    this.#dependencies = dependencies
    this.#peerCallers = new PeerCallers(dependencies.clock)
    this.#callers = new PlaintextCallerResolver(dependencies.state, dependencies.clock)
    this.#filtered = new FilteredConnections(dependencies.state, dependencies.clock, this.#callers)
    this.#addresses = new DeniedDestinationResolver(dependencies.state, dependencies.defaultAllow)
  }

  /** Counts the denials in one message. @throws Error if the message is malformed */
  collect(message: Uint8Array, proxy: ReportingProxy): void {
    const { state, sink, metrics } = this.#dependencies
    if (!this.#admits(serviceOfProxy(proxy.service), message.length)) {
      metrics.count('hanse.traffic.denial_logs_dropped')
      if (state.read((tx) => readSidecarPolicy(tx, proxy.service)).value?.Audit)
        sink.outsideCallers?.reportDropped(serviceOfProxy(proxy.service))
      if (state.read((tx) => readEgressMode(tx, proxy.service)).value !== '')
        sink.egress?.reportDropped(serviceOfProxy(proxy.service))
      if (state.read((tx) => peeringsThatImport(tx, serviceOfProxy(proxy.service))).value.length > 0)
        sink.markIncomplete?.()
      return
    }
    const entries = decodeAccessLogEntries(message)
    const connections = entries.flatMap(({ plaintext }) => plaintext ?? [])
    const sidecars = connections.length === 0 ? [] : state.read((tx) => sidecarsOf(tx, proxy)).value
    for (const each of connections) sink.outsideCallers?.report(this.#callers.sampleOf(each, sidecars))
    // Group identical entries and evaluate each group once, because a retrying client produces many duplicates.
    const alike = Map.groupBy(
      entries.filter(({ plaintext }) => !plaintext),
      (entry) => JSON.stringify(entry),
    )
    const groups = [...alike.values()]
    for (const each of state.read((tx) => egressSamplesOf(tx, proxy.service, groups, this.#addresses)).value)
      sink.egress?.report(each)
    const counted = state.read((tx) => {
      const facts = this.#factsOf(tx, proxy)
      return groups.flatMap((same) => this.#sampleOf(same[0]!, same.length, proxy, facts) ?? [])
    }).value
    for (const [service, own] of Map.groupBy(counted, ({ service }) => service)) {
      sink.reportDenials(
        service,
        own.map(({ sample }) => sample),
      )
    }
  }

  #admits(service: string, bytes: number): boolean {
    const second = Math.floor(this.#dependencies.clock.nowMs() / 1_000)
    if (second !== this.#spent.second) this.#spent = { second, total: 0, byService: new Map() }
    const { perService, total, floor } = MAX_DENIAL_LOG_BYTES_PER_SECOND
    const own = this.#spent.byService.get(service) ?? 0
    if (own >= (this.#spent.total < total ? perService : floor)) return false
    this.#spent.byService.set(service, own + bytes)
    this.#spent.total += bytes
    return true
  }

  #factsOf(tx: ReadTx, proxy: ReportingProxy): InboundDenialContext {
    const { state, defaultAllow } = this.#dependencies
    const decided = new Map<string, boolean>()
    const services = new Map(servicesOf(tx, proxy).map((name) => [foldCase(name), name]))
    return {
      trustDomain: trustDomainForClusterId(tx.caRoots()?.ClusterID ?? ''),
      issuers: readIssuerPolicy(state, tx, state.datacenter),
      ownService: (name) => services.get(foldCase(name)),
      callerOfPeer: (...call) => this.#peerCallers.callerOf(tx, ...call),
      allowsConnection: ({ service: destination, caller: source, callerDatacenter: datacenter }) => {
        const key = JSON.stringify([source, datacenter, destination])
        const isAllowed =
          decided.get(key) ??
          checkEnforcedIntention(tx, { source, datacenter, destination, defaultAllow }, state.datacenter).allowed
        decided.set(key, isAllowed)
        return isAllowed
      },
    }
  }

  #sampleOf(entry: AccessLogEntry, Denied: number, { service: proxy }: ReportingProxy, facts: InboundDenialContext) {
    if (entry.egress) return undefined
    if (entry.peerCall) return admittedPeerCalls(entry, entry.peerCall.status, Denied, facts)
    const limited = limitedCallFromLogEntry(entry, facts)
    if (limited) {
      const { service: Service, caller: Caller, callerDatacenter: CallerDatacenter } = limited
      this.#dependencies.sink.limitedCallers?.report({ Service, Caller, CallerDatacenter, Connections: Denied })
      return undefined
    }
    const call = deniedCallFromLogEntry(entry, facts)
    const refuser = proxy.Kind === 'api-gateway' ? proxy.Service : call?.service
    const missingKeys = { Limit: 'JwtKeys', Upstream: '', Count: Denied }
    if (refuser && entry.lacksKeys) this.#dependencies.sink.reachedLimits?.report(refuser, proxy.Kind, [missingKeys])
    if (call) {
      const counts = { Denied, Requests: entry.isHttp ? Denied : 0 }
      const peer = { Peer: call.caller, PeerDatacenter: call.callerDatacenter, IsInbound: true }
      return { service: call.service, sample: TrafficSample.of({ ...peer, ...counts }) }
    }
    if (!isOutboundConnection(entry) || proxy.Kind !== 'connect-proxy') return undefined
    const service = proxy.Proxy.DestinationServiceName
    const owner = this.#addresses.deniedOwner(
      service,
      clusterOfInstance(proxy),
      entry.destination,
      entry.destinationPort,
    )
    if (owner)
      return { service, sample: TrafficSample.of({ Peer: owner.service, PeerDatacenter: owner.datacenter, Denied }) }
    const { sink } = this.#dependencies
    const refusal = this.#filtered.sampleOf(proxy, entry)
    if (refusal) sink.outsideCallers?.report({ ...refusal, Connections: Denied })
    return undefined
  }
}
