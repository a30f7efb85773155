/**
 * The listeners and clusters of a sidecar's exposed paths, which are reachable without mTLS.
 */
import { GRPC_HEALTH_CHECK_PATH } from '#codec'
import {
  type ExposedCheck,
  type ExposedPath,
  exposedPathsAndChecks,
  type PublicListener,
  primaryService,
  type SidecarConfig,
} from '#mesh'
import { httpConnectionManager } from '../http-manager.ts'
import type { Cluster, Filter, FilterChain, Listener } from '../kinds.ts'
import { buildEnvoyAddress, speaksHttp2 } from '../values.ts'
import { LOCAL_APP_CLUSTER, localAppAtPort, localAppCluster } from './local-cluster.ts'
import { configuredPodListeners, exposedPathListenerName, podListenerClusters, podListeners } from './pod-listeners.ts'
import { GRPC_STATUS_FILTER } from './status-filters.ts'

/** Returns the clusters of the exposed paths that cannot use the main application cluster. */
export function exposedPathClusters(proxyConfig: SidecarConfig): Cluster[] {
  const { Public } = primaryService(proxyConfig)
  const others = plainPaths(proxyConfig).filter((path) => !usesLocalAppCluster(Public, path))
  const ports = new Map(others.map((path) => [path.LocalPathPort, path.Protocol]))
  const clusters = [...ports].map(([port, protocol]) =>
    localAppCluster('exposedPath', exposedCluster(port), localAppAtPort(Public.LocalApp, port), protocol),
  )
  return [...clusters, ...podListenerClusters(proxyConfig)]
}

/**
 * Returns the exposed paths and checks, except those whose port is served by a PodListener (a probe or metrics
 * listener).
 */
function plainPaths(proxyConfig: SidecarConfig): readonly ExposedCheck[] {
  const replaced = new Set(configuredPodListeners(proxyConfig).map(({ listenerPort }) => listenerPort))
  return exposedPathsAndChecks(proxyConfig).filter(({ ListenerPort }) => !replaced.has(ListenerPort))
}

const exposedCluster = (port: number) => `exposed_cluster_${port}`

/**
 * Whether an exposed path can use the main application cluster. The path must be on the application's main port and use
 * no TLS. It must also not require HTTP/2 if the application uses HTTP/1.1. Always false for a multi-service sidecar:
 * the cluster then belongs to one service, and disappears if the pod stops serving that service.
 */
const usesLocalAppCluster = ({ LocalApp, Protocol, Shared }: PublicListener, path: ExposedPath): boolean =>
  !Shared &&
  path.LocalPathPort === LocalApp.Port &&
  path.Protocol !== 'https' &&
  (speaksHttp2(Protocol) || !speaksHttp2(path.Protocol))

/** Returns one listener per exposed path. These paths are reachable without mTLS. */
export function exposedPathListeners(proxyConfig: SidecarConfig): Listener[] {
  const { Public } = primaryService(proxyConfig)
  const listeners = plainPaths(proxyConfig).map((path): Listener => {
    const short = path.Path.replace(/[^a-zA-Z0-9]/g, '')
    const name = `exposed_path_filter_${short}_${path.ListenerPort}`
    return {
      name: exposedPathListenerName(path.Path, Public.Address, path.ListenerPort),
      address: buildEnvoyAddress({ Address: Public.Address, Port: path.ListenerPort }),
      filter_chains: [{ ...callersOf(path), filters: [exposedFilter(path, name, Public)] }],
      traffic_direction: 'INBOUND',
    }
  })
  return [...listeners, ...podListeners(proxyConfig)]
}

/** Restricts the source addresses. Other connections match no filter chain and are closed. */
function callersOf({ Callers }: ExposedCheck): Pick<FilterChain, 'filter_chain_match'> {
  if (Callers.length === 0) return {}
  const source_prefix_ranges = Callers.map((network) => {
    const [address_prefix = '', length] = network.split('/')
    return { address_prefix, prefix_len: Number(length) }
  })
  return { filter_chain_match: { source_prefix_ranges } }
}

function exposedFilter(path: ExposedCheck, name: string, listener: PublicListener): Filter {
  const { Path, LocalPathPort, Protocol, Callers } = path
  // The agent's own checks keep their output, and only the agent can reach them.
  const isGrpcProbe = Path === GRPC_HEALTH_CHECK_PATH && Callers.length === 0
  const cluster = usesLocalAppCluster(listener, path) ? LOCAL_APP_CLUSTER : exposedCluster(LocalPathPort)
  const routes = [{ match: { path: Path }, route: { cluster } }]
  return httpConnectionManager('exposedPath', {
    statPrefix: name,
    protocol: Protocol,
    filters: isGrpcProbe ? [GRPC_STATUS_FILTER] : [],
    routes: { name, virtual_hosts: [{ name, domains: ['*'], routes }] },
  })
}
