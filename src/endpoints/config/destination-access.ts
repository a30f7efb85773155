/**
 * Decides what a sidecar does with the connections to a Destination that it may not call. It sends them to the
 * terminating gateway, which refuses them, unless the caller merely lacks an intention and the gateway adds no TLS.
 *
 * Reasons: docs/decisions/0046-egress.md.
 */
import { foldCase, intentionPatternCovers, matchingIntentionPatterns } from '#base'
import type { NodeService, ServiceDefaults } from '#codec'
import {
  blocksOfDestinations,
  type CallerRuleQuery,
  coversAddress,
  defaultProxyMode,
  destinationNamespaceOf,
  intentionCallerRule,
  linksToDestination,
  sidecarPodNamespace,
} from '#mesh'
import type { ReadTx } from '#state'
import { linkedGatewayNames } from '../catalog/gateway-links.ts'
import { readCallerRule } from './callable-destinations.ts'
import { readEgressMode } from './egress-mode.ts'
import { configEntrySourceForReads } from './entry-source.ts'

/** A sidecar has an upstream unless the access is `none`. Only a Destination can be `refused`. */
export type UpstreamAccess = 'allowed' | 'refused' | 'none'

/** The access of all callers to one service. */
export interface UpstreamAccessRule {
  /** The case-folded names and wildcards that may be treated differently from the next wider wildcard. */
  readonly sources: readonly string[]
  /** @param patterns - the result of `matchingIntentionPatterns()` for the source */
  accessOf(patterns: readonly string[]): UpstreamAccess
}

/** Returns whether a terminating gateway links a service, and whether one adds TLS. */
export function readDestinationLinks(tx: ReadTx, name: string) {
  const gateways = configEntrySourceForReads(tx).all('terminating-gateway')
  // `*` links a Destination only if a service of its name is registered.
  const linking = gateways.length > 0 ? linkedGatewayNames(tx, 'terminating-gateway', name) : undefined
  const links = gateways
    .filter(({ Name }) => linking?.has(Name))
    .flatMap((gateway) => linksToDestination(name, [gateway])[0] ?? linksToDestination('*', [gateway]))
  return { isLinked: links.length > 0, originatesTls: links.some(({ link }) => link.CAFile !== '' || link.SNI !== '') }
}

/** Returns which callers get a service as an upstream. It reads only what concerns that service. */
export function readUpstreamAccess(tx: ReadTx, name: string, query: CallerRuleQuery): UpstreamAccessRule {
  const entries = configEntrySourceForReads(tx)
  const rule = readCallerRule(tx, name, query)
  const links = entries.get('service-defaults', name)?.Destination ? readDestinationLinks(tx, name) : undefined
  if (!links?.isLinked)
    return { sources: rule.sources(), accessOf: (patterns) => (rule.admits(patterns) ? 'allowed' : 'none') }
  const notDenied = intentionCallerRule(entries, name, { ...query, defaultAllow: true })
  const blocked = blocksOfDestinations(tx.intentionBlocks.all(), [name])
    .filter(({ SourceDatacenter }) => ['', query.datacenter.toLowerCase()].includes(SourceDatacenter))
    .map(({ SourceName }) => foldCase(SourceName))
  return {
    sources: [...rule.sources(), ...blocked],
    accessOf(patterns) {
      if (!notDenied.admits(patterns) || patterns.some((pattern) => blocked.includes(pattern))) return 'refused'
      if (rule.admits(patterns)) return 'allowed'
      return links.originatesTls ? 'refused' : 'none'
    },
  }
}

const appliesIn = (entry: ServiceDefaults, namespace: string) => ['', namespace].includes(destinationNamespaceOf(entry))

/** Returns a filter for the sidecars to which a linked Destination applies. `name` may be a wildcard. */
export function linkedDestinationPredicate(tx: ReadTx, name: string): (sidecar: NodeService) => boolean {
  const namespaces = new Set(
    configEntrySourceForReads(tx)
      .all('service-defaults')
      .filter(({ Name, Destination }) => Destination && intentionPatternCovers(name, Name))
      .filter(({ Name }) => readDestinationLinks(tx, Name).isLinked)
      .map(destinationNamespaceOf),
  )
  return (sidecar) => namespaces.has('') || namespaces.has(sidecarPodNamespace(sidecar))
}

type Call = CallerRuleQuery & { readonly source: string; readonly destination: string }

/** Says how a caller that may not call a Destination still reaches its addresses. Undefined if it does not. */
export function findDestinationBypass(tx: ReadTx, call: Call): string | undefined {
  const { source, destination } = call
  const entry = configEntrySourceForReads(tx).get('service-defaults', destination)
  if (!entry?.Destination) return undefined
  const query = { datacenter: call.datacenter, defaultAllow: call.defaultAllow, allowsRequests: true }
  const accessTo = (name: string) => readUpstreamAccess(tx, name, query).accessOf(matchingIntentionPatterns(source))
  const access = accessTo(destination)
  if (access === 'allowed') return undefined
  const { isLinked, originatesTls } = readDestinationLinks(tx, destination)
  const { Port, Addresses } = entry.Destination
  /** Mirrors the precedence in mesh/proxy-config/transparent.ts. */
  const takesOver = (other: ServiceDefaults, isRefused: boolean) =>
    other.Destination?.Port === Port &&
    other.Destination.Addresses?.some((covering) =>
      Addresses?.some(
        (address) => coversAddress(covering, address) && (!isRefused || coversAddress(address, covering)),
      ),
    ) &&
    accessTo(other.Name) === 'allowed' &&
    !(isRefused && originatesTls && !readDestinationLinks(tx, other.Name).originatesTls)
  const direct = `"${source}" connects directly to the addresses of "${destination}"`
  const describe = (sidecar: NodeService) => {
    if ((sidecar.Proxy.Mode || defaultProxyMode(configEntrySourceForReads(tx), source)) !== 'transparent')
      return `${direct}: its sidecar is not in transparent proxy mode`
    const namespace = sidecarPodNamespace(sidecar)
    const applies = appliesIn(entry, namespace)
    const isRefused = applies && access === 'refused'
    const others = configEntrySourceForReads(tx).all('service-defaults')
    if (others.some((other) => appliesIn(other, namespace) && takesOver(other, isRefused)))
      return `"${source}" may call another Destination that has an address of "${destination}"`
    if (isRefused || readEgressMode(tx, sidecar) === 'enforce') return undefined
    if (!isLinked) return `${direct}: no terminating gateway links that Destination`
    if (!applies) return `${direct}: that Destination applies only in namespace "${destinationNamespaceOf(entry)}"`
    return `${direct}: it has no intention, and only a deny or egress enforcement closes that way`
  }
  const sidecars = tx.services
    .connectFor(source)
    .flatMap(({ service }) => (service.Kind === 'connect-proxy' ? service : []))
  const keyOf = (sidecar: NodeService) =>
    `${sidecar.Proxy.Mode} ${sidecarPodNamespace(sidecar)} ${readEgressMode(tx, sidecar)}`
  return new Map(sidecars.map((sidecar) => [keyOf(sidecar), sidecar])).values().map(describe).find(Boolean)
}
