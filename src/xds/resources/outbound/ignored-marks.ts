/**
 * Makes Envoy ignore the refusal mark of a target that forwards it from its application. A route's retry policy covers
 * all of its clusters, so an upstream filter changes the response before the router sees it.
 */
import { ALREADY_SENT, isL7Protocol, REFUSED_HEADER, type ResolvedCluster } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import { type HTTP_OPTIONS, withHttpOptions } from '../cluster.ts'
import type { LoadAssignment, ProxyResources } from '../kinds.ts'
import type { ClusterUse } from '../sidecar-parts.ts'
import { renderedTargets } from './last-resort.ts'

type HttpOptions = Message<typeof HTTP_OPTIONS>

/** The namespace of the endpoint metadata with the value that replaces the endpoint's marks. */
const METADATA = 'hanse_marks'
const WITHDRAWN = String(ALREADY_SENT.start)

/** Envoy leaves the header alone if the value is empty. */
function overwritingMarks(value: string): HttpOptions {
  const append = { header: { key: REFUSED_HEADER, value }, append_action: 'OVERWRITE_IF_EXISTS' } as const
  return {
    http_filters: [
      {
        name: 'envoy.filters.http.header_mutation',
        typed_config: packAny('envoy.extensions.filters.http.header_mutation.v3.HeaderMutation', {
          mutations: { response_mutations: [{ append }] },
        }),
      },
      {
        name: 'envoy.filters.http.upstream_codec',
        typed_config: packAny('envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec', {}),
      },
    ],
  }
}

/** The protocol options of a cluster whose marks never count. */
export const IGNORING_MARKS = overwritingMarks(WITHDRAWN)
const BY_ENDPOINT = overwritingMarks(`%UPSTREAM_METADATA(${METADATA}:value)%`)

const withdrawing = (assignment: LoadAssignment): LoadAssignment => ({
  ...assignment,
  endpoints: assignment.endpoints?.map((locality) => ({
    ...locality,
    lb_endpoints: locality.lb_endpoints?.map((endpoint) => ({
      ...endpoint,
      metadata: { filter_metadata: { ...endpoint.metadata?.filter_metadata, [METADATA]: { value: WITHDRAWN } } },
    })),
  })),
})

/** The stage for one upstream cluster. It leaves a cluster unchanged unless a target forwards marks. */
export function withIgnoredMarks(
  { cluster, use }: { readonly cluster: ResolvedCluster; readonly use: ClusterUse },
  resources: ProxyResources,
): ProxyResources {
  const isTcp = !isL7Protocol(use.owner.Protocol)
  if (isTcp && !use.isRouted) return resources
  const targets = renderedTargets(cluster)
  // A route shares the cluster of a TCP port with the port's other callers.
  const ignored = new Set(targets.flatMap(({ Name, ForwardsMarks }) => (isTcp || ForwardsMarks ? Name : [])))
  if (ignored.size === 0) return resources
  // Envoy runs the filters of the cluster that the route names, not those of an aggregate cluster's member.
  const options = ignored.size === targets.length ? IGNORING_MARKS : BY_ENDPOINT
  const clusters = resources.clusters.map((each) =>
    each.name === cluster.Name ? withHttpOptions(each, options) : each,
  )
  if (options === IGNORING_MARKS) return { ...resources, clusters }
  const members = clusters.filter(({ name = '' }) => ignored.has(name))
  const edsNames = members.map(({ name, eds_cluster_config: eds }) => eds?.service_name || name)
  return {
    ...resources,
    clusters: clusters.map((each) =>
      members.includes(each) && each.load_assignment
        ? { ...each, load_assignment: withdrawing(each.load_assignment) }
        : each,
    ),
    endpoints: resources.endpoints.map((each) => (edsNames.includes(each.cluster_name) ? withdrawing(each) : each)),
  }
}
