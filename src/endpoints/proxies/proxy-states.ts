/**
 * Decides the state of each registered proxy. It starts from the catalog, so that a proxy that no server configures is
 * found too.
 */
import { SECOND_MS } from '#base'
import { type NodeService, PROXY_STATES, type ProxyDisconnection, type ProxyState, ProxyStatus } from '#codec'
import {
  additionalProxyIds,
  POD_UID_META_KEY,
  podFactsOf,
  SIDECAR_RULES_CHECK_PREFIX,
  STARTING_CHECK_NOTES,
} from '#mesh'
import type { ReadTx, ServiceInstance } from '#state'
import { logicalServiceName } from '../catalog/service-topology.ts'
import type { ProxyDirectory } from '../operation-dependencies.ts'
import { type DatacenterSurvey, proxyKey, UNMATCHED_GATEWAY_PREFIX } from './survey.ts'

/** How long a proxy may be without a change, or without a server, before an operator is told. */
export const ATTENTION_AFTER_MS = 30 * SECOND_MS
/** Service meta for a proxy that does not get its configuration from the servers, such as `consul connect proxy`. */
export const EXTERNAL_PROXY_META_KEY = 'external-proxy'

const PROXY_KINDS = ['connect-proxy', 'mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway']
const MAINTENANCE_CHECK = /^_(node_maintenance$|service_maintenance:)/

/** A registered proxy and its state. */
export interface RegisteredProxyState extends ServiceInstance {
  readonly key: string
  readonly state: ProxyState
  /** The server that configures the proxy; undefined if none does. */
  readonly server?: string
  /** Unix time in milliseconds; 0 if unknown, or if the proxy is current. */
  readonly sinceMs: number
  readonly reason: string
  readonly phase: '' | 'starting' | 'stopping' | 'external'
  readonly needsAttention: boolean
  /** Set for a stopping proxy without a server, if nothing shows that it has stopped. */
  readonly mayStillServe?: boolean
}

type Verdict = Omit<RegisteredProxyState, 'key' | 'node' | 'service'>
type Stream = Pick<Verdict, 'state' | 'server' | 'sinceMs' | 'reason'> & { readonly connectedMs: number }
type Context = Pick<ProxyDirectory, 'runsConsul' | 'missingSinceMs'>

/** Lists the sidecars and gateways in the catalog. */
export const registeredProxies = (tx: ReadTx): readonly ServiceInstance[] =>
  PROXY_KINDS.flatMap((kind) => tx.services.ofKind(kind))

/** Whether the catalog has a sidecar or a gateway. Most datacenters have a gateway, and few of them. */
export const hasRegisteredProxies = (tx: ReadTx): boolean =>
  PROXY_KINDS.findLast((kind) => tx.services.ofKind(kind).length > 0) !== undefined

/** Returns the state of every proxy registration. Several registrations can belong to one Envoy. */
export function resolveProxyStates(
  tx: ReadTx,
  found: DatacenterSurvey,
  context: Context | undefined,
  nowMs: number,
  registered = registeredProxies(tx),
): readonly RegisteredProxyState[] {
  const streams = newestStreams(found)
  const disconnections = latestDisconnections(found)
  const hasUnmatchedGateway =
    streams.size > 0 && [...streams.keys()].some((key) => key.startsWith(UNMATCHED_GATEWAY_PREFIX))
  const facts = { ...found, disconnections, hasUnmatchedGateway }
  return registered.map((instance): RegisteredProxyState => {
    const { node, service } = instance
    const key = proxyKey(node.Node, service.ID)
    const stream = streams.get(key)
    // Nearly all proxies are current, and spreading objects would double their cost.
    if (stream?.state === 'current') {
      const { server } = stream
      return { key, node, service, state: 'current', server, sinceMs: 0, reason: '', phase: '', needsAttention: false }
    }
    const verdict = stream ? lagging(tx, instance, stream, nowMs) : missing(tx, instance, facts, context, nowMs)
    return { key, node, service, ...verdict }
  })
}

/** Leaves out the registrations whose Envoy is listed under another registration, in the same state. */
export function oncePerProcess(proxies: readonly RegisteredProxyState[]): readonly RegisteredProxyState[] {
  const listers = new Map<string, RegisteredProxyState>()
  for (const each of proxies)
    for (const id of additionalProxyIds(each.service) ?? []) listers.set(proxyKey(each.node.Node, id), each)
  if (listers.size === 0) return proxies
  return proxies.filter(({ key, state, phase, needsAttention, service }) => {
    const lister = listers.get(key)
    const isSame = lister?.state === state && lister.phase === phase && lister.needsAttention === needsAttention
    // A registration that lists others always stays, so that two registrations cannot hide each other.
    return !isSame || lister.service.Port !== service.Port || Boolean(additionalProxyIds(service)?.length)
  })
}

/** Returns the facts of a proxy's status that its registration determines. */
export function describeRegistration(service: NodeService): Pick<ProxyStatus, 'Service' | 'ServiceID'> {
  const Service = logicalServiceName(service)
  return {
    Service,
    ServiceID: service.Proxy.DestinationServiceID || (service.Kind === 'connect-proxy' ? Service : service.ID),
  }
}

export const toProxyStatus = (proxy: RegisteredProxyState): ProxyStatus =>
  ProxyStatus.of({
    ...describeRegistration(proxy.service),
    ID: proxy.service.ID,
    Node: proxy.node.Node,
    Server: proxy.server ?? '',
    Upstreams: [],
    Refusals: [],
    State: proxy.state,
    StateSince: proxy.sinceMs === 0 ? '' : new Date(proxy.sinceMs).toISOString(),
    Reason: proxy.reason,
    Phase: proxy.phase,
    NeedsAttention: proxy.needsAttention,
  })

/** A server notices a dead connection only after a minute, so a proxy's newest connection decides. */
export function newestStreams({ surveys }: DatacenterSurvey): ReadonlyMap<string, Stream> {
  const streams = new Map<string, Stream>()
  const offer = (key: string, stream: Stream) => {
    if (stream.connectedMs >= (streams.get(key)?.connectedMs ?? 0)) streams.set(key, stream)
  }
  for (const { server, survey } of surveys) {
    for (const [at, key] of (survey.CurrentKeys ?? []).entries())
      offer(key, { server, connectedMs: survey.ConnectedMs?.[at] ?? 0, state: 'current', sinceMs: 0, reason: '' })
    for (const { Key, ConnectedMs, State, SinceMs, Reason } of survey.Lagging ?? []) {
      const state = PROXY_STATES.find((each) => each === State) ?? 'unknown'
      offer(Key, { server, connectedMs: ConnectedMs, state, sinceMs: SinceMs, reason: Reason })
    }
  }
  return streams
}

/** A proxy that is refused tries one server after another. Keeps the latest reason, and the earliest time. */
export function latestDisconnections({ surveys }: DatacenterSurvey): ReadonlyMap<string, ProxyDisconnection> {
  const latest = new Map<string, ProxyDisconnection>()
  for (const each of surveys.flatMap(({ survey }) => survey.Disconnections ?? [])) {
    const other = latest.get(each.Key) ?? each
    latest.set(each.Key, {
      ...(each.AtMs > other.AtMs ? each : other),
      WasConfigured: each.WasConfigured || other.WasConfigured,
      SinceMs: Math.min(each.SinceMs, other.SinceMs),
    })
  }
  return latest
}

function lagging(tx: ReadTx, instance: ServiceInstance, { connectedMs: _, ...stream }: Stream, nowMs: number): Verdict {
  if (isStopping(tx, instance)) return { ...stream, phase: 'stopping', needsAttention: false }
  const hasLasted = stream.state === 'unsupported' || nowMs - stream.sinceMs >= ATTENTION_AFTER_MS
  return { ...stream, phase: '', needsAttention: hasLasted }
}

function isStopping(tx: ReadTx, { node, service }: ServiceInstance): boolean {
  if (podFactsOf(service).isTerminating) return true
  return tx.checks
    .forInstance(node.Node, service.ID)
    .some(
      ({ CheckID, Status }) =>
        MAINTENANCE_CHECK.test(CheckID) ||
        (CheckID === SIDECAR_RULES_CHECK_PREFIX + service.ID && Status === 'critical'),
    )
}

/** Whether an instance seems to be down. Maintenance and the checks of its node say nothing about its process. */
export const failsOwnCheck = (tx: ReadTx, { node, service }: ServiceInstance): boolean =>
  tx.checks
    .forInstance(node.Node, service.ID)
    .some(
      ({ CheckID, ServiceID, Status, Type }) =>
        Status === 'critical' && ServiceID !== '' && Type !== 'alias' && !MAINTENANCE_CHECK.test(CheckID),
    )

interface MissingFacts extends DatacenterSurvey {
  readonly disconnections: ReadonlyMap<string, ProxyDisconnection>
  readonly hasUnmatchedGateway: boolean
}

/** Returns the registrations that share one Envoy with this one. A pod has one for each of its Services. */
export function registrationsOfProcess(tx: ReadTx, instance: ServiceInstance): readonly ServiceInstance[] {
  const { Meta, Kind, Port } = instance.service
  const uid = Meta?.[POD_UID_META_KEY]
  if (!uid) return [instance]
  return tx.services
    .ofPod(uid)
    .filter(({ node, service }) => node.Node === instance.node.Node && service.Kind === Kind && service.Port === Port)
}

function missing(
  tx: ReadTx,
  instance: ServiceInstance,
  { silent, disconnections, hasUnmatchedGateway }: MissingFacts,
  context: Context | undefined,
  nowMs: number,
): Verdict {
  const { node, service } = instance
  const quiet = (state: ProxyState, phase: Verdict['phase'], reason: string, sinceMs = 0): Verdict => ({
    state,
    phase,
    reason,
    sinceMs,
    needsAttention: false,
  })
  if (context?.runsConsul(node.Node)) return quiet('unknown', 'external', "Consul's agent on its node configures it")
  if (service.Meta?.[EXTERNAL_PROXY_META_KEY] === 'true')
    return quiet('unknown', 'external', `its service meta has "${EXTERNAL_PROXY_META_KEY}"`)
  const isPod = service.Meta?.[POD_UID_META_KEY] !== undefined
  const siblings = registrationsOfProcess(tx, instance)
  const [last] = siblings.flatMap(({ service: { ID, CreateIndex, ModifyIndex } }) => {
    const recorded = disconnections.get(proxyKey(node.Node, ID))
    // A StatefulSet's next pod may take over the registration of the previous one.
    return recorded && recorded.Index >= (isPod ? ModifyIndex : CreateIndex) ? recorded : []
  })
  const hasRun = last?.WasConfigured === true
  const sinceMs = (hasRun ? last.SinceMs : context?.missingSinceMs(proxyKey(node.Node, service.ID))) ?? 0
  if (isStopping(tx, instance)) {
    // The check of a terminating pod fails while its Envoy still serves. The controller deregisters a finished pod.
    const hasStopped = !isPod && (hasRun ? last.HasExited : failsOwnCheck(tx, instance))
    return {
      ...quiet('disconnected', 'stopping', 'it is stopping, or in maintenance', sinceMs),
      mayStillServe: !hasStopped,
    }
  }
  const checksOf = (each: ServiceInstance) =>
    tx.checks.forInstance(node.Node, each.service.ID).filter(({ ServiceID }) => ServiceID !== '')
  const isUnready = (each: ServiceInstance) =>
    checksOf(each).some(({ Status, Notes }) => Status === 'critical' || Notes === STARTING_CHECK_NOTES)
  if (!hasRun && siblings.every(isUnready))
    return quiet('disconnected', 'starting', last?.Reason ?? 'it has not connected, and is not ready', sinceMs)
  if (!hasRun && hasUnmatchedGateway && service.Kind === 'mesh-gateway')
    return quiet('unknown', '', 'it may be a built-in gateway that does not name its registered address')
  // Without a passing check, nothing shows that a proxy runs at all.
  const isExpected = hasRun || checksOf(instance).length > 0
  const needsAttention = isExpected && sinceMs > 0 && nowMs - sinceMs >= ATTENTION_AFTER_MS
  const reason = last?.Reason ?? 'no server has a connection from it'
  if (silent.length === 0) return { state: 'disconnected', phase: '', reason, sinceMs, needsAttention }
  const doubt = `it may be connected to ${silent.map(({ Node }) => Node).join(' or ')}, which did not respond`
  return { state: 'unknown', phase: '', reason: last ? `${reason}; ${doubt}` : doubt, sinceMs, needsAttention }
}
