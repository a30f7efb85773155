/**
 * Computes the Destinations, gateway links and intentions that allow the observed calls that leave the mesh.
 */
import { createHash } from 'node:crypto'
import {
  canonicalHost,
  DEFAULT_NAMESPACE,
  foldCase,
  intentionNamespace,
  isPrivateIp,
  isWildcardName,
  qualifiedName,
} from '#base'
import { DestinationConfig, type EgressCall, ServiceDefaults, SourceIntention, TerminatingGateway } from '#codec'
import {
  DESTINATION_NAMESPACE_META_KEY,
  destinationFormOf,
  destinationNamespaceOf,
  HTTPS_PORT,
  isGuardedAddress,
} from '../destinations.ts'
import { addressRangeOf, coversAddress } from '../entries/destination-ranges.ts'
import { findDestinationProblems } from '../entries/envoy/destinations.ts'
import { EntryValidationContext } from '../entries/envoy/values.ts'
import { isL7Protocol } from '../names.ts'
import {
  changedEntry,
  type IntentionSuggestionInputs,
  Policy,
  type ServiceCall,
  type SuggestedIntentionSource,
  type SuggestedIntentionsEntry,
} from './suggest.ts'

/** A host name and its addresses, or a wildcard, under which the user wants calls to be declared. */
export interface NamedHost {
  readonly name: string
  readonly addresses: readonly string[]
}

/** A Kubernetes Service. */
export interface KnownService {
  readonly namespace: string
  readonly name: string
  readonly clusterIps: readonly string[]
}

/** The arguments of `suggestEgress()`. */
export interface EgressSuggestionInputs {
  /** Valid records of one datacenter, each with an address. */
  readonly calls: readonly EgressCall[]
  readonly hosts: readonly NamedHost[]
  readonly services: readonly KnownService[]
  readonly defaults: readonly ServiceDefaults[]
  /** The entries of the registered terminating gateways. One that is not stored has `CreateIndex` 0. */
  readonly gateways: readonly TerminatingGateway[]
  /** Service names that a new Destination must not have. */
  readonly takenNames: readonly string[]
}

/** What an observed call needs. */
export interface EgressDecision {
  readonly call: EgressCall
  /** The call's server name or address, or the `NamedHost` that replaces it. */
  readonly address: string
  /** `namespace/name` of the Kubernetes Service whose ClusterIP is `address`, if that is known. */
  readonly kubernetesService: string | undefined
  /** The Destination's service; empty if there can be none. */
  readonly destination: string
  /**
   * `new` and `existing` say which kind of Destination is to allow the call. `allowed` needs nothing, `denied` has a
   * deny intention, `guarded` has a guarded address, and `invalid` has a name that the servers reject.
   */
  readonly outcome: 'new' | 'existing' | 'allowed' | 'denied' | 'guarded' | 'invalid'
  /** Why the outcome is `invalid`. */
  readonly problem?: string
}

/** The result of `suggestEgress()`. */
export interface EgressSuggestion {
  readonly decisions: readonly EgressDecision[]
  readonly destinations: readonly ServiceDefaults[]
  /** The Destinations that no registered gateway links yet. */
  readonly links: readonly string[]
  readonly sources: readonly SuggestedIntentionSource[]
}

const MAX_NAME_CHARACTERS = 40

/** Whether a name resolves only through the pod's search domains. A gateway has others, and the servers use none. */
function isRelativeName({ ServerName, Namespace, Address }: EgressCall, services: readonly KnownService[]): boolean {
  const labels = ServerName.split('.')
  if (labels.length === 1 || labels.at(-1) === 'svc') return true
  // A pod's host name may precede the Service's name.
  return services.some(
    ({ namespace, name }) =>
      (labels.length <= 3 && labels.at(-2) === name && labels.at(-1) === namespace) ||
      (labels.length === 2 && labels[1] === name && namespace === Namespace && isPrivateIp(Address)),
  )
}

function addressOf(call: EgressCall, { hosts, services }: EgressSuggestionInputs): string {
  const { ServerName, Address, Port } = call
  if (ServerName !== '' && !isRelativeName(call, services))
    return hosts.find(({ name }) => coversAddress(name, ServerName))?.name ?? ServerName
  // On this port a host name matches only the server name, which the call lacks or which is another one.
  if (Port === HTTPS_PORT) return Address
  return hosts.find(({ addresses }) => addresses.includes(Address))?.name ?? Address
}

/** Returns a function that lists the stored Destinations which cover a call, with the most specific first. */
function createDestinationLookup(defaults: readonly ServiceDefaults[]) {
  const all = defaults
    .flatMap((entry) => (entry.Destination?.Addresses ?? []).map((each) => ({ entry, range: addressRangeOf(each) })))
    .sort((a, b) => b.range.length - a.range.length)
  const byPort = Map.groupBy(all, ({ entry }) => entry.Destination?.Port)
  return ({ Namespace, ServerName, Address, Port }: EgressCall, address: string): ServiceDefaults[] => {
    const own = [address, ServerName, Address].filter(Boolean).map(addressRangeOf)
    return (byPort.get(Port) ?? [])
      .filter(({ range }) => own.some((each) => each.startsWith(range)))
      .map(({ entry }) => entry)
      .filter((entry) => ['', Namespace].includes(destinationNamespaceOf(entry)))
      .filter(({ Protocol }) => ServerName === '' || !isL7Protocol(Protocol))
  }
}

/** Derives a service name from a Destination, so that every run suggests the same one. */
function nameFor({ Service, Namespace, Port }: EgressCall, address: string, taken: ReadonlySet<string>): string {
  const isFlat = ![intentionNamespace(Service), ''].includes(Namespace)
  const prefix = `${isFlat ? `${Namespace}-` : ''}${destinationFormOf(address) === 'ip' ? 'ip-' : ''}`
  const plain = `${prefix}${address.replace('*', 'any')}`.replace(/[^a-z0-9]+/g, '-').replace(/^-/, '')
  const withSuffix = (suffix: string) =>
    qualifiedName(isFlat ? DEFAULT_NAMESPACE : Namespace, `${plain.slice(0, MAX_NAME_CHARACTERS)}-${suffix}`)
  let name = withSuffix(String(Port))
  for (let round = 0; taken.has(name); round++) {
    const hash = createHash('sha256').update(`${Namespace} ${address} ${round}`).digest('hex')
    name = withSuffix(`${Port}-${hash.slice(0, 8)}`)
  }
  return name
}

const newDestination = (Name: string, { Namespace, Port }: EgressCall, address: string) =>
  ServiceDefaults.of({
    Name,
    Protocol: 'tcp',
    Destination: DestinationConfig.of({ Addresses: [address], Port }),
    Meta: Namespace === '' ? null : { [DESTINATION_NAMESPACE_META_KEY]: Namespace },
  })

const callTo = ({ Service, Datacenter }: EgressCall, destination: string): ServiceCall => ({
  ...{ caller: { name: Service, datacenter: Datacenter }, datacenter: Datacenter },
  ...{ destination, observed: destination, reason: 'observed' },
})

/** Compares the observed egress with the stored Destinations and intentions. A deny that names either end is kept. */
export function suggestEgress(inputs: EgressSuggestionInputs, mesh: IntentionSuggestionInputs): EgressSuggestion {
  const policy = new Policy(mesh)
  const destinationsOf = createDestinationLookup(inputs.defaults)
  const named = [...inputs.defaults, ...mesh.entries].flatMap((each) => ('Name' in each ? each.Name : []))
  const taken = new Set([...inputs.takenNames, ...named].map(foldCase))
  const linked = new Set(inputs.gateways.flatMap(({ Services }) => (Services ?? []).map(({ Name }) => foldCase(Name))))
  const destinations = new Map<string, ServiceDefaults>()
  const links = new Set<string>()
  const sources: SuggestedIntentionSource[] = []

  const decide = (
    call: EgressCall,
    address: string,
  ): Omit<EgressDecision, 'call' | 'address' | 'kubernetesService'> => {
    // Only an unconfined Destination that lists the address itself can lead to a guarded one.
    const mayReach = (entry: ServiceDefaults) =>
      !isGuardedAddress(call.Address) ||
      (destinationNamespaceOf(entry) === '' &&
        entry.Destination?.Addresses?.some((each) => canonicalHost(each) === address))
    const covering = destinationsOf(call, address).filter(mayReach)
    const existing = covering.find(({ Name }) => policy.now(callTo(call, Name)).allowed) ?? covering[0]
    if (!existing && isGuardedAddress(call.Address)) return { destination: '', outcome: 'guarded' }
    const key = `${call.Namespace} ${address} ${call.Port}`
    const entry = existing ?? destinations.get(key) ?? newDestination(nameFor(call, address, taken), call, address)
    const destination = entry.Name
    const [problem] = existing ? [] : findDestinationProblems(entry, new EntryValidationContext(call.Datacenter))
    if (problem) return { destination: '', outcome: 'invalid', problem }
    const { allowed, intention } = policy.now(callTo(call, destination))
    if (!allowed && intention && ![intention.SourceName, intention.DestinationName].every(isWildcardName))
      return { destination: existing?.Name ?? '', outcome: 'denied' }
    const isLinked = linked.has(foldCase(destination))
    if (!isLinked) links.add(destination)
    if (!existing) {
      destinations.set(key, entry)
      taken.add(destination)
    } else if (allowed) return { destination, outcome: isLinked ? 'allowed' : 'existing' }
    const source = SourceIntention.of({ Name: call.Service, Action: 'allow', Type: 'consul' })
    sources.push({ source, call: callTo(call, destination) })
    return { destination, outcome: existing ? 'existing' : 'new' }
  }

  const orderOf = (call: EgressCall) =>
    [call.Namespace, call.ServerName || call.Address, call.Port, call.Service].join()
  const decisions = inputs.calls
    .toSorted((a, b) => (orderOf(a) < orderOf(b) ? -1 : 1))
    .map((call) => {
      const address = addressOf(call, inputs)
      const owner = inputs.services.find(({ clusterIps }) => clusterIps.includes(address))
      return { call, address, kubernetesService: owner && `${owner.namespace}/${owner.name}`, ...decide(call, address) }
    })
  return { decisions, destinations: [...destinations.values()], links: [...links], sources }
}

/** Returns a gateway's entry with further links. */
export const withGatewayLinks = (gateway: TerminatingGateway, links: readonly string[]): TerminatingGateway => {
  const added = TerminatingGateway.fromJson({ Services: links.map((Name) => ({ Name })) }, '', {
    unknownKeys: 'refuse',
  })
  return { ...gateway, Services: [...(gateway.Services ?? []), ...(added.Services ?? [])] }
}

/** Adds sources to suggested entries. A Destination that is in use can have suggestions from the mesh's traffic too. */
export function withSuggestedSources(
  entries: readonly SuggestedIntentionsEntry[],
  sources: readonly SuggestedIntentionSource[],
  mesh: IntentionSuggestionInputs,
): readonly SuggestedIntentionsEntry[] {
  const policy = new Policy(mesh)
  const all = [...entries.flatMap(({ changes }) => changes), ...sources]
  return [...Map.groupBy(all, ({ call }) => foldCase(call.destination)).values()].map((changes) =>
    changedEntry(changes[0]!.call.destination, policy, changes),
  )
}
