/**
 * Points the kubelet's probes and lifecycle hooks at plaintext listeners of the sidecar, because with transparent proxy
 * the application's ports accept only mTLS. No I/O.
 */
import { PROBE_AND_HOOK_BASE_PORTS, SIDECAR_PORTS } from '#base'
import { GRPC_HEALTH_CHECK_PATH } from '#codec'
import { POD_HOOK_KEY, PodListener } from '#mesh'
import {
  type Container,
  HOOK_KINDS,
  type InjectablePod,
  isNativeSidecar,
  PROBE_KINDS,
  type ProbeOrHookHandler,
  resolveContainerPort,
} from './pods.ts'

const DEFAULT_PERIOD_SECONDS = 10

/** A probe or hook that is rewritten to use a port of the sidecar. */
export interface RewrittenProbeOrHook {
  readonly container: string
  readonly field: keyof typeof PROBE_AND_HOOK_BASE_PORTS
  /** The whole probe or hook after the rewrite. */
  readonly handler: ProbeOrHookHandler
  /** The sidecar's plaintext listener for this probe or hook. Unset for a plaintext gRPC probe, which uses only `exposedPath`. */
  readonly listener?: PodListener
  /** The probe's `Expose.Paths` entry, as Consul registers it; unset for hooks. `listener` overrides it. */
  readonly exposedPath?: { path: string; port: number; listenerPort: number; protocol: string }
}

/** Options for rewriting a pod's probes and lifecycle hooks. */
export interface ProbeRewriteOptions {
  /** The inbound ports that bypass the sidecar, or that the sidecar itself listens on. */
  readonly directPorts: readonly number[]
  /** How long Envoy delays a preStop hook's HTTP request before forwarding it to the application. */
  readonly drainSeconds: number
  /**
   * Whether preStop hooks are rewritten. postStart hooks are always rewritten, since the pod could not start otherwise.
   */
  readonly exposesPreStop: boolean
  /** The key that rewritten hooks send to Envoy; undefined if the kubelet may not send a hook's headers. */
  readonly hookKey: string | undefined
  /** Set for a pod that is already injected. All handlers on `directPorts` then stay as they are. */
  readonly usedListenerPorts?: readonly number[]
}

/** Returns the probes and hooks that must be rewritten in order to reach the application. */
export function findProbesAndHooksToRewrite(
  { spec }: InjectablePod,
  options: ProbeRewriteOptions,
): readonly RewrittenProbeOrHook[] {
  const containers = [...spec.containers, ...(spec.initContainers ?? []).filter(isNativeSidecar)]
  const isInjected = options.usedListenerPorts !== undefined
  const used = new Set(options.usedListenerPorts)
  const allocate = (preferred: number): number => {
    let port = preferred
    while (used.has(port)) port++
    used.add(port)
    return port
  }
  return [...PROBE_KINDS, ...HOOK_KINDS].flatMap((field) =>
    containers.flatMap((container, index): RewrittenProbeOrHook[] => {
      const isHook = field === 'postStart' || field === 'preStop'
      const written = isHook ? container.lifecycle?.[field] : container[field]
      const action = written?.httpGet ?? (isHook ? undefined : (written?.tcpSocket ?? written?.grpc))
      // Skip a handler that sets `host`, because the kubelet then connects to that host instead of the pod.
      if (written === undefined || action === undefined || ('host' in action && action.host)) return []
      const port = resolveContainerPort([container, ...containers], action.port)
      const isDirect = options.directPorts.includes(port) && (isInjected || isHook || written.tcpSocket !== undefined)
      if (port === 0 || isDirect || (field === 'preStop' && !options.exposesPreStop)) return []
      const ports = { port, listenerPort: allocate(PROBE_AND_HOOK_BASE_PORTS[field] + index) }
      const delayMs = field === 'preStop' && index < spec.containers.length ? options.drainSeconds * 1_000 : 0
      const { exposedPath, ...change } = rewrite(
        isHook ? withKey(written, options.hookKey) : written,
        ports,
        delayMs,
        isHook,
      )
      return [{ container: container.name, field, ...change, ...(isHook ? {} : { exposedPath }) }]
    }),
  )
}

function withKey(hook: ProbeOrHookHandler, value: string | undefined): ProbeOrHookHandler {
  if (value === undefined || !hook.httpGet) return hook
  const own = hook.httpGet.httpHeaders?.filter(({ name }) => name.toLowerCase() !== POD_HOOK_KEY.header) ?? []
  return { ...hook, httpGet: { ...hook.httpGet, httpHeaders: [...own, { name: POD_HOOK_KEY.header, value }] } }
}

function rewrite(
  written: ProbeOrHookHandler,
  ports: { port: number; listenerPort: number },
  delayMs: number,
  isHook: boolean,
) {
  const { tcpSocket: _, ...rest } = written
  const { httpGet, grpc, periodSeconds = DEFAULT_PERIOD_SECONDS } = written
  const { listenerPort } = ports
  if (grpc) {
    const exposedPath = { path: GRPC_HEALTH_CHECK_PATH, ...ports, protocol: 'http2' }
    if (grpc.mode !== 'TLS') return { handler: { ...rest, grpc: { ...grpc, port: listenerPort } }, exposedPath }
    return {
      handler: { ...rest, grpc: { ...grpc, port: listenerPort, mode: 'Plaintext' } },
      listener: PodListener.of({ kind: 'grpc', ...ports, target: GRPC_HEALTH_CHECK_PATH, protocol: 'https' }),
      exposedPath,
    }
  }
  if (!httpGet) {
    // Convert a TCP probe to an HTTP probe. Envoy accepts connections itself, so a TCP probe would pass even while the
    // application is down.
    return {
      handler: { ...rest, httpGet: { path: '/ready', port: listenerPort, scheme: 'HTTP' } },
      listener: PodListener.of({ kind: 'connect', ...ports, target: '/ready', delayMs: periodSeconds * 500 }),
      exposedPath: { path: '/ready', port: SIDECAR_PORTS.ready, listenerPort, protocol: '' },
    }
  }
  // The kubelet ignores the `protocol` of a hook.
  const isHttp2 = httpGet.protocol === 'HTTP2' && !isHook
  const protocol = httpGet.scheme === 'HTTPS' ? 'https' : isHttp2 ? 'http2' : ''
  const toEnvoy = { ...(protocol && { scheme: 'HTTP' }), ...(protocol === 'http2' && { protocol: 'HTTP1' }) }
  const target = kubeletRequestTarget(httpGet.path ?? '')
  const headers = httpGet.httpHeaders?.map(({ name }) => name.toLowerCase()) ?? null
  return {
    handler: { ...rest, httpGet: { ...httpGet, ...toEnvoy, port: listenerPort } },
    listener: PodListener.of({ kind: 'request', ...ports, target, protocol, headers, delayMs }),
    exposedPath: { path: target.split('?')[0] ?? '/', ...ports, protocol },
  }
}

const percentEncoded = (bytes: Buffer): string =>
  bytes
    .toString('latin1')
    .replace(/[^\w.~$&+,/:;=@-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)

/**
 * Returns the request target that the kubelet sends for `httpGet.path`. The kubelet parses that field with Go's URL
 * parser.
 */
export function kubeletRequestTarget(written: string): string {
  const [, path = '', query = ''] = /^(?:(?:[a-z][a-z\d+.-]*:)?\/\/[^/?#]+)?([^?#]*)(\?[^#]*)?/i.exec(written) ?? []
  const absolute = (text: string) => (text.startsWith('/') ? text : `/${text}`)
  // The kubelet treats text that is not a valid URL as a path, including any `?`.
  if (/%(?![\da-f]{2})/i.test(path)) return absolute(percentEncoded(Buffer.from(written)))
  if (/^[\w.~!$&'()*+,;=:@[\]%/-]*$/.test(path)) return absolute(path) + query
  const decoded = Buffer.from(path)
    .toString('latin1')
    .replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return absolute(percentEncoded(Buffer.from(decoded, 'latin1'))) + query
}

/** Applies the rewrites that belong to a container. */
export function withRewrittenProbesAndHooks(
  container: Container,
  rewritten: readonly RewrittenProbeOrHook[],
): Container {
  let changed = container
  for (const { field, handler } of rewritten.filter((each) => each.container === container.name)) {
    const isHook = field === 'postStart' || field === 'preStop'
    changed = {
      ...changed,
      ...(isHook ? { lifecycle: { ...changed.lifecycle, [field]: handler } } : { [field]: handler }),
    }
  }
  return changed
}
