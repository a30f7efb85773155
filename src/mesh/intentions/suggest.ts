/**
 * Computes the intentions that keep observed calls working once the default is deny and no intention allows `*` to call
 * `*`. A call gets a suggestion only if it is allowed now, so a suggestion never overrides a deny.
 */
import { foldCase, isWildcardName, matchingIntentionPatterns, parseNamespaceWildcard } from '#base'
import {
  type ConfigEntry,
  HttpPermission,
  type Intention,
  IntentionPermission,
  type KubernetesService,
  peerOfLocation,
  ServiceIntentions,
  SourceIntention,
  type TrafficCoverage,
  type TrafficEdge,
  type TrafficStats,
} from '#codec'
import { MIGRATION_ALIAS_DESCRIPTION } from '../proxy-config/intention-rules.ts'
import {
  type CallingService,
  createRelatedServicesLookup,
  type DatacenterRoutes,
  type RoutingRelatedService,
} from './routed-calls.ts'
import {
  compareIntentionPrecedence,
  evaluateIntentions,
  intentionsFromConfigEntry,
  isSameIntentionSource,
} from './view.ts'

/** The observed traffic, and the configuration with which it is compared. */
export interface IntentionSuggestionInputs {
  /** The same edge may appear once for each observed period. */
  readonly edges: readonly TrafficEdge[]
  readonly datacenters: readonly TrafficCoverage[]
  /** The intentions, routers, splitters and resolvers. */
  readonly entries: readonly ConfigEntry[]
  readonly routes: readonly DatacenterRoutes[]
  /** Whether to suggest intentions only for observed calls, and not for calls inferred from routing rules. */
  readonly observedOnly: boolean
  /** The Kubernetes Services, which inherit intentions while they have none of their own. */
  readonly services?: readonly (Pick<KubernetesService, 'Service' | 'SharesIntentionsWith'> &
    Partial<Pick<KubernetesService, 'SharesPartlyWith'>>)[]
  /** A namespace whose intentions from a wildcard to all of its services are replaced too. */
  readonly namespace?: string
}

/** A service-to-service call that was observed in traffic or inferred from routing rules. */
export interface ServiceCall {
  readonly caller: CallingService
  readonly destination: string
  /** The datacenter whose default policy applies. */
  readonly datacenter: string
  readonly reason: 'observed' | RoutingRelatedService['reason']
  /** The destination of the observed call. */
  readonly observed: string
}

/** A source to add to a service-intentions entry. It replaces any existing source with the same name and datacenter. */
export interface SuggestedIntentionSource {
  readonly source: SourceIntention
  readonly call: ServiceCall
}

/** The change to the intentions of one destination. */
export interface SuggestedIntentionsEntry {
  readonly before: ServiceIntentions | undefined
  /** The whole entry, with its existing sources. */
  readonly entry: ServiceIntentions
  readonly changes: readonly SuggestedIntentionSource[]
}

/** The result of `suggestIntentions()`. */
export interface IntentionSuggestion {
  readonly entries: readonly SuggestedIntentionsEntry[]
  /** Observed calls that get no suggestion, because they were denied or are denied now. */
  readonly denied: readonly ServiceCall[]
  /**
   * Calls whose JWT requirement would change. The requirement is set per config entry, and a suggested source can put
   * the call under a different entry.
   */
  readonly jwtChanges: readonly ServiceCall[]
  /**
   * Calls that currently rely on a default-allow policy. The suggested intentions would also allow these calls in
   * datacenters whose default is deny.
   */
  readonly widened: readonly ServiceCall[]
  /**
   * Calls that rely on an allow which only some ports or pods of a Service inherit, and which the Service's first entry
   * would end. They get no suggestion, because it would open the other ports.
   */
  readonly disinherited: readonly ServiceCall[]
  /** Allow-only intentions that no observed or inferred call uses. */
  readonly unused: readonly Intention[]
  /** The wildcard intentions that the suggestions replace. */
  readonly allowAll: readonly Intention[]
}

const ALLOW_ANY_REQUEST = IntentionPermission.of({ Action: 'allow', HTTP: HttpPermission.of({ PathPrefix: '/' }) })

/**
 * A permission that no request matches. A source with it gets the destination's routes in a transparent proxy, but no
 * access. Unlike a deny, it leaves the requests to the default policy until the operator changes that.
 */
const ROUTES_ONLY = IntentionPermission.fromJson(
  {
    Action: 'allow',
    HTTP: { Header: [false, true].map((Invert) => ({ Name: 'x-routes-only', Present: true, Invert })) },
  },
  '',
  { unknownKeys: 'refuse' },
)

const permissionsOf = (intention: Intention | undefined) =>
  (intention?.Permissions ?? []).filter((each) => each !== null)

/**
 * Whether an intention contains no deny. Only such intentions are reported as unused, because deleting a deny could
 * grant access.
 */
const onlyGrants = (intention: Intention): boolean =>
  [intention, ...permissionsOf(intention)].every(({ Action }) => Action !== 'deny')

const matchesAnyRequest = ({ HTTP }: IntentionPermission): boolean =>
  HTTP === null || (HTTP.PathPrefix === '/' && !HTTP.Header?.length && !HTTP.Methods?.length)

/**
 * Whether all of an edge's traffic was denied. `Requests` includes denied calls. `Connections` includes only those that
 * the callee denied, so received bytes must count as a sign of success too.
 */
const isOnlyDenied = ({ Denied, Requests, Connections, OpenConnections, BytesReceived }: TrafficStats): boolean =>
  Denied > 0 && (Requests > 0 ? Requests <= Denied : Connections <= Denied && OpenConnections + BytesReceived === 0)

/** Identifies a call by its ends. */
export const callKey = ({ caller, destination, datacenter }: ServiceCall): string =>
  foldCase(JSON.stringify([caller.name, caller.datacenter, destination, datacenter]))

const distinct = (calls: readonly ServiceCall[]): ServiceCall[] =>
  [...Map.groupBy(calls, callKey)].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(([, same]) => same.slice(0, 1))

/** Evaluates calls against the stored intentions and each datacenter's default policy. */
export class Policy {
  readonly entries: ReadonlyMap<string, ServiceIntentions>
  readonly #intentions: ReadonlyMap<string, readonly Intention[]>
  /** By destination, and then by source, with each one's position in its entry. */
  readonly #bySource: ReadonlyMap<string, ReadonlyMap<string, readonly (readonly [number, Intention])[]>>
  readonly #datacenters: readonly TrafficCoverage[]
  readonly #shared: ReadonlyMap<string, readonly string[]>
  readonly #partlyShared: ReadonlyMap<string, readonly string[]>

  /** Whether an intention is a wildcard allow that the user means to delete. */
  readonly isReplaced: (intention: Intention) => boolean

  constructor({ entries, datacenters, services = [], namespace = '' }: IntentionSuggestionInputs) {
    // Sidecars inherit for each pod and port. Copying the callers of only some of them would widen their access.
    this.#shared = new Map(
      services.map(({ Service, SharesIntentionsWith, SharesPartlyWith }) => [
        foldCase(Service),
        (SharesIntentionsWith ?? []).filter((name) => !SharesPartlyWith?.includes(name)).map(foldCase),
      ]),
    )
    this.#partlyShared = new Map(services.map((each) => [foldCase(each.Service), each.SharesPartlyWith ?? []]))
    this.isReplaced = ({ SourceName, SourcePeer, DestinationName, Action }) =>
      SourcePeer === '' &&
      Action === 'allow' &&
      (DestinationName === '*'
        ? SourceName === '*'
        : isWildcardName(SourceName) && parseNamespaceWildcard(DestinationName) === namespace)
    const own = entries.filter((entry) => entry.Kind === 'service-intentions')
    this.entries = new Map(own.map((entry) => [foldCase(entry.Name), entry]))
    this.#intentions = new Map(own.map((entry) => [foldCase(entry.Name), intentionsFromConfigEntry(entry)]))
    this.#bySource = new Map(
      [...this.#intentions].map(([name, all]) => [
        name,
        Map.groupBy(all.entries(), ([, { SourceName }]) => foldCase(SourceName)),
      ]),
    )
    this.#datacenters = datacenters.filter(({ DefaultIntentionPolicy }) => DefaultIntentionPolicy !== '')
  }

  all(): Intention[] {
    return [...this.#intentions.values()].flat().sort(compareIntentionPrecedence)
  }

  #inheritedNames(destination: string): readonly string[] {
    return this.entries.has(foldCase(destination)) ? [] : (this.#shared.get(foldCase(destination)) ?? [])
  }

  /** Returns the sources that a Service inherits now. Its first entry must repeat them, or their callers lose access. */
  inheritedSources(destination: string): SourceIntention[] {
    const sources = this.#inheritedNames(destination).flatMap((name) => {
      const entry = this.entries.get(name)
      // A copy would lose the JWT requirement. Denies are copied, because they may narrow a wildcard.
      return entry?.JWT
        ? []
        : (entry?.Sources ?? []).flatMap((each) => (each ? { ...each, Description: `Inherited from ${name}` } : []))
    })
    const alike = Map.groupBy(sources, ({ Name, Datacenter, Peer }) =>
      foldCase(JSON.stringify([Name, Datacenter, Peer])),
    )
    return [...alike.values()].map((same) => same.find(({ Action }) => Action !== 'allow') ?? same[0]!)
  }

  /** Returns the intentions that allow a call on only some pods or ports of its Service. */
  partlyInheritedAllows(call: ServiceCall): Intention[] {
    const destination = foldCase(call.destination)
    const names = this.#partlyShared.get(destination)
    if (!names?.length || this.entries.has(destination)) return []
    const usual = this.now(call).intention
    // An inherited allow outranks wildcard destinations, but not a deny that all ports inherit.
    if (usual?.Action === 'deny' && !isWildcardName(usual.DestinationName)) return []
    return names.flatMap((name) => {
      const { allowed, intention } = this.now({ ...call, destination: name })
      return allowed && intention && foldCase(intention.DestinationName) === foldCase(name) ? intention : []
    })
  }

  /** Returns the intentions that match the call's source and destination names, ignoring the source datacenter. */
  matching({ caller, destination }: ServiceCall): Intention[] {
    const sources = matchingIntentionPatterns(caller.name)
    return [...this.#inheritedNames(destination), ...matchingIntentionPatterns(destination)].flatMap((name) =>
      sources
        .flatMap((source) => this.#bySource.get(name)?.get(source) ?? [])
        .sort(([left], [right]) => left - right)
        .map(([, intention]) => intention),
    )
  }

  /**
   * Whether the default policy allows the call. A datacenter that did not respond is assumed to have the local
   * datacenter's default.
   */
  allowsByDefault({ datacenter }: ServiceCall): boolean {
    const known =
      this.#datacenters.find(({ Datacenter }) => Datacenter === datacenter) ??
      this.#datacenters.find(({ IsLocal }) => IsLocal)
    return known?.DefaultIntentionPolicy !== 'deny'
  }

  /**
   * Whether the call relies on the default policy while some datacenter defaults to deny. A suggested intention would
   * override that deny.
   */
  overridesDefaultDeny(current: Intention | undefined): boolean {
    const usesDefault = current === undefined || permissionsOf(current).length > 0
    return usesDefault && this.#datacenters.some(({ DefaultIntentionPolicy }) => DefaultIntentionPolicy === 'deny')
  }

  now(call: ServiceCall, datacenter = call.caller.datacenter) {
    const question = { source: call.caller.name, datacenter, allowsRequests: true }
    return evaluateIntentions(this.matching(call), { ...question, defaultAllow: this.allowsByDefault(call) })
  }
}

/**
 * Whether an intention without a source datacenter would lift a restriction on the same caller in another datacenter.
 */
function differsElsewhere(call: ServiceCall, current: Intention | undefined, policy: Policy): boolean {
  const datacenters = new Set(['', ...policy.matching(call).map(({ SourceDatacenter }) => SourceDatacenter)])
  return [...datacenters].some((datacenter) => {
    const { intention, allowed } = policy.now(call, datacenter)
    if (intention === current) return false
    // L7 permissions written for callers in one datacenter must not be extended to callers in other datacenters.
    return permissionsOf(current).length > 0 || !allowed || permissionsOf(intention).length > 0
  })
}

function descriptionOf({ reason, observed, destination }: ServiceCall): string {
  if (reason === 'observed') return ''
  return reason === 'dialed'
    ? `Inferred: ${destination} routes calls to ${observed}`
    : `Inferred: ${destination} shares a split or failover with ${observed}`
}

/**
 * Returns the intention source to suggest for a call, or undefined if the current intention is enough under
 * default-deny.
 */
function sourceFor(call: ServiceCall, current: Intention | undefined, policy: Policy): SourceIntention | undefined {
  const { name: Name, datacenter } = call.caller
  const permissions = permissionsOf(current)
  if (current !== undefined && !policy.isReplaced(current)) {
    // Requests that match no L7 permission rely on the default policy, so they will need a catch-all permission. No
    // catch-all is needed for a service that the application dials but whose requests are routed elsewhere.
    const needsDefault = permissions.length > 0 && !permissions.some(matchesAnyRequest) && policy.allowsByDefault(call)
    if (!needsDefault || call.reason === 'dialed') return undefined
  }
  const grant = permissions.length > 0 ? { Permissions: [...permissions, ALLOW_ANY_REQUEST] } : { Action: 'allow' }
  const isOwn = current !== undefined && !isWildcardName(current.SourceName)
  const isLimited =
    policy.overridesDefaultDeny(current) ||
    (isOwn ? current.SourceDatacenter !== '' : differsElsewhere(call, current, policy))
  const Datacenter = isLimited ? datacenter : ''
  return SourceIntention.of({
    ...{ Name, Datacenter: Datacenter.toLowerCase(), Type: 'consul' },
    ...{ Description: isOwn ? current.Description : descriptionOf(call), ...grant },
  })
}

/** Returns a predicate for whether the caller needs only the routes of a call's destination, and can be limited to them. */
function createRoutesOnlyCheck(calls: readonly ServiceCall[], entries: readonly ConfigEntry[], policy: Policy) {
  // Permissions require an L7 protocol, which a service with a router or splitter is certain to have.
  const l7 = new Set(
    entries.flatMap((each) =>
      each.Kind === 'service-router' || each.Kind === 'service-splitter' ? foldCase(each.Name) : [],
    ),
  )
  // The new source applies in all datacenters, so it must not replace what the same caller needs in another one.
  const namesOf = ({ caller, destination }: ServiceCall) => foldCase(JSON.stringify([caller.name, destination]))
  const receiving = new Set(calls.filter(({ reason }) => reason !== 'dialed').map(namesOf))
  return (call: ServiceCall): boolean =>
    l7.has(foldCase(call.destination)) &&
    !receiving.has(namesOf(call)) &&
    policy.matching(call).every((each) => policy.isReplaced(each) || each.Action === 'deny')
}

export function changedEntry(name: string, policy: Policy, all: readonly SuggestedIntentionSource[]) {
  const before = policy.entries.get(foldCase(name))
  const replaces = ({ source }: SuggestedIntentionSource, other: SourceIntention) =>
    isSameIntentionSource(other, { name: source.Name, datacenter: source.Datacenter })
  const bySource = Map.groupBy(all, ({ source }) => foldCase(JSON.stringify([source.Name, source.Datacenter])))
  const changes = [...bySource.values()].flatMap((same) => same.slice(0, 1))
  const existing = (before?.Sources ?? policy.inheritedSources(name)).filter((source) => source !== null)
  const byName = Map.groupBy(changes, ({ source }) => foldCase(source.Name))
  const replacements = existing.map((source) =>
    byName.get(foldCase(source.Name))?.find((each) => replaces(each, source)),
  )
  const replacing = new Set(replacements)
  const Sources = [
    ...existing.map((source, at) => replacements[at]?.source ?? source),
    ...changes.filter((change) => !replacing.has(change)).map(({ source }) => source),
  ]
  return { before, entry: { ...(before ?? ServiceIntentions.of({ Name: name })), Sources }, changes }
}

/** Returns the call that an edge shows. */
export function observedCall({
  Source,
  SourceDatacenter,
  Destination,
  DestinationDatacenter,
}: TrafficEdge): ServiceCall {
  const caller = { name: Source, datacenter: SourceDatacenter }
  return {
    caller,
    destination: Destination,
    datacenter: DestinationDatacenter,
    reason: 'observed',
    observed: Destination,
  }
}

/** Compares observed traffic with the stored intentions. */
export function suggestIntentions(inputs: IntentionSuggestionInputs): IntentionSuggestion {
  const policy = new Policy(inputs)
  // Skip names that contain `*`. The names come from proxy reports, and must not produce wildcard intentions.
  const edges = inputs.edges
    .filter(({ Source, Destination }) => [Source, Destination].every((name) => name !== '' && !name.includes('*')))
    // An intention for a cluster peer's call would apply to the local service of the same name.
    .filter((edge) => !peerOfLocation(edge.SourceDatacenter) && !peerOfLocation(edge.DestinationDatacenter))
  const passed = distinct(edges.filter(({ Figures }) => !isOnlyDenied(Figures)).map(observedCall))
  const working = passed.filter((call) => policy.now(call).allowed)
  const partial = passed.filter((call) => policy.partlyInheritedAllows(call).length > 0 && !policy.now(call).allowed)
  const workingKeys = new Set([...working, ...partial].map(callKey))
  const denied = distinct(edges.map(observedCall)).filter((call) => !workingKeys.has(callKey(call)))

  const relatedTo = createRelatedServicesLookup(inputs.entries, inputs.routes)
  const pairOf = (call: ServiceCall) => callKey({ ...call, datacenter: '' })
  const seen = new Set([...working, ...partial, ...denied].map(pairOf))
  const implied = [...working, ...partial].flatMap((call) =>
    relatedTo(call.caller, call.destination).map(({ name, reason }) => {
      const datacenter = reason === 'dialed' ? call.caller.datacenter : call.datacenter
      return { ...call, destination: name, reason, datacenter }
    }),
  )
  // If a service is both `dialed` and an `alternative`, keep `alternative`: the service then receives requests, so it
  // may need L7 permissions too.
  implied.sort((a, b) => Number(a.reason === 'dialed') - Number(b.reason === 'dialed'))
  const inferred = distinct(implied).filter((call) => !seen.has(pairOf(call)) && policy.now(call).allowed)

  // A caller that only sends cannot be told from a denied one, so its intention is never reported as unused.
  const sending = edges.filter(({ Figures }) => Figures.Requests === 0 && Figures.BytesSent > 0)
  const used = new Set(sending.map((edge) => policy.now(observedCall(edge)).intention))
  for (const intention of passed.flatMap((call) => policy.partlyInheritedAllows(call))) used.add(intention)
  const jwtChanges: ServiceCall[] = []
  const widened: ServiceCall[] = []
  const suggested: SuggestedIntentionSource[] = []
  const needsOnlyRoutes = createRoutesOnlyCheck([...working, ...inferred], inputs.entries, policy)
  for (const call of [...working, ...inferred]) {
    const { intention } = policy.now(call)
    used.add(intention)
    const source = call.reason !== 'observed' && inputs.observedOnly ? undefined : sourceFor(call, intention, policy)
    if (source === undefined) continue
    if (needsOnlyRoutes(call)) {
      suggested.push({ source: { ...source, Action: '', Permissions: [ROUTES_ONLY] }, call })
    } else suggested.push({ source, call })
    if (policy.overridesDefaultDeny(intention)) widened.push(call)
    // Report calls that gain or lose a JWT requirement. If the application dials a service but the call is routed
    // elsewhere, a new requirement on that service is harmless. Losing one would still expose the service.
    const gained = call.reason !== 'dialed' && policy.entries.get(foldCase(call.destination))?.JWT
    if (gained || intention?.JWT) jwtChanges.push(call)
  }
  const entries = [...Map.groupBy(suggested, ({ call }) => foldCase(call.destination))]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, changes]) => changedEntry(changes[0]?.call.destination ?? key, policy, changes))
  const all = policy.all()
  const unused = all.filter(
    (each) =>
      !used.has(each) &&
      each.SourcePeer === '' &&
      !policy.isReplaced(each) &&
      onlyGrants(each) &&
      each.Description !== MIGRATION_ALIAS_DESCRIPTION,
  )
  const changed = new Set(entries.map(({ entry }) => foldCase(entry.Name)))
  const disinherited = partial.filter(({ destination }) => changed.has(foldCase(destination)))
  return { entries, denied, jwtChanges, widened, disinherited, unused, allowAll: all.filter(policy.isReplaced) }
}
