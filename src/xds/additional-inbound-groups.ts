/**
 * Adds the filter chains of every InboundPortGroup after the first (for example, of additional services) to a sidecar's
 * public listener.
 *
 * Each group is first rendered as a separate listener with only its own service's extensions, and then merged. A
 * required extension that fails therefore closes only the ports of that group.
 */
import { isDeepStrictEqual } from 'node:util'
import { primaryService, type SidecarConfig } from '#mesh'
import { inboundGroupExtensionContext, withExtensions } from './extensions/apply.ts'
import { withDualStack } from './resources/dual-stack.ts'
import { inboundPortClusters, publicListener } from './resources/inbound/inbound.ts'
import {
  groupInboundPorts,
  type InboundPortGroup,
  servicesDisabledByEscapeHatch,
} from './resources/inbound/inbound-groups.ts'
import { CLOSE_CONNECTION_CHAIN, inboundFilterChainMatching } from './resources/inbound/inbound-selection.ts'
import type { Listener, ProxyResources } from './resources/kinds.ts'
import { type ListenerSettings, withListenerSettings } from './resources/listener-settings.ts'
import type { RenderContext } from './resources/render-context.ts'

/**
 * Merges the additional port groups into the public listener.
 * @param resources - the sidecar's resources, with the extensions of its primary service already applied
 */
export function mergeInboundPortGroups(
  proxyConfig: SidecarConfig,
  resources: ProxyResources,
  settings: ListenerSettings,
  context: RenderContext,
): ProxyResources {
  const { Name } = primaryService(proxyConfig).Public
  const report = ({ Service }: InboundPortGroup['service'], reason: string) =>
    context.onProblem({ kind: 'listeners', names: [Name], reason: `service "${Service}": ${reason}` })
  for (const service of servicesDisabledByEscapeHatch(proxyConfig)) {
    report(service, 'not served: escape hatches for inbound traffic support only one service per sidecar')
  }
  const [first, ...further] = groupInboundPorts(proxyConfig)
  if (further.length === 0) return resources
  const listenerOf = (ports: InboundPortGroup['ports']) =>
    withListenerSettings(withDualStack(proxyConfig, publicListener(proxyConfig, ports)), settings)
  const own = resources.listeners.find(({ name }) => name === Name)
  const frame = own ?? listenerOf([])
  const served = further.flatMap((group) => {
    const { service, ports } = group
    const plain = listenerOf(ports)
    const { listeners, clusters } = withExtensions(
      inboundGroupExtensionContext(proxyConfig, group),
      { secrets: [], clusters: inboundPortClusters(ports), endpoints: [], listeners: [plain], routes: [] },
      { ...context, onProblem: ({ reason }) => report(service, reason) },
    )
    const [listener] = listeners
    if (!listener) return []
    if (!hasSameFrame(listener, plain) && !hasSameFrame(listener, frame)) {
      report(service, "only extensions of the sidecar's primary service may change listener-level fields")
      if (service.Extensions.some(({ Name, Required }) => Required && Name === 'builtin/property-override')) return []
    }
    return [
      {
        ports,
        clusters,
        chains: (listener.filter_chains ?? []).filter(({ name }) => name !== CLOSE_CONNECTION_CHAIN.name),
      },
    ]
  })
  if (served.length === 0) return resources
  const listener: Listener = {
    ...frame,
    filter_chains: [...(frame.filter_chains ?? []), ...served.flatMap(({ chains }) => chains)],
    ...inboundFilterChainMatching(proxyConfig, [...(own ? first.ports : []), ...served.flatMap(({ ports }) => ports)]),
  }
  const clusters = [...resources.clusters, ...served.flatMap((each) => each.clusters)]
  return {
    ...resources,
    clusters: [...new Map(clusters.map((each) => [each.name, each])).values()],
    listeners: [listener, ...resources.listeners.filter((each) => each !== own)],
  }
}

/** Whether two listeners are equal apart from their filter chains and filter chain matching. */
function hasSameFrame(a: Listener, b: Listener): boolean {
  const chainless = { filter_chains: [], filter_chain_matcher: {}, listener_filters: [] }
  return isDeepStrictEqual({ ...a, ...chainless }, { ...b, ...chainless })
}
