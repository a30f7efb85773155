/**
 * Parses the upstreams annotation, a comma-separated list of `db:5000`, `db.shop:5000`, `pay:5001:dc2`,
 * `prepared_query:near:5002`, or the labeled forms `db.svc.shop.ns.dc2.dc:5000` and `db.svc.shop.ns.partner.peer:5000`.
 *
 * Source: Consul's documentation of the annotation connect-service-upstreams.
 */
import { isNamespaceName, isPeerName, qualifiedName } from '#mesh'
import { type AnnotationReader, invalidAnnotationError } from './annotations.ts'

/** An explicit upstream, which the pod calls on a localhost port. */
export interface PodUpstream {
  readonly kind: 'service' | 'prepared_query'
  /** The name in the catalog. Namespace-qualified if the pod was injected with Consul namespaces enabled. */
  readonly name: string
  /** The name as written in the annotation, without its namespace. */
  readonly shortName: string
  /** The upstream's datacenter; empty for the pod's own datacenter. */
  readonly datacenter: string
  /** The peer that exports the service, if any. */
  readonly peer?: string
  readonly port: number
}

/** How upstream names are qualified when Consul namespaces are enabled. */
export interface UpstreamNaming {
  /** The pod's namespace, which is the default for its upstreams. */
  readonly namespace: string
  /** True in the first step of a name migration, when not every service has its qualified name yet. */
  readonly usesFlatNames: boolean
}

const NAME = 'connect-service-upstreams'
const FORM = 'NAME:PORT, NAME:PORT:DATACENTER, prepared_query:NAME:PORT or NAME.svc[.DATACENTER.dc|.PEER.peer]:PORT'
const NAMESPACED_FORM =
  'NAME[.NAMESPACE]:PORT[:DATACENTER], prepared_query:NAME:PORT or NAME.svc[.NAMESPACE.ns][.DATACENTER.dc|.PEER.peer]:PORT'

/**
 * Parses a pod's upstreams annotation.
 * @param naming - undefined if the pod was injected without Consul namespaces
 * @throws ANNOTATION_INVALID
 */
export const parseUpstreamsAnnotation = (
  annotations: AnnotationReader,
  naming?: UpstreamNaming,
): readonly PodUpstream[] => annotations.words(NAME).map((text) => upstreamOf(text, naming))

function upstreamOf(text: string, naming: UpstreamNaming | undefined): PodUpstream {
  const words = text.split(':').map((word) => word.trim())
  const isQuery = words[0] === 'prepared_query'
  const [place = '', portText = '', behind = '', ...more] = isQuery ? words.slice(1) : words
  const port = /^\d+$/.test(portText) ? Number(portText) : 0
  const bad = (form = naming ? NAMESPACED_FORM : FORM) => invalidAnnotationError(NAME, text, form)
  if (place === '' || port < 1 || port > 65_535 || more.length > 0) throw bad()
  if (isQuery) {
    if (behind !== '') throw bad()
    return { kind: 'prepared_query', name: place, shortName: place, datacenter: '', port }
  }
  const [shortName = '', ...labels] = place.split('.')
  const location = locationOf(labels, behind)
  if (shortName === '' || location === undefined) throw bad()
  const { namespace, datacenter, peer } = location
  if (namespace !== undefined && !isNamespaceName(namespace)) throw bad()
  if (peer !== undefined) {
    if (!isPeerName(peer)) throw bad()
    // The namespace is the peer's, so neither the pod's namespace nor this cluster's naming applies.
    const name = namespace === undefined ? shortName : qualifiedName(namespace, shortName)
    return { kind: 'service', name, shortName, datacenter, peer, port }
  }
  if (namespace !== undefined && !naming)
    throw bad(`${FORM}; specifying a namespace requires global.enableConsulNamespaces`)
  const name = !naming || naming.usesFlatNames ? shortName : qualifiedName(namespace ?? naming.namespace, shortName)
  return { kind: 'service', name, shortName, datacenter, port }
}

/**
 * Parses the dot-separated parts after the service name, such as `svc.shop.ns.dc2.dc`. Returns undefined for
 * partitions, which are not supported.
 *
 * @param behind - the datacenter given after the port, such as `dc2` in `pay:5001:dc2`
 */
function locationOf(labels: readonly string[], behind: string) {
  if (labels[0] !== 'svc') return labels.length > 1 ? undefined : { namespace: labels[0], datacenter: behind }
  const match = /^svc(?:\.([^.]+)\.ns)?(?:\.([^.]+)\.dc|\.([^.]+)\.peer)?$/.exec(labels.join('.'))
  return match === null || behind !== ''
    ? undefined
    : { namespace: match[1], datacenter: match[2] ?? '', peer: match[3] }
}

/** The environment variables that give the application its upstreams' addresses. */
export const upstreamEnvVars = (upstreams: readonly PodUpstream[]): { name: string; value: string }[] =>
  upstreams
    .filter(({ kind }) => kind === 'service')
    .flatMap(({ shortName, port }) => {
      const prefix = `${shortName.replaceAll('-', '_').toUpperCase()}_CONNECT_SERVICE`
      return [
        { name: `${prefix}_HOST`, value: '127.0.0.1' },
        { name: `${prefix}_PORT`, value: String(port) },
      ]
    })
