/**
 * The pipeline stage that gives each caller a lane: its own filter chain and cluster behind the public listener.
 *
 *     public filter chain → entry cluster → internal listener → the lane's TCP proxy → the lane's cluster → application
 *
 * Failing the health check of a lane's cluster closes that caller's connections and streams, and no others. ledger.ts
 * decides which lanes exist. Reasons and costs: docs/decisions/0015-revocation.md.
 */
import { shareEqualFields } from '#base'
import { type EnvoyFeatures, inboundPoliciesOf, inboundPolicyOf, type ProxyConfig } from '#mesh'
import { chainPolicyName } from '../../resources/inbound/chain-policies.ts'
import { hasEscapeHatch, inboundPortClusterName } from '../../resources/inbound/inbound-groups.ts'
import { peerChainName, peerListenerOf } from '../../resources/inbound/peer-chains.ts'
import { isMigrating, portAliasesOf } from '../../resources/inbound/port-aliases.ts'
import {
  distinctByName,
  type ExtensionConfig,
  type FilterChain,
  type ProxyResources,
  type Route,
  type RouteConfiguration,
  type Secret,
} from '../../resources/kinds.ts'
import { connectionManagerOf, mapFilterChains } from '../../resources/listener-settings.ts'
import type { RenderContext } from '../../resources/render-context.ts'
import { commonTlsContextOf, leafSecretName } from '../../resources/tls/tls.ts'
import { type EnforcingConfig, enforcesIntentions } from '../enforcing-config.ts'
import { hasGracefulDefaultDeny } from '../graceful-default-deny.ts'
import { healthCheckListener, healthCheckRoutes } from '../health-checks.ts'
import { heldCheckResources } from './held-checks.ts'
import { type LanePort, lanePort, routeIntoLanes } from './lane-port.ts'
import { laneResources } from './lane-resources.ts'
import { LaneLedger, type ServicePolicy } from './ledger.ts'
import { constantHttpChain, constantTcpChain, storingCaller } from './public-chains.ts'

/**
 * Whether a proxy gets lanes. An escape-hatch listener may route anywhere, and an escape-hatch cluster may need the
 * caller's real connection, for PROXY protocol or the original destination.
 */
export const usesLanes = (config: ProxyConfig, envoy: EnvoyFeatures): boolean =>
  envoy.lanes && enforcesIntentions(config) && !(config.Kind === 'connect-proxy' && hasEscapeHatch(config))

/** Builds the route table of the health check listener. */
export const laneCheckRoutes = (failing: readonly { readonly serial: number }[]): RouteConfiguration =>
  healthCheckRoutes(
    'lanes',
    failing.map(({ serial }) => String(serial)),
  )

function policiesOf(config: EnforcingConfig): ReadonlyMap<string, ServicePolicy> {
  const services =
    config.Kind === 'connect-proxy'
      ? config.Services.flatMap((service) => [
          ...inboundPoliciesOf(service).map(({ name, listener }) => [name, listener, service.Config] as const),
          ...(service.Peers ?? []).map(
            (peer) => [peerChainName(service, peer), peerListenerOf(service, peer), {}] as const,
          ),
        ])
      : config.Services.map((service) => [service.Name, service, config.Config] as const)
  return new Map(
    services.map(([name, intentions, own]) => [name, { intentions, isGraceful: hasGracefulDefaultDeny(own) }]),
  )
}

const heirsOf = (config: ProxyConfig): ReadonlyMap<string, string> =>
  new Map(portAliasesOf(config).map(([port, alias]) => [inboundPortClusterName(port), inboundPolicyOf(alias).name]))

interface LaneContext extends Pick<RenderContext, 'envoy'> {
  /** The lanes that the Envoy already has. The fallback after a NACK only reads them. */
  readonly lanes?: LaneLedger | undefined
  readonly isFallback?: boolean
}

/** Adds lanes to every filter chain that accepts callers from the mesh. */
export function withLanes(config: ProxyConfig, resources: ProxyResources, context: LaneContext): ProxyResources {
  if (!enforcesIntentions(config)) return resources
  const policies = policiesOf(config)
  const { ports, redirected } = redirect(config, resources, [...policies.keys()], context)
  const ledger = context.lanes ?? new LaneLedger()
  if (!context.lanes || !context.isFallback) {
    const datacenter = config.Datacenter.toLowerCase()
    const audited = (config.Kind === 'connect-proxy' && config.Plaintext?.Identities) || []
    const [known, heirs] = [config.KnownCallers ?? [], isMigrating(config) ? heirsOf(config) : undefined]
    ledger.update({ ports: [...ports.values()], policies, datacenter, known, audited, heirs })
  }
  if (ledger.lanes.length === 0) return redirected
  const { clusters, listeners, routes } = laneResources(ledger, ports)
  // Envoy also lists the filters that --disable-extensions has disabled, and then rejects them.
  const holdsChecks = context.envoy.holdsChecks && !context.isFallback
  const checks = holdsChecks
    ? heldCheckResources(config, laneCheckRoutes([]), ledger.isRevoking)
    : { clusters: [], listeners: [healthCheckListener(config)], routes: [laneCheckRoutes([])] }
  return {
    ...redirected,
    clusters: [...redirected.clusters, ...checks.clusters, ...clusters],
    // Envoy adds listeners in order, and a public filter chain needs its internal listener.
    listeners: [...listeners, ...redirected.listeners, ...checks.listeners],
    routes: [...routes, ...redirected.routes, ...checks.routes],
  }
}

let lastPort: LanePort | undefined

/** A ledger keeps its ports, whose clusters differ from those of other proxies in only a few fields. */
function compacted(port: LanePort): LanePort {
  shareEqualFields(port, lastPort)
  lastPort = port
  return port
}

/** Points the public filter chains and their routes at entry clusters, and returns the ports that they need. */
function redirect(
  config: EnforcingConfig,
  resources: ProxyResources,
  services: readonly string[],
  context: LaneContext,
) {
  const { preservesCallerIP } = context.envoy
  const serviceByLeaf = new Map(services.map((service) => [leafSecretName(service), service]))
  const clusters = new Map(resources.clusters.map((each) => [each.name, each]))
  const ports = new Map<string, LanePort>()
  const serviceByRoutes = new Map<string | undefined, string>()
  const secrets: Secret[] = []
  const extensionConfigs: ExtensionConfig[] = []
  const portOf = (service: string, name: string | undefined, route?: Route) => {
    const cluster = name === undefined ? undefined : clusters.get(name)
    // The Lambda filter needs its own cluster, and has no streams to close.
    if (!cluster || cluster.metadata?.filter_metadata?.['com.amazonaws.lambda']) return undefined
    const port = compacted(lanePort(config, service, cluster, route, context))
    ports.set(port.name, port)
    return port
  }
  const constant = (chain: FilterChain): FilterChain => {
    const leaf = commonTlsContextOf(chain.transport_socket)?.tls_certificate_sds_secret_configs?.[0]?.name
    const [owner, terminal] = [serviceByLeaf.get(leaf ?? ''), chain.filters?.at(-1)]
    if (owner === undefined || !terminal) return chain
    // For its lanes, a port with its own rules counts as a service.
    const service = chainPolicyName(config, owner, chain)
    const rds = connectionManagerOf(terminal)?.rds
    if (rds) {
      serviceByRoutes.set(rds.route_config_name, service)
      return storingCaller(constantHttpChain(chain), preservesCallerIP)
    }
    const port = portOf(service, String(terminal.typed_config?.['cluster']))
    if (!port) return chain
    const moved = constantTcpChain(chain, service, port.name, resources.secrets)
    secrets.push(...moved.secrets)
    extensionConfigs.push(...moved.extensionConfigs)
    return storingCaller(moved.chain, preservesCallerIP)
  }
  const isPublic = (name = '') => config.Kind !== 'connect-proxy' || name === config.Services[0].Public.Name
  const listeners = resources.listeners.map((each) => (isPublic(each.name) ? mapFilterChains(each, constant) : each))
  const routes = resources.routes.map((table) => {
    const service = serviceByRoutes.get(table.name)
    if (service === undefined) return table
    const intoLanes = (route: Route) => {
      const port = portOf(service, route.route?.cluster, route)
      return port ? routeIntoLanes(route, port) : route
    }
    const virtual_hosts = (table.virtual_hosts ?? []).map((host) => ({
      ...host,
      routes: (host.routes ?? []).map(intoLanes),
    }))
    return { ...table, virtual_hosts }
  })
  const redirected: ProxyResources = {
    ...{ ...resources, listeners, routes },
    secrets: [...resources.secrets, ...distinctByName(secrets)],
    extensionConfigs: [...(resources.extensionConfigs ?? []), ...distinctByName(extensionConfigs)],
  }
  return { ports, redirected }
}
