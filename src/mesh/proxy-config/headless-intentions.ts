/**
 * Prevents callers from using a headless Service to bypass the intentions of the pod's other services. Most
 * StatefulSets have a headless Service and a ClusterIP Service on the same port, and operators write intentions only
 * for the ClusterIP Service.
 *
 * The result is an ordinary list of intentions, so RBAC filters, SAN matchers and revocation need no special case.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, intentionWildcardRank, isWildcardName, matchingIntentionPatterns } from '#base'
import { Intention, type NodeService } from '#codec'
import { intentionPrecedence } from '../entries/intentions.ts'
import { targetsOutboundListeners } from '../extensions/parse-extension.ts'
import { compareIntentionPrecedence, pickHighestPrecedenceRule } from '../intentions/view.ts'
import { namedPorts } from '../named-ports.ts'
import { HEADLESS_SERVICE_CONFIG_KEY } from '../pod-registration.ts'
import { MIGRATION_ALIAS_DESCRIPTION } from './intention-rules.ts'
import type { ProxyExtension } from './types.ts'

/** One of the services that a sidecar serves. */
export interface PodService {
  readonly proxy: NodeService
  readonly intentions: readonly Intention[]
  readonly extensions: readonly ProxyExtension[]
}

/** The Envoy extensions that can deny a caller. */
const GUARDS = ['builtin/ext-authz', 'builtin/lua', 'builtin/wasm']
const ALLOW = Intention.of({ Action: 'allow' })
const DENY = Intention.of({ Action: 'deny' })

/** Whether a sidecar registration represents a headless Kubernetes Service. */
export const isHeadlessServiceProxy = (proxy: NodeService): boolean =>
  proxy.Proxy.Config?.[HEADLESS_SERVICE_CONFIG_KEY] === true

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
  const ports = portsOf(own)
  const siblings = others.filter((other) => portsOf(other).some((port) => ports.includes(port)))
  const isGuarded = siblings.some(({ extensions }) =>
    extensions.some((each) => isGuard(each) && !own.extensions.some((same) => isDeepStrictEqual(same, each))),
  )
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

  // A matching intention cannot fall through to one with lower precedence, so compute the final decision for each class
  // of callers. Start with the broadest class, and add an intention for a narrower class only if its decision differs.
  const all = [...own.intentions, ...exact.flat()].filter(({ SourcePeer }) => SourcePeer === '')
  const names = new Map(['*', ...all.map(({ SourceName }) => SourceName)].map((name) => [foldCase(name), name]))
  const datacenters = new Set(['', ...all.map(({ SourceDatacenter }) => SourceDatacenter)])
  const mainNames = new Set([
    '*',
    ...all.filter((each) => !isAlias(each)).map(({ SourceName }) => foldCase(SourceName)),
  ])
  const DestinationName = own.proxy.Proxy.DestinationServiceName
  const result = new BySource([])
  for (const SourceName of [...names.values()].sort((a, b) => intentionWildcardRank(b) - intentionWildcardRank(a))) {
    const Precedence = intentionPrecedence(SourceName, DestinationName)
    // Preserve the description that marks a source as an alias, so that removing the alias after a name migration does
    // not close connections.
    const Description = mainNames.has(foldCase(SourceName)) ? '' : MIGRATION_ALIAS_DESCRIPTION
    for (const SourceDatacenter of datacenters) {
      const effect = effectOf(decide(SourceName, SourceDatacenter))
      if (isDeepStrictEqual(effect, effectOf(result.winner(SourceName, SourceDatacenter) ?? byDefault))) continue
      result.add(Intention.of({ ...effect, SourceName, SourceDatacenter, DestinationName, Precedence, Description }))
    }
  }
  return result.all()
}

const portsOf = ({ proxy }: PodService): readonly number[] =>
  [proxy.Proxy.LocalServicePort, ...namedPorts(proxy).map(({ Port }) => Port)].filter((port) => port > 0)

const isGuard = ({ Name, Required, Arguments }: ProxyExtension): boolean =>
  Required && GUARDS.includes(Name) && !targetsOutboundListeners({ Name, Arguments })

const isAlias = ({ Description }: Intention): boolean => Description === MIGRATION_ALIAS_DESCRIPTION

const hasExactDestination = ({ DestinationName }: Intention): boolean => !isWildcardName(DestinationName)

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
