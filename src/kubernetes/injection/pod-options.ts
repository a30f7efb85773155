/**
 * Resolves a pod's mesh options from its annotations, its namespace's labels and the Helm values. No I/O.
 */
import { GRPC_HEALTH_CHECK, type Infer, int, string, struct } from '#codec'
import { Annotations, INJECTION_KEYS, invalidAnnotation } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import { type InjectablePod, isNativeSidecar, PROBES, type Probe, portOf } from './pods.ts'
import { type PodUpstream, upstreamsOf } from './upstream-annotation.ts'

/** Kubernetes system namespaces. Sidecar injection must never prevent their pods from starting. */
const SYSTEM_NAMESPACES = new Set(['kube-system', 'kube-public'])
/**
 * Base port for each kind of rewritten probe. A container's probe is exposed on the base port plus the container's
 * index.
 */
const FIRST_PROBE_PORT = { livenessProbe: 20_300, readinessProbe: 20_400, startupProbe: 20_500 } as const

/** A service that a pod offers. */
export interface PodService {
  /** The service name. If empty, the name of the Kubernetes Service that selects the pod is used. */
  readonly name: string
  /** The application's port; 0 if it has none. */
  readonly port: number
}

/** An application path that the proxy exposes without mTLS. */
const ExposedPath = struct('ExposedPath', {
  ...{ path: string, port: int, listenerPort: int },
  /** The application's protocol: `http2`, `https`, or empty for `http`. */
  protocol: string,
})
export type ExposedPath = Infer<typeof ExposedPath>

/** A kubelet probe that is rewritten to use an exposed path. */
export interface RewrittenProbe extends ExposedPath {
  readonly container: string
  readonly probe: (typeof PROBES)[number]
  /** The rewritten probe handler. */
  readonly handler: Pick<Probe, 'httpGet' | 'grpc'>
}

/** A pod's Prometheus metrics settings. */
export interface PodMetrics {
  readonly enabled: boolean
  /** The metrics port of the pod's first sidecar. Additional sidecars use the next consecutive ports. */
  readonly port: number
  readonly path: string
  /** The application's metrics endpoint, to merge with the sidecar's metrics; undefined if merging is off. */
  readonly program: { readonly port: number; readonly path: string } | undefined
}

/** A pod's resolved mesh options. */
export interface PodOptions {
  /** Whether the pod's services have qualified names. This is decided at injection, for the life of the pod. */
  readonly isNamespaced: boolean
  readonly services: readonly PodService[]
  readonly upstreams: readonly PodUpstream[]
  readonly transparentProxy: boolean
  readonly redirectsIPv6: boolean
  readonly exposedPaths: readonly ExposedPath[]
  /** The kubelet probes to rewrite; empty for a pod that is already injected. */
  readonly rewrittenProbes: readonly RewrittenProbe[]
  readonly excluded: {
    readonly inboundPorts: readonly number[]
    readonly outboundPorts: readonly number[]
    readonly outboundCidrs: readonly string[]
    readonly userIds: readonly number[]
  }
  readonly metrics: PodMetrics
  readonly tags: readonly string[]
  readonly meta: Readonly<Record<string, string>>
}

/** Whether workloads in a namespace may join the mesh. */
export function isNamespaceAllowed(namespace: string, { allowNamespaces, denyNamespaces }: InjectionSettings): boolean {
  if (SYSTEM_NAMESPACES.has(namespace) || denyNamespaces?.includes(namespace)) return false
  return allowNamespaces?.includes('*') === true || allowNamespaces?.includes(namespace) === true
}

/** Whether a namespace's `connect-inject` label has an effect. Earlier releases ignored it, so it needs a setting. */
export const usesNamespaceLabel = ({ namespaceLabel, qualifiedNames }: InjectionSettings): boolean =>
  namespaceLabel || qualifiedNames

/**
 * Whether a pod should be injected. The pod's annotation overrides the namespace's label, which overrides the setting.
 *
 * @throws ANNOTATION_INVALID
 */
export function shouldInject(
  { metadata, spec }: InjectablePod,
  namespace: string,
  settings: InjectionSettings,
  namespaceLabels: Readonly<Record<string, string>> = {},
): boolean {
  if (!isNamespaceAllowed(namespace, settings)) return false
  // A hostNetwork pod shares the node's addresses, so its proxy would intercept other pods' traffic.
  if (spec.hostNetwork || metadata.annotations?.[INJECTION_KEYS.status]) return false
  // The webhook's namespaceSelector matches the exact value, so no other spelling of a boolean counts.
  const label = usesNamespaceLabel(settings) ? new Annotations(namespaceLabels).text('connect-inject') : ''
  const ofNamespace = label === 'true' || (settings.byDefault && label !== 'false')
  return new Annotations(metadata.annotations).bool('connect-inject', ofNamespace)
}

/**
 * Resolves a pod's mesh options.
 *
 * @param namespaceLabels - labels of the pod's namespace, which can set defaults for all its pods
 * @throws ANNOTATION_INVALID
 */
export function podOptions(
  pod: InjectablePod,
  namespaceLabels: Readonly<Record<string, string>>,
  settings: InjectionSettings,
): PodOptions {
  const annotations = new Annotations(pod.metadata.annotations)
  for (const old of ['connect-service-protocol', 'connect-sync-period']) {
    const value = annotations.text(old)
    if (value !== '') throw invalidAnnotation(old, value, 'no value: set the protocol in a ServiceDefaults resource')
  }
  // An injected pod retains its options, even if the Helm values or namespace labels change later.
  const isStored = annotations.text('connect-inject-status') !== ''
  const isNamespaced = isStored ? annotations.text('namespaces-status') === 'enabled' : settings.qualifiedNames
  const naming = { namespace: pod.metadata.namespace ?? '', usesFlatNames: settings.nameMigration === 'prepare' }
  const ofNamespace = new Annotations(namespaceLabels).bool('transparent-proxy', settings.transparentProxy)
  const transparentProxy = isStored
    ? annotations.text('transparent-proxy-status') === 'enabled'
    : annotations.bool('transparent-proxy', ofNamespace)
  const redirectsIPv6 = isStored
    ? annotations.text('transparent-proxy-ipv6-status') === 'enabled'
    : annotations.bool('transparent-proxy-redirect-ipv6', settings.redirectIPv6)
  const services = servicesOf(pod, annotations)
  if (services.length > 1 && transparentProxy) {
    throw invalidAnnotation(
      'connect-service',
      annotations.text('connect-service'),
      'a single service, unless transparent-proxy is "false"',
    )
  }
  const overwrites = annotations.bool('transparent-proxy-overwrite-probes', settings.overwriteProbes)
  const rewrittenProbes = !isStored && transparentProxy && overwrites ? probesToRewrite(pod) : []
  return {
    isNamespaced,
    services,
    upstreams: upstreamsOf(annotations, isNamespaced ? naming : undefined),
    transparentProxy,
    redirectsIPv6: transparentProxy && redirectsIPv6,
    exposedPaths: isStored
      ? annotations.objects('exposed-paths').map((each) => ExposedPath.fromJson(each, '', { unknownKeys: 'skip' }))
      : rewrittenProbes,
    rewrittenProbes,
    excluded: {
      inboundPorts: annotations.numbers('transparent-proxy-exclude-inbound-ports', 'ports'),
      outboundPorts: annotations.numbers('transparent-proxy-exclude-outbound-ports', 'ports'),
      outboundCidrs: annotations.words('transparent-proxy-exclude-outbound-cidrs'),
      userIds: annotations.numbers('transparent-proxy-exclude-uids', 'user IDs'),
    },
    metrics: {
      enabled: annotations.bool('enable-metrics', settings.metrics.enabled),
      port: annotations.int('prometheus-scrape-port', settings.metrics.scrapePort, { min: 1 }),
      path: annotations.text('prometheus-scrape-path') || settings.metrics.scrapePath,
      // The metrics merging annotations are only needed at injection. They are not parsed for a pod that is already
      // injected, because an invalid annotation would deregister that pod.
      program: isStored ? undefined : mergedMetrics(pod, annotations, settings, services),
    },
    tags: [...annotations.words('service-tags'), ...annotations.words('connect-service-tags')],
    meta: annotations.group('service-meta-'),
  }
}

/**
 * Returns the services and ports named in a pod's annotations. Without such annotations, the pod has a single service
 * on its first container port.
 */
function servicesOf({ spec }: InjectablePod, annotations: Annotations): readonly PodService[] {
  const names = annotations.words('connect-service')
  const ports = annotations.words('connect-service-port')
  const first = spec.containers.flatMap((container) => container.ports ?? [])[0]?.containerPort ?? 0
  if (names.length > 1 && ports.length !== names.length) {
    throw invalidAnnotation('connect-service-port', ports.join(','), `one port for each of ${names.join(', ')}`)
  }
  return (names.length === 0 ? [''] : names).map((name, index) => {
    const annotated = ports[index]
    if (annotated === undefined) return { name, port: first }
    const port = portOf(spec.containers, annotated)
    if (port === 0)
      throw invalidAnnotation('connect-service-port', annotated, 'a port number or the name of a container port')
    return { name, port }
  })
}

/** Returns the application's metrics endpoint if metrics merging is enabled. */
function mergedMetrics(
  { spec }: InjectablePod,
  annotations: Annotations,
  { metrics }: InjectionSettings,
  [first]: readonly PodService[],
): PodMetrics['program'] {
  const isShown = annotations.bool('enable-metrics', metrics.enabled)
  const isMerged = annotations.bool('enable-metrics-merging', metrics.merged)
  const annotated = annotations.text('service-metrics-port')
  const port = annotated === '' ? (first?.port ?? 0) : portOf(spec.containers, annotated)
  if (annotated !== '' && port === 0)
    throw invalidAnnotation('service-metrics-port', annotated, 'a port number or the name of a container port')
  return isShown && isMerged && port > 0
    ? { port, path: annotations.text('service-metrics-path') || '/metrics' }
    : undefined
}

/** The HTTP and gRPC probes, each with an exposed port that bypasses mTLS. */
function probesToRewrite({ spec }: InjectablePod): readonly RewrittenProbe[] {
  const containers = [...spec.containers, ...(spec.initContainers ?? []).filter(isNativeSidecar)]
  return PROBES.flatMap((probe) => {
    return containers.flatMap((container, index): RewrittenProbe[] => {
      const { httpGet, grpc } = container[probe] ?? {}
      const listenerPort = FIRST_PROBE_PORT[probe] + index
      const moved = { container: container.name, probe, listenerPort }
      if (grpc) {
        const handler = { grpc: { ...grpc, port: listenerPort } }
        return [{ ...moved, path: GRPC_HEALTH_CHECK, port: grpc.port, protocol: 'http2', handler }]
      }
      if (!httpGet) return []
      const isSecure = httpGet.scheme === 'HTTPS'
      const handler = { httpGet: { ...httpGet, ...(isSecure ? { scheme: 'HTTP' } : {}), port: listenerPort } }
      const port = portOf(containers, httpGet.port)
      return [{ ...moved, path: httpGet.path ?? '/', port, protocol: isSecure ? 'https' : '', handler }]
    })
  })
}
