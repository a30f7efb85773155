/**
 * Applies the Envoy extensions that are configured for a sidecar or API gateway, in order.
 *
 * A required extension that cannot be applied fails closed: the listeners that the extension targets are removed,
 * because those listeners may rely on the extension for protection. An optional extension that fails changes nothing.
 */

import { errorMessageOf } from '#base'
import {
  exposedPathsAndChecks,
  extensionAffectedDirections,
  extensionListenerDirection,
  type IngressConfig,
  isL7Protocol,
  isVersionAtLeast,
  type ListenerDirection,
  type ParsedExtension,
  type ProxyConfig,
  type ProxyExtension,
  parseExtension,
  peerOfUpstream,
  type SidecarConfig,
  sizeOf,
} from '#mesh'
import type { OverriddenResources } from '../resources/escape-hatches.ts'
import { ingressRouteConfigNames } from '../resources/gateways/ingress-routes.ts'
import { CLOSE_CONNECTION_FILTER } from '../resources/http-manager.ts'
import {
  hasCustomListener,
  type InboundPortGroup,
  inboundPortClusterName,
} from '../resources/inbound/inbound-groups.ts'
import { configuredPodListeners, podListenerClusterName } from '../resources/inbound/pod-listeners.ts'
import type { BaseResourceKind, FilterChain, Listener, ProxyResources } from '../resources/kinds.ts'
import {
  filterChainsOf,
  isHttpChain,
  MAX_COPIED_BYTES,
  mapFilterChains,
  TOO_MANY_COPIES,
} from '../resources/listener-settings.ts'
import { renderedTargets } from '../resources/outbound/last-resort.ts'
import { allUpstreams, candidateRouteConfigNames } from '../resources/outbound/outbound.ts'
import { instancesEdsName } from '../resources/outbound/remote-instances.ts'
import type { RenderContext } from '../resources/render-context.ts'
import { createExtAuthzExtension } from './ext-authz.ts'
import type { Extension, ExtensionContext, ResourceWithDirection } from './extension.ts'
import { createLambdaExtension } from './lambda.ts'
import { createLuaExtension } from './lua.ts'
import { createOtelAccessLogExtension } from './otel-access-logging.ts'
import { createPropertyOverrideExtension } from './property-override.ts'
import { createLocalRateLimitExtension } from './rate-limit.ts'
import { createWasmExtension, supportsWasm } from './wasm.ts'

/** Applies the extensions of a gateway, or the inbound ones of the service whose port group is being rendered. */
export function withExtensions(
  config: ProxyConfig,
  { publicListener, ...resources }: OverriddenResources,
  context: RenderContext,
): ProxyResources {
  if ('Extensions' in config) return applyExtensions(gatewayExtensionContext(config), resources, context)
  const { group } = context
  if (config.Kind !== 'connect-proxy' || !group) return resources
  if (group.service.Extensions.length === 0 || (!group.isPrimary && group.ports.length === 0)) return resources
  // The outbound resources belong to the primary group.
  const usedExtensions = new Set(group.isPrimary ? context.usedExtensions : [])
  return applyExtensions(sidecarExtensionContext(config, group, publicListener), resources, {
    ...context,
    usedExtensions,
  })
}

const NO_NAMES: ReadonlySet<string> = new Set()

/** Applies a proxy's outbound extensions, and those of its upstreams, to one of its outbound parts. */
export const withOutboundExtensions = (
  proxy: Omit<ExtensionContext, 'listeners' | 'inbound'>,
  resources: ProxyResources,
  context: RenderContext,
): ProxyResources =>
  applyExtensions({ part: 'none', ...proxy, listeners: NO_NAMES, inbound: NO_NAMES }, resources, context)

function sidecarExtensionContext(
  proxyConfig: SidecarConfig,
  group: InboundPortGroup,
  publicListener = group.service.Public.Name,
): ExtensionContext {
  const { service, ports, isPrimary } = group
  const affects = (each: ProxyExtension, direction: string) => extensionAffectedDirections(each).includes(direction)
  // Skip inbound extensions, even required ones, if the sidecar accepts no inbound traffic.
  const hasInbound = ports.length > 0 || hasCustomListener(proxyConfig)
  return {
    extensions: service.Extensions.filter((each) =>
      isPrimary ? hasInbound || affects(each, 'outbound') : affects(each, 'inbound'),
    ),
    part: 'inbound',
    upstreams: allUpstreams(proxyConfig),
    clusters: [],
    listeners: new Set([publicListener]),
    inbound: new Set([
      ...extendedClusters(group),
      ...exposedPathsAndChecks(proxyConfig).map(({ LocalPathPort }) => `exposed_cluster_${LocalPathPort}`),
      ...configuredPodListeners(proxyConfig).map(podListenerClusterName),
    ]),
    protocol: group.protocol,
    lambda: 'skip',
    clusterSuffix: service.Public.Shared ? `_${service.Service}` : '',
    filtersL7Connections: service.Public.Shared || !isPrimary,
  }
}

/**
 * Returns the local application clusters that extensions may modify. A single-service sidecar excludes the clusters of
 * secondary L4 ports.
 */
const extendedClusters = ({ service, ports }: InboundPortGroup): readonly string[] =>
  ports
    .filter(({ isMain, protocol }) => isMain || isL7Protocol(protocol) || service.Public.Shared)
    .map(inboundPortClusterName)

/**
 * Builds the context for applying a gateway's Envoy extensions. The listeners and routes for traffic from outside the
 * mesh are treated as inbound.
 */
const gatewayExtensionContext = ({ Extensions, Upstreams, Listeners }: IngressConfig): ExtensionContext => ({
  extensions: Extensions,
  upstreams: Upstreams,
  clusters: [],
  listeners: new Set(Listeners.map(({ Name }) => Name)),
  inbound: new Set(Listeners.flatMap(ingressRouteConfigNames)),
  protocol: Listeners.find(({ Protocol }) => isL7Protocol(Protocol))?.Protocol ?? 'tcp',
  lambda: 'report',
})

function applyExtensions(proxy: ExtensionContext, resources: ProxyResources, context: RenderContext): ProxyResources {
  // The Lambda extension is configured on the upstream service but applied by the downstream proxy. The extension is
  // applied once per service, even if several upstreams point to that service.
  const called = new Map(proxy.upstreams.map((upstream) => [upstream.Name, upstream]))
  const ofUpstreams = [...called.values()].flatMap(({ Name, Chain }) =>
    (Chain.EnvoyExtensions ?? [])
      .filter((each) => each.Name === 'builtin/aws/lambda')
      .map((each) => ({ configured: { ...each, Arguments: { ...each.Arguments } }, upstream: Name })),
  )
  if (proxy.lambda === 'report') {
    for (const { configured, upstream } of ofUpstreams) {
      context.onProblem({
        kind: 'clusters',
        names: [],
        reason: `not supported: extension "${configured.Name}" of "${upstream}"`,
      })
    }
  }
  const own = proxy.extensions.filter(({ Name }) => Name !== 'builtin/aws/lambda')
  const all = [
    ...own.map((configured) => ({ configured, upstream: '' })),
    ...(proxy.lambda === 'apply' ? ofUpstreams : []),
  ]
  if (all.length === 0) return resources
  const classifier = new ResourceClassifier(proxy)
  const copied = { bytes: 0 }
  return all.reduce(
    (current, { configured, upstream }) =>
      applyExtension(configured, current, { proxy, classifier, context, upstream, copied }),
    resources,
  )
}

/** The context in which one extension is applied. */
interface Scope {
  readonly proxy: ExtensionContext
  readonly classifier: ResourceClassifier
  readonly context: RenderContext
  /** The upstream that the extension is configured on; empty for the proxy's own extensions. */
  readonly upstream: string
  /** The size of the earlier extensions' copies in the filter chains. */
  readonly copied: { bytes: number }
}

function applyExtension(configured: ProxyExtension, resources: ProxyResources, scope: Scope): ProxyResources {
  const { proxy, classifier, context, upstream, copied } = scope
  const direction = extensionListenerDirection(configured, upstream)
  const fail = (kind: BaseResourceKind, names: readonly string[], reason: string) =>
    context.onProblem({ kind, names, reason: `extension "${configured.Name}": ${reason}` })
  const isTargeted = (listener: Listener) => classifier.of('listeners', listener)?.direction === direction
  const withoutEffect = (reason: string): ProxyResources => {
    if (proxy.part && proxy.part !== direction) return resources
    const closed = configured.Required ? resources.listeners.filter(isTargeted) : []
    fail('listeners', closed.map(nameOf), reason)
    return { ...resources, listeners: resources.listeners.filter((each) => !closed.includes(each)) }
  }

  if (!satisfiesVersion(configured.EnvoyVersion, context.envoy.version)) {
    const reason = `requires Envoy ${configured.EnvoyVersion}, but the version is ${context.envoy.version || 'unknown'}`
    return configured.Required ? withoutEffect(reason) : resources
  }
  if (configured.Name === 'builtin/wasm' && !supportsWasm(context.envoy, configured)) {
    const risk = `Envoy ${context.envoy.version || 'of an unknown version'} may crash when it loads its first Wasm module at runtime`
    return withoutEffect(`${risk}: use 1.39 or newer, or accept the risk with "EnvoyVersion": ">= 1.36"`)
  }
  const read = parseExtension(configured)
  if ('problems' in read) return withoutEffect(read.problems.join('; '))
  // An upstream's extension changes only that upstream's filter chains.
  const chains = upstream === '' ? resources.listeners.filter(isTargeted).flatMap(filterChainsOf) : []
  const copies = configured.Name === 'builtin/lua' ? chains.filter(isHttpChain) : chains
  const bytes = copies.length * sizeOf(configured.Arguments)
  if (copied.bytes + bytes > MAX_COPIED_BYTES) return withoutEffect(TOO_MANY_COPIES)
  copied.bytes += bytes
  let extension: Extension
  try {
    extension = extensionOf(read.extension, configured.Required, scope)
  } catch (error) {
    return withoutEffect(errorMessageOf(error))
  }
  let isUsed = false
  const changed = <K extends BaseResourceKind>(kind: K): ProxyResources[K] =>
    resources[kind].flatMap((resource) => {
      const placed = classifier.of(kind, resource)
      if (!placed) return [resource]
      try {
        const next = extension.change(placed)
        isUsed ||= next !== resource
        return [next]
      } catch (error) {
        fail(kind, [nameOf(resource)], errorMessageOf(error))
        isUsed = true
        return configured.Required ? [] : [resource]
      }
    }) as unknown as ProxyResources[K]
  const next: ProxyResources = {
    secrets: resources.secrets,
    clusters: changed('clusters'),
    endpoints: changed('endpoints'),
    listeners: changed('listeners'),
    routes: changed('routes'),
  }
  const key = JSON.stringify([configured, upstream])
  if (!isUsed) {
    const isMissed = configured.Required && !context.usedExtensions?.has(key)
    return isMissed ? withoutEffect('it matches no resource of this proxy') : resources
  }
  if (configured.Required) context.usedExtensions?.add(key)
  const known = new Set(next.clusters.map(({ name }) => name))
  const added = (extension.clusters ?? []).filter(({ name }) => !known.has(name))
  const listeners = next.listeners.map((listener) => {
    if (!isTargeted(listener) || !guardsEveryChain(configured, direction, proxy)) return listener
    const closed = withoutUnchangedChains(listener, resources.listeners)
    if (closed !== listener)
      fail('listeners', [], `closed the filter chains of "${listener.name}" that it cannot filter`)
    return closed
  })
  return { ...next, listeners, clusters: [...next.clusters, ...added] }
}

/**
 * Whether no filter chain of the targeted listeners may serve without an extension. A sidecar's port groups see to that
 * for its inbound listener. An outbound Lua or Wasm filter is meant for the upstreams with its protocol.
 */
function guardsEveryChain({ Name, Required }: ProxyExtension, direction: ListenerDirection, proxy: ExtensionContext) {
  if (!Required || (proxy.part ?? direction) !== direction || proxy.part === 'inbound') return false
  return Name === 'builtin/ext-authz' || (direction === 'inbound' && ['builtin/lua', 'builtin/wasm'].includes(Name))
}

/** Closes the filter chains that have only filters of the earlier listeners. Returns the same object if there are none. */
function withoutUnchangedChains(listener: Listener, earlier: readonly Listener[]): Listener {
  const known = new Set(
    earlier
      .filter(({ name }) => name === listener.name)
      .flatMap(filterChainsOf)
      .flatMap(({ filters = [] }) => filters),
  )
  const isOpen = ({ filters = [] }: FilterChain) =>
    filters.length > 0 &&
    filters.at(-1)?.name !== CLOSE_CONNECTION_FILTER.name &&
    filters.every((each) => known.has(each))
  if (!filterChainsOf(listener).some(isOpen)) return listener
  return mapFilterChains(listener, (chain) =>
    isOpen(chain) ? { ...chain, filters: [CLOSE_CONNECTION_FILTER] } : chain,
  )
}

function extensionOf(read: ParsedExtension, isRequired: boolean, scope: Scope): Extension {
  const { proxy, context, upstream } = scope
  switch (read.name) {
    case 'builtin/lua':
      return createLuaExtension(read.arguments)
    case 'builtin/ext-authz':
      return createExtAuthzExtension(read.arguments, proxy, context.envoy, isRequired)
    case 'builtin/http/localratelimit':
      return createLocalRateLimitExtension(read.arguments, proxy, context.envoy)
    case 'builtin/wasm':
      return createWasmExtension(read.arguments, proxy, context.envoy, isRequired)
    case 'builtin/aws/lambda':
      return createLambdaExtension(
        read.arguments,
        proxy.upstreams.filter((each) => each.Name === upstream && peerOfUpstream(each) === ''),
      )
    case 'builtin/otel-access-logging':
      return createOtelAccessLogExtension(read.arguments, proxy, context.envoy)
    default:
      return createPropertyOverrideExtension(read.arguments.Patches ?? [], context.messages)
  }
}

const CONSTRAINT = /^(>=|<=|>|<|=|!=|~>)?\s*v?(\d+(?:\.\d+)*)$/

/** Whether a version satisfies all constraints, such as `>= 1.36, < 1.41`. A malformed constraint matches nothing. */
export function satisfiesVersion(constraints: string, version: string): boolean {
  return constraints.split(',').every((constraint) => {
    if (constraint.trim() === '') return true
    const [, operator = '=', text = ''] = CONSTRAINT.exec(constraint.trim()) ?? []
    if (text === '' || version === '') return false
    const wanted = text.split('.').map(Number)
    const isAtLeast = isVersionAtLeast(version, wanted)
    const isEqual = isAtLeast && isVersionAtLeast(text, version.split('.').map(Number))
    if (operator === '=') return isEqual
    if (operator === '!=') return !isEqual
    if (operator === '>=') return isAtLeast
    if (operator === '>') return isAtLeast && !isEqual
    if (operator === '<') return !isAtLeast
    if (operator === '<=') return !isAtLeast || isEqual
    // `~> 1.36` means below 2, and `~> 1.36.2` means below 1.37.
    const end = wanted.slice(0, -1)
    return isAtLeast && !isVersionAtLeast(version, [...end.slice(0, -1), (end.at(-1) ?? 0) + 1])
  })
}

const nameOf = (resource: object): string =>
  String('name' in resource ? resource.name : 'cluster_name' in resource ? resource.cluster_name : '')

/** Classifies resources by direction, and outbound resources by upstream. */
class ResourceClassifier {
  readonly #proxy: ExtensionContext
  readonly #upstreams = new Map<string, string>()

  constructor(proxy: ExtensionContext) {
    this.#proxy = proxy
    const targets = new Map(
      proxy.clusters.map((each) => [
        each.Name,
        renderedTargets(each).flatMap((target) => [target.Name, instancesEdsName(target)]),
      ]),
    )
    for (const upstream of proxy.upstreams) {
      const { Name, Listener, ClusterOfNode } = upstream
      const clusters = Object.values(ClusterOfNode)
      const members = clusters.flatMap((name) => targets.get(name) ?? [])
      for (const each of [...candidateRouteConfigNames(upstream), Listener.Name, ...clusters, ...members])
        this.#upstreams.set(each, Name)
    }
  }

  /**
   * Classifies one resource. Returns undefined if the resource is neither inbound nor outbound, such as a JWKS cluster.
   */
  of<K extends BaseResourceKind>(kind: K, resource: ProxyResources[K][number]): ResourceWithDirection | undefined {
    const name = nameOf(resource)
    const upstream = this.#upstreams.get(name)
    const isInbound = (kind === 'listeners' ? this.#proxy.listeners : this.#proxy.inbound).has(name)
    const isOutbound =
      upstream !== undefined || ('traffic_direction' in resource && resource.traffic_direction === 'OUTBOUND')
    if (!isInbound && !isOutbound) return undefined
    return { kind, resource, direction: isInbound ? 'inbound' : 'outbound', upstream } as ResourceWithDirection
  }
}
