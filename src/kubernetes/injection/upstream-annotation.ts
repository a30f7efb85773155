/**
 * Parses the upstreams annotation, a comma-separated list of `db:5000`, `pay:5001:dc2`, `prepared_query:near:5002`, or
 * the labeled form `db.svc.dc2.dc:5000`.
 *
 * Source: Consul's documentation of the annotation connect-service-upstreams.
 */
import { type Annotations, invalidAnnotation } from './annotations.ts'

/** An explicit upstream, which the pod calls on a localhost port. */
export interface PodUpstream {
  readonly kind: 'service' | 'prepared_query'
  readonly name: string
  /** The upstream's datacenter; empty for the pod's own datacenter. */
  readonly datacenter: string
  readonly port: number
}

const NAME = 'connect-service-upstreams'
const FORM = 'NAME:PORT, NAME:PORT:DATACENTER, prepared_query:NAME:PORT or NAME.svc[.DATACENTER.dc]:PORT'

/** @throws ANNOTATION_INVALID */
export const upstreamsOf = (annotations: Annotations): readonly PodUpstream[] => annotations.words(NAME).map(upstreamOf)

function upstreamOf(text: string): PodUpstream {
  const words = text.split(':').map((word) => word.trim())
  const isQuery = words[0] === 'prepared_query'
  const [place = '', portText = '', behind = '', ...more] = isQuery ? words.slice(1) : words
  const port = /^\d+$/.test(portText) ? Number(portText) : 0
  const bad = () => invalidAnnotation(NAME, text, FORM)
  if (place === '' || port < 1 || port > 65_535 || more.length > 0) throw bad()
  if (isQuery) {
    if (behind !== '') throw bad()
    return { kind: 'prepared_query', name: place, datacenter: '', port }
  }
  const [name = '', label, ...labelled] = place.split('.')
  if (label === undefined) return { kind: 'service', name, datacenter: behind, port }
  // Namespaces, partitions and peers are not supported.
  if (label !== 'svc' || behind !== '' || name === '') throw bad()
  if (labelled.length === 0) return { kind: 'service', name, datacenter: '', port }
  const [datacenter = '', kind] = labelled
  if (labelled.length !== 2 || kind !== 'dc' || datacenter === '') throw bad()
  return { kind: 'service', name, datacenter, port }
}

/** The environment variables that give the application its upstreams' addresses. */
export const upstreamVariables = (upstreams: readonly PodUpstream[]): { name: string; value: string }[] =>
  upstreams
    .filter(({ kind }) => kind === 'service')
    .flatMap(({ name, port }) => {
      const prefix = `${name.replaceAll('-', '_').toUpperCase()}_CONNECT_SERVICE`
      return [
        { name: `${prefix}_HOST`, value: '127.0.0.1' },
        { name: `${prefix}_PORT`, value: String(port) },
      ]
    })
