/**
 * Diagnoses a call from the calls that the proxies have reported.
 */

import type { PortProtocol, TrafficStats, TrafficSummary } from '#codec'
import { isL7Protocol } from '#mesh'
import { TRAFFIC_REPORT_INTERVAL_MS } from '#traffic'
import { type CallFacts, fetchedValueOr } from './facts.ts'
import {
  brokenHop,
  doubted,
  type HopDiagnosis,
  observed,
  pluralize,
  type Remedy,
  unknownHop,
  warningHop,
  workingHop,
} from './hop.ts'
import { endOfTarget } from './peers/peer-names.ts'

/**
 * The periods to examine, and the state of a hop whose calls all failed. Only the shortest period with calls counts, so
 * that a repair shows soon. The older a failure, the less it says about the present.
 */
export const TRAFFIC_PERIODS = [
  { windowMs: 15_000, text: 'the last 15 seconds', failedHop: brokenHop },
  { windowMs: 60_000, text: 'the last minute', failedHop: unknownHop },
  { windowMs: 300_000, text: 'the last 5 minutes', failedHop: warningHop },
] as const

type Period = (typeof TRAFFIC_PERIODS)[number]

/** What became of the calls of a period. A call is an HTTP request or a TCP connection. */
interface Outcomes {
  passed: number
  denied: number
  notHttp: number
  /** Server errors that a proxy may have sent. */
  errors: number
  /** Server errors that only the application sends, so the mesh delivered the call. */
  ofApplication: number
  unconnected: number
  /** TCP connections on which the caller sent data, and which ended without any from the destination. */
  unanswered: number
  /** TCP connections that ended without data in either direction, as a port check does. */
  empty: number
}

const FAILURES = [
  ['notHttp', 'protocol error'],
  ['denied', 'denial'],
  ['errors', 'server error'],
  ['ofApplication', 'application error'],
  ['unconnected', 'failed connection'],
] as const

/** A proxy that gets no response sends 502 to 504, or their gRPC equivalents. */
const APPLICATION_ERROR = /^(?:5(?!0[234])\d\d|UNKNOWN|UNIMPLEMENTED|INTERNAL|DATA_LOSS)$/

const applicationErrorsOf = ({ Statuses, Errors }: TrafficStats): number =>
  Math.min(
    Errors,
    Object.entries(Statuses ?? {}).reduce((sum, [name, count]) => sum + (APPLICATION_ERROR.test(name) ? count : 0), 0),
  )

function outcomesOf(edges: readonly TrafficStats[]): Outcomes {
  const sum = { passed: 0, denied: 0, notHttp: 0, errors: 0, ofApplication: 0, unconnected: 0, unanswered: 0, empty: 0 }
  for (const edge of edges) {
    sum.denied += edge.Denied
    sum.notHttp += edge.ProtocolErrors
    const ofApplication = applicationErrorsOf(edge)
    sum.ofApplication += ofApplication
    sum.errors += edge.Errors - ofApplication
    if (edge.Requests > 0) {
      sum.passed += Math.round(edge.Requests * (edge.SuccessRate ?? 0))
      continue
    }
    // A proxy retries a failed attempt at another instance, so the attempts are calls only if none connected. Envoy
    // reports an attempt as an open connection until it times out.
    const failures = Math.max(0, edge.FailedConnections - edge.ProtocolErrors)
    const hasData = edge.BytesSent > 0 || edge.BytesReceived > 0
    if (edge.Connections === 0 || (!hasData && failures >= edge.Connections)) {
      sum.unconnected += failures
      continue
    }
    const admitted = Math.max(0, edge.Connections - edge.Denied)
    const isAlive = edge.BytesReceived > 0 || edge.OpenConnections > 0
    sum[isAlive ? 'passed' : edge.BytesSent > 0 ? 'unanswered' : 'empty'] += admitted
  }
  return sum
}

function edgesOfCall({ question, upstreamDatacenter, clusters }: CallFacts, { Edges }: TrafficSummary) {
  const ends = [
    { Service: question.destination, Datacenter: upstreamDatacenter },
    ...clusters.flatMap(({ allTargets }) => allTargets.map(endOfTarget)),
  ]
  return (Edges ?? [])
    .filter(({ Source, SourceDatacenter }) => Source === question.source && SourceDatacenter === question.datacenter)
    .filter((edge) =>
      ends.some(({ Service, Datacenter }) => Service === edge.Destination && Datacenter === edge.DestinationDatacenter),
    )
    .map(({ Figures }) => Figures)
}

/** Returns what the recent calls from the source to the destination show. */
export function diagnoseTraffic(facts: CallFacts): HopDiagnosis {
  const { source, destination, datacenter } = facts.question
  for (const [at, period] of TRAFFIC_PERIODS.entries()) {
    const result = facts.traffic[at]
    if (!result || !('value' in result)) continue
    const edges = edgesOfCall(facts, result.value)
    const outcomes = outcomesOf(edges)
    if (Object.values(outcomes).some((count) => count > 0))
      return observed(hopOfCalls(facts, period, outcomes, edges, result.value.StartMs))
  }
  const Hint = 'add -live to make a call'
  const longest = facts.traffic.at(-1)
  if (longest && 'error' in longest)
    return warningHop('traffic', `cannot read the calls of ${source}: ${longest.error.message}`, { Hint })
  const coverage = longest?.value.Datacenters?.find(({ Datacenter }) => Datacenter === datacenter)
  if (coverage?.Status !== 'ok') {
    const text = `the traffic of ${datacenter} is incomplete (${coverage?.Status}), and has no call from ${source} to ${destination}`
    return warningHop('traffic', text, { Hint })
  }
  const text = `no new call from ${source} to ${destination} was reported in ${TRAFFIC_PERIODS.at(-1)?.text}`
  return observed(warningHop('traffic', text, { Hint }))
}

function hopOfCalls(
  facts: CallFacts,
  period: Period,
  outcomes: Outcomes,
  edges: readonly TrafficStats[],
  startMs: number,
): HopDiagnosis {
  const { source, destination } = facts.question
  const { passed, denied, notHttp, errors, ofApplication, unanswered, empty } = outcomes
  const failed = FAILURES.reduce((sum, [kind]) => sum + outcomes[kind], 0)
  const between = `from ${source} to ${destination}`
  const details: Remedy = { Code: 'CALLS_FAILING', Command: 'hanse traffic -edges -codes' }
  const delivered = passed + ofApplication
  // The destination's figures cover all its callers, so they explain only calls that reached its sidecar.
  const isUnexplained = delivered === 0 && errors + unanswered + empty > 0
  const unreachable = isUnexplained && period === TRAFFIC_PERIODS[0] ? unreachableApplication(facts) : undefined
  if (unreachable !== undefined) {
    const text = `no call ${between} succeeded in ${period.text}: the sidecar of "${unreachable}" cannot connect to its application`
    const Hint =
      "check that the application listens on the registered address and port, which on Kubernetes is the Service's targetPort"
    return doubted(brokenHop('traffic', text, { Hint }), doubtAboutPort(facts.ports.ports))
  }
  if (failed === 0) {
    if (passed > 0) return workingHop('traffic', `${pluralize(passed, 'call')} ${between} succeeded in ${period.text}`)
    const text = `${pluralize(unanswered + empty, 'connection')} ${between} ended without a response in ${period.text}`
    const Hint = `unless the protocol has no responses, check that ${destination} listens on its registered port`
    return (unanswered > 0 && period.failedHop !== warningHop ? unknownHop : warningHop)('traffic', text, { Hint })
  }
  const kinds = FAILURES.flatMap(([kind, name]) => (outcomes[kind] > 0 ? pluralize(outcomes[kind], name) : []))
  const codes = new Set(
    edges.flatMap(({ Statuses }) => Object.keys(Statuses ?? {})).filter((code) => /^\D|^5/.test(code)),
  )
  const statuses = codes.size > 0 ? `; status ${[...codes].join(', ')}` : ''
  const text = `${failed} of ${pluralize(passed + failed, 'call')} ${between} failed in ${period.text} (${kinds.join(', ')}${statuses})`
  const { protocol } = facts.protocol
  const isHttp = isL7Protocol(protocol) || facts.routed !== undefined
  if (notHttp > 0 && isHttp) {
    // The cause is still configured, and each such connection fails.
    const isRecent = period.failedHop !== warningHop
    const hop = passed === 0 ? (isRecent ? brokenHop : unknownHop) : isRecent ? unknownHop : warningHop
    const cause = `${source} sends TLS or other non-HTTP bytes, but its sidecar expects ${facts.routed ? 'http' : protocol}`
    const httpPorts = facts.ports.ports.filter(({ Protocol }) => isL7Protocol(Protocol))
    return doubted(hop('traffic', `${text}: ${cause}`, tcpRemedy(facts)), doubtAboutPort(httpPorts))
  }
  const remaining = failed - notHttp - ofApplication - (hasProxyChangedSince(facts, startMs) ? denied : 0)
  if (remaining === 0) {
    const Hint =
      ofApplication === failed
        ? `the mesh delivered these calls; check the log of ${destination}`
        : 'they may be older than the current configuration, or concern another port or path'
    // Envoy can send status 500 too, for example if an extension's authorizer is down.
    if (passed === 0 && codes.has('500') && period === TRAFFIC_PERIODS[0])
      return unknownHop('traffic', text, { Hint: `check the logs of ${destination} and of its sidecar`, ...details })
    return warningHop('traffic', text, { Hint, ...details })
  }
  const mayHaveRetried =
    outcomes.unconnected > 0 && edges.some(({ Connections }) => Connections > 0) && hasSeveralInstances(facts)
  if (delivered === 0)
    return doubted(
      period.failedHop('traffic', text, details),
      mayHaveRetried
        ? 'the sidecar may have retried them at another instance'
        : doubtAboutFailures(facts, denied === failed, startMs),
    )
  const isMostly = remaining >= delivered && period.failedHop !== warningHop
  return (isMostly ? unknownHop : warningHop)('traffic', text, details)
}

const hasSeveralInstances = ({ clusters }: CallFacts): boolean =>
  clusters.flatMap(({ targets }) => targets.flatMap(({ service }) => fetchedValueOr(service.meshEndpoints, [])))
    .length > 1

const doubtAboutPort = (ports: readonly PortProtocol[]) =>
  new Set(ports.map(({ Port }) => Port)).size > 1 ? 'those calls may have used another port' : ''

/** Says why the diagnosed call may succeed although all recent calls failed; empty if nothing suggests that. */
function doubtAboutFailures(facts: CallFacts, areDenials: boolean, startMs: number): string {
  const targets = facts.clusters.flatMap((cluster) => cluster.targets)
  const hasPermissions = targets
    .flatMap(({ intentions }) => fetchedValueOr(intentions, []))
    .some(
      ({ SourceName, Permissions }) =>
        Permissions?.length && (SourceName === facts.question.source || SourceName.endsWith('*')),
    )
  if (areDenials && hasPermissions) return 'L7 permissions may treat those requests differently'
  const proxies = targets.flatMap(({ service }) => fetchedValueOr(service.proxies, undefined)?.Proxies ?? [])
  const areNew =
    proxies.length > 0 && proxies.every(({ Since }) => Date.parse(Since) > startMs - TRAFFIC_REPORT_INTERVAL_MS)
  return areNew
    ? `the sidecar of ${facts.question.destination} may have started after them`
    : doubtAboutPort(facts.ports.ports)
}

/** Returns an instance of the destination, if its sidecars report only failed connections to their applications. */
function unreachableApplication({ received, clusters }: CallFacts): string | undefined {
  const targets = clusters.flatMap((cluster) => cluster.targets.map(({ target }) => target))
  const instances = (fetchedValueOr(received, undefined)?.Instances ?? []).filter(({ Service, Datacenter }) =>
    targets.some((each) => each.Service === Service && each.Datacenter === Datacenter),
  )
  if (instances.some(({ Figures }) => Figures.Connections > 0)) return undefined
  return instances.find(({ Figures }) => Figures.FailedConnections > 0)?.Instance
}

function tcpRemedy({ question: { destination }, protocol: { port }, routed }: CallFacts): Remedy {
  if (routed) return { Hint: 'a Gateway API route makes this port HTTP: call it without TLS, or delete the route' }
  if (port) return { Hint: `if port ${port.Port} serves TLS, set its appProtocol to tcp in the Service` }
  return {
    Code: 'SERVICE_NOT_HTTP',
    Hint: `if ${destination} serves TLS, set its protocol to tcp in the config entry service-defaults/${destination}`,
  }
}

/** Whether the proxies of one end have all acknowledged a change since the period's first calls. */
function hasProxyChangedSince({ caller, clusters }: CallFacts, startMs: number): boolean {
  return [caller, ...clusters.flatMap(({ targets }) => targets.map(({ service }) => service))].some(({ proxies }) => {
    const all = fetchedValueOr(proxies, undefined)?.Proxies ?? []
    const sinceMs = startMs - TRAFFIC_REPORT_INTERVAL_MS
    return (
      all.length > 0 && all.every(({ State, StateSince }) => State === 'current' && Date.parse(StateSince) > sinceMs)
    )
  })
}
