/**
 * The part of `hanse intention suggest` for calls that leave the mesh: which calls count, what can be printed for them,
 * and their report.
 */
import { isIP } from 'node:net'
import { escapeLine, foldCase, formatHostPort } from '#base'
import { type ServiceDefaults, TerminatingGateway, type TrafficSummary } from '#codec'
import type { EgressDecision, EgressSuggestion, IntentionSuggestionInputs, KnownService, NamedHost } from '#mesh'
import { describeEgressGaps, displayServiceName } from '../traffic/text.ts'
import type { IntentionSuggestCommandInputs } from './suggest-inputs.ts'
import { section } from './suggest-report.ts'

/** The suggestion for egress. Its resources are empty if applying them could fail calls. */
export interface EgressPlan extends EgressSuggestion {
  /** The gateway that gets `links`, as it is stored. */
  readonly gateway: TerminatingGateway | undefined
  readonly warnings: readonly string[]
}

interface EgressOptions {
  readonly inputs: IntentionSuggestCommandInputs
  readonly summaries: readonly TrafficSummary[]
  readonly mesh: IntentionSuggestionInputs
  readonly datacenter: string
  readonly namespace: string
  readonly hosts: readonly NamedHost[]
  readonly format: string
  readonly allowsBlocked: boolean
  /** Only the cluster knows the ClusterIPs of Services outside the mesh. */
  readonly readServices: () => Promise<readonly KnownService[]>
}

const EXCLUSION_ANNOTATION = 'consul.hashicorp.com/transparent-proxy-exclude-outbound-cidrs'

const targetText = ({ address, call, kubernetesService }: EgressDecision) =>
  formatHostPort(address, call.Port) + (kubernetesService ? ` (Service ${kubernetesService})` : '')

/** Says why the output cannot link new Destinations to a gateway, if it cannot. */
async function findLinkProblem(
  gateway: TerminatingGateway | undefined,
  links: readonly string[],
  { datacenter, format }: EgressOptions,
): Promise<string | undefined> {
  if (!gateway)
    return `no terminating gateway is registered in ${datacenter}, or the token cannot read it. Set the Helm value terminatingGateways.enabled=true, and run this command again`
  const { datacenterManagingEntry } = await import('#kubernetes')
  const owner = datacenterManagingEntry(gateway, datacenter)
  if (owner !== undefined && owner !== datacenter)
    return `the TerminatingGateway ${gateway.Name} is in the cluster of ${owner}. Link ${links.map(displayServiceName).join(', ')} there, and run this command again`
  return owner !== undefined && format === 'entries'
    ? `a TerminatingGateway resource manages ${gateway.Name}. Use -format=yaml`
    : undefined
}

/** Explains the calls that no Destination can allow. */
export const describeImpossibleEgress = (decisions: readonly EgressDecision[]): string[] => [
  ...new Set(
    decisions.flatMap((decision) => {
      const { Service, Address } = decision.call
      const start = `${displayServiceName(Service)} calls ${targetText(decision)}`
      if (decision.problem) return `${start}, which cannot be a Destination: ${decision.problem}`
      if (decision.outcome !== 'guarded') return []
      return `${start}, which a namespace's Destination cannot reach. If it needs to, give its pods the annotation ${EXCLUSION_ANNOTATION}: ${Address}/${isIP(Address) === 6 ? 128 : 32}`
    }),
  ),
]

type Summaries = readonly [TrafficSummary, ...TrafficSummary[]]

/** Unless they are asked for, removes and counts the blocked calls: the operator may have blocked them on purpose. */
export function selectEgressCalls(
  summaries: Summaries,
  namespace: string,
  allowsBlocked: boolean,
): { readonly summaries: Summaries; readonly blockedCount: number } {
  if (allowsBlocked) return { summaries, blockedCount: 0 }
  const passed = (each: TrafficSummary) => ({ ...each, Egress: each.Egress?.filter((call) => !call.IsBlocked) ?? null })
  const blocked = summaries
    .flatMap(({ Egress }) => Egress ?? [])
    .filter(({ IsBlocked, Namespace }) => IsBlocked && ['', Namespace].includes(namespace))
  const [current, ...saved] = summaries
  return { summaries: [passed(current), ...saved.map(passed)], blockedCount: blocked.length }
}

export async function planEgress(options: EgressOptions): Promise<EgressPlan> {
  const { inputs, summaries, mesh, datacenter, namespace, hosts, format, allowsBlocked } = options
  const [{ suggestEgress }, { isValidEgressCall }] = await Promise.all([import('#mesh'), import('#traffic')])
  const { Defaults, Gateways, RegisteredGateways, ServiceNames, Policies, Problems } = inputs.Egress
  const wanted = summaries
    .flatMap(({ Egress }) => Egress ?? [])
    .filter((call) => isValidEgressCall(call) && ['', call.Namespace].includes(namespace))
  // A datacenter does not say whose records it has dropped, and most namespaces cannot have had any that count here.
  const mayLackRecords =
    wanted.length > 0 ||
    allowsBlocked ||
    Policies === null ||
    Policies.some(({ Namespace, Egress }) => ['', Namespace].includes(namespace) && Egress === 'audit')
  const warnings = mayLackRecords ? summaries.flatMap(describeEgressGaps) : []
  const calls = wanted.filter(({ Service, Datacenter, Namespace, Address, Port, RouteBackend }) => {
    const caller = displayServiceName(Service)
    // What another datacenter reports must not open a destination here.
    if (Datacenter !== datacenter)
      warnings.push(`calls also leave the mesh in ${Datacenter}: run this command there too`)
    else if (RouteBackend !== '')
      warnings.push(
        `a route sends calls of ${caller} to ${displayServiceName(RouteBackend)}, which has no sidecar. No Destination can allow that: give its pods a sidecar, or remove it from the route`,
      )
    else if (Address === '')
      warnings.push(`${caller} called more ${Port ? `destinations on port ${Port}` : 'backends'} than are recorded`)
    else if (Namespace === '' && format === 'yaml')
      warnings.push(`the output omits the egress of ${caller}, which runs outside Kubernetes. Use -format=entries`)
    else return true
    return false
  })
  const gateways = RegisteredGateways.map(
    (Name) => Gateways.find((each) => foldCase(each.Name) === foldCase(Name)) ?? TerminatingGateway.of({ Name }),
  )
  const takenNames = [...ServiceNames, ...inputs.Services.map(({ Service }) => Service)]
  const services = [
    ...(calls.length > 0 ? await options.readServices() : []),
    ...inputs.Services.map(({ Namespace, Name }) => ({ namespace: Namespace, name: Name, clusterIps: [] })),
  ]
  const suggestion = suggestEgress({ calls, hosts, services, defaults: Defaults, gateways, takenNames }, mesh)
  const { decisions, links, sources } = suggestion
  const gateway = links.length === 0 ? undefined : (gateways.find(({ CreateIndex }) => CreateIndex > 0) ?? gateways[0])
  const problem =
    links.length + sources.length === 0
      ? undefined
      : (Problems[0] ?? (links.length > 0 ? await findLinkProblem(gateway, links, options) : undefined))
  warnings.push(...describeImpossibleEgress(decisions))
  if (problem === undefined) return { ...suggestion, gateway, warnings: [...new Set(warnings)] }
  warnings.push(`the output omits the resources for calls that leave the mesh, because ${problem}`)
  return { decisions, destinations: [], links: [], sources: [], gateway: undefined, warnings: [...new Set(warnings)] }
}

/** Returns what a reviewer should know about a new Destination. */
export function destinationComments({ Name, Destination }: ServiceDefaults, { decisions }: EgressPlan): string[] {
  const own = decisions.filter(({ destination }) => destination === Name)
  const [address = ''] = Destination?.Addresses ?? []
  const advice =
    Destination?.Port === 443 ? '' : ` A host name survives DNS changes: pass -host NAME, or -host NAME=${address}.`
  const service = own[0]?.kubernetesService
  const origin = service
    ? `${address} is the ClusterIP of the Service ${service}, which is outside the mesh. It changes if the Service is created again.`
    : `The calls had no full TLS server name, so only their address is known.${advice}`
  return [
    ...(own.some(({ call }) => call.IsBlocked)
      ? ['Calls to this destination were blocked. Check that it is wanted.']
      : []),
    ...(isIP(address) === 0 ? [] : [origin]),
  ]
}

const NEEDS: Readonly<Record<EgressDecision['outcome'], string>> = {
  new: 'a new Destination:',
  existing: 'an intention or a link for',
  allowed: 'nothing: allowed by',
  denied: 'denied by an intention, so no suggestion',
  guarded: 'a pod annotation',
  invalid: 'another name, with -host',
}

/** Returns the report's sections about egress. */
export function egressSections(
  { decisions, warnings }: EgressPlan,
  hosts: readonly NamedHost[],
  blockedCount: number,
): string[] {
  const rows = decisions.map((each) => [
    displayServiceName(each.call.Service),
    targetText(each),
    each.call.IsBlocked ? 'blocked' : 'passed',
    each.outcome === 'denied' ? NEEDS.denied : `${NEEDS[each.outcome]} ${displayServiceName(each.destination)}`.trim(),
  ])
  const unused = hosts.filter(({ name }) => !decisions.some(({ address }) => address === name))
  return [
    ...section('Calls that leave the mesh:', ['Source', 'Destination', 'Result', 'Needs'], rows),
    blockedCount === 0
      ? ''
      : `Calls that were blocked from leaving the mesh: ${blockedCount}. See "hanse traffic -egress"; to allow them, pass -blocked.`,
    unused.map(({ name }) => `-host ${name} matches no observed call.`).join('\n'),
    [...warnings, ...(warnings.length > 0 ? ['enforcing egress now can break calls'] : [])]
      .map((text) => `WARNING: ${escapeLine(text)}`)
      .join('\n'),
  ].filter(Boolean)
}
