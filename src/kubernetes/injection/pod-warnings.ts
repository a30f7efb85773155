/**
 * Warnings about a pod as its author wrote it: what will not work in the mesh, and how to fix it. No I/O.
 */
import { foldCase, resolveNaming, SIDECAR_PORTS } from '#base'
import { annotationWarnings, ignoredAnnotationMessage, SIDECAR_LIFECYCLE_NOTE } from './annotation-warnings.ts'
import { AnnotationReader, CONNECT_INJECT_KEY, isTrueString } from './annotations.ts'
import { CONSUL_DNS, whyDnsRedirectionIsIgnored } from './dns-redirection.ts'
import { unknownEnvoyFlags } from './envoy-arguments.ts'
import type { InjectionSettings } from './injection-settings.ts'
import { IDENTITY_FROM_OWNER } from './job-owner.ts'
import { parsePrometheusAnnotations } from './pod-metrics.ts'
import {
  honorsNamespaceInjectLabel,
  isNamespaceAllowed,
  type PodMeshOptions,
  servicesWithDedicatedSidecar,
} from './pod-options.ts'
import { type InjectablePod, isIsolatedPod, isNativeSidecar, resolveContainerPort } from './pods.ts'
import { appShutdownDelaySeconds, canDelayShutdown } from './termination.ts'
import { isWindowsPod } from './windows-pods.ts'

/** The parts of a Helm release that the warnings depend on. */
export interface InjectionWarningContext {
  readonly settings: InjectionSettings
  /** The namespace of the Helm release. */
  readonly releaseNamespace?: string
  /** `connectInject.aclBindingRuleSelector`; undefined without ACLs. */
  readonly bindingRuleSelector?: string | undefined
}

/** Returns the warnings for a pod that gets a sidecar. */
export const injectedPodWarnings = (
  pod: InjectablePod,
  options: PodMeshOptions,
  context: InjectionWarningContext,
): string[] => [
  ...startupWarnings(pod, options, context),
  ...portWarnings(pod, options),
  ...annotationWarnings(pod.metadata.annotations),
  ...inactiveAnnotationWarnings(pod, options, context.settings),
  ...handlerWarnings(pod, options, context.settings),
  ...metricsWarnings(pod, options),
]

function* startupWarnings(
  { metadata, spec }: InjectablePod,
  options: PodMeshOptions,
  context: InjectionWarningContext,
) {
  const { settings, bindingRuleSelector = '' } = context
  const logsInByAccount = !options.hasQualifiedNames || resolveNaming(settings).callsUseFlatNames
  const isDefaultExcluded = /^\s*serviceaccount\.name\s*!=\s*"?default"?\s*(?:$|and\s)/.test(bindingRuleSelector)
  if (logsInByAccount && isDefaultExcluded && (spec.serviceAccountName || 'default') === 'default') {
    yield 'the ServiceAccount "default" is not allowed to log in, so the pod will not start: set serviceAccountName to an account with the same name as the Service, or use global.enableConsulNamespaces'
  }
  for (const { name } of options.services) {
    const isReserved = !options.hasQualifiedNames && ['consul', 'mesh-gateway'].includes(foldCase(name))
    if (isReserved || foldCase(name).endsWith('-sidecar-proxy'))
      yield `the service name "${name}" is reserved, so the pod will not start: choose another name`
  }
  if (settings.openshift && options.transparentProxy && settings.redirectorPort === 0) {
    yield "the init container needs root and NET_ADMIN, which OpenShift's default constraints forbid: set connectInject.cni.enabled"
  }
  for (const flag of unknownEnvoyFlags(new AnnotationReader(metadata.annotations)))
    yield `envoy-extra-args has the unknown flag ${flag}: if Envoy does not know it either, the pod will not start`
}

/** The ports on which a pod's sidecars listen: for their metrics, and for everything else. */
export function sidecarPortsOf(options: PodMeshOptions) {
  const { metrics, transparentProxy } = options
  const bases = [SIDECAR_PORTS.public, SIDECAR_PORTS.admin, SIDECAR_PORTS.ready]
  const indexes = [...servicesWithDedicatedSidecar(options).keys()]
  const own = new Set([
    ...indexes.flatMap((index) => bases.map((base) => base + index)),
    ...(transparentProxy ? [SIDECAR_PORTS.outbound] : []),
    ...[...options.exposedPaths, ...options.listeners].map(({ listenerPort }) => listenerPort),
  ])
  return { own, metricsPorts: metrics.enabled ? indexes.map((index) => metrics.port + index) : [] }
}

/** The TCP ports that a pod's containers and native sidecars declare. */
export const declaredTcpPorts = ({ spec }: InjectablePod): readonly number[] =>
  [...spec.containers, ...(spec.initContainers ?? []).filter(isNativeSidecar)]
    .flatMap(({ ports = [] }) => ports.filter(({ protocol }) => (protocol ?? 'TCP') === 'TCP'))
    .map(({ containerPort }) => containerPort)

/** The warning for a port that both the application and the sidecar need. */
export const reservedPortMessage = (port: number): string =>
  `port ${port} is used by the sidecar, so the application cannot listen on it: use another port`

function* portWarnings(pod: InjectablePod, options: PodMeshOptions) {
  const { metrics, upstreams, services } = options
  // Merely declaring the sidecar's metrics port is not a conflict, since pods do that for PodMonitors. Warn only if a
  // service uses the port.
  const { own, metricsPorts } = sidecarPortsOf(options)
  const served = services.map(({ port }) => port)
  const used = new Set([...declaredTcpPorts(pod), ...served])
  if (metricsPorts.some((port) => own.has(port)))
    yield `the sidecar already uses port ${metrics.port}, so the pod will not start: choose another prometheus-scrape-port`
  for (const port of used) {
    if (own.has(port) || (served.includes(port) && metricsPorts.includes(port))) yield reservedPortMessage(port)
  }
  const taken = new Set([...own, ...metricsPorts, ...used])
  for (const { shortName, port } of upstreams) {
    if (taken.has(port))
      yield `port ${port} of the upstream "${shortName}" is already used in the pod: choose another port in connect-service-upstreams`
    taken.add(port)
  }
}

/** Warns about annotations that only have an effect together with another setting. */
function* inactiveAnnotationWarnings(pod: InjectablePod, options: PodMeshOptions, settings: InjectionSettings) {
  const { transparentProxy, metrics } = options
  const dnsReason = whyDnsRedirectionIsIgnored(options, settings) ?? ''
  const rules: readonly (readonly [prefix: string, isActive: boolean, reason: string])[] = [
    ['transparent-proxy-expose-metrics', transparentProxy || metrics.enabled, 'transparent proxy is off'],
    ['transparent-proxy-', transparentProxy, 'transparent proxy is off'],
    [CONSUL_DNS, dnsReason === '', dnsReason],
    [IDENTITY_FROM_OWNER, options.identity !== undefined, 'it requires mesh namespaces, outside a migration'],
    ['prometheus-scrape-', metrics.enabled, 'it requires enable-metrics'],
    ['enable-metrics-merging', metrics.enabled, 'it requires enable-metrics'],
    ['service-metrics-', metrics.program !== undefined, 'it requires enable-metrics and enable-metrics-merging'],
    ['sidecar-proxy-before-init-containers', settings.nativeSidecars, 'it requires Kubernetes 1.29'],
    ['sidecar-proxy-lifecycle-shutdown-grace-period-seconds', !settings.nativeSidecars, SIDECAR_LIFECYCLE_NOTE],
  ]
  for (const [name, value] of new AnnotationReader(pod.metadata.annotations).all()) {
    const rule = rules.find(([prefix]) => name.startsWith(prefix))
    if (rule?.[1] === false && value !== '' && value !== 'false') yield ignoredAnnotationMessage(name, rule[2])
  }
}

function* handlerWarnings(pod: InjectablePod, options: PodMeshOptions, settings: InjectionSettings) {
  const seconds = appShutdownDelaySeconds(pod, settings)
  for (const container of pod.spec.containers) {
    const { name } = container
    const isHeld = options.rewrittenHandlers.some((each) => each.container === name && each.field === 'preStop')
    const { httpGet } = container.lifecycle?.preStop ?? {}
    if (
      !isHeld &&
      httpGet !== undefined &&
      !httpGet.host &&
      needsMtls(options, resolveContainerPort([container], httpGet.port))
    )
      yield `the kubelet cannot reach the preStop hook of container "${name}": use an exec hook, or set transparent-proxy-expose-prestop and transparent-proxy-overwrite-probes, which before Kubernetes 1.29 lets any client call the hook`
    else if (!isHeld && !canDelayShutdown(container, seconds))
      yield `the preStop hook of container "${name}" cannot be delayed, so calls may fail while the pod terminates: run the hook with "sh -c", or make the application keep serving for ${seconds} seconds`
  }
}

const needsMtls = ({ transparentProxy, excluded }: PodMeshOptions, port: number): boolean =>
  transparentProxy && !excluded.inboundPorts.includes(port)

function* metricsWarnings(pod: InjectablePod, options: PodMeshOptions) {
  const own = parsePrometheusAnnotations(pod)
  if (own?.isTls && options.metrics.enabled)
    yield 'the application\'s HTTPS metrics cannot be merged with the sidecar\'s: set enable-metrics to "false" to scrape the application directly'
  else if (own?.isTls && needsMtls(options, own.port))
    yield `Prometheus cannot reach the HTTPS metrics from outside the mesh: add ${own.port} to transparent-proxy-exclude-inbound-ports`
}

/** Explains why a pod gets no sidecar although its annotation, its label or its namespace's label asks for one. */
export function uninjectedPodWarnings(
  { metadata, spec }: InjectablePod,
  namespaceLabels: Readonly<Record<string, string>>,
  { settings, releaseNamespace }: InjectionWarningContext,
): readonly string[] {
  // A pod without a network has nothing that a sidecar could protect.
  if (isIsolatedPod({ metadata, spec })) return []
  const { namespace = '', annotations = {}, labels = {} } = metadata
  const annotation = annotations[CONNECT_INJECT_KEY]?.trim()
  const isRequested = annotation ? isTrueString(annotation) : namespaceLabels[CONNECT_INJECT_KEY] === 'true'
  const isChartPod = namespace === releaseNamespace && labels['app'] === 'consul'
  const none = (reason: string) => [`the pod gets no sidecar, because ${reason}`]
  const isByDefault =
    settings.byDefault &&
    !annotation &&
    namespace !== releaseNamespace &&
    namespaceLabels[CONNECT_INJECT_KEY] !== 'false'
  if ((isRequested || isByDefault) && isNamespaceAllowed(namespace, settings) && isWindowsPod({ metadata, spec }))
    return none(
      `it runs on Windows, so intentions do not protect it: to accept that, set the annotation "${CONNECT_INJECT_KEY}" to "false"`,
    )
  if (!isRequested) {
    if (!annotation && labels[CONNECT_INJECT_KEY] === 'true')
      return none(`"${CONNECT_INJECT_KEY}" must be an annotation, not a label`)
    return annotation ? [] : annotationWarnings(annotations)
  }
  if (!isNamespaceAllowed(namespace, settings))
    return none('its namespace is excluded: see connectInject.k8sAllowNamespaces and k8sDenyNamespaces')
  if (isChartPod)
    return annotation
      ? none('the label "app: consul" is reserved for the pods of the Helm chart: change the label')
      : []
  if (spec.hostNetwork)
    return none(`it uses hostNetwork: turn that off, or set the annotation "${CONNECT_INJECT_KEY}" to "false"`)
  if (!annotation && !honorsNamespaceInjectLabel(settings))
    return none(`the namespace label "${CONNECT_INJECT_KEY}" requires connectInject.namespaceLabel`)
  return []
}
