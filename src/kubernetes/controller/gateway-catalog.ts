/**
 * The gateways of this cluster in the catalog: a service instance for each pod, with the address at which others reach it now,
 * passing while Kubernetes says that the pod is ready.
 *
 * They stand on a node of their own for each node of Kubernetes, `<node>-virtual`, because no agent answers for it.
 */
import { formatHostPort, type HostPort } from '#base'
import { type HttpClient, instancesOf, listOf } from '#client'
import { HealthCheck, type ServiceNode } from '#codec'
import { isReady, type Pod, type Service } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'
import { serviceAddress, wanAddress } from './gateway-addresses.ts'
import type { ControllerSettings, EdgeGateway } from './settings.ts'

/** What the instances of a gateway have in common. */
export interface GatewayService {
  /** As the catalog has it: `mesh-gateway`, … */
  readonly kind: string
  readonly name: string
}

/** A gateway as it stands in the catalog. */
export interface GatewayInstance {
  readonly node: string
  readonly nodeAddress: string
  readonly id: string
  readonly lan: HostPort
  readonly wan: HostPort
  readonly ready: boolean
}

const READY_CHECK = 'Kubernetes Readiness Check'
/** How the ID of this check begins, which no other has. */
const READY_CHECK_ID = 'kubernetes-readiness/'
/** Marks what the controller registered, and may take out again. */
const MANAGED = 'hanse-kubernetes'

/**
 * The mesh gateways that pods make.
 *
 * @throws GATEWAY_NO_ADDRESS while other datacenters cannot reach them
 */
export function gatewayInstances(
  { meshGateway }: Pick<ControllerSettings, 'meshGateway'>,
  pods: readonly Pod[],
  service: Service | undefined,
): readonly GatewayInstance[] {
  return instancesIn(pods, meshGateway.port, (pod) => wanAddress(meshGateway, service, pod))
}

/**
 * The instances of an ingress or terminating gateway.
 *
 * @param service - by which others reach an ingress gateway; nobody waits until it has an address outside of the cluster
 */
export function edgeInstances(
  { ports }: EdgeGateway,
  pods: readonly Pod[],
  service: Service | undefined,
): readonly GatewayInstance[] {
  const [port = 0] = ports
  return instancesIn(pods, port, (pod, lan) => {
    if (service === undefined) return lan
    try {
      return serviceAddress(service, pod)
    } catch (error) {
      if (kubernetesError.is(error, 'GATEWAY_NO_ADDRESS')) return lan
      throw error
    }
  })
}

/**
 * One for each pod; one without an address yet is not there. A pod that ends is ready while no other is, as it is for Kubernetes'
 * own Services: it takes connections until its end.
 */
function instancesIn(
  pods: readonly Pod[],
  port: number,
  wanOf: (pod: Pod, lan: HostPort) => HostPort,
): readonly GatewayInstance[] {
  const stays = ({ metadata }: Pod) => metadata.deletionTimestamp === undefined
  const isReplaced = pods.some((pod) => stays(pod) && isReady(pod))
  return pods.flatMap((pod) => {
    const { podIP = '', hostIP = '' } = pod.status ?? {}
    const node = pod.spec?.nodeName ?? ''
    if (podIP === '' || node === '') return []
    const lan = { host: podIP, port }
    return [
      {
        node: `${node}-virtual`,
        nodeAddress: hostIP,
        id: pod.metadata.name,
        lan,
        wan: wanOf(pod, lan),
        ready: isReady(pod) && (stays(pod) || !isReplaced),
      },
    ]
  })
}

/**
 * Registers these instances, and deregisters all others of the gateway that the controller has registered.
 *
 * @throws GATEWAY_NAME_TAKEN
 */
export async function keepGatewaysInCatalog(
  client: HttpClient,
  service: GatewayService,
  instances: readonly GatewayInstance[],
): Promise<void> {
  const all = await client.get(instancesOf(service.name))
  const held = all.filter(isManaged)
  // Who calls a service must not get to a gateway that comes later. One that is there is kept, whoever takes its name.
  const isNew = held.length === 0 && service.kind !== 'mesh-gateway'
  if (isNew && all.some(({ ServiceKind }) => ServiceKind !== service.kind)) {
    throw kubernetesError('GATEWAY_NAME_TAKEN', { name: service.name })
  }
  for (const instance of instances) {
    const there = held.find(({ Node, ServiceID }) => Node === instance.node && ServiceID === instance.id)
    if (there?.ServiceMeta?.[MANAGED] === versionOf(instance)) continue
    await client.expect('PUT', '/v1/catalog/register', { body: registration(service, instance) })
  }
  for (const { Node, ServiceID } of held) {
    if (instances.some(({ node, id }) => node === Node && id === ServiceID)) continue
    await client.expect('PUT', '/v1/catalog/deregister', { body: { Node, ServiceID } })
  }
}

/**
 * Deregisters what the controller has registered of gateways that are no longer wanted.
 *
 * @param namesOf - says which are wanted; it is asked last, because new ones may have come meanwhile
 */
export async function forgetOtherGateways(client: HttpClient, namesOf: () => readonly string[]): Promise<void> {
  const filter = `CheckID matches "^${READY_CHECK_ID}"`
  const checks = await client.get({ path: '/v1/health/state/any', kind: listOf(HealthCheck) }, { query: { filter } })
  for (const name of new Set(checks.map(({ ServiceName }) => ServiceName))) {
    if (name === '' || namesOf().includes(name)) continue
    // Others can give a check such an ID too: pods do in a namespace of that name.
    const instances = (await client.get(instancesOf(name))).filter(isManaged)
    for (const { Node, ServiceID } of instances) {
      if (!namesOf().includes(name)) await client.expect('PUT', '/v1/catalog/deregister', { body: { Node, ServiceID } })
    }
  }
}

/** A pod can copy the mark into its own metadata, but it cannot be of a gateway's kind. */
const isManaged = ({ ServiceKind, ServiceMeta }: ServiceNode): boolean =>
  ServiceKind.endsWith('-gateway') && ServiceMeta?.[MANAGED] !== undefined

/** Says all that was registered, so that a look at the service tells whether anything is to be done. */
const versionOf = ({ lan, wan, ready }: GatewayInstance): string =>
  `${formatHostPort(lan.host, lan.port)} ${formatHostPort(wan.host, wan.port)} ${ready ? 'passing' : 'critical'}`

function registration({ kind, name }: GatewayService, instance: GatewayInstance): object {
  const { node, nodeAddress, id, lan, wan, ready } = instance
  const addressOf = ({ host, port }: HostPort) => ({ Address: host, Port: port })
  return {
    Node: node,
    Address: nodeAddress,
    NodeMeta: { 'external-source': 'kubernetes', 'synthetic-node': 'true' },
    Service: {
      Kind: kind,
      ID: id,
      Service: name,
      ...addressOf(lan),
      TaggedAddresses: { lan: addressOf(lan), wan: addressOf(wan) },
      Meta: {
        ...(kind === 'mesh-gateway' ? { 'consul-wan-federation': '1' } : {}),
        ...{ 'external-source': 'kubernetes', [MANAGED]: versionOf(instance) },
      },
    },
    Check: {
      Node: node,
      CheckID: `${READY_CHECK_ID}${id}`,
      Name: READY_CHECK,
      Status: ready ? 'passing' : 'critical',
      Output: ready ? 'The pod is ready' : 'The pod is not ready',
      ServiceID: id,
    },
  }
}
