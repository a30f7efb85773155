/**
 * Selects the labels and annotations of a Gateway's `spec.infrastructure` that are copied to its objects. No I/O.
 */
import type { Gateway } from './objects.ts'

type Texts = Readonly<Record<string, string>>

/**
 * Annotations, with their allowed values, that make a cloud load balancer internal or restrict its clients. Only these
 * are copied to a Service in the Helm release's namespace, because other annotations could claim DNS names,
 * certificates or addresses.
 */
const RESTRICTING_ANNOTATIONS: ReadonlyMap<string, RegExp> = new Map([
  ['service.beta.kubernetes.io/aws-load-balancer-internal', /^true$/],
  ['service.beta.kubernetes.io/aws-load-balancer-scheme', /^internal$/],
  ['service.beta.kubernetes.io/azure-load-balancer-internal', /^true$/],
  ['service.beta.kubernetes.io/oci-load-balancer-internal', /^true$/],
  ['service.beta.kubernetes.io/openstack-internal-load-balancer', /^true$/],
  ['networking.gke.io/load-balancer-type', /^internal$/i],
  ['cloud.google.com/load-balancer-type', /^internal$/i],
  ['service.beta.kubernetes.io/load-balancer-source-ranges', /^[\da-f.:/, ]+$/i],
])

/** Label and annotation keys that configure Hanse itself. They are never copied. */
const OWN_KEY = /^(?:(?:[^/]+\.)?consul\.hashicorp\.com|hanse)\//
/** Labels that are never copied, because the gateway's selectors use them or Kubernetes interprets them. */
const RESERVED_LABEL =
  /^(?:app|chart|component|gateway|heritage|release|pod-template-hash)$|^(?!app\.kubernetes\.io\/)(?:[^/]+\.)?(?:kubernetes|k8s)\.io\//
/**
 * Annotations that are safe to copy to a gateway's pods and other non-Service objects: unprefixed keys and
 * `prometheus.io/`. Other prefixes can make an admission webhook add containers, networks or cloud credentials, which
 * would let a Gateway's author escalate privileges.
 */
const HARMLESS_ANNOTATION = /^(?:prometheus\.io\/)?[^/]+$/

const select = (texts: Texts = {}, isCopied: (key: string, value: string) => boolean): Texts =>
  Object.fromEntries(Object.entries(texts).filter(([key, value]) => isCopied(key, value)))

/** Returns the annotations in a Gateway's own metadata that the Helm values select for its Service. */
export const copiedGatewayAnnotations = ({ metadata }: Gateway, keys: readonly string[]): Texts =>
  select(metadata.annotations, (key) => keys.includes(key) && !OWN_KEY.test(key))

/**
 * Returns the labels and annotations to copy to a gateway's objects.
 * @param isNamespaced - whether the objects are created in the Gateway's namespace instead of the Helm release's
 */
export function infrastructureMetadata({ spec }: Gateway, isNamespaced: boolean) {
  const { labels, annotations } = spec.infrastructure ?? {}
  return {
    labels: select(labels, (key) => isNamespaced && !OWN_KEY.test(key) && !RESERVED_LABEL.test(key)),
    annotations: select(annotations, (key) => isNamespaced && HARMLESS_ANNOTATION.test(key)),
    serviceAnnotations: select(annotations, (key, value) =>
      isNamespaced ? !OWN_KEY.test(key) : RESTRICTING_ANNOTATIONS.get(key)?.test(value) === true,
    ),
  }
}

const TRAFFIC_POLICY = 'hanse/external-traffic-policy'

/** Reads the `externalTrafficPolicy` that a Gateway's annotation selects for its Service. */
export function requestedTrafficPolicy({ metadata }: Gateway): { policy?: string; problems: readonly string[] } {
  const policy = metadata.annotations?.[TRAFFIC_POLICY]
  if (policy === 'Local' || policy === 'Cluster') return { policy, problems: [] }
  return { problems: policy === undefined ? [] : [`"${TRAFFIC_POLICY}" must be "Local" or "Cluster"`] }
}
