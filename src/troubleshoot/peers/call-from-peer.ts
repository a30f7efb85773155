/**
 * Diagnoses a call from a cluster peer's service to a service of this datacenter. The caller's side cannot be seen.
 */
import { type Clock, foldCase, joinPeerSource } from '#base'
import { DiscoveryTarget, peerLocation, TrafficQueryRequest, type TrafficSummary } from '#codec'
import { traffic } from '#endpoints'
import {
  authorizeRequest,
  buildIntentionRules,
  concludeCall,
  evaluateIntentions,
  intentionsOfPeer,
  isL7Protocol,
  serviceSpiffeId,
} from '#mesh'
import type { TroubleshootClient } from '../client.ts'
import type { CallDiagnosis } from '../diagnose-call.ts'
import { diagnoseBlock, forOwnEntry } from '../diagnose-intention.ts'
import { diagnoseFailedQuery, diagnoseRegistration, sidecarRegistrationOf } from '../diagnose-service.ts'
import { diagnoseSidecars } from '../diagnose-sidecar.ts'
import { diagnoseTargetHealth, healthyInstancesOf } from '../diagnose-target.ts'
import { diagnoseToken, findTokenRequirements } from '../diagnose-token.ts'
import { TRAFFIC_PERIODS } from '../diagnose-traffic.ts'
import { type CallDiagnosisQuery, fetchedValueOr, type TargetFacts } from '../facts.ts'
import { targetFacts } from '../gather-call.ts'
import {
  brokenHop,
  type HopDiagnosis,
  observed,
  pluralize,
  shellQuote,
  unknownHop,
  warningHop,
  workingHop,
} from '../hop.ts'
import { destinationProtocol } from '../protocol.ts'
import { diagnoseLocalGateways, diagnosePeering } from './diagnose-peering.ts'
import type { PeerService } from './peer-names.ts'

/** Any trust domain will do to evaluate a peer's rules on their own. */
const TRUST_DOMAIN = 'peer.consul'
const PERIOD = TRAFFIC_PERIODS[1]

/** Gathers the facts about a peer's call, and diagnoses it. */
export async function diagnoseCallFromPeer(
  question: CallDiagnosisQuery,
  caller: PeerService,
  client: TroubleshootClient,
  clock: Clock,
): Promise<CallDiagnosis> {
  const { source: Source, destination: Service } = question
  const Datacenter = question.target || question.datacenter
  const [status, end, resolver, calls] = await Promise.all([
    client.federationStatus(Datacenter),
    targetFacts(
      client,
      { ...question, source: joinPeerSource(caller.peer, caller.service) },
      DiscoveryTarget.of({ Service, Datacenter }),
      clock,
    ),
    client.entry('service-resolver', Service, Datacenter),
    client.call(traffic.summary, TrafficQueryRequest.of({ Service, WindowMs: PERIOD.windowMs }), (reply) => reply),
  ])
  const { hop, peering } = diagnosePeering(status, caller.peer)
  const Hops = [hop]
  if (peering) {
    const isExported = peering.Exports.some((name) => foldCase(name) === foldCase(Service))
    const Hint = `list it in the exported-services entry of ${Datacenter}, with the consumer Peer = "${caller.peer}"`
    Hops.push(
      isExported
        ? workingHop('peering', `${Service} is exported to peer "${caller.peer}"`)
        : brokenHop('peering', `${Service} is not exported to peer "${caller.peer}"`, { Hint }),
      diagnoseLocalGateways(peering, Datacenter),
    )
  }
  const uncallable = peering?.UncallableExports.find(({ Name }) => foldCase(Name) === foldCase(Service))
  if (uncallable) Hops.push(brokenHop('peering', `no peer can call ${Service}: ${uncallable.Reason}`))
  const Command = `hanse config explain ${shellQuote(Service)}`
  if (resolver?.Entry.Kind === 'service-resolver' && resolver.Entry.Redirect)
    Hops.push(
      unknownHop('chain', `a service-resolver redirects ${Service}, and its target was not checked`, { Command }),
    )
  else Hops.push(intentionHop(question, caller, end, clock.wallMs()), ...serviceHops(end, clock.wallMs()))
  if ('value' in calls) Hops.push(trafficHop(calls.value, caller, end.target))
  return {
    Source,
    Destination: Service,
    Datacenter,
    Hops,
    ...concludeCall(Source, Service, Hops),
    Protocol: protocolOf(end),
    Targets: [{ Service, Datacenter }],
    Dialed: [],
    ForeignEntries: [],
  }
}

const protocolOf = ({ ports, service }: TargetFacts): string =>
  destinationProtocol(ports, 0, fetchedValueOr(service.meshEndpoints, []).flatMap(sidecarRegistrationOf)[0])

function serviceHops(end: TargetFacts, nowMs: number): readonly HopDiagnosis[] {
  const registered = diagnoseRegistration(end.service)
  if (registered.some(({ State }) => State !== 'works')) return registered
  const { name, meshEndpoints, proxies } = end.service
  const sidecars = fetchedValueOr(meshEndpoints, []).flatMap(sidecarRegistrationOf)
  const connected = fetchedValueOr(proxies, undefined)?.Proxies ?? []
  const builtIn = connected.filter(({ DataPlane }) => DataPlane === 'built-in').length
  if (builtIn >= sidecars.length)
    return [...registered, brokenHop('sidecar', `only an Envoy sidecar admits peers, and ${name} has none`)]
  const text = `a peer's calls skip ${pluralize(builtIn, 'instance')} of ${name} with the built-in sidecar`
  const skipped = builtIn > 0 ? [warningHop('sidecar', text, { Hint: 'only an Envoy sidecar admits peers' })] : []
  const health = diagnoseTargetHealth(end)
  if (health.State !== 'works') return [...registered, health]
  const needs = { nowMs, concerns: (resource: string) => /^public_listener|^local_app/.test(resource), isServing: true }
  return [...registered, ...skipped, ...diagnoseSidecars(end.service, healthyInstancesOf(end), needs), health]
}

function intentionHop({ source, request }: CallDiagnosisQuery, caller: PeerService, end: TargetFacts, nowMs: number) {
  const { intentions, target, intentionsEntry, block } = end
  const { Service, Datacenter } = target
  if (block) return diagnoseBlock(block, Datacenter)
  if (!('value' in intentions))
    return diagnoseFailedQuery('intention', `whether ${source} may call ${Service}`, intentions)
  const own = intentionsOfPeer(intentions.value, caller.peer)
  const { intention } = evaluateIntentions(own, { source: caller.service, datacenter: '', defaultAllow: false })
  const pair = [joinPeerSource(caller.peer, caller.service), Service].map(shellQuote).join(' ')
  const denied = (text: string, Hint: string, Command: string) =>
    brokenHop('intention', text, forOwnEntry({ Hint, Command }, intentionsEntry, Datacenter))
  if (!intention) {
    const text = `no intention with peer "${caller.peer}" allows ${caller.service} to call ${Service}`
    return denied(text, 'a default allow and audit mode admit no peer', `hanse intention create -allow ${pair}`)
  }
  const which = `the intention from "${intention.SourceName}" of peer "${caller.peer}" to "${intention.DestinationName}"`
  const Protocol = protocolOf(end)
  const Rules = buildIntentionRules(TRUST_DOMAIN, own)
  const rules = { TrustDomain: TRUST_DOMAIN, Public: { Rules, DefaultAllow: false, Protocol } }
  const id = serviceSpiffeId(TRUST_DOMAIN, Datacenter, caller.service)
  const what = isL7Protocol(Protocol) && intention.Permissions?.length ? `${request.method} ${request.target}` : 'it'
  if (authorizeRequest(rules, id, request)) return workingHop('intention', `${which} allows ${what}`)
  const tokens = isL7Protocol(Protocol) ? findTokenRequirements(rules, id, request) : []
  if (tokens.length > 0) return diagnoseToken(`${which} allows ${what}`, tokens, end, nowMs)
  const read = `hanse config read -kind service-intentions -name ${shellQuote(intention.DestinationName)}`
  return denied(`${which} does not allow ${what}`, `${Service} uses protocol ${Protocol}`, read)
}

/** The calls may be older than the configuration, so failures only warn. */
function trafficHop({ Edges }: TrafficSummary, { peer, service }: PeerService, target: DiscoveryTarget): HopDiagnosis {
  const figures = Edges?.find(
    (edge) =>
      edge.Source === service &&
      edge.SourceDatacenter === peerLocation(peer) &&
      edge.DestinationDatacenter === target.Datacenter,
  )?.Figures
  const of = `from ${service} of peer "${peer}" in ${PERIOD.text}`
  if (!figures)
    return warningHop('traffic', `no call was reported ${of}`, {
      Hint: "the caller's sidecar and upstream cannot be seen from here",
    })
  const { Requests, Connections, Denied, Errors } = figures
  if (Denied + Errors === 0)
    return observed(workingHop('traffic', `${pluralize(Requests + Connections, 'call')} arrived ${of}`))
  const text = `${pluralize(Denied, 'denial')} and ${pluralize(Errors, 'server error')} were reported ${of}`
  return observed(warningHop('traffic', text, { Code: 'CALLS_FAILING', Command: 'hanse traffic -edges -codes' }))
}
