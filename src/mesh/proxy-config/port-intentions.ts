/**
 * Decides the calls to a pod port that several Services share, so that a caller cannot bypass a restriction through
 * another Service, and a canary's Service needs no intentions. For a pod without a fixed identity, only a headless
 * Service inherits, and only restrictions. A pod that a Service has renamed keeps the restrictions of its earlier names.
 *
 * The result is an ordinary list of intentions, so RBAC filters, SAN matchers and revocation need no special case.
 *
 * Reasons: docs/decisions/0025-fixed-pod-identity.md.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, intentionWildcardRank, isWildcardName, matchingIntentionPatterns } from '#base'
import { Intention, type NodeService } from '#codec'
import { intentionPrecedence } from '../entries/intentions.ts'
import { targetsOutboundListeners } from '../extensions/parse-extension.ts'
import { compareIntentionPrecedence, pickHighestPrecedenceRule } from '../intentions/view.ts'
import { namedPorts } from '../named-ports.ts'
import { type IdentityScope, podFactsOf } from '../pod-facts.ts'
import { MIGRATION_ALIAS_DESCRIPTION } from './intention-rules.ts'
import type { ProxyExtension } from './types.ts'

/** One of the services that a sidecar serves. */
export interface PodService {
  readonly proxy: NodeService
  readonly intentions: readonly Intention[]
  readonly extensions: readonly ProxyExtension[]
}

/** A pod's sidecar, with the inputs that decide its inbound calls. */
export interface EnforcingPod {
  /** The registration under which Envoy runs. */
  readonly primary: NodeService
  readonly services: readonly PodService[]
  readonly defaultAllow: boolean
}

/** The Envoy extensions that can deny a caller. */
const GUARDS = ['builtin/ext-authz', 'builtin/lua', 'builtin/wasm']
const ALLOW = Intention.of({ Action: 'allow' })
const DENY = Intention.of({ Action: 'deny' })

/**
 * Returns the intentions that a sidecar enforces for the calls to an application port.
 *
 * @param own - the item of `services` that the caller has dialed
 */
export function enforcedIntentions(
  { primary, services, defaultAllow }: EnforcingPod,
  own: PodService,
  port: number,
): readonly Intention[] {
  const others = services.filter((each) => each !== own)
  if (hasFixedIdentity(primary)) return intentionsForPodPort(own, others, port, defaultAllow)
  return podFactsOf(own.proxy).isHeadless ? intentionsForHeadlessService(own, others, defaultAllow) : own.intentions
}

/** Returns the fields of a registration that this module's results depend on, so that replicas can share a result. */
export function intentionFieldsOf(proxy: NodeService): readonly unknown[] {
  const { isFixedIdentity, identityScope, isHeadless, earlierDestinations } = podFactsOf(proxy)
  const ports = applicationPortsOf({ proxy })
  return [proxy.Proxy.DestinationServiceName, ports, isFixedIdentity, identityScope, isHeadless, earlierDestinations]
}

/**
 * Returns the intentions that a sidecar enforces for a headless Service. An intention whose destination is the headless
 * Service itself takes precedence. A caller without such an intention is denied if any of the pod's other services on
 * the same port restricts that caller.
 */
export function intentionsForHeadlessService(
  own: PodService,
  others: readonly PodService[],
  defaultAllow: boolean,
): readonly Intention[] {
  const ports = applicationPortsOf(own)
  const siblings = others.filter((other) => applicationPortsOf(other).some((port) => ports.includes(port)))
  const isGuarded = siblings.some((each) => hasOtherGuard(each, own))
  const exact = siblings.map(({ intentions }) => intentions.filter(hasExactDestination))
  if (!isGuarded && !exact.flat().some(restricts)) return own.intentions

  const [usual, ofSiblings] = [new BySource(own.intentions), exact.map((each) => new BySource(each))]
  const byDefault = defaultAllow ? ALLOW : DENY
  const decide = (source: string, datacenter: string): Intention => {
    const found = usual.winner(source, datacenter)
    if (found && hasExactDestination(found)) return found
    const isRestricted = isGuarded || ofSiblings.some((each) => restricts(each.winner(source, datacenter)))
    return isRestricted ? DENY : (found ?? byDefault)
  }
  return tabulate(own, exact.flat(), decide, { byDefault, keepsOrigins: false })
}

/**
 * Returns the intentions of a pod whose flat name has changed. The Service of an earlier name may still lead to the pod,
 * so that name's restrictions apply, unless the new name has an intention with at least their precedence.
 *
 * @param earlier - the intentions of each earlier name
 */
export function intentionsForRenamedPod(
  own: Pick<PodService, 'proxy' | 'intentions'>,
  earlier: readonly (readonly Intention[])[],
  defaultAllow: boolean,
): readonly Intention[] {
  const exact = earlier.map((intentions) => intentions.filter(hasExactDestination))
  if (!exact.flat().some(restricts)) return own.intentions

  const [usual, ofEarlier] = [new BySource(own.intentions), exact.map((each) => new BySource(each))]
  const byDefault = defaultAllow ? ALLOW : DENY
  const decide = (source: string, datacenter: string): Intention => {
    const current = usual.winner(source, datacenter) ?? byDefault
    const [first, ...further] = ofEarlier
      .flatMap((each) => each.winner(source, datacenter) ?? [])
      .filter((each) => restricts(each) && each.Precedence > current.Precedence)
    if (first === undefined || current.Action === 'deny') return current
    // One intention cannot express that a request must pass two lists of permissions.
    return further.length === 0 && !restricts(current) ? first : DENY
  }
  return tabulate(own, exact.flat(), decide, { byDefault, keepsOrigins: true })
}

/** Whether a sidecar's primary registration is the fixed identity of a pod. */
export const hasFixedIdentity = (proxy: NodeService): boolean => podFactsOf(proxy).isFixedIdentity

/** Returns the services that have a say in the calls to a port: the identity, and those that serve the port. */
export const servicesDecidingPort = <T extends PodService>(services: readonly T[], port: number): readonly T[] =>
  services.filter((each) => hasFixedIdentity(each.proxy) || applicationPortsOf(each).includes(port))

/**
 * Returns the intentions that a pod with a fixed identity enforces for one port of one service. Only intentions with an
 * exact destination are inherited.
 */
export function intentionsForPodPort(
  own: PodService,
  others: readonly PodService[],
  port: number,
  defaultAllow: boolean,
): readonly Intention[] {
  const deciding = servicesDecidingPort(others, port)
  // A frontend and its database may share a ServiceAccount. The frontend's callers must not reach the database, even in
  // a cluster without the frontend's Service.
  const hasServiceAllows = [own, ...deciding].some(
    ({ proxy, intentions }) =>
      !hasFixedIdentity(proxy) && intentions.some((each) => hasExactDestination(each) && each.Action !== 'deny'),
  )
  const onlyRestricts = (service: PodService) => hasServiceAllows && hasScope(service, 'account')
  if (onlyRestricts(own) && own.intentions.some(hasExactDestination)) {
    const intentions = own.intentions.filter((each) => !hasExactDestination(each))
    return intentionsForPodPort({ ...own, intentions }, [own, ...others], port, defaultAllow)
  }
  const siblings = deciding.map((service) => ({
    service,
    isOnPort: hasScope(service, 'pod') || hasScope(service, 'account') || applicationPortsOf(service).includes(port),
    exact: new BySource(service.intentions.filter(hasExactDestination)),
  }))
  const isGuarded = siblings.some(
    ({ service, isOnPort }) => (isOnPort || hasScope(service, 'fallback')) && hasOtherGuard(service, own),
  )
  const inherited = siblings.flatMap(({ exact }) => exact.all())
  const takesAllows = !own.intentions.some(hasExactDestination)
  if (!isGuarded && !inherited.some((each) => takesAllows || restricts(each))) return own.intentions

  const usual = new BySource(own.intentions)
  const byDefault = defaultAllow ? ALLOW : DENY
  const decide = (source: string, datacenter: string): Intention => {
    const found = usual.winner(source, datacenter)
    const isOwn = found !== undefined && hasExactDestination(found)
    if (isGuarded && !isOwn) return DENY
    const verdicts = siblings.flatMap(({ service, exact, isOnPort }) => {
      const verdict = exact.winner(source, datacenter)
      const applies = isOnPort || (!isOwn && hasScope(service, 'fallback'))
      return verdict && (applies || deniesByName(verdict)) ? [{ service, verdict }] : []
    })
    const granted = takesAllows ? verdicts.find(({ service }) => !onlyRestricts(service))?.verdict : undefined
    const base = granted ?? found ?? byDefault
    const all = [...verdicts.map(({ verdict }) => verdict), base]
    const denial = all.find(({ Action }) => Action === 'deny')
    if (denial) return denial
    const [first = base, ...further] = all.filter(restricts)
    // One intention cannot express that a request must pass two different lists of permissions.
    return further.every((each) => isDeepStrictEqual(effectOf(each), effectOf(first))) ? first : DENY
  }
  return tabulate(own, inherited, decide, { byDefault, keepsOrigins: true })
}

/**
 * Turns a decision function into intentions. A matching intention cannot fall through to one with lower precedence, so
 * each class of callers gets its final decision, starting with the broadest class.
 *
 * @param keepsOrigins - whether intentions stay even if they change no decision. Revocation needs them to tell a caller
 *   that is allowed by name from the callers that lose access when a wildcard goes.
 */
function tabulate(
  own: Pick<PodService, 'proxy' | 'intentions'>,
  inherited: readonly Intention[],
  decide: (source: string, datacenter: string) => Intention,
  { byDefault, keepsOrigins }: { readonly byDefault: Intention; readonly keepsOrigins: boolean },
): readonly Intention[] {
  const all = [...own.intentions, ...inherited].filter(({ SourcePeer }) => SourcePeer === '')
  const names = new Map(['*', ...all.map(({ SourceName }) => SourceName)].map((name) => [foldCase(name), name]))
  const datacenters = new Set(['', ...all.map(({ SourceDatacenter }) => SourceDatacenter)])
  const mainNames = new Set([
    '*',
    ...all.filter((each) => !isAlias(each)).map(({ SourceName }) => foldCase(SourceName)),
  ])
  const DestinationName = own.proxy.Proxy.DestinationServiceName
  const result = new BySource(keepsOrigins ? own.intentions.filter((each) => !hasExactDestination(each)) : [])
  for (const SourceName of [...names.values()].sort((a, b) => intentionWildcardRank(b) - intentionWildcardRank(a))) {
    const Precedence = intentionPrecedence(SourceName, DestinationName)
    // Preserve the description that marks a source as an alias, so that removing the alias after a name migration does
    // not close connections.
    const Description = mainNames.has(foldCase(SourceName)) ? '' : MIGRATION_ALIAS_DESCRIPTION
    for (const SourceDatacenter of datacenters) {
      const decision = decide(SourceName, SourceDatacenter)
      const effect = effectOf(decision)
      const isOrigin =
        hasExactDestination(decision) &&
        foldCase(decision.SourceName) === foldCase(SourceName) &&
        decision.SourceDatacenter === SourceDatacenter
      const isImplied = isDeepStrictEqual(effect, effectOf(result.winner(SourceName, SourceDatacenter) ?? byDefault))
      if (isImplied && !(keepsOrigins && isOrigin)) continue
      result.add(Intention.of({ ...effect, SourceName, SourceDatacenter, DestinationName, Precedence, Description }))
    }
  }
  return result.all()
}

/** The application ports of a sidecar registration, the main port first. */
export const applicationPortsOf = ({ proxy }: Pick<PodService, 'proxy'>): readonly number[] =>
  [...new Set([proxy.Proxy.LocalServicePort, ...namedPorts(proxy).map(({ Port }) => Port)])].filter((port) => port > 0)

const hasOtherGuard = ({ extensions }: PodService, own: PodService): boolean =>
  extensions.some((each) => isGuard(each) && !own.extensions.some((same) => isDeepStrictEqual(same, each)))

const hasScope = ({ proxy }: PodService, scope: IdentityScope): boolean => podFactsOf(proxy).identityScope === scope

const deniesByName = ({ Action, SourceName }: Intention): boolean => Action === 'deny' && !isWildcardName(SourceName)

const isGuard = ({ Name, Required, Arguments }: ProxyExtension): boolean =>
  Required && GUARDS.includes(Name) && !targetsOutboundListeners({ Name, Arguments })

const isAlias = ({ Description }: Intention): boolean => Description === MIGRATION_ALIAS_DESCRIPTION

/** An intention with a peer does not count, because it must not change what this mesh's callers inherit. */
const hasExactDestination = ({ DestinationName, SourcePeer }: Intention): boolean =>
  SourcePeer === '' && !isWildcardName(DestinationName)

/** Whether an intention denies the caller, has L7 permissions (its action is then empty), or requires a JWT. */
const restricts = (intention: Intention | undefined): boolean =>
  intention !== undefined && (intention.Action !== 'allow' || intention.JWT !== null)

const effectOf = ({ Action, Permissions, JWT }: Intention) => ({ Action, Permissions, JWT })

/** The intentions of one destination, indexed by source for fast lookup. */
class BySource {
  readonly #intentions: Map<string, Intention[]>

  constructor(intentions: readonly Intention[]) {
    const local = intentions.filter(({ SourcePeer }) => SourcePeer === '')
    this.#intentions = Map.groupBy(local, ({ SourceName }) => foldCase(SourceName))
  }

  add(intention: Intention): void {
    const key = foldCase(intention.SourceName)
    this.#intentions.set(key, [...(this.#intentions.get(key) ?? []), intention])
  }

  all(): readonly Intention[] {
    return [...this.#intentions.values()].flat()
  }

  /**
   * Returns the intention that applies to a caller. A wildcard `source` or an empty `datacenter` represents the callers
   * that have no more specific intention.
   */
  winner(source: string, datacenter: string): Intention | undefined {
    const fitting = matchingIntentionPatterns(source)
      .flatMap((name) => this.#intentions.get(name) ?? [])
      .filter(({ SourceDatacenter }) => SourceDatacenter === '' || SourceDatacenter === datacenter)
    return pickHighestPrecedenceRule(fitting.sort(compareIntentionPrecedence))
  }
}
