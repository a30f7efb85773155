/**
 * /v1/internal/kubernetes-clusters: the Kubernetes clusters that use this datacenter's servers as external servers.
 * /v1/internal/kubernetes-controllers: the leases of all clusters' controllers.
 */
import {
  AttachedClusters,
  ControllerGrant,
  ControllerRenewal,
  ControllerRenewalRequest,
  ControllersReply,
  ControllersRequest,
  KubernetesCluster,
  KubernetesClusterRequest,
  KubernetesClustersQuery,
} from '#codec'
import { catalog } from '#endpoints'
import { lazyJsonContent } from '../http/read-plan.ts'
import { decodeJsonBody, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { createReadHandler, type RouteContext } from './read-route.ts'

const RENEWAL_BODY = { type: 'structs.ControllerRenewal', path: 'ControllerRenewal' }
const BODY = { type: 'structs.KubernetesCluster', path: 'KubernetesCluster' }

export function kubernetesClustersRoute(context: RouteContext): Route {
  const GET = createReadHandler(context, {
    operation: catalog.listKubernetesClusters,
    format: 'kubernetes clusters',
    args: ({ query }, target) => KubernetesClustersQuery.of({ ...target, WithPods: query.has('pods') }),
    present: (reply) => lazyJsonContent(() => AttachedClusters.toJson(reply)),
  })
  const PUT = uncachedHandler(async (request) => {
    const Cluster = decodeJsonBody(KubernetesCluster, await request.body(MAX_JSON_BODY_BYTES), BODY)
    const args = KubernetesClusterRequest.of({
      Cluster,
      UsesLease: request.query.has('lease'),
      Datacenter: request.datacenter,
    })
    return jsonResponse(await context.endpoints.call(catalog.attachKubernetesCluster, args, request), request.pretty)
  })
  const DELETE = uncachedHandler(async (request) => {
    const given = (name: string) => request.query.get(name) ?? ''
    const Cluster = KubernetesCluster.of({ Name: given('name'), UID: given('uid'), Release: given('release') })
    const args = KubernetesClusterRequest.of({ Cluster, Datacenter: request.datacenter })
    return jsonResponse(await context.endpoints.call(catalog.removeKubernetesCluster, args, request), request.pretty)
  })
  return { pattern: '/v1/internal/kubernetes-clusters', methods: { GET, PUT, DELETE } }
}

export function kubernetesControllersRoute({ endpoints }: RouteContext): Route {
  const GET = uncachedHandler(async (request) => {
    const { query, datacenter: Datacenter } = request
    const age = query.get('catch-up') ?? ''
    // An unreadable age counts as the strictest.
    const MaxAgeMs = /^\d{1,12}$/.test(age) ? Number(age) : 0
    const args = ControllersRequest.of({
      Datacenter,
      CatchUp: query.has('catch-up'),
      Cluster: query.get('cluster') ?? '',
      MaxAgeMs,
    })
    const reply = await endpoints.call(catalog.listControllers, args, request)
    return jsonResponse(ControllersReply.toJson(reply), request.pretty)
  })
  const PUT = uncachedHandler(async (request) => {
    const Renewal = decodeJsonBody(ControllerRenewal, await request.body(MAX_JSON_BODY_BYTES), RENEWAL_BODY)
    const args = ControllerRenewalRequest.of({ Renewal, Datacenter: request.datacenter })
    const grant = await endpoints.call(catalog.renewControllerLease, args, request)
    return jsonResponse(ControllerGrant.toJson(grant), request.pretty)
  })
  return { pattern: '/v1/internal/kubernetes-controllers', methods: { GET, PUT } }
}
