/**
 * Maps the ports of a Kubernetes Service to the ports of one pod. No I/O.
 */
import { hash } from 'node:crypto'
import { MAX_NAMED_PORTS_PER_SERVICE, type PortProtocolSource, resolvePortProtocol } from '#mesh'
import { isNativeSidecar } from '../injection/pods.ts'
import { isHeadless, type PodServiceMatch } from './service-index.ts'
import { type MeshPod, namespacedNameOf, type ServicePortSpec, type TrimmedKubeService } from './trimmed-objects.ts'

/** Maximum number of Service ports per sidecar. One named port is reserved for namespaceScopedPortName(). */
export const MAX_SERVICE_PORTS = MAX_NAMED_PORTS_PER_SERVICE - 1

/** Maps a Service port to its target port on one pod. */
export interface PortMapping {
  /** The port that clients dial. */
  readonly port: number
  /** The sidecar's name for the port. */
  readonly name: string
  /** The Service's name for the port, if it differs from `name`. */
  readonly renamedTo?: string
  /** The pod's port; 0 if the pod has no container port with the `targetPort`'s name. */
  readonly target: number
  readonly protocol: string
  /** Undefined for a port that the Service does not list. */
  readonly protocolSource?: PortProtocolSource
  readonly isMain: boolean
}

const UNREAD_NAME = { protocol: '', source: 'older-defaults' } as const

const isTcp = ({ protocol = 'TCP' }: { readonly protocol?: string }): boolean => protocol === 'TCP'

/** A port's name in its Service, or else its number. */
export const portNameOf = ({ name, port }: ServicePortSpec): string => name || String(port)

/** A Service's TCP ports, which are the only ones that the mesh carries. */
export const tcpPortsOf = ({ spec }: TrimmedKubeService): readonly ServicePortSpec[] =>
  (spec?.ports ?? []).filter(isTcp)

/** The TCP ports that the pod's own long-running containers declare. */
export function declaredContainerPorts({ spec }: MeshPod): readonly {
  readonly name?: string
  readonly containerPort: number
  readonly hostPort?: number
  readonly hostIP?: string
}[] {
  return [...spec.containers, ...(spec.initContainers ?? []).filter(isNativeSidecar)]
    .filter(({ name }) => !name.startsWith('envoy-sidecar'))
    .flatMap(({ ports }): readonly { readonly containerPort: number; readonly protocol?: string }[] => ports ?? [])
    .filter(isTcp)
}

function targetOf(
  { name = '', port, targetPort }: ServicePortSpec,
  { listed }: PodServiceMatch,
  pod?: MeshPod,
): number {
  // Without a selector, Kubernetes ignores `targetPort` and uses the endpoints' port of the same name.
  if (listed) return listed.slice.ports?.find((each) => (each.name ?? '') === name)?.port ?? 0
  if (typeof targetPort !== 'string') return targetPort || port
  return (pod && declaredContainerPorts(pod).find((each) => each.name === targetPort)?.containerPort) ?? 0
}

/** A Service's TCP ports with their targets in a pod. The first is the main port; see stable-ports.ts. */
export function mapServicePorts(
  selection: PodServiceMatch,
  pod?: MeshPod,
  { hasFrozenPorts } = { hasFrozenPorts: false },
): readonly PortMapping[] {
  return tcpPortsOf(selection.service)
    .slice(0, MAX_SERVICE_PORTS)
    .map((spec, index) => {
      const target = targetOf(spec, selection, pod)
      const declared = resolvePortProtocol(spec, { hasQualifiedNames: true })
      const { protocol, source } = hasFrozenPorts && declared.source === 'name' ? UNREAD_NAME : declared
      // withPodPorts() names a pod's port by its number. A Service port that does not reach it must leave it that name.
      const sidecarName = target === 0 && spec.sidecarName === String(spec.port) ? undefined : spec.sidecarName
      return {
        // Use the target port for a headless Service, because its clients dial the pod directly, without port
        // translation.
        port: isHeadless(selection.service) && target > 0 ? target : spec.port,
        name: sidecarName ?? portNameOf(spec),
        ...(sidecarName !== undefined && { renamedTo: portNameOf(spec) }),
        target,
        protocol,
        protocolSource: source,
        isMain: index === 0,
      }
    })
}

/** Makes the pod's `port` the main port, as the annotation `connect-service-port` demands. */
export function withMainTargetPort(routes: readonly PortMapping[], port: number): readonly PortMapping[] {
  const main = routes.find(({ target }) => target === port) ?? routes[0]
  return routes.map((route) =>
    route === main ? { ...route, target: port, isMain: true } : { ...route, isMain: false },
  )
}

/**
 * Adds pod ports to the port mappings of a headless Service, whose clients can reach every port of a pod. Peers often
 * use a port that no Service lists.
 */
export function withPodPorts(routes: readonly PortMapping[], ports: readonly number[]): readonly PortMapping[] {
  const all = [...routes]
  for (const port of ports) {
    if (all.length >= MAX_SERVICE_PORTS || all.some(({ target }) => target === port)) continue
    const name = [String(port), `pod-${port}`].find((each) => all.every((route) => route.name !== each))
    if (name !== undefined) all.push({ port, name, target: port, protocol: '', isMain: all.length === 0 })
  }
  return all
}

/** A short hash for port names, long enough that a tenant cannot craft a collision with another tenant's name. */
const digestOf = (text: string): string => hash('sha256', text).slice(0, 20)

/**
 * Returns a port name that is unique to a namespace. If several namespaces share a service name, routing to this named
 * port reaches only that namespace's instances, on their default port.
 */
export const namespaceScopedPortName = (namespace: string): string =>
  namespace.length <= 60 ? `ns-${namespace}` : `n-${digestOf(namespace)}`

/** Returns a port name that is unique to a Kubernetes Service. With flat names, it selects only that Service's pods. */
export const serviceScopedPortName = (service: TrimmedKubeService, port: number): string =>
  `${port}-${digestOf(namespacedNameOf(service))}`

/** The inputs for mapping a Service's ports to a pod that uses flat service names. */
export interface FlatNamingPortInputs {
  /** The pod's default port; 0 if it has none. */
  readonly defaultPort: number
  /** Whether this is the Service whose ClusterIP is the instance's `virtual` tagged address. */
  readonly isOwn: boolean
}

/**
 * Maps a Service's ports to a pod that uses flat service names. The main port of the pod's primary Service is left
 * unnamed whenever possible. An unnamed port routes to the default port of every instance of the mesh service, which
 * subsets and splitters rely on.
 */
export function mapServicePortsForFlatNaming(
  selection: PodServiceMatch,
  pod: MeshPod,
  { defaultPort, isOwn }: FlatNamingPortInputs,
): readonly PortMapping[] {
  const routes = mapServicePorts(selection, pod)
  const declared = declaredContainerPorts(pod).map(({ containerPort }) => containerPort)
  const main = routes.find(({ target }) => target === defaultPort) ?? (isOwn ? routes[0] : undefined)
  // Manifests written for Consul may have a wrong `targetPort`, because Consul ignores the field. So `targetPort`
  // overrides the default port only if both of these hold:
  // - `targetPort` is a declared container port.
  // - The default port is just the pod's first declared port.
  const usesDefault =
    isOwn && (main?.target === defaultPort || defaultPort !== declared[0] || !declared.includes(main?.target ?? 0))
  const ignoresTargets = usesDefault && main?.target !== defaultPort
  return routes.map((route) => {
    const isMain = route.target === main?.target || (ignoresTargets && !declared.includes(route.target))
    const unnamed = { ...route, name: '', target: defaultPort, protocol: '', isMain }
    if (isMain && usesDefault) return unnamed
    return { ...unnamed, name: serviceScopedPortName(selection.service, route.port), target: route.target }
  })
}
