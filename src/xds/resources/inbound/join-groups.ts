/**
 * Joins the resources of a sidecar's port groups, whose filter chains share one public listener.
 *
 * Each group is rendered with a complete listener, because a property override patches a whole listener. A required
 * extension that fails removes that listener, and so closes only the ports of its group.
 */
import { isDeepStrictEqual } from 'node:util'
import type { InboundService, SidecarConfig } from '#mesh'
import { distinctByName, type Listener, type ProxyResources } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { groupInboundPorts, servicesDisabledByEscapeHatch } from './inbound-groups.ts'
import { CLOSE_CONNECTION_CHAIN, inboundFilterChainMatching } from './inbound-selection.ts'

export function joinPortGroups(
  proxyConfig: SidecarConfig,
  { onProblem }: RenderContext,
  render: (scope: Pick<RenderContext, 'group' | 'onProblem'>) => ProxyResources,
): ProxyResources {
  const [first, ...others] = groupInboundPorts(proxyConfig)
  const { Name } = first.service.Public
  const report = ({ Service }: InboundService, reason: string) =>
    onProblem({ kind: 'listeners', names: [Name], reason: `service "${Service}": ${reason}` })
  const resources = render({ group: first, onProblem })
  for (const service of servicesDisabledByEscapeHatch(proxyConfig)) {
    report(service, 'not served: escape hatches for inbound traffic support only one service per sidecar')
  }
  const own = resources.listeners.find(({ name }) => name === Name)
  const emptyListener = () => render({ group: { ...first, ports: [], isPrimary: false }, onProblem }).listeners[0]!
  const served = others.flatMap((group) => {
    const { service, ports } = group
    const { listeners, clusters } = render({ group, onProblem: ({ reason }) => report(service, reason) })
    const [listener] = listeners
    if (!listener) return []
    const overrides = service.Extensions.filter(({ Name }) => Name === 'builtin/property-override')
    if (overrides.length > 0 && ![own, emptyListener()].some((frame) => frame && hasSameFrame(listener, frame))) {
      report(service, "only extensions of the sidecar's primary service may change listener-level fields")
      if (overrides.some(({ Required }) => Required)) return []
    }
    const chains = (listener.filter_chains ?? []).filter(({ name }) => name !== CLOSE_CONNECTION_CHAIN.name)
    return [{ ports, clusters, chains }]
  })
  if (served.length === 0) return resources
  const frame = own ?? emptyListener()
  const listener: Listener = {
    ...frame,
    filter_chains: [...(frame.filter_chains ?? []), ...served.flatMap(({ chains }) => chains)],
    ...inboundFilterChainMatching(proxyConfig, [...(own ? first.ports : []), ...served.flatMap(({ ports }) => ports)]),
  }
  return {
    ...resources,
    clusters: distinctByName([resources, ...served].flatMap(({ clusters }) => clusters)),
    listeners: [listener, ...resources.listeners.filter((each) => each !== own)],
  }
}

/** Whether two listeners are equal apart from their filter chains and filter chain matching. */
function hasSameFrame(a: Listener, b: Listener): boolean {
  const chainless = { filter_chains: [], filter_chain_matcher: {}, listener_filters: [] }
  return isDeepStrictEqual({ ...a, ...chainless }, { ...b, ...chainless })
}
