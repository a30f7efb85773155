/**
 * Exposed paths: HTTP paths of an application that are reachable without mTLS, either listed by the user or used by the
 * agent's health checks.
 */
import { isIP } from 'node:net'
import {
  GRPC_HEALTH_CHECK_PATH,
  type HealthCheck,
  type Node,
  type NodeService,
  type ServiceConfigResponse,
} from '#codec'
import { POD_LISTENERS_CONFIG_KEY, parsePodListeners } from '../pod-listeners.ts'
import type { ExposedCheck, ExposedPath, SidecarConfig } from './types.ts'

/** Inputs to a sidecar's exposed paths. */
export interface ExposedPathInputs {
  readonly node: Node
  readonly proxy: NodeService
  readonly defaults: ServiceConfigResponse
  /** The application's health checks, if the sidecar exposes them. */
  readonly checks?: readonly HealthCheck[]
}

const DEFAULT_PORTS = { http: 80, https: 443 }
const LOOPBACK_CIDRS = ['127.0.0.1/8', '::1/128']

/** Whether the application's health checks go through its sidecar (`Expose.Checks`). */
export const exposesChecks = ({ proxy, defaults }: Pick<ExposedPathInputs, 'proxy' | 'defaults'>): boolean =>
  proxy.Proxy.Expose.Checks || defaults.Expose.Checks

/** Returns the service ID of a sidecar's application. */
export const destinationServiceId = ({
  Proxy: { DestinationServiceID, DestinationServiceName },
}: NodeService): string => DestinationServiceID || DestinationServiceName

/** Returns the exposed paths, which are open to any client. */
export function exposedPaths({ proxy, defaults }: ExposedPathInputs): ExposedPath[] {
  const own = proxy.Proxy.Expose.Paths ?? []
  // Paths in the registration override the defaults, unless they all belong to TCP probes. A TCP probe's path is
  // registered only for compatibility with servers of earlier releases.
  const listeners = parsePodListeners(proxy.Proxy.Config?.[POD_LISTENERS_CONFIG_KEY])
  const tcpProbes = new Set(listeners.flatMap(({ kind, listenerPort }) => (kind === 'connect' ? [listenerPort] : [])))
  const paths = own.some(({ ListenerPort }) => !tcpProbes.has(ListenerPort)) ? own : (defaults.Expose.Paths ?? [])
  return paths.map(({ Path, ListenerPort, LocalPathPort, Protocol }) => ({
    Path,
    ListenerPort,
    LocalPathPort,
    Protocol: Protocol || 'http',
  }))
}

/**
 * Returns the paths exposed for health checks. These paths are meant for the agent, so they accept connections only
 * from the node's address, the proxy's address and loopback.
 */
export function exposedChecks({ node, proxy, checks = [] }: ExposedPathInputs): ExposedCheck[] {
  const addresses = new Set([node.Address, proxy.Address].filter((address) => isIP(address) !== 0))
  const Callers = [...LOOPBACK_CIDRS, ...[...addresses].map((each) => `${each}/${isIP(each) === 6 ? 128 : 32}`)]
  return checks.flatMap(({ ExposedPort: ListenerPort, Definition: { HTTP, GRPC } }) => {
    const url = HTTP || `http://${GRPC}`
    if (ListenerPort === 0 || (HTTP || GRPC) === '' || !URL.canParse(url)) return []
    const { pathname, port, protocol } = new URL(url)
    const scheme = protocol === 'https:' ? 'https' : 'http'
    const asked =
      HTTP === '' ? { Path: GRPC_HEALTH_CHECK_PATH, Protocol: 'http2' } : { Path: pathname, Protocol: scheme }
    return [{ ...asked, ListenerPort, LocalPathPort: Number(port) || DEFAULT_PORTS[scheme], Callers }]
  })
}

/** Returns both exposed paths and exposed checks. An empty `Callers` list allows any client. */
export const exposedPathsAndChecks = ({
  ExposedPaths,
  ExposedChecks,
}: Pick<SidecarConfig, 'ExposedPaths' | 'ExposedChecks'>): readonly ExposedCheck[] => [
  ...ExposedPaths.map((path) => ({ ...path, Callers: [] })),
  ...ExposedChecks,
]
