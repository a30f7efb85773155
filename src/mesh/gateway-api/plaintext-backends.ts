/**
 * Sends a route's requests to a backend without sidecars, as long as the mesh has no healthy instance of it.
 *
 * Such a backend enforces no intentions, so the caller's proxy gets its endpoints only if the call is allowed outright.
 */
import { hash } from 'node:crypto'
import { ObjectIdentityMemo } from '#base'
import type { KubernetesRoute, PlaintextBackend } from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import type { UpstreamWithClusters } from '../proxy-config/build-upstream.ts'
import type { ResolvedCluster, ResolvedUpstream } from '../proxy-config/types.ts'
import type { UpstreamQuery } from '../proxy-config/upstreams.ts'

/** Starts the name of each cluster for a backend without sidecars. */
export const PLAINTEXT_CLUSTER_PREFIX = 'plaintext_'

const digest = (text: string): string => hash('sha256', text).slice(0, 20)

/** Adds a backend's endpoints to its query, under an ID that no other Kubernetes Service or decision shares. */
export function withPlaintextQuery(query: UpstreamQuery, backend: PlaintextBackend, isAllowed: boolean): UpstreamQuery {
  const id = `?${isAllowed ? 'plaintext' : 'denied'}=${digest(`${backend.Record}:${backend.Port}`)}${query.id}`
  return { ...query, id, listener: { ...query.listener, Name: id }, plaintext: isAllowed ? backend : 'denied' }
}

/** Returns the services among a route's backends and mirrors that have no sidecars. */
export const plaintextBackendServices = ({ Rules, Plaintext }: KubernetesRoute): readonly string[] =>
  (Rules ?? [])
    .flatMap(({ Filters, Backends }) => [
      ...(Filters.Mirrors ?? []),
      ...(Backends ?? []).flatMap((backend) => [backend, ...(backend.Filters.Mirrors ?? [])]),
    ])
    .flatMap(({ Target }) => (Plaintext?.some(({ Record }) => Record === Target.Record) ? Target.Service : []))

const replacements = new ObjectIdentityMemo<Pick<UpstreamWithClusters, 'upstream' | 'clusters'>>()

/** Returns the upstream that serves a route's backend. */
export function withPlaintextEndpoints(query: UpstreamQuery, built: UpstreamWithClusters): UpstreamWithClusters {
  const { upstream, clusters } = built
  const [cluster] = clusters
  const { plaintext } = query
  if (!plaintext || !cluster || clusters.length > 1 || !isVacant(cluster, upstream)) return built
  const replacement = replacements.get([query, upstream, cluster], () =>
    deepFreeze(
      plaintext === 'denied'
        ? { upstream: { ...upstream, IsDenied: true }, clusters }
        : plaintextUpstream(upstream, cluster, plaintext, query.routeProtocol !== undefined),
    ),
  )
  return { ...built, ...replacement }
}

/** Whether a cluster is the whole local service, rather than a redirect or subset, and has no usable endpoint. */
function isVacant({ Targets }: ResolvedCluster, { Chain, Name, Datacenter }: ResolvedUpstream): boolean {
  const primary = Chain.Targets?.[Targets[0]?.TargetID ?? '']
  return (
    primary?.Service === Name &&
    primary.Datacenter === Datacenter &&
    primary.ServiceSubset === '' &&
    Targets.every(({ Endpoints, Pending }) => !Pending && !Endpoints.some(({ Healthy }) => Healthy))
  )
}

function plaintextUpstream(
  upstream: ResolvedUpstream,
  { Name: meshName, Targets, ConnectTimeoutMs }: ResolvedCluster,
  { Endpoints: listed, IsHttp2 }: PlaintextBackend,
  isHttp: boolean,
): Pick<UpstreamWithClusters, 'upstream' | 'clusters'> {
  const Name = `${PLAINTEXT_CLUSTER_PREFIX}${digest(upstream.ID)}~${meshName.split('~').at(-1)}`
  const { TargetID, Datacenter, SNI } = Targets[0]!
  const Endpoints = (listed ?? []).map((each) => ({ ...each, Healthy: true, Weight: 1 }))
  const target = { Name, TargetID, Datacenter, SNI, ConnectTimeoutMs, Endpoints, ForwardsMarks: true }
  return {
    upstream: {
      ...upstream,
      Protocol: isHttp && IsHttp2 ? 'http2' : upstream.Protocol,
      ClusterOfNode: Object.fromEntries(Object.keys(upstream.ClusterOfNode).map((node) => [node, Name])),
      Splits: [{ Weight: 100, Cluster: Name }],
    },
    clusters: [
      {
        Name,
        ConnectTimeoutMs,
        Targets: [{ ...target, SpiffeIDs: [], Gateway: 'none', Pending: false, IsPlaintext: true }],
      },
    ],
  }
}
