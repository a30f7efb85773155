/**
 * Decides what Prometheus scrapes in an injected pod: the sidecar's metrics, the application's, or both. No I/O.
 */
import { APPLICATION_METRICS_PORT } from '#base'
import { PodListener } from '#mesh'
import { AnnotationReader, invalidAnnotationError } from './annotations.ts'
import type { InjectionSettings } from './injection-settings.ts'
import { kubeletRequestTarget } from './kubelet-handlers.ts'
import { type InjectablePod, resolveContainerPort } from './pods.ts'

/** An HTTP endpoint of the application that serves metrics. */
export interface MetricsEndpoint {
  readonly port: number
  readonly path: string
}

/** Returns the metrics endpoint from the pod's `prometheus.io` annotations; undefined unless they enable scraping. */
export function parsePrometheusAnnotations({
  metadata,
  spec,
}: InjectablePod): (MetricsEndpoint & { isTls: boolean }) | undefined {
  const own = (name: string) => metadata.annotations?.[`prometheus.io/${name}`]?.trim() ?? ''
  // Without a port annotation, Prometheus tries the declared ports.
  const declared = spec.containers.flatMap(({ ports }) => ports ?? [])[0]?.containerPort ?? 0
  const port = own('port') === '' ? declared : resolveContainerPort(spec.containers, own('port'))
  if (own('scrape') !== 'true' || port === 0) return undefined
  return { port, path: kubeletRequestTarget(own('path') || '/metrics'), isTls: own('scheme') === 'https' }
}

/**
 * Whether the endpoint in the pod's own `prometheus.io` annotations is served without mTLS.
 *
 * @throws ANNOTATION_INVALID
 */
export const exposesMetricsWithoutMtls = ({ metadata }: InjectablePod): boolean =>
  new AnnotationReader(metadata.annotations).bool('transparent-proxy-expose-metrics', true)

/**
 * Whether the sidecar serves metrics unless an annotation decides. That replaces the pod's `prometheus.io` annotations,
 * so metrics that the user did not ask for yield to a pod that opts out, or whose endpoint would not be merged.
 *
 * @param port - the sidecar's metrics port, which the annotations of an injected pod name
 * @throws ANNOTATION_INVALID
 */
export function servesMetricsByDefault(pod: InjectablePod, settings: InjectionSettings, port: number): boolean {
  const { enabled, isImplied } = settings.metrics
  if (!enabled || !isImplied) return enabled
  const own = parsePrometheusAnnotations(pod)
  if (own === undefined) return pod.metadata.annotations?.['prometheus.io/scrape']?.trim() !== 'false'
  if (own.port === port) return true
  const annotations = new AnnotationReader(pod.metadata.annotations)
  return !own.isTls && exposesMetricsWithoutMtls(pod) && annotations.bool('enable-metrics-merging', true)
}

/**
 * Returns the application's endpoint if its metrics are merged with the sidecar's. The injector overwrites the pod's
 * `prometheus.io` annotations, so the originally annotated endpoint is merged by default, provided that
 * exposesMetricsWithoutMtls() is true.
 *
 * @param sidecar - the sidecar's own metrics port, and the port of the pod's service
 * @throws ANNOTATION_INVALID
 */
export function appMetricsEndpointToMerge(
  pod: InjectablePod,
  settings: InjectionSettings,
  sidecar: { readonly metricsPort: number; readonly servicePort: number },
): MetricsEndpoint | undefined {
  const annotations = new AnnotationReader(pod.metadata.annotations)
  const { metrics } = settings
  const found = exposesMetricsWithoutMtls(pod) ? parsePrometheusAnnotations(pod) : undefined
  // Never merge from the sidecar's metrics port, because Envoy would scrape itself in an infinite loop.
  const own = found?.isTls === false && found.port !== sidecar.metricsPort ? found : undefined
  const isShown = annotations.bool('enable-metrics', servesMetricsByDefault(pod, settings, sidecar.metricsPort))
  const isMerged = annotations.bool('enable-metrics-merging', metrics.merged || own !== undefined)
  const annotated = annotations.text('service-metrics-port')
  const port =
    annotated === '' ? (own?.port ?? sidecar.servicePort) : resolveContainerPort(pod.spec.containers, annotated)
  if (annotated !== '' && port === 0)
    throw invalidAnnotationError('service-metrics-port', annotated, 'a port number or the name of a container port')
  const path = kubeletRequestTarget(
    annotations.text('service-metrics-path') || (annotated === '' && own?.path) || '/metrics',
  )
  return isShown && isMerged && port > 0 ? { port, path } : undefined
}

/**
 * Returns the listener that keeps the pod's own `prometheus.io` annotations working with transparent proxy. An HTTPS
 * endpoint gets none, because the listener would expose it in plaintext.
 *
 * @param directPorts - the inbound ports that need no mTLS anyway
 */
export function buildPrometheusListeners(pod: InjectablePod, directPorts: readonly number[]): readonly PodListener[] {
  const own = parsePrometheusAnnotations(pod)
  if (own === undefined || own.isTls || directPorts.includes(own.port)) return []
  const target = own.path.split('?')[0] ?? ''
  return [PodListener.of({ kind: 'scrape', listenerPort: APPLICATION_METRICS_PORT, port: own.port, target })]
}
