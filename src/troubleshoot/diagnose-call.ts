/**
 * Diagnoses a service-to-service call from the gathered facts: lists every hop in order, and reports the first broken
 * hop with its cause and fix. Performs no I/O.
 */

import { formatHostPort, joinPeerSource } from '#base'
import type { IndexedCARoots, NodeService } from '#codec'
import { concludeCall } from '#mesh'
import { diagnoseApiGateway } from './diagnose-api-gateway.ts'
import { diagnoseIntention } from './diagnose-intention.ts'
import { diagnoseTrust } from './diagnose-issuer.ts'
import { diagnoseRateLimits } from './diagnose-limits.ts'
import {
  diagnoseFailedQuery,
  diagnoseRegistration,
  preferHealthyNodes,
  sidecarRegistrationOf,
} from './diagnose-service.ts'
import { diagnoseSidecars, doubtAboutSidecars } from './diagnose-sidecar.ts'
import { diagnoseSplit, isKnownToProxies, type LegDiagnosis } from './diagnose-split.ts'
import { diagnoseMeshGateways, diagnoseTargetHealth, healthyInstancesOf } from './diagnose-target.ts'
import { diagnoseTraffic } from './diagnose-traffic.ts'
import { type DialedAddress, dialedAddressesOf } from './dialed-addresses.ts'
import {
  diagnoseDestination,
  diagnoseOutsideAddress,
  diagnoseTerminatingGateways,
  problemsWith,
} from './egress/diagnose-egress.ts'
import {
  type CallFacts,
  type ClusterFacts,
  type FetchResult,
  type ForeignEntry,
  fetchedValueOr,
  type TargetFacts,
} from './facts.ts'
import {
  brokenHop,
  doubted,
  type HopDiagnosis,
  type HopName,
  observed,
  SEE_FEDERATION_STATUS,
  shellQuote,
  unknownHop,
  warningHop,
  workingHop,
} from './hop.ts'
import { diagnosePeerTarget, isImportHealthy } from './peers/diagnose-peering.ts'
import { describeTarget, endOfTarget } from './peers/peer-names.ts'
import { describeProtocol, findServicePort } from './protocol.ts'
import { diagnoseRoutes } from './routes/routed-call.ts'
import { findUpstream } from './upstream.ts'

/** Whether a call works, and why. */
export interface CallDiagnosis {
  readonly Source: string
  readonly Destination: string
  /** The source service's datacenter. */
  readonly Datacenter: string
  /** The overall result. `works`, `broken`, or `unknown` if some hops could not be checked or may not be in effect. */
  readonly Verdict: string
  /** `observed` if real calls support the verdict, otherwise `inferred`. */
  readonly Evidence: string
  /** A one-sentence summary. */
  readonly Text: string
  readonly Hops: readonly HopDiagnosis[]
  /** The protocol that the caller's sidecar expects. */
  readonly Protocol: string
  /** The services that may receive the call. */
  readonly Targets: readonly { readonly Service: string; readonly Datacenter: string }[]
  readonly Dialed: readonly DialedAddress[]
  /** The entries that affect the call, and come from another cluster or datacenter. */
  readonly ForeignEntries: readonly ForeignEntry[]
}

/** Diagnoses a call from its facts. */
export function diagnoseCall(facts: CallFacts): CallDiagnosis {
  const { source: Source, destination, datacenter: Datacenter, peer } = facts.question
  const Destination = joinPeerSource(peer ?? '', destination)
  const ofGateway = diagnoseApiGateway(facts)
  if (facts.outside || ofGateway) {
    const Hops = ofGateway ? [...ofGateway, ...distinct(diagnoseRateLimits(facts))] : callerHops(facts, false)
    return {
      Source,
      Destination,
      Datacenter,
      Hops,
      ...concludeCall(Source, Destination, Hops),
      Protocol: 'tcp',
      Targets: [],
      Dialed: [],
      ForeignEntries: facts.foreign,
    }
  }
  const traffic = diagnoseTraffic(facts)
  const endpoints = preferHealthyNodes(fetchedValueOr(facts.caller.meshEndpoints, []))
  // The caller's sidecar chooses the way and the instances, so an outdated one may still have both.
  const doubt = doubtAboutSidecars(facts.caller, endpoints, concernsCaller(facts))
  const routeDoubt = facts.unreadableRoutes ? 'a Gateway API route may send the call to another service' : ''
  const split = diagnoseSplit(facts.clusters.flatMap((way) => diagnoseCluster(facts, way) ?? []))
  const ofClusters = split.hops.map((hop) => (hop.Name === 'intention' ? hop : doubted(hop, routeDoubt)))
  const ofWay = [...routingHops(facts), ...ofClusters]
  const isWayOnly = (hop: HopDiagnosis) =>
    hop.Name !== 'intention' && hop.Name !== 'certificate' && hop.Evidence === 'inferred'
  const found = distinct([
    ...callerHops(facts, traffic.State === 'works').map((hop) =>
      hop.Name === 'upstream' || hop.Name === 'destination' ? doubted(hop, doubt) : hop,
    ),
    caHop(Datacenter, facts.authority, facts.nowMs),
    ...ofWay.map((hop) => (isWayOnly(hop) ? doubted(hop, doubt) : hop)),
  ])
  // Check the proxy's config only if no earlier hop is broken, because the config depends on all of those hops. Also
  // skip the check if a Gateway API route handles the call, because proxies do not report the clusters of route
  // backends. The name of a peer's cluster is not among the facts.
  const isOfPeer = facts.clusters.some(({ allTargets }) => allTargets[0]?.Peer)
  const isChecked = !facts.routed && !isOfPeer && !found.some(({ State }) => State === 'broken')
  const Hops = [
    ...found,
    ...(isChecked ? proxyConfigHops(facts, split.used).map(observed) : []),
    ...distinct(diagnoseRateLimits(facts)),
    traffic,
  ]
  const { Verdict, Text, Evidence } = concludeCall(Source, Destination, Hops)
  const Targets = facts.clusters.flatMap(({ allTargets }) => allTargets.map(endOfTarget))
  const Protocol = facts.routed ? 'http' : facts.protocol.protocol
  const way = { Protocol, Targets, Dialed: dialedAddressesOf(facts), ForeignEntries: facts.foreign }
  return { Source, Destination, Datacenter, Hops, Verdict, Text, Evidence, ...way }
}

/** Removes duplicate hops, which occur when several Envoy clusters have the same finding. */
function distinct(hops: readonly HopDiagnosis[]): readonly HopDiagnosis[] {
  return [...new Map(hops.map((hop) => [hop.Text, hop])).values()]
}

const hasNoBlockingHop = (hops: readonly HopDiagnosis[]) =>
  hops.every(({ State }) => State === 'works' || State === 'warning')

/** Returns whether the call depends on the xDS resource of the caller's sidecar that has a name. */
const concernsCaller =
  ({ upstreamId, clusters }: CallFacts) =>
  (resource: string) =>
    resource === upstreamId ||
    resource.startsWith(`${upstreamId}:`) ||
    clusters.some(({ cluster }) => resource.endsWith(cluster))

const concernsDestination = (resource: string) => /^public_listener|^local_app/.test(resource)

function callerHops(facts: CallFacts, isServing: boolean): readonly HopDiagnosis[] {
  const { caller, nowMs, external, outside } = facts
  const registered = diagnoseRegistration(caller)
  if (!hasNoBlockingHop(registered)) return registered
  const callerEndpoints = preferHealthyNodes(fetchedValueOr(caller.meshEndpoints, []))
  const needs = { nowMs, concerns: concernsCaller(facts), isServing }
  const sidecars = callerEndpoints.flatMap(sidecarRegistrationOf)
  const proxies = fetchedValueOr(caller.proxies, undefined)?.Proxies ?? []
  // diagnoseSidecars() would say that these do not affect the call.
  const reasons = proxies
    .flatMap((proxy) => (external ? problemsWith(external, proxy) : []))
    .map(({ Reason }) => Reason)
  const states = diagnoseSidecars(caller, callerEndpoints, needs).filter(
    ({ State, Text }) => State !== 'warning' || !reasons.some((reason) => Text.includes(reason)),
  )
  if (outside) return [...registered, ...states, diagnoseOutsideAddress(facts, outside)]
  if (external) return [...registered, ...states, ...diagnoseDestination(facts, external, sidecars)]
  return [...registered, ...states, ...(sidecars.length === 0 ? [] : [upstreamHop(facts, sidecars)])]
}

function upstreamHop({ question }: CallFacts, sidecars: readonly NodeService[]): HopDiagnosis {
  const { source, destination } = question
  const without = sidecars.find((sidecar) => !findUpstream(sidecar, question) && sidecar.Proxy.Mode !== 'transparent')
  if (without) {
    const which = sidecars.length === 1 ? `the sidecar of ${source}` : `sidecar "${without.ID}" of ${source}`
    return brokenHop('upstream', `${which} has no upstream ${destination}`, upstreamRemedy(question))
  }
  const found = sidecars.flatMap((sidecar) => findUpstream(sidecar, question) ?? [])[0]
  if (!found) return workingHop('upstream', `${source} calls ${destination} by name, through its transparent proxy`)
  const { LocalBindSocketPath, LocalBindAddress, LocalBindPort } = found
  const at = LocalBindSocketPath || formatHostPort(LocalBindAddress || '127.0.0.1', LocalBindPort)
  return workingHop('upstream', `${source} calls ${destination} at ${at}`)
}

function upstreamRemedy({ source, destination, datacenter, target, peer }: CallFacts['question']) {
  const where = target === '' || target === datacenter ? {} : { datacenter: target }
  const upstream = {
    destination_name: destination,
    ...where,
    ...(peer && { destination_peer: peer }),
    local_bind_port: 9191,
  }
  const proxy = JSON.stringify({ proxy: { upstreams: [upstream] } })
  const file = `${source.replaceAll(/[^\w.-]/g, '-')}.json`
  return {
    Hint: `add the upstream to "sidecar_service" in the service definition of ${source}, with a free port: ${proxy}`,
    Command: `hanse services register ${file}`,
  }
}

function caHop(datacenter: string, result: FetchResult<IndexedCARoots>, nowMs: number): HopDiagnosis {
  if (!('value' in result))
    return diagnoseFailedQuery('certificate', `the certificate authority of ${datacenter}`, result)
  const { TrustDomain, Roots, ActiveRootID } = result.value
  const active = (Roots ?? []).find(({ ID }) => ID === ActiveRootID)
  if (!active) {
    const Hint = "the datacenter's servers need connect { enabled = true }; a secondary gets its CA from the primary"
    const text = `${datacenter} has no certificate authority, so no sidecar can get a certificate`
    return brokenHop('certificate', text, { Hint, ...SEE_FEDERATION_STATUS })
  }
  if (Date.parse(active.NotAfter) < nowMs) {
    const text = `the root certificate of ${datacenter} expired at ${active.NotAfter}`
    return brokenHop('certificate', text, SEE_FEDERATION_STATUS)
  }
  return workingHop('certificate', `${datacenter} issues certificates for trust domain ${TrustDomain}`)
}

function routingHops(facts: CallFacts): readonly HopDiagnosis[] {
  const { question, routed, mayCallParent, unreadableRoutes } = facts
  const { source, destination } = question
  const unread = unreadableRoutes ? [unknownHop('chain', unreadableRoutes)] : []
  const hops = [...(routed ? [] : chainHops(facts)), ...diagnoseRoutes(facts), ...unread]
  if (mayCallParent === undefined || fetchedValueOr(mayCallParent, true)) return hops
  const skipped = routed ? 'the Gateway API routes' : 'the redirect to the peer'
  const text = `intentions do not allow ${source} to call ${destination}, so the caller’s sidecar does not apply ${skipped}`
  const Command = `hanse intention create -allow ${shellQuote(source)} ${shellQuote(destination)}`
  return [brokenHop('intention', text, { Code: 'INTENTION_MISSING', Service: destination, Command }), ...hops]
}

function chainHops({ question, chain, clusters: ways, protocol, ports }: CallFacts): readonly HopDiagnosis[] {
  const { source, destination, target } = question
  const Command = `hanse config explain ${shellQuote(destination)} -from ${shellQuote(source)}`
  if (!('value' in chain)) return [diagnoseFailedQuery('chain', `the discovery chain of ${destination}`, chain)]
  const targets = ways.flatMap((way) => way.allTargets).map(endOfTarget)
  if (targets.length === 0)
    return [brokenHop('chain', `the config entries of ${destination} resolve to no target`, { Command })]
  if (target !== '' && !targets.some((each) => each.Datacenter === target)) {
    const places = [...new Set(targets.map((each) => each.Datacenter))].join(', ')
    const text = `the upstream ${destination} of ${source} resolves to ${places}, not to ${target}`
    return [brokenHop('upstream', text, upstreamRemedy(question))]
  }
  if (question.port !== 0 && !findServicePort(ports, question.port))
    return [unknownHop('chain', `no Kubernetes Service of ${destination} is known to have port ${question.port}`)]
  const ends = [...new Set(ways.flatMap((way) => way.allTargets[0] ?? []).map(describeTarget))].join(', ')
  if (chain.value.Default)
    return [workingHop('chain', describeProtocol(destination, protocol, ` in ${targets[0]?.Datacenter}`))]
  return [
    workingHop('chain', `${describeProtocol(destination, protocol)}; config entries route to ${ends}`, { Command }),
  ]
}

/** The hops that say why a target has no healthy instance. */
const ABSENCE_HOPS: readonly HopName[] = ['registration', 'sidecar', 'endpoints', 'peering']

/**
 * Diagnoses one Envoy cluster. Checks the target that receives the traffic, which is the first target in failover order
 * that has a healthy instance. A fault of a later target does not affect the call, so it is a warning.
 */
function diagnoseCluster(facts: CallFacts, way: ClusterFacts): LegDiagnosis | undefined {
  const { status, question } = facts
  const { targets, allTargets } = way
  const ends = allTargets.map((target) => {
    const own = targets.find((each) => each.target === target)
    const isHealthy = own ? healthyInstancesOf(own).length > 0 : isImportHealthy(status, target)
    const hops = own
      ? [...trustHops(facts, own), ...targetHops(facts, own)]
      : diagnosePeerTarget(status, target, question.source, question.datacenter)
    const fault = hops.find(({ State }) => State === 'broken')
    const health = own && diagnoseTargetHealth(own)
    const isListed = !own || ('value' in own.chosen && !own.chosen.isPartial)
    const isEmpty = !isHealthy && isListed && isKnownToProxies(facts, target)
    const absence = hops.find(({ Name, State }) => State === 'broken' && ABSENCE_HOPS.includes(Name)) ?? fault
    return { name: describeTarget(target), isHealthy, isEmpty, hops, fault, health, absence }
  })
  const [first] = ends
  if (!first) return undefined
  const emptiness = ends.every(({ isEmpty }) => isEmpty) ? first.absence : undefined
  const leg = { way, name: first.name, emptiness }
  const end = ends.find(({ isHealthy }) => isHealthy) ?? first
  const standbys = ends.filter((each) => each !== first && each !== end)
  const unusable = standbys.flatMap(({ name, fault }) =>
    fault ? warningHop(fault.Name, `calls cannot fail over to ${name}: ${fault.Text}`) : [],
  )
  if (end !== first) {
    const text = `${first.name} has no healthy instance: calls fail over to ${end.name}`
    const failover = warningHop('endpoints', text, { Hint: (first.health ?? first.fault)?.Text ?? '' })
    return { ...leg, hops: [failover, ...end.hops, ...unusable] }
  }
  const hidden = end.isHealthy ? undefined : standbys.find(({ health, fault }) => health?.State === 'unknown' && !fault)
  const doubt = hidden ? `calls may fail over to ${hidden.name}, which cannot be checked` : ''
  return { ...leg, hops: [...end.hops.map((hop) => doubted(hop, doubt)), ...unusable] }
}

function trustHops({ question: { datacenter }, authority }: CallFacts, end: TargetFacts): readonly HopDiagnosis[] {
  const { Datacenter } = end.target
  // The hop of the caller's own CA reports a failed query.
  if (Datacenter === datacenter || !('value' in authority)) return []
  return [diagnoseTrust(datacenter, authority.value, Datacenter, end.authority)]
}

function targetHops(facts: CallFacts, end: TargetFacts): readonly HopDiagnosis[] {
  const doubt = doubtAboutSidecars(end.service, healthyInstancesOf(end), concernsDestination)
  const allowed = doubted(diagnoseIntention(facts, end), doubt)
  const gateways = diagnoseMeshGateways(facts, end)
  if (facts.external && end.target.Datacenter === facts.question.datacenter)
    return [allowed, ...diagnoseTerminatingGateways(facts.external, end)]
  const registered = diagnoseRegistration(end.service)
  // A service can inherit intentions from its pods, so without instances a denial may be only a consequence.
  if (registered.some(({ Code }) => Code === 'NOT_IN_MESH')) return [...gateways, ...registered, allowed]
  if (!hasNoBlockingHop(registered)) return [allowed, ...gateways, ...registered]
  const health = diagnoseTargetHealth(end)
  if (health.State !== 'works') return [allowed, ...gateways, ...registered, health]
  const needs = { nowMs: facts.nowMs, concerns: concernsDestination, isServing: true }
  const proxies = diagnoseSidecars(end.service, healthyInstancesOf(end), needs)
  return [allowed, ...gateways, ...registered, ...proxies, health]
}

/**
 * Checks that the source service's proxy has received the endpoints. A proxy receives only the endpoints that its ACL
 * token may read.
 */
function proxyConfigHops(
  { question, caller, upstreamId }: CallFacts,
  ways: readonly ClusterFacts[],
): readonly HopDiagnosis[] {
  const { source, destination } = question
  const proxies = fetchedValueOr(caller.proxies, undefined)?.Proxies ?? []
  const received = proxies.flatMap((proxy) => {
    const upstream = (proxy.Upstreams ?? []).find(({ ID }) => ID === upstreamId)
    return upstream ? [{ proxy, clusters: upstream.Clusters ?? [] }] : []
  })
  if (received.length === 0) return []
  // A Service's port adds prefixes to the names of its clusters.
  const unprefixed = (cluster: string) => cluster.slice(cluster.lastIndexOf('~') + 1)
  const names = new Set(ways.map(({ cluster }) => unprefixed(cluster)))
  const lacking = received.find(({ clusters }) =>
    clusters.some(({ Name, Healthy }) => names.has(unprefixed(Name)) && Healthy === 0),
  )
  if (lacking) {
    const text = `the sidecar "${lacking.proxy.ID}" has received no healthy endpoint of ${destination}, although healthy instances exist`
    const Hint = `the sidecar's token may lack permissions: it needs the service identity of ${source}, or service:read and node:read on the destination`
    return [
      brokenHop('endpoints', text, {
        Code: 'PROXY_LACKS_ENDPOINTS',
        Hint,
        Command: `hanse acl token create -service-identity ${shellQuote(source)}`,
      }),
    ]
  }
  const unready = proxies.length > received.length
  if (unready)
    return [unknownHop('endpoints', `not every sidecar of ${source} has received the upstream ${destination} yet`)]
  const healthy = received[0]?.clusters
    .filter(({ Name }) => names.has(unprefixed(Name)))
    .reduce((sum, { Healthy }) => sum + Healthy, 0)
  return [
    workingHop(
      'endpoints',
      `the sidecar of ${source} has ${healthy} healthy endpoint${healthy === 1 ? '' : 's'} for the upstream`,
    ),
  ]
}
