/**
 * Installs the recommended federation with the workload, and reads and changes its Kubernetes objects.
 */
import type { Clusters } from '../kube/clusters.ts'
import { Installation } from '../kube/installation.ts'
import { loadPreviousImage, previousProgram } from '../kube/previous-release.ts'
import { eventually } from '../support/eventually.ts'
import { CONTEXTS, type Context, echoDefaults, intentions, proxyDefaults, workload } from './manifests.ts'
import { options } from './options.ts'

const SETTLE_MS = 240_000
/** A gateway that is still terminating after this long has outlasted a drain, and so waits for its connections. */
const DRAIN_MS = 60_000
/** The previous release's gateways cannot wait, and those of a hub would wait for their tunnels until the limit. */
export const GATEWAYS_WAIT = !options.previousRelease && !options.outboundOnly
const ENTRY_KINDS = 'servicerouters,serviceresolvers,serviceintentions,servicedefaults,proxydefaults'

/** A pod that has not been removed yet. */
export interface Pod {
  readonly context: Context
  readonly namespace: string
  readonly name: string
  readonly uid: string
  readonly node: string | undefined
  /** The chart's component, or the workload's name. */
  readonly role: string | undefined
  readonly restarts: number
  readonly hasSidecar: boolean
  /** Whether the pod is a replaced mesh gateway that waits for its connections. */
  readonly isWaiting: boolean
}

/** The fields of Pods, Deployments, StatefulSets and custom resources that the suite reads. */
interface Item {
  kind: string
  metadata: Record<'name' | 'namespace' | 'uid', string> & {
    generation?: number
    deletionTimestamp?: string
    deletionGracePeriodSeconds?: number
    labels?: Record<string, string>
  }
  spec: { nodeName?: string; replicas?: number; initContainers?: { name: string }[] }
  status?: Partial<Record<'observedGeneration' | 'replicas' | 'updatedReplicas' | 'readyReplicas', number>> & {
    conditions?: { type: string; status: string; observedGeneration?: number }[]
    containerStatuses?: { restartCount: number }[]
    initContainerStatuses?: { restartCount: number }[]
  }
}

function isWaiting({ labels, deletionTimestamp = '', deletionGracePeriodSeconds = 0 }: Item['metadata']): boolean {
  const deletedMs = Date.parse(deletionTimestamp) - deletionGracePeriodSeconds * 1_000
  return GATEWAYS_WAIT && labels?.component === 'mesh-gateway' && Date.now() - deletedMs > DRAIN_MS
}

function isSettled({ kind, metadata, spec, status = {} }: Item): boolean {
  if (metadata.deletionTimestamp) return kind === 'Pod' && isWaiting(metadata)
  if (spec.replicas !== undefined) {
    const counts = [status.replicas, status.updatedReplicas, status.readyReplicas]
    return status.observedGeneration === metadata.generation && counts.every((count = 0) => count === spec.replicas)
  }
  const condition = status.conditions?.find(({ type }) => type === (kind === 'Pod' ? 'Ready' : 'Synced'))
  return condition?.status === 'True' && (condition.observedGeneration ?? metadata.generation) === metadata.generation
}

function podOf(context: Context, { metadata, spec, status }: Item): Pod {
  const { name, namespace, uid, labels } = metadata
  const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])]
  const restarts = containers.reduce((sum, { restartCount }) => sum + restartCount, 0)
  const hasSidecar = spec.initContainers?.some((each) => each.name === 'envoy-sidecar') ?? false
  return {
    context,
    namespace,
    name,
    uid,
    node: spec.nodeName,
    role: labels?.component ?? labels?.app,
    restarts,
    hasSidecar,
    isWaiting: isWaiting(metadata),
  }
}

/** Both clusters, with Hanse and the workload. */
export class Federation {
  readonly clusters: Clusters
  readonly primary: Installation
  /** The pods at the end of the last `settle()`. */
  pods: readonly Pod[] = []
  /** The nodes that the current step has drained. */
  readonly drained = new Set<string | undefined>()

  constructor(clusters: Clusters) {
    this.clusters = clusters
    this.primary = new Installation(clusters, 'dc1')
  }

  /** Installs Hanse with further `name=value` settings. */
  install(settings: readonly string[]): void {
    const size = options.short ? ['server.replicas=1', `meshGateway.replicas=${options.outboundOnly ? 2 : 1}`] : []
    const limit = options.outboundOnly ? ['meshGateway.drainSeconds=55'] : []
    const set = [...size, ...limit, ...settings].map((setting) => `-set ${setting}`).join(' ')
    if (options.previousRelease) {
      loadPreviousImage(this.clusters)
      this.clusters.sh(`'${previousProgram()}' k8s install -context dc1 -context dc2 ${set}`)
      return
    }
    const flags = `-invite=${!options.secret} ${options.outboundOnly ? '-outbound-only' : ''} ${set}`
    this.clusters.sh(`hanse k8s federate -primary-context dc1 -secondary-context dc2 ${flags}`)
  }

  /** Creates or updates the workload. */
  async deploy(): Promise<void> {
    for (const context of CONTEXTS) this.apply(context, ...workload(context))
    this.apply('dc1', proxyDefaults(), echoDefaults(), intentions('echo', { caller: 'allow', guest: 'allow' }))
    await this.settle()
  }

  /** Runs kubectl. @returns its standard output */
  kubectl(context: Context, command: string): string {
    return this.clusters.sh(`kubectl --context ${context} ${command}`)
  }

  /** Creates or updates objects. */
  apply(context: Context, ...items: readonly object[]): void {
    this.clusters.write('objects.json', { apiVersion: 'v1', kind: 'List', items })
    this.kubectl(context, 'apply --filename objects.json')
  }

  /** Deletes objects. */
  delete(context: Context, ...items: readonly object[]): void {
    this.clusters.write('objects.json', { apiVersion: 'v1', kind: 'List', items })
    this.kubectl(context, 'delete --ignore-not-found --filename objects.json')
  }

  /** Drains a node, and uncordons it again. */
  drain(context: Context, node: string, flags: string): void {
    this.drained.add(node)
    try {
      this.kubectl(context, `drain ${node} --delete-emptydir-data --ignore-daemonsets ${flags}`)
    } finally {
      this.kubectl(context, `uncordon ${node}`)
    }
  }

  /** Waits for the address of a Service's load balancer. */
  addressOf(context: Context, namespace: string, name: string): Promise<string> {
    const read = `get service ${name} --namespace ${namespace} --output jsonpath='{.status.loadBalancer.ingress[0].ip}'`
    return this.clusters.until(`${name} has an address`, `kubectl --context ${context} ${read}`, Boolean)
  }

  /** Waits until all rollouts are complete, all pods are ready, waiting or gone, and all custom resources are synced. */
  async settle(timeoutMs = SETTLE_MS): Promise<void> {
    const pods: Pod[] = []
    for (const context of CONTEXTS) {
      const kinds = `deployments,statefulsets,pods,${ENTRY_KINDS}`
      const attempt = () => {
        const { items }: { items: Item[] } = JSON.parse(this.kubectl(context, `get ${kinds} --all-namespaces -o json`))
        const waiting = items.filter((item) => !isSettled(item))
        const names = waiting.map(({ kind, metadata }) => `${kind} ${metadata.namespace}/${metadata.name}`)
        if (waiting.length > 0) throw new Error(names.join(', '))
        pods.push(...items.filter(({ kind }) => kind === 'Pod').map((item) => podOf(context, item)))
      }
      await eventually(`${context} has settled`, attempt, { timeoutMs, pollMs: 1_500 })
    }
    this.pods = pods
  }
}
