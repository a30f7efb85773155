/**
 * The report of `hanse intention suggest`: the observed period, the changes, unused intentions and warnings.
 */
import { escapeLine, foldCase, intentionNamespace, joinLines } from '#base'
import type { NamespacePolicy, TrafficSummary } from '#codec'
import type {
  ExplainedCalls,
  IntentionSuggestion,
  NamespaceSuggestion,
  ServiceCall,
  SuggestedIntentionSource,
} from '#mesh'
import { formatColumns } from '../columns.ts'
import {
  describeProtocolErrors,
  describeTrafficDataGaps,
  displayServiceName,
  findPartialTrafficCoverage,
  formatPartialTrafficCoverage,
  formatTimeRange,
} from '../traffic/text.ts'

/** Two observation periods are merged if the gap between them is at most this long (one proxy reporting interval). */
const MAX_GAP_MS = 5_000

export interface TimeRange {
  readonly StartMs: number
  readonly EndMs: number
}

/**
 * Returns the time ranges that the traffic summaries cover, merged and sorted. A range includes only the time during
 * which all responding datacenters were collecting traffic data.
 */
export function observedTrafficTimeRanges(summaries: readonly TrafficSummary[]): readonly TimeRange[] {
  const periods = summaries.map(({ StartMs, EndMs, Datacenters }) => {
    const since = (Datacenters ?? []).map(({ SinceMs }) => SinceMs)
    return { StartMs: Math.min(Math.max(StartMs, ...since), EndMs), EndMs }
  })
  const merged: TimeRange[] = []
  for (const period of periods.sort((a, b) => a.StartMs - b.StartMs)) {
    const last = merged.at(-1)
    if (last === undefined || period.StartMs > last.EndMs + MAX_GAP_MS) merged.push(period)
    else merged[merged.length - 1] = { ...last, EndMs: Math.max(last.EndMs, period.EndMs) }
  }
  return merged
}

/**
 * Returns warnings about applying the suggestions and switching to default-deny: calls that work now but may fail, and
 * calls that are denied now but may be allowed.
 */
export function intentionSuggestionWarnings(
  summaries: readonly [TrafficSummary, ...TrafficSummary[]],
  { jwtChanges, widened, disinherited }: IntentionSuggestion,
): string[] {
  const edges = summaries.flatMap(({ Edges }) => Edges ?? [])
  const hidden = new Set(
    edges.filter(({ Source }) => Source === '').map(({ Destination }) => displayServiceName(Destination)),
  )
  const [current, ...saved] = summaries
  const gaps = describeTrafficDataGaps(current)
  const savedGaps = saved.flatMap(describeTrafficDataGaps).filter((gap) => !gaps.includes(gap))
  const warnings = [
    ...(edges.length === 0 && !summaries.some(({ OutsideCallers, Egress }) => OutsideCallers?.length || Egress?.length)
      ? ['no calls were observed']
      : []),
    ...gaps,
    ...describeProtocolErrors(edges),
    ...savedGaps.map((gap) => `in the saved traffic, ${gap}`),
    ...(hidden.size === 0
      ? []
      : [
          `the token lacks permission to read some callers of ${[...hidden].sort().join(', ')}, so the output has no intentions for those callers`,
        ]),
    ...widened.map(
      ({ caller, destination, datacenter }) =>
        `only the default intention policy of ${datacenter} allows ${callerText(caller.name, caller.datacenter)} to call ${displayServiceName(destination)}. The suggested intention would also allow this call in datacenters that deny by default`,
    ),
    ...disinherited.map(
      ({ caller, destination }) =>
        `${callerText(caller.name, caller.datacenter)} calls ${displayServiceName(destination)} through an inherited intention, which ends when the Service gets its own. Add the caller to the output if it may use all of the Service's ports`,
    ),
    ...jwtChanges.map(
      ({ caller, destination }) =>
        `check the JWT requirement for calls from ${displayServiceName(caller.name)} to ${displayServiceName(destination)}: the suggested intention changes it, because the intention inherits the JWT requirement of the config entry that it is added to`,
    ),
  ]
  return [...new Set(warnings)]
}

/** Explains why an intention source is suggested, and what the source allows beyond the observed calls. */
export function describeSuggestionReason({ source, call }: SuggestedIntentionSource): string {
  const [observed, destination] = [call.observed, call.destination].map(displayServiceName)
  const reason = {
    observed: 'observed',
    dialed: `${destination} routes calls to ${observed}, so the caller may have dialed ${destination}`,
    alternative: `${destination} shares a split or failover with ${observed}`,
  }[call.reason]
  if (call.reason === 'dialed' && source.Action === '') return `${reason}; grants its routes, but allows no request`
  return source.Action === ''
    ? `${reason}; allows all requests that match no L7 permission, as the default policy does now`
    : reason
}

const callerText = (name: string, datacenter: string): string =>
  datacenter === '' ? displayServiceName(name) : `${displayServiceName(name)} in ${datacenter}`

const callCells = ({ caller, destination }: ServiceCall) => [
  callerText(caller.name, caller.datacenter),
  displayServiceName(destination),
]

export function section(title: string, titles: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const lines = [...new Set(formatColumns([titles, ...rows]).split('\n'))]
  return rows.length === 0 ? [] : [[title, ...lines.map((line) => `  ${line}`)].join('\n')]
}

/**
 * Lists the TCP services whose open connections will be closed by the switch to default-deny. When any caller loses
 * access to a TCP service, Envoy must close the connections of all callers (xds/revocation/tcp-close.ts).
 */
function tcpDisconnectWarning(summaries: readonly TrafficSummary[]): string[] {
  const names = summaries
    .flatMap(({ Edges }) => Edges ?? [])
    .filter(({ Figures }) => Figures.Requests === 0 && Figures.Connections + Figures.OpenConnections > 0)
    .map(({ Destination }) => [displayServiceName(Destination)])
  const title =
    'Unless proxy-defaults sets graceful_default_deny, switching to default-deny makes Envoy close the open connections of these TCP services:'
  return section(title, ['Destination'], names.sort())
}

/** The suggestion for `-namespace`, and the namespace's current policy. */
export interface NamespaceReport {
  readonly policy: NamespacePolicy
  /** The datacenters in which the namespace is known to be in audit mode. */
  readonly auditedIn: readonly string[]
  readonly suggestion: NamespaceSuggestion
}

const AUDIT_LABEL = 'hanse/audit'
const MAX_EXAMPLES = 4
const examples = (names: readonly string[]) =>
  names.slice(0, MAX_EXAMPLES).join(', ') + (names.length > MAX_EXAMPLES ? ' and others' : '')

/** Returns the reasons why a namespace's record may lack calls. */
export function namespaceWarnings({ policy, suggestion }: NamespaceReport): string[] {
  const waiting = (policy.JoiningPods ?? []).filter(({ IsTerminating }) => !IsTerminating).map(({ Name }) => Name)
  if (waiting.length > 0)
    return [`the output lacks the calls of pods that have no sidecar yet: restart ${examples(waiting)}`]
  const warnings = suggestion.unexplained.map(
    ({ Service, Port }) =>
      `a pod called port ${Port} of ${displayServiceName(Service)} before it had a sidecar, and no such call has been reported since: wait for it, or shorten -window`,
  )
  const elsewhere = suggestion.elsewhere.map(
    ({ Service, Port, Datacenter }) =>
      `port ${Port} of ${displayServiceName(Service)} has outside callers only in ${Datacenter}: run this command for that cluster too`,
  )
  return [...new Set([...warnings, ...elsewhere])]
}

/**
 * Names the commands that suggest intentions for the calls that only audit mode allows.
 * @param scope - the value of `-namespace`; the owners of other namespaces must allow the calls to them
 */
export function auditModeWarnings({ audited }: ExplainedCalls, scope: string): string[] {
  const warnings = audited.flatMap(({ destination, datacenter }) => {
    const namespace = intentionNamespace(foldCase(destination))
    if (scope !== '' && scope !== namespace) return []
    return `the output lacks the calls that audit mode allows in ${datacenter}: run this command for that cluster, with -namespace ${namespace}`
  })
  return [...new Set(warnings)]
}

function namespaceSections({ policy, auditedIn, suggestion }: NamespaceReport): string[] {
  const { exceptions, allowAll, lasting, unconfirmed } = suggestion
  const withoutAudit =
    auditedIn.length > 0
      ? `Namespace ${policy.Namespace} is in audit mode in ${auditedIn.join(', ')}, but not in this cluster.`
      : `To allow and record the calls that have no intention, give namespace ${policy.Namespace} the label ${AUDIT_LABEL}=true.`
  const steps = [
    ...allowAll.map(
      (each) =>
        `delete the intention from ${callerText(each.SourceName, each.SourceDatacenter)} to ${displayServiceName(each.DestinationName)}`,
    ),
    ...(policy.Audit ? [`run "kubectl label namespace ${policy.Namespace} ${AUDIT_LABEL}-"`] : []),
  ]
  return [
    ...section(
      'Suggested port exceptions, each of which admits every client outside the mesh:',
      ['Destination', 'Port', 'Called from'],
      exceptions.map(({ Service, Port, Addresses }) => [
        displayServiceName(Service),
        String(Port),
        examples(Addresses),
      ]),
    ),
    // This leaves the exit status alone: no call is missing, and a real client may keep one connection for ever.
    ...section(
      'WARNING: these exceptions are unconfirmed, because their connections were already open. Omit those whose callers are gone:',
      ['Destination', 'Port', 'Called from'],
      unconfirmed.map(({ Service, Port, Address }) => [displayServiceName(Service), String(Port), Address]),
    ),
    ...section(
      'Pods with a sidecar that kept using plaintext. Restart them; if they bypass their sidecar, add a port exception:',
      ['Source', 'Destination', 'Port'],
      lasting.map(({ Caller, Service, Port }) => [
        displayServiceName(Caller),
        displayServiceName(Service),
        String(Port),
      ]),
    ),
    steps.length > 0 ? `To deny all other calls once the resources are synced, ${steps.join(', and ')}.` : withoutAudit,
    ...(policy.Egress === 'audit'
      ? [
          `Sidecars start to use a new Destination after a delay. To block all other egress once "hanse traffic -egress" counts no new connections, run "kubectl label --overwrite namespace ${policy.Namespace} hanse/egress=enforce".`,
        ]
      : []),
  ]
}

export function formatSuggestionReport(
  suggestion: IntentionSuggestion & ExplainedCalls,
  summaries: readonly [TrafficSummary, ...TrafficSummary[]],
  warnings: readonly string[],
  namespace?: NamespaceReport,
): string {
  const { entries, denied, audited, unknown, unused, allowAll } = suggestion
  const periods = observedTrafficTimeRanges(summaries).map(({ StartMs, EndMs }) => formatTimeRange(StartMs, EndMs))
  const changes = entries.flatMap((each) => each.changes)
  const rowOf = (each: SuggestedIntentionSource) => [
    callerText(each.source.Name, each.source.Datacenter),
    displayServiceName(each.call.destination),
    describeSuggestionReason(each),
  ]
  const observed = changes.filter(({ call }) => call.reason === 'observed').map(rowOf)
  const inferred = changes.filter(({ call }) => call.reason !== 'observed').map(rowOf)
  const allowing = (summaries[0].Datacenters ?? []).filter(
    ({ DefaultIntentionPolicy }) => DefaultIntentionPolicy === 'allow',
  )
  const steps = [
    ...allowAll.map(({ SourceDatacenter }) => `delete the intention from ${callerText('*', SourceDatacenter)} to *`),
    ...(allowing.length === 0
      ? []
      : [`set default_intention_policy = "deny" in ${allowing.map(({ Datacenter }) => Datacenter).join(', ')}`]),
  ]
  const ends = ['Source', 'Destination']
  const withDatacenter = (call: ServiceCall) => [...callCells(call), call.datacenter]
  const needsNothing =
    changes.length + audited.length + unknown.length === 0 && !summaries.some(({ Egress }) => Egress?.length)
  return [
    joinLines([
      `Observed ${periods.join(', and ')}. Calls at other times may be missing.`,
      ...findPartialTrafficCoverage(summaries).map(formatPartialTrafficCoverage),
    ]),
    ...(needsNothing ? ['The observed calls need no further intentions.'] : []),
    ...section('Suggested intentions:', [...ends, 'Reason'], observed),
    ...section(
      'Inferred intentions, which allow calls that were not observed (-observed-only omits them):',
      [...ends, 'Reason'],
      inferred,
    ),
    ...section('Denied calls, which get no intention:', ends, denied.map(callCells)),
    ...section('Calls that only audit mode allows:', [...ends, 'Datacenter'], audited.map(withDatacenter)),
    ...section(
      "Calls that succeeded without an intention. Their datacenter's audit mode and local intentions are unknown, because of the token or Consul. Run this command there, with a token that has mesh:read:",
      [...ends, 'Datacenter'],
      unknown.map(withDatacenter),
    ),
    ...section(
      'Intentions that no observed call used:',
      ends,
      unused.map((each) => [
        callerText(each.SourceName, each.SourceDatacenter),
        displayServiceName(each.DestinationName),
      ]),
    ),
    ...(namespace ? namespaceSections(namespace) : []),
    ...(namespace || steps.length === 0
      ? []
      : [...tcpDisconnectWarning(summaries), `To deny all other calls afterwards, ${steps.join(', and ')}.`]),
    ...(warnings.length === 0
      ? []
      : [
          [
            ...warnings,
            `${namespace?.policy.Audit ? 'ending audit mode' : 'switching to default-deny'} now can break calls`,
          ]
            .map((text) => `WARNING: ${escapeLine(text)}`)
            .join('\n'),
        ]),
  ].join('\n\n')
}
