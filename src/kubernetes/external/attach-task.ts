/**
 * The controller's task that claims the cluster's name on external servers, before any other task writes there.
 *
 * Once the servers have the claim, problems are only reported: a controller that stopped would leave the instances of
 * deleted pods in the catalog, and keep new pods from starting.
 */
import { MINUTE_MS, raceWithAbort, SECOND_MS } from '#base'
import { KUBERNETES_CLUSTERS_RESOURCE } from '#client'
import { KubernetesCluster } from '#codec'
import { CLUSTER_LIMITS } from '#mesh'
import type { KubeApi } from '../api/kube-api.ts'
import { NAMESPACES, NODES, PODS } from '../api/resources.ts'
import type { Attachment, LeaderTasks } from '../controller/leader-tasks.ts'
import { kubernetesError } from '../errors.ts'
import { claimOf, IDENTITY_NAMESPACE, isAttached, readAttachedClusters } from './cluster-claim.ts'
import {
  type NetworkNode,
  type NetworkPod,
  type PodNetwork,
  surveyPodNetwork,
  UNFINISHED_PODS_SELECTOR,
} from './pod-network.ts'
import { findRefusals, isAccessDenied, type Refusal } from './refusals.ts'

/** The result of a check, and until when it is reused. */
interface Verdict {
  readonly refusals: readonly Refusal[]
  readonly untilMs: number
}

const CHECK_INTERVAL_MS = MINUTE_MS
/** A survey lists all pods of the cluster. */
const SURVEY_INTERVAL_MS = 10 * MINUTE_MS
/** A failed task is retried every second, which is too often to read all pods of the datacenter. */
const RECHECK_INTERVAL_MS = 10 * SECOND_MS

/** Starts the task. Resolves once the cluster holds its name, and rejects if the leadership term ends first. */
export function startAttachTask(tasks: LeaderTasks): Promise<Attachment> {
  const { settings, dependencies } = tasks
  const { api, clock, signal } = dependencies
  const attachment = Promise.withResolvers<Attachment>()
  let survey: { readonly network: PodNetwork; readonly atMs: number } | undefined
  let verdict: Verdict = { refusals: [], untilMs: Number.NEGATIVE_INFINITY }
  let hasAttached = false
  let hasPassed = false

  /** @returns whether the pods were listed */
  const refreshSurvey = async (maxAgeMs: number): Promise<boolean> => {
    if (!settings.injection.enabled || (survey !== undefined && clock.nowMs() - survey.atMs < maxAgeMs)) return false
    survey = { network: await readPodNetwork(api), atMs: clock.nowMs() }
    return true
  }

  const attach = async (): Promise<Verdict> => {
    // findRefusals() explains why the servers do not answer.
    await tasks.managementAccess.check().catch(() => undefined)
    const client = tasks.management()
    const claim = claimOf(settings, await api.get(NAMESPACES, IDENTITY_NAMESPACE))
    const attached = await readAttachedClusters(client).catch((error: unknown) => {
      // findRefusals() explains a denial.
      if (isAccessDenied(error)) return undefined
      throw error
    })
    const holdsName = attached !== undefined && isAttached(claim, attached)
    const proceed = () => {
      if (attached === undefined) throw kubernetesError('SERVERS_NOT_READY', { reason: 'their answers differ' })
      hasAttached = true
      attachment.resolve({ primaryDatacenter: attached.PrimaryDatacenter, isInvited: attached.IsInvited, claim })
    }
    if (holdsName) proceed()
    // Discovery probes only new servers, so an attached cluster checks once whether an upgrade has set a wrong port.
    const hasProbedGrpc = !holdsName || hasPassed
    const check = () => findRefusals(client, { settings, claim, network: survey?.network, hasProbedGrpc })
    await refreshSurvey(SURVEY_INTERVAL_MS)
    let refusals = await check()
    // Where clusters share a subnet, the address of a deleted pod soon goes to a pod of another cluster.
    if (refusals.length > 0 && (await refreshSurvey(CHECK_INTERVAL_MS))) refusals = await check()
    hasPassed ||= refusals.length === 0
    const untilMs = clock.nowMs() + RECHECK_INTERVAL_MS
    // A restore can drop the claim of a cluster that is at work.
    const hasLostClaim =
      hasAttached && attached !== undefined && !attached.Clusters?.some(({ Name }) => Name === claim.Name)
    if (refusals.length > 0 && !holdsName && !hasLostClaim) return { refusals, untilMs }
    if (holdsName && tasks.servers.fence()) return { refusals, untilMs }
    const PodRanges = survey?.network.ranges.slice(0, CLUSTER_LIMITS.podRanges) ?? []
    const body = KubernetesCluster.toJson({ ...claim, PodRanges })
    await client.expect('PUT', KUBERNETES_CLUSTERS_RESOURCE.path, { body, query: { lease: true } })
    proceed()
    return { refusals, untilMs }
  }

  tasks.start('the attachment to the external servers', CHECK_INTERVAL_MS, async () => {
    await tasks.secrets.ready
    if (clock.nowMs() >= verdict.untilMs) verdict = await attach()
    const { refusals } = verdict
    if (refusals.length === 0) return
    throw kubernetesError(hasAttached ? 'CLUSTER_CONFLICT' : 'CLUSTER_REFUSED', {
      cluster: settings.cluster,
      reason: refusals.map(({ text }) => text).join('; '),
      hint: refusals.map(({ hint }) => hint).join('; '),
    })
  })
  return raceWithAbort(attachment.promise, signal)
}

async function readPodNetwork(api: KubeApi): Promise<PodNetwork> {
  const pods = await api.list<NetworkPod>(PODS, undefined, {
    fieldSelector: UNFINISHED_PODS_SELECTOR,
    trim: ({ metadata: { name, uid = '' }, spec, status }) => ({
      metadata: { name, uid },
      spec: { nodeName: spec?.nodeName ?? '', hostNetwork: spec?.hostNetwork ?? false },
      status: { podIPs: status?.podIPs ?? [] },
    }),
  })
  const nodes = await api.list<NetworkNode>(NODES, undefined, {
    trim: ({ metadata: { name }, spec }) => ({ metadata: { name }, spec: { podCIDRs: spec?.podCIDRs ?? [] } }),
  })
  return surveyPodNetwork(nodes.items, pods.items)
}
