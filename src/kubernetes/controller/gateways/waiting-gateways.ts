/**
 * Decides which gateway pods may wait for their connections once they terminate: those that are being replaced, and
 * are in nobody's way. The decision is part of a pod's registration, and reaches its preStop hook as an Envoy cluster.
 *
 * A running pod has the permission in advance, because the controller and the servers may restart in the same upgrade.
 */
import { MINUTE_MS } from '#base'
import { Informer, type InformerDependencies, type InformerOptions } from '../../api/informer.ts'
import type { KubeObject } from '../../api/kube-api.ts'
import { awaitWithWatchdogPaused } from '../../api/progress.ts'
import { DEPLOYMENTS, NODES, type Pod } from '../../api/resources.ts'
import type { GatewayInstance } from './gateway-catalog.ts'

/** The chart gives a longer grace period to each pod that can wait. */
const DEFAULT_GRACE_SECONDS = 30
/** The pods of two rollouts may wait, so that a quick correction does not cut the connections from before both. */
const WAITING_PER_REPLICA = 2
const MIN_WAITING = 4
/** The time in which an autoscaler may add a node for a new pod, before the waiting pods make room. */
const UNSCHEDULABLE_MS = MINUTE_MS
/** Autoscalers taint a node that they remove, instead of cordoning it. */
const REMOVAL_TAINTS = ['ToBeDeletedByClusterAutoscaler', 'karpenter.sh/disrupted']
/** Node objects are large. */
const NODES_PER_PAGE = 100

/** The fields of a gateway's Deployment that decide. */
export interface GatewayDeployment extends KubeObject {
  readonly spec?: { readonly replicas?: number; readonly strategy?: { readonly type?: string } }
  readonly status?: { readonly conditions?: readonly { readonly type: string; readonly message?: string }[] }
}

interface Node extends KubeObject {
  readonly spec?: { readonly unschedulable?: boolean; readonly taints?: readonly { readonly key: string }[] }
}

const isTerminating = ({ metadata }: KubeObject) => metadata.deletionTimestamp !== undefined
const canWait = ({ spec }: Pod) => (spec?.terminationGracePeriodSeconds ?? 0) > DEFAULT_GRACE_SECONDS
/** A second deletion can shorten the grace period, but the kubelet does not interrupt the running hook for it. */
const isOverdue = ({ metadata }: Pod, wallMs: number) => Date.parse(metadata.deletionTimestamp ?? '') <= wallMs
const conditionOf = ({ status }: Pod, name: string) => status?.conditions?.find(({ type }) => type === name)

const isLeaving = (node: Node): boolean =>
  isTerminating(node) ||
  node.spec?.unschedulable === true ||
  (node.spec?.taints ?? []).some(({ key }) => REMOVAL_TAINTS.includes(key))

/** Whether a new pod may need what the waiting pods hold: a quota, a node's resources, or a place without anti-affinity. */
function lacksRoom({ status }: GatewayDeployment, pods: readonly Pod[], wallMs: number): boolean {
  const exceedsQuota = status?.conditions?.some(
    ({ type, message = '' }) => type === 'ReplicaFailure' && message.includes('exceeded quota'),
  )
  const isStuck = (pod: Pod) => {
    const { status, lastTransitionTime = '' } = conditionOf(pod, 'PodScheduled') ?? {}
    return !isTerminating(pod) && status === 'False' && wallMs - Date.parse(lastTransitionTime) >= UNSCHEDULABLE_MS
  }
  return exceedsQuota || pods.some(isStuck)
}

/** Returns those pods of one gateway that may wait. No I/O. */
export function podsThatMayWait(
  pods: readonly Pod[],
  deployment: GatewayDeployment | undefined,
  isNodeLeaving: (name: string) => boolean,
  wallMs: number,
): readonly Pod[] {
  const replicas = deployment?.spec?.replicas ?? 0
  if (!deployment || isTerminating(deployment) || replicas === 0 || lacksRoom(deployment, pods, wallMs)) return []
  // With this strategy, no new pod starts until the old ones are gone.
  if (deployment.spec?.strategy?.type === 'Recreate') return []
  const undisturbed = pods.filter(
    (pod) =>
      canWait(pod) &&
      !isOverdue(pod, wallMs) &&
      conditionOf(pod, 'DisruptionTarget')?.status !== 'True' &&
      !isNodeLeaving(pod.spec?.nodeName ?? ''),
  )
  const ageOrder = ({ metadata }: Pod) => `${metadata.creationTimestamp} ${metadata.name}`
  const newest = undisturbed
    .filter(isTerminating)
    .sort((a, b) => ageOrder(b).localeCompare(ageOrder(a)))
    .slice(0, Math.max(MIN_WAITING, WAITING_PER_REPLICA * replicas))
  return undisturbed.filter((pod) => !isTerminating(pod) || newest.includes(pod))
}

type DeploymentQuery = Pick<InformerOptions<GatewayDeployment>, 'namespace' | 'labelSelector' | 'onChange'>

/** Watches the Deployments of some gateways, and the nodes, from the moment when a pod can wait. */
export class WaitingGateways {
  readonly #query: DeploymentQuery
  readonly #dependencies: InformerDependencies
  #watches: ReturnType<typeof startWatches> | undefined

  /** The watches stay out of the watch set, because `-wait` would otherwise list all nodes. */
  constructor(query: DeploymentQuery, { watches: _, ...dependencies }: InformerDependencies) {
    this.#query = query
    this.#dependencies = dependencies
  }

  /** Marks the instances whose pods may wait. None may while the controller is not allowed to see a node's drain. */
  async mark(
    instances: readonly GatewayInstance[],
    pods: readonly Pod[],
    deployment: { readonly name: string; readonly namespace: string },
  ): Promise<readonly GatewayInstance[]> {
    if (!pods.some(canWait)) return instances
    this.#watches ??= startWatches(this.#query, this.#dependencies)
    const { deployments, nodes } = this.#watches
    await awaitWithWatchdogPaused(Promise.all([deployments.answered, nodes.answered]))
    if (!nodes.isKnown() || !deployments.isKnown()) return instances
    const waiting = podsThatMayWait(
      pods,
      deployments.informer.get(deployment.name, deployment.namespace),
      (name) => nodes.informer.get(name) !== undefined,
      this.#dependencies.clock.wallMs(),
    ).map(({ metadata }) => metadata.name)
    return instances.map((each) => (waiting.includes(each.pod?.name ?? each.id) ? { ...each, waits: true } : each))
  }
}

function startWatches(query: DeploymentQuery, dependencies: InformerDependencies) {
  const start = <T extends KubeObject>(options: InformerOptions<T>) => {
    const forbidden = Promise.withResolvers<void>()
    let hasListed = false
    const onChange = () => {
      hasListed = true
      options.onChange()
    }
    const informer = new Informer<T>({ ...options, onChange, onForbidden: () => forbidden.resolve() }, dependencies)
    const isKnown = () => hasListed
    return { informer, answered: Promise.race([informer.ready, forbidden.promise]), isKnown }
  }
  const trim = ({ metadata: { name } }: Node) => ({ metadata: { name } })
  return {
    deployments: start<GatewayDeployment>({ resource: DEPLOYMENTS, ...query }),
    nodes: start<Node>({
      resource: NODES,
      pageSize: NODES_PER_PAGE,
      filter: isLeaving,
      trim,
      onChange: query.onChange,
    }),
  }
}
