/**
 * Adds the filter chains of a sidecar's further port groups, such as its additional services, to the public listener.
 *
 * Each group is rendered as a listener of its own, and gets only its own service's extensions. A required extension
 * that fails therefore closes only the ports of that group.
 */
import { isDeepStrictEqual } from 'node:util'
import type { SidecarConfig } from '#mesh'
import { extendedGroup, withExtensions } from './extensions/apply.ts'
import { withDualStack } from './resources/dual-stack.ts'
import { portClusters, publicListener } from './resources/inbound.ts'
import { type InboundGroup, inboundGroups, overriddenServices } from './resources/inbound-groups.ts'
import { CLOSED_CHAIN, chainSelection } from './resources/inbound-selection.ts'
import type { Listener, ProxyResources } from './resources/kinds.ts'
import { type ListenerSettings, withListenerSettings } from './resources/listener-settings.ts'
import type { RenderContext } from './resources/render-context.ts'

/** @param resources - the sidecar's resources, with the extensions of its own service already applied */
export function withFurtherGroups(
  proxyConfig: SidecarConfig,
  resources: ProxyResources,
  settings: ListenerSettings,
  context: RenderContext,
): ProxyResources {
  const { Name } = proxyConfig.Public
  const report = ({ Service }: InboundGroup['service'], reason: string) =>
    context.onProblem({ kind: 'listeners', names: [Name], reason: `service "${Service}": ${reason}` })
  for (const service of overriddenServices(proxyConfig)) {
    report(service, 'not served: escape hatches for inbound traffic support only one service per sidecar')
  }
  const [first, ...further] = inboundGroups(proxyConfig)
  if (further.length === 0) return resources
  const listenerOf = (ports: InboundGroup['ports']) =>
    withListenerSettings(withDualStack(proxyConfig, publicListener(proxyConfig, ports)), settings)
  const own = resources.listeners.find(({ name }) => name === Name)
  const frame = own ?? listenerOf([])
  const served = further.flatMap((group) => {
    const { service, ports } = group
    const plain = listenerOf(ports)
    const { listeners, clusters } = withExtensions(
      extendedGroup(proxyConfig, group),
      { secrets: [], clusters: portClusters(ports), endpoints: [], listeners: [plain], routes: [] },
      { ...context, onProblem: ({ reason }) => report(service, reason) },
    )
    const [listener] = listeners
    if (!listener) return []
    if (!hasSameFrame(listener, plain) && !hasSameFrame(listener, frame)) {
      report(service, "an extension changes the whole listener, which only the sidecar's own service may do")
      if (service.Extensions.some(({ Name, Required }) => Required && Name === 'builtin/property-override')) return []
    }
    return [
      { ports, clusters, chains: (listener.filter_chains ?? []).filter(({ name }) => name !== CLOSED_CHAIN.name) },
    ]
  })
  if (served.length === 0) return resources
  const listener: Listener = {
    ...frame,
    filter_chains: [...(frame.filter_chains ?? []), ...served.flatMap(({ chains }) => chains)],
    ...chainSelection(proxyConfig, [...(own ? first.ports : []), ...served.flatMap(({ ports }) => ports)]),
  }
  const clusters = [...resources.clusters, ...served.flatMap((each) => each.clusters)]
  return {
    ...resources,
    clusters: [...new Map(clusters.map((each) => [each.name, each])).values()],
    listeners: [listener, ...resources.listeners.filter((each) => each !== own)],
  }
}

/** Whether two listeners are equal apart from their filter chains and the selection among them. */
function hasSameFrame(a: Listener, b: Listener): boolean {
  const chainless = { filter_chains: [], filter_chain_matcher: {}, listener_filters: [] }
  return isDeepStrictEqual({ ...a, ...chainless }, { ...b, ...chainless })
}
