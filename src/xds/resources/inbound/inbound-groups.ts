/**
 * Decides which of a sidecar's ports Envoy serves, names their resources, and groups them by the extensions that apply.
 */
import {
  findRequiredExtension,
  type InboundPort,
  type InboundService,
  inboundPorts,
  isL7Protocol,
  type SidecarConfig,
} from '#mesh'
import { LOCAL_APP_CLUSTER } from './local-cluster.ts'

/**
 * A group of one service's inbound ports. The service's Envoy extensions are applied to the group's filter chains as a
 * unit.
 */
export interface InboundPortGroup {
  readonly service: InboundService
  /** The protocol that decides whether extensions add HTTP filters or network filters. */
  readonly protocol: string
  readonly ports: readonly InboundPort[]
  /** Whether the resources that exist once per sidecar, such as its upstreams, are rendered with this group. */
  readonly isPrimary?: boolean
}

export const hasCustomListener = ({ Config }: Pick<InboundService, 'Config'>): boolean =>
  Boolean(Config['envoy_public_listener_json'])
/** Whether an escape hatch replaces a service's public listener or its application's cluster. */
export const hasEscapeHatch = (service: Pick<InboundService, 'Config'>): boolean =>
  hasCustomListener(service) || Boolean(service.Config['envoy_local_cluster_json'])

/**
 * Whether a service's resources are named after the service and the port number. These names do not change when a
 * different service becomes the sidecar's primary service, so an open connection is never routed to the wrong service.
 * A service with escape-hatch overrides keeps the plain names, because the overrides refer to the `local_app` cluster.
 */
export const usesPerServiceResourceNames = (service: InboundService): boolean =>
  service.Public.Shared && !hasEscapeHatch(service)

/** The name of a port's cluster. */
export function inboundPortClusterName({ service, port, protocol, isMain, names }: InboundPort): string {
  if (usesPerServiceResourceNames(service)) return `${LOCAL_APP_CLUSTER}_${service.Service}_${port}_${protocol}`
  return isMain ? LOCAL_APP_CLUSTER : `${LOCAL_APP_CLUSTER}_${names[0]}`
}

/**
 * Returns the additional services that Envoy cannot serve because of an escape-hatch override. Inbound overrides
 * support only one service per sidecar.
 */
export const servicesDisabledByEscapeHatch = (proxyConfig: SidecarConfig): readonly InboundService[] =>
  proxyConfig.Services.slice(1).filter((each) => hasCustomListener(proxyConfig) || hasEscapeHatch(each))

/**
 * Splits a sidecar's inbound ports into groups. The first group contains the primary service's main port, if that
 * service has one.
 */
export function groupInboundPorts(proxyConfig: SidecarConfig): readonly [InboundPortGroup, ...InboundPortGroup[]] {
  const overridden = servicesDisabledByEscapeHatch(proxyConfig)
  const [first, ...others] = proxyConfig.Services.filter((each) => !overridden.includes(each)).flatMap(groupsOf)
  return [
    { ...first!, isPrimary: true },
    ...(hasCustomListener(proxyConfig) ? [] : others.filter(({ ports }) => ports.length > 0)),
  ]
}

/** Returns all inbound ports that Envoy serves, assuming that every extension can be applied. */
export const servedInboundPorts = (proxyConfig: SidecarConfig): readonly InboundPort[] =>
  groupInboundPorts(proxyConfig).flatMap(({ ports }) => ports)

/**
 * Splits one service's ports into groups. An extension adds either HTTP filters or network filters, so the L7 ports of
 * an L4 service form their own group. If the service has a required inbound extension, its secondary L4 ports are not
 * served, because the extension might not protect them.
 */
function groupsOf(service: InboundService): readonly InboundPortGroup[] {
  const isGuarded = findRequiredExtension(service.Extensions, 'inbound') !== undefined
  const ports = inboundPorts(service).filter(({ isMain, protocol }) => isMain || isL7Protocol(protocol) || !isGuarded)
  const { Protocol: protocol } = service.Public
  if (isL7Protocol(protocol)) return [{ service, protocol, ports }]
  return [
    { service, protocol, ports: ports.filter((each) => !isL7Protocol(each.protocol)) },
    { service, protocol: 'http', ports: ports.filter((each) => isL7Protocol(each.protocol)) },
  ]
}
