/**
 * Resolves a pod's mesh options from its annotations, its namespace's labels and the Helm values. No I/O.
 */
import { isIP } from 'node:net'
import { resolveNaming, SIDECAR_PORTS } from '#base'
import { type Infer, int, string, struct } from '#codec'
import { NAMESPACE_SEPARATOR, POD_LISTENERS_CONFIG_KEY, type PodListener, parsePodListeners } from '#mesh'
import { AnnotationReader, INJECTED_METADATA_KEYS, invalidAnnotationError } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import { findProbesAndHooksToRewrite, type RewrittenProbeOrHook } from './kubelet-handlers.ts'
import { recordedIdentityOf } from './pod-identity.ts'
import {
  appMetricsEndpointToMerge,
  buildPrometheusListeners,
  exposesMetricsWithoutMtls,
  type MetricsEndpoint,
  servesMetricsByDefault,
} from './pod-metrics.ts'
import { type InjectablePod, isIsolatedPod, resolveContainerPort } from './pods.ts'
import { appShutdownDelaySeconds } from './termination.ts'
import { resolveTransparency } from './transparency.ts'
import { type PodUpstream, parseUpstreamsAnnotation } from './upstream-annotation.ts'
import { isWindowsPod } from './windows-pods.ts'

/** Kubernetes system namespaces. Sidecar injection must never prevent their pods from starting. */
const SYSTEM_NAMESPACES = new Set(['kube-system', 'kube-public'])
const PORTS = { min: 1, max: 65_535 }
const USER_IDS = { max: 2 ** 32 - 2 }
/** Nothing else in such a pod distinguishes it from a new one, if it has flat names or no transparent proxy. */
const FROZEN_PORTS_MARKS = ['', '0.2']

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

/** A pod's Prometheus metrics settings. */
export interface PodMetricsSettings {
  readonly enabled: boolean
  /** The metrics port of the pod's first sidecar. Additional sidecars use the next consecutive ports. */
  readonly port: number
  readonly path: string
  /** The application's metrics endpoint, to merge with the sidecar's metrics; undefined if merging is off. */
  readonly program: MetricsEndpoint | undefined
}

/** A pod's resolved mesh options. Those that its injection has decided stay for the life of the pod. */
export interface PodMeshOptions extends ReturnType<typeof resolveTransparency> {
  /** Whether the pod's services have qualified names, and the pod logs in with a pod-bound token. */
  readonly hasQualifiedNames: boolean
  /** Whether one Envoy serves all of the pod's services. With flat names, each service has its own token and Envoy. */
  readonly sharesSidecar: boolean
  /**
   * Whether this is a running pod that 0.6.0 injected without its recommended defaults. Until it is recreated, no port
   * changes its protocol because of its name, and no further port or address reaches its application.
   */
  readonly hasFrozenPorts: boolean
  /** The pod's fixed identity, without the namespace; undefined if its Services decide. */
  readonly identity: string | undefined
  readonly services: readonly PodService[]
  readonly upstreams: readonly PodUpstream[]
  readonly transparentProxy: boolean
  readonly redirectsIPv6: boolean
  readonly exposedPaths: readonly ExposedPath[]
  /** The plaintext listeners for probes, hooks and the application's metrics. */
  readonly listeners: readonly PodListener[]
  /** Entries for `Proxy.Config` in the registration of the pod's first sidecar. */
  readonly proxyConfig: Readonly<Record<string, unknown>>
  /** The probes and hooks to rewrite; empty for a pod that is already injected. */
  readonly rewrittenHandlers: readonly RewrittenProbeOrHook[]
  /** The key that hooks send to Envoy; undefined if the pod is already injected, or its kubelet may not send headers. */
  readonly hookKey: string | undefined
  readonly excluded: {
    readonly inboundPorts: readonly number[]
    readonly outboundPorts: readonly number[]
    readonly outboundCidrs: readonly string[]
    readonly userIds: readonly number[]
  }
  readonly metrics: PodMetricsSettings
  readonly tags: readonly string[]
  readonly meta: Readonly<Record<string, string>>
}

/** Whether workloads in a namespace may join the mesh. */
export function isNamespaceAllowed(namespace: string, { allowNamespaces, denyNamespaces }: InjectionSettings): boolean {
  if (SYSTEM_NAMESPACES.has(namespace) || denyNamespaces?.includes(namespace)) return false
  return allowNamespaces?.includes('*') === true || allowNamespaces?.includes(namespace) === true
}

/** Whether a namespace's `connect-inject` label has an effect. */
export const honorsNamespaceInjectLabel = (settings: InjectionSettings): boolean =>
  settings.namespaceLabel || resolveNaming(settings).hasQualifiedNames

/**
 * Whether a pod should be injected. The pod's annotation overrides the namespace's label, which overrides
 * `connectInject.default`.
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
  // Never inject a hostNetwork pod: it shares the node's addresses, so its proxy would intercept other pods' traffic.
  if (spec.hostNetwork || metadata.annotations?.[INJECTED_METADATA_KEYS.status]) return false
  if (isWindowsPod({ metadata, spec }) || isIsolatedPod({ metadata, spec })) return false
  // Do not accept other spellings of true or false, because the webhook's namespaceSelector matches the label's exact
  // value.
  const label = honorsNamespaceInjectLabel(settings) ? new AnnotationReader(namespaceLabels).text('connect-inject') : ''
  const ofNamespace = label === 'true' || (settings.byDefault && label !== 'false')
  return new AnnotationReader(metadata.annotations).bool('connect-inject', ofNamespace)
}

/**
 * Resolves a pod's mesh options.
 *
 * @param namespaceLabels - labels of the pod's namespace, which can set defaults for all its pods
 * @param hookKey - a random key for the lifecycle hooks of a pod that is about to be injected
 * @throws ANNOTATION_INVALID
 */
export function resolvePodMeshOptions(
  pod: InjectablePod,
  namespaceLabels: Readonly<Record<string, string>>,
  settings: InjectionSettings,
  hookKey?: string,
): PodMeshOptions {
  const annotations = new AnnotationReader(pod.metadata.annotations)
  for (const old of ['connect-service-protocol', 'connect-sync-period']) {
    const value = annotations.text(old)
    if (value !== '')
      throw invalidAnnotationError(old, value, 'no value: set the protocol in a ServiceDefaults resource')
  }
  // An injected pod retains its options, even if the Helm values or namespace labels change later.
  const isStored = annotations.text('connect-inject-status') !== ''
  const identity = recordedIdentityOf(pod)
  const { isMigrating, callsUseFlatNames, hasQualifiedNames: qualifiesNewPods } = resolveNaming(settings)
  const hasQualifiedNames = isStored
    ? identity !== undefined || annotations.text('namespaces-status') === 'enabled'
    : qualifiesNewPods
  const naming = { namespace: pod.metadata.namespace ?? '', usesFlatNames: isMigrating && callsUseFlatNames }
  const ofNamespace = new AnnotationReader(namespaceLabels).bool('transparent-proxy', settings.transparentProxy)
  const transparentProxy = isStored
    ? annotations.text('transparent-proxy-status') === 'enabled'
    : annotations.bool('transparent-proxy', ofNamespace)
  const redirectsIPv6 = isStored
    ? annotations.text('transparent-proxy-ipv6-status') === 'enabled'
    : annotations.bool('transparent-proxy-redirect-ipv6', settings.redirectIPv6)
  const services = servicesOf(pod, annotations)
  if (services.length > 1 && transparentProxy && !hasQualifiedNames) {
    throw invalidAnnotationError(
      'connect-service',
      annotations.text('connect-service'),
      'a single service, unless transparent-proxy is "false"',
    )
  }
  const metricsPort = annotations.int('prometheus-scrape-port', settings.metrics.scrapePort, { min: 1 })
  const metrics = {
    enabled: annotations.bool('enable-metrics', servesMetricsByDefault(pod, settings, metricsPort)),
    port: metricsPort,
    path: (annotations.text('prometheus-scrape-path') || settings.metrics.scrapePath).replace(/^(?!\/)/, '/'),
  }
  const excluded = exclusionsOf(annotations, !isStored && transparentProxy)
  if (!isStored) assertValidNames(services, hasQualifiedNames)
  const access = isStored
    ? storedAccess(annotations)
    : plaintextAccess(pod, settings, { transparentProxy, metrics, excluded, hookKey })
  const ports = { metricsPort: metrics.port, servicePort: services[0]?.port ?? 0 }
  const withPodName = (text: string) => text.replaceAll('$POD_NAME', () => pod.metadata.name)
  const tags = [...annotations.escapedWords('service-tags'), ...annotations.escapedWords('connect-service-tags')]
  const meta = Object.entries(annotations.group('service-meta-'))
  return {
    hasQualifiedNames,
    sharesSidecar: hasQualifiedNames,
    hasFrozenPorts: isStored && FROZEN_PORTS_MARKS.includes(annotations.text('defaults-status')),
    ...resolveTransparency(annotations, { transparentProxy, isStored }),
    identity,
    ...{ services, transparentProxy, excluded, ...access },
    upstreams: parseUpstreamsAnnotation(annotations, hasQualifiedNames ? naming : undefined),
    redirectsIPv6: transparentProxy && redirectsIPv6,
    proxyConfig: access.listeners.length > 0 ? { [POD_LISTENERS_CONFIG_KEY]: access.listeners } : {},
    // The metrics merging annotations are only needed at injection. They are not parsed for a pod that is already
    // injected, because an invalid annotation would deregister that pod.
    metrics: { ...metrics, program: isStored ? undefined : appMetricsEndpointToMerge(pod, settings, ports) },
    tags: tags.map(withPodName),
    meta: Object.fromEntries(meta.map(([key, value]) => [key, withPodName(value)])),
  }
}

/** Returns the services that each get a separate Envoy. */
export const servicesWithDedicatedSidecar = ({ services, sharesSidecar }: PodMeshOptions): readonly PodService[] =>
  sharesSidecar ? services.slice(0, 1) : services

/**
 * Parses the `transparent-proxy-exclude-*` annotations.
 * @param isChecked - validate strictly, because the values are passed to the init container, which fails on bad input
 */
function exclusionsOf(annotations: AnnotationReader, isChecked: boolean): PodMeshOptions['excluded'] {
  const [ports, userIds] = isChecked ? [PORTS, USER_IDS] : [{}, {}]
  const outboundCidrs = annotations.words('transparent-proxy-exclude-outbound-cidrs')
  const invalid = isChecked ? outboundCidrs.find((text) => !isNetwork(text)) : undefined
  if (invalid !== undefined)
    throw invalidAnnotationError('transparent-proxy-exclude-outbound-cidrs', invalid, 'a CIDR, such as 10.0.0.0/8')
  return {
    inboundPorts: annotations.numbers('transparent-proxy-exclude-inbound-ports', 'ports', ports),
    outboundPorts: annotations.numbers('transparent-proxy-exclude-outbound-ports', 'ports', ports),
    outboundCidrs,
    userIds: annotations.numbers('transparent-proxy-exclude-uids', 'user IDs', userIds),
  }
}

function isNetwork(text: string): boolean {
  const [, address = '', length = '0'] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? []
  return isIP(address) !== 0 && Number(length) <= (isIP(address) === 4 ? 32 : 128)
}

/**
 * Rejects service names that contain `_` when Consul namespaces are enabled. A pod in `default` could otherwise call
 * itself `shop_api` and impersonate the service `api` of namespace `shop`.
 */
function assertValidNames(services: readonly PodService[], hasQualifiedNames: boolean): void {
  const forged = hasQualifiedNames ? services.find(({ name }) => name.includes(NAMESPACE_SEPARATOR)) : undefined
  if (forged !== undefined)
    throw invalidAnnotationError(
      'connect-service',
      forged.name,
      `a name without "_" (the pod's namespace is added automatically)`,
    )
}

type PlaintextAccess = Pick<PodMeshOptions, 'exposedPaths' | 'listeners' | 'rewrittenHandlers' | 'hookKey'>

const storedAccess = (annotations: AnnotationReader): PlaintextAccess => ({
  exposedPaths: annotations
    .objects('exposed-paths')
    .map((each) => ExposedPath.fromJson(each, '', { unknownKeys: 'skip' })),
  listeners: parsePodListeners(annotations.objects('pod-listeners')),
  rewrittenHandlers: [],
  hookKey: undefined,
})

/** Chooses how the kubelet and Prometheus reach a new pod's application. */
function plaintextAccess(
  pod: InjectablePod,
  settings: InjectionSettings,
  options: Pick<PodMeshOptions, 'transparentProxy' | 'excluded'> & {
    metrics: Omit<PodMetricsSettings, 'program'>
    hookKey: string | undefined
  },
): PlaintextAccess {
  const { transparentProxy, metrics, excluded } = options
  const annotations = new AnnotationReader(pod.metadata.annotations)
  const overwrites = annotations.bool('transparent-proxy-overwrite-probes', settings.overwriteProbes)
  const sidecarPorts = [SIDECAR_PORTS.public, SIDECAR_PORTS.ready, ...(metrics.enabled ? [metrics.port] : [])]
  const directPorts = [...excluded.inboundPorts, ...sidecarPorts]
  const drainSeconds = appShutdownDelaySeconds(pod, settings)
  const exposesPreStop = annotations.bool('transparent-proxy-expose-prestop', true)
  // Kubelets send a hook's headers since 1.26, the oldest version that a cluster with native sidecars (1.29) admits.
  const hookKey = settings.nativeSidecars ? options.hookKey : undefined
  const rewrite = { directPorts, drainSeconds, exposesPreStop, hookKey }
  const rewrittenHandlers = transparentProxy && overwrites ? findProbesAndHooksToRewrite(pod, rewrite) : []
  const isScraped = transparentProxy && !metrics.enabled && exposesMetricsWithoutMtls(pod)
  const scraped = isScraped ? buildPrometheusListeners(pod, directPorts) : []
  return {
    rewrittenHandlers,
    hookKey,
    exposedPaths: rewrittenHandlers.flatMap(({ exposedPath }) => exposedPath ?? []),
    listeners: [...rewrittenHandlers.flatMap(({ listener }) => listener ?? []), ...scraped],
  }
}

/**
 * Returns the services and ports named in a pod's annotations. Without such annotations, the pod has a single service
 * on its first container port.
 */
function servicesOf({ spec }: InjectablePod, annotations: AnnotationReader): readonly PodService[] {
  const names = annotations.words('connect-service')
  const ports = annotations.words('connect-service-port')
  const first = spec.containers.flatMap((container) => container.ports ?? [])[0]?.containerPort ?? 0
  if (names.length > 1 && ports.length !== names.length) {
    throw invalidAnnotationError('connect-service-port', ports.join(','), `one port for each of ${names.join(', ')}`)
  }
  return (names.length === 0 ? [''] : names).map((name, index) => {
    const annotated = ports[index]
    if (annotated === undefined) return { name, port: first }
    const port = resolveContainerPort(spec.containers, annotated)
    if (port === 0)
      throw invalidAnnotationError('connect-service-port', annotated, 'a port number or the name of a container port')
    return { name, port }
  })
}

/** Whether Envoy reaches the application at the pod IP, instead of trying loopback first. */
export const forwardsToPodIP = ({ forwardsTo }: PodMeshOptions, hasQualifiedNames: boolean): boolean =>
  forwardsTo ? forwardsTo === 'podIP' : hasQualifiedNames
