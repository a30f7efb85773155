/**
 * How the controller names the services that Kubernetes objects refer to: flat, qualified with their namespace, or both
 * during a migration. No I/O.
 */
import { foldCase, NAMING_MODES, type NamingOptions, resolveNaming } from '#base'
import type { ConfigEntryKind } from '#codec'
import { qualifiedName } from '#mesh'
import type { ControllerSettings } from '../controller/settings.ts'
import { SYSTEM_SERVICE_NAMES } from '../registration/pod-authorization.ts'

export interface ServiceNaming extends NamingOptions {
  /** The only namespace whose resources may affect other namespaces. */
  readonly releaseNamespace: string
  /** The case-folded names of the servers and of the chart's gateways, which are never qualified. */
  readonly reservedNames: readonly string[]
  /** Whether ExportedServices is confined to the release's namespace also with flat names. */
  readonly hasPeering?: boolean
  /** The kinds whose resources have the scope `cluster`, unless they are annotated otherwise. */
  readonly clusterScopedKinds?: readonly ConfigEntryKind[]
}

export const FLAT_SERVICE_NAMING: ServiceNaming = { ...NAMING_MODES.flat, releaseNamespace: '', reservedNames: [] }

/** Returns how a release names services. */
export function serviceNamingFromSettings({
  injection,
  namespace,
  meshGateway,
  gateways,
  routingScope,
  peering,
}: ControllerSettings): ServiceNaming {
  const names = [...SYSTEM_SERVICE_NAMES, meshGateway.service, ...gateways.map(({ name }) => name)]
  return {
    ...resolveNaming(injection),
    releaseNamespace: namespace,
    reservedNames: names.map(foldCase),
    ...(peering && { hasPeering: true }),
    ...(routingScope === 'cluster' && { clusterScopedKinds: ['service-router', 'service-splitter'] }),
  }
}

export const isReservedServiceName = (name: string, { reservedNames }: ServiceNaming): boolean =>
  reservedNames.includes(foldCase(name))

/**
 * Returns a service's qualified name. The chart's gateways run in the release's namespace, but their names stay
 * unqualified.
 */
export const meshServiceName = (namespace: string, name: string, naming: ServiceNaming): string =>
  namespace === naming.releaseNamespace && isReservedServiceName(name, naming) ? name : qualifiedName(namespace, name)
