/**
 * The plaintext listeners through which the kubelet and Prometheus reach a pod's application. The injector chooses
 * them, the controller writes them to the sidecar's `Proxy.Config`, and the servers render them for Envoy.
 */
import { type Infer, int, list, string, struct } from '#codec'

/** `Proxy.Config` key with a list of PodListener. A listener overrides any `Expose.Paths` entry with the same port. */
export const POD_LISTENERS_CONFIG_KEY = 'pod_listeners'

/**
 * Where the kubelet's request and Envoy's environment hold the random key of a pod's lifecycle hooks. A listener whose
 * `headers` include this header requires the key. The key is not in the listener, because any service can read the
 * catalog. Source addresses cannot identify the kubelet, because they depend on the CNI plugin.
 */
export const POD_HOOK_KEY = { header: 'x-hanse-hook-key', variable: 'HANSE_HOOK_KEY' } as const

const KINDS: readonly string[] = ['request', 'connect', 'grpc', 'scrape']
const MAX_LISTENERS = 256
const MAX_PORT = 65_535

/** A plaintext sidecar listener for one probe, lifecycle hook or metrics endpoint of a pod. */
export const PodListener = struct('PodListener', {
  /**
   * `request`: an `httpGet` probe or hook. `connect`: a `tcpSocket` probe, which Envoy answers itself. `grpc`: a gRPC
   * probe with TLS. `scrape`: the application's metrics.
   */
  kind: string,
  listenerPort: int,
  /** The application's port. */
  port: int,
  /** The path and query that the listener serves. No other request is served. */
  target: string,
  /** `https` if the application expects TLS, `http2` if it expects cleartext HTTP/2; otherwise empty. */
  protocol: string,
  /** Lowercase names of additional request headers to forward to the application. */
  headers: list(string),
  /**
   * For `request`, how long Envoy delays the request. For `connect`, the interval between Envoy's connection attempts.
   */
  delayMs: int,
})
export type PodListener = Infer<typeof PodListener>

const isPort = (port: number): boolean => port >= 1 && port <= MAX_PORT

/** Reads a list of listeners. A pod's author can edit the list, so invalid items are skipped. */
export function parsePodListeners(value: unknown): readonly PodListener[] {
  const listeners = (Array.isArray(value) ? value : []).slice(0, MAX_LISTENERS).flatMap((item) => {
    try {
      return [PodListener.fromJson(item, '', { unknownKeys: 'skip' })]
    } catch {
      return []
    }
  })
  const valid = listeners.filter(
    ({ kind, listenerPort, port, target, delayMs }) =>
      KINDS.includes(kind) && isPort(listenerPort) && isPort(port) && target.startsWith('/') && delayMs >= 0,
  )
  return [...new Map(valid.map((each) => [each.listenerPort, each])).values()]
}
