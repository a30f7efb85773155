/**
 * Registers this cluster's gateways in the catalog: one service instance per pod, with the pod's current address and a
 * health check that mirrors pod readiness.
 *
 * No agent runs for gateway pods, so they are registered on a synthetic catalog node, one per Kubernetes node. Other
 * clusters of the datacenter may have instances of the same gateway.
 */
import { hash } from 'node:crypto'
import { formatHostPort, type HostPort } from '#base'
import { type HttpClient, nonNullList, serviceInstancesResource } from '#client'
import { HealthCheck, type ServiceNode } from '#codec'
import {
  clusterMeta,
  clusterOfInstance,
  FAST_STATS_TAGS_CONFIG_KEY,
  GATEWAY_POD_META_KEY,
  gatewayAddressTag,
  INSTANCE_ROUTING_META,
  isAgentNode,
  POD_MANAGED_BY_META_VALUE,
  POD_UID_META_KEY,
  podConfigOf,
  type TunnelRole,
  tunnelMeta,
  tunnelRoleOf,
  virtualNodeName,
} from '#mesh'
import { isPodReady, type Pod, type Service } from '../../api/resources.ts'
import { kubernetesError } from '../../errors.ts'
import type { NodeLocality, NodeLocalityCache } from '../../registration/node-localities.ts'
import { type ControllerSettings, type EdgeGateway, isOutboundOnly } from '../settings.ts'
import {
  furtherPodIPs,
  furtherServiceAddresses,
  resolveGatewayWanAddress,
  resolveServiceAddress,
} from './gateway-addresses.ts'

/** The service that a gateway's instances belong to. */
export interface GatewayService {
  /** The service kind in the catalog, e.g. `mesh-gateway`. */
  readonly kind: string
  readonly name: string
}

/** One gateway pod as a catalog instance. */
export interface GatewayInstance {
  /** The Kubernetes node. */
  readonly node: string
  readonly nodeAddress: string
  readonly id: string
  readonly lan: HostPort
  readonly wan: HostPort
  /** A mesh gateway's other addresses. */
  readonly further?: Readonly<Record<'lan' | 'wan', readonly HostPort[]>>
  readonly ready: boolean
  /** Whether the pod may wait for its connections when it terminates. */
  readonly waits?: boolean
  /** Whether the pod is a mesh gateway that supports instance routing. */
  readonly routesInstances?: boolean
  /** Set if the pod is a mesh gateway with a tunnel agent. */
  readonly tunnelRole?: TunnelRole
  readonly locality?: NodeLocality | undefined
  /**
   * The pod's identity. If set, the registration authorizes the pod's ACL token to act as the gateway
   * (docs/decisions/0018-pod-identity.md).
   */
  readonly pod?: { readonly namespace: string; readonly name: string; readonly uid: string }
}

const READY_CHECK = 'Kubernetes Readiness Check'
/** ID prefix of the health check that mirrors a gateway pod's readiness. */
const READY_CHECK_ID_PREFIX = 'kubernetes-readiness/'
/** Marks the mesh gateway pods that support instance routing. The chart of 0.6.0 omits it with Envoy before 1.38. */
const INSTANCE_ROUTING_LABEL = 'hanse-instance-routing'

/** The chart labels the pods that have a tunnel agent with the key and value of their service meta. */
const tunnelRoleOfPod = ({ metadata }: Pod) => tunnelRoleOf({ Meta: metadata.labels ?? null })

/**
 * Converts mesh gateway pods to catalog instances.
 *
 * @throws GATEWAY_NO_ADDRESS while the gateways have no WAN address
 */
export function buildMeshGatewayInstances(
  settings: Pick<ControllerSettings, 'meshGateway' | 'tunnelRole'>,
  pods: readonly Pod[],
  service: Service | undefined,
): readonly GatewayInstance[] {
  const { meshGateway } = settings
  const { port, wanAddress } = meshGateway
  // When a datacenter becomes outbound-only, its old pods lose their Service. They must not block their replacements.
  const wanOf = (pod: Pod, lan: HostPort) =>
    isOutboundOnly(settings) || tunnelRoleOfPod(pod) === 'outbound'
      ? lan
      : resolveGatewayWanAddress(meshGateway, service, pod)
  return instancesIn(pods, port, wanOf).map((instance) => {
    const pod = pods.find(({ metadata }) => metadata.name === instance.id)
    if (!service || !pod || instance.tunnelRole === 'outbound') return instance
    const lan = furtherPodIPs(service, pod).map((host) => ({ host, port }))
    const wan = wanAddress.source === 'Service' ? furtherServiceAddresses(service, pod, instance.wan) : []
    return lan.length + wan.length === 0 ? instance : { ...instance, further: { lan, wan } }
  })
}

/**
 * Converts the pods of an ingress or terminating gateway to catalog instances.
 *
 * @param service - an ingress gateway's Service; the pod address is used until the Service has an external address
 * @param isNamespaced - whether the pods run outside the release's namespace
 */
export function buildEdgeGatewayInstances(
  { ports }: EdgeGateway,
  pods: readonly Pod[],
  service: Service | undefined,
  isNamespaced = false,
): readonly GatewayInstance[] {
  const [port = 0] = ports
  const instances = instancesIn(pods, port, (pod, lan) => {
    if (service === undefined) return lan
    try {
      return resolveServiceAddress(service, pod)
    } catch (error) {
      if (kubernetesError.is(error, 'GATEWAY_NO_ADDRESS')) return lan
      throw error
    }
  })
  if (!isNamespaced) return instances
  return instances.map((instance) => {
    const { namespace = '', uid = '' } = pods.find(({ metadata }) => metadata.name === instance.id)?.metadata ?? {}
    // Prefix the ID with `namespace:`, so that a tenant cannot overwrite another instance by choosing a pod name. No
    // other kind of instance ID contains a colon.
    return { ...instance, id: `${namespace}:${instance.id}`, pod: { namespace, name: instance.id, uid } }
  })
}

/** Adds the locality of each instance's node. */
export const withLocalities = (instances: readonly GatewayInstance[], nodes: NodeLocalityCache | undefined) =>
  instances.map((each) => ({ ...each, locality: nodes?.of(each.node) }))

/**
 * Returns one instance per pod that has an IP. As in Kubernetes Services, a terminating pod still counts as ready while
 * no other pod is ready, because the terminating pod accepts connections until it exits.
 */
function instancesIn(
  pods: readonly Pod[],
  port: number,
  wanOf: (pod: Pod, lan: HostPort) => HostPort,
): readonly GatewayInstance[] {
  const stays = ({ metadata }: Pod) => metadata.deletionTimestamp === undefined
  const isReplaced = pods.some((pod) => stays(pod) && isPodReady(pod))
  return pods.flatMap((pod) => {
    const { podIP = '', hostIP = '', phase } = pod.status ?? {}
    const node = pod.spec?.nodeName ?? ''
    // An evicted pod keeps its address until it is deleted.
    if (podIP === '' || node === '' || phase === 'Failed' || phase === 'Succeeded') return []
    const lan = { host: podIP, port }
    const tunnelRole = tunnelRoleOfPod(pod)
    return [
      {
        node,
        nodeAddress: hostIP,
        id: pod.metadata.name,
        lan,
        wan: wanOf(pod, lan),
        ready: isPodReady(pod) && (stays(pod) || !isReplaced),
        ...(pod.metadata.labels?.[INSTANCE_ROUTING_LABEL] === 'true' && { routesInstances: true }),
        ...(tunnelRole && { tunnelRole }),
      },
    ]
  })
}

/**
 * Registers these instances, and deregisters the gateway's other controller-managed instances in the cluster.
 *
 * @throws GATEWAY_NAME_TAKEN
 */
export async function reconcileGatewayInstances(
  client: HttpClient,
  service: GatewayService,
  instances: readonly GatewayInstance[],
  cluster: string,
): Promise<void> {
  const all = await client.get(serviceInstancesResource(service.name))
  const held = all.filter(isManagedBy(cluster))
  // A new gateway must not capture the traffic of an existing service with the same name. An already registered gateway
  // stays, even if a service takes its name later.
  const isNew = held.length === 0 && service.kind !== 'mesh-gateway'
  if (isNew && all.some(({ ServiceKind }) => ServiceKind !== service.kind)) {
    throw kubernetesError('GATEWAY_NAME_TAKEN', { name: service.name })
  }
  const nodeOf = ({ node }: GatewayInstance) => virtualNodeName(node, cluster)
  for (const instance of instances) {
    const there = held.find(({ Node, ServiceID }) => Node === nodeOf(instance) && ServiceID === instance.id)
    if (there?.ServiceMeta?.[GATEWAY_POD_META_KEY] === versionOf(instance)) continue
    await client.expect('PUT', '/v1/catalog/register', { body: registration(service, instance, cluster) })
  }
  for (const { Node, ServiceID } of held) {
    if (instances.some((each) => nodeOf(each) === Node && each.id === ServiceID)) continue
    await client.expect('PUT', '/v1/catalog/deregister', { body: { Node, ServiceID } })
  }
}

/**
 * Deregisters a cluster's controller-managed instances of gateways that should no longer exist.
 *
 * @param namesOf - returns the desired gateways; called as late as possible, because new ones may appear meanwhile
 */
export async function deregisterObsoleteGateways(
  client: HttpClient,
  namesOf: () => readonly string[],
  cluster: string,
): Promise<void> {
  const filter = `CheckID matches "^${READY_CHECK_ID_PREFIX}"`
  const checks = await client.get(
    { path: '/v1/health/state/any', kind: nonNullList(HealthCheck) },
    { query: { filter } },
  )
  for (const name of new Set(checks.map(({ ServiceName }) => ServiceName))) {
    if (name === '' || namesOf().includes(name)) continue
    // The check ID alone does not identify a gateway: the checks of application pods in a namespace named
    // "kubernetes-readiness" have the same prefix.
    const instances = (await client.get(serviceInstancesResource(name))).filter(isManagedBy(cluster))
    for (const { Node, ServiceID } of instances) {
      if (!namesOf().includes(name)) await client.expect('PUT', '/v1/catalog/deregister', { body: { Node, ServiceID } })
    }
  }
}

/**
 * Whether a cluster's controller registered an instance as a gateway. The meta key alone is not proof, because a
 * pod can copy that key into its own metadata. But an application pod cannot register with a gateway kind.
 */
const isManagedBy =
  (cluster: string) =>
  ({ ID, ServiceKind, ServiceMeta }: ServiceNode): boolean =>
    !isAgentNode({ ID }) &&
    ServiceKind.endsWith('-gateway') &&
    ServiceMeta?.[GATEWAY_POD_META_KEY] !== undefined &&
    clusterOfInstance({ Meta: ServiceMeta }) === cluster

/**
 * A fingerprint of the registration, stored in the service meta so that one catalog read shows whether an update is
 * needed.
 */
const versionOf = ({
  lan,
  wan,
  further,
  ready,
  pod,
  locality,
  routesInstances,
  tunnelRole,
  waits,
}: GatewayInstance): string =>
  [
    ...[formatHostPort(lan.host, lan.port), formatHostPort(wan.host, wan.port), ready ? 'passing' : 'critical'],
    ...(pod ? [pod.uid] : []),
    ...(locality ? [`${locality.Region}/${locality.Zone}`] : []),
    ...(routesInstances ? ['instances'] : []),
    ...(tunnelRole ? [tunnelRole] : []),
    ...(waits ? ['waits'] : []),
    // Hashed, because a meta value has at most 512 characters.
    ...(further ? [hash('sha256', JSON.stringify(further)).slice(0, 16)] : []),
  ].join(' ')

function registration({ kind, name }: GatewayService, instance: GatewayInstance, cluster: string): object {
  const node = virtualNodeName(instance.node, cluster)
  const { nodeAddress, id, lan, further, ready, pod, locality } = instance
  const addressOf = ({ host, port }: HostPort) => ({ Address: host, Port: port })
  const tagged = (['lan', 'wan'] as const).flatMap((side) =>
    [instance[side], ...(further?.[side] ?? [])].map((each, at) => [gatewayAddressTag(side, at), addressOf(each)]),
  )
  const Config = {
    ...(kind === 'mesh-gateway' && { [FAST_STATS_TAGS_CONFIG_KEY]: true }),
    ...podConfigOf({ waitsForConnections: instance.waits }),
  }
  return {
    Node: node,
    Address: nodeAddress,
    NodeMeta: { 'external-source': 'kubernetes', 'synthetic-node': 'true' },
    Service: {
      Kind: kind,
      ID: id,
      Service: name,
      ...addressOf(lan),
      TaggedAddresses: Object.fromEntries(tagged),
      ...(locality && { Locality: locality }),
      ...(Object.keys(Config).length > 0 && { Proxy: { Config } }),
      Meta: {
        ...(kind === 'mesh-gateway' ? { 'consul-wan-federation': '1' } : {}),
        ...(instance.routesInstances && INSTANCE_ROUTING_META),
        ...(kind === 'mesh-gateway' && instance.tunnelRole && tunnelMeta(instance.tunnelRole)),
        ...(pod && { 'managed-by': POD_MANAGED_BY_META_VALUE, [POD_UID_META_KEY]: pod.uid }),
        ...(pod && { 'k8s-namespace': pod.namespace, 'pod-name': pod.name }),
        ...{ 'external-source': 'kubernetes', [GATEWAY_POD_META_KEY]: versionOf(instance) },
        ...clusterMeta(cluster),
      },
    },
    Check: {
      Node: node,
      CheckID: `${READY_CHECK_ID_PREFIX}${id}`,
      Name: READY_CHECK,
      Status: ready ? 'passing' : 'critical',
      Output: ready ? 'The pod is ready' : 'The pod is not ready',
      ServiceID: id,
    },
  }
}
