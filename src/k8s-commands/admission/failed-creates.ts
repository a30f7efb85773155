/**
 * Reports the workloads whose pods the API server rejects. Those pods do not exist, so only FailedCreate Events tell.
 */
import {
  type ControllerSettings,
  type InjectablePod,
  isSelectedForInjection,
  type KubeObject,
  type Workload,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { ALL_NAMESPACES_ARGS } from '../cluster/mesh-pods.ts'
import { describeWorkload } from '../preview/members.ts'
import { ObjectReader } from '../preview/reader.ts'
import type { KubeEvent } from '../status/pod-status.ts'
import { describeRejection, isInjectorUnavailable, isQuotaFull, summarizeRejection } from './admission-rejections.ts'
import { chartPodRemedy } from './chart-rejections.ts'
import { readResourcePolicies } from './pod-dry-run.ts'
import { templatePod } from './template-pod.ts'

/** Each kind in each namespace needs a kubectl call. */
const MAX_WORKLOADS = 100
const RESOURCES = new Map([
  ['ReplicaSet', 'replicasets.apps'],
  ['StatefulSet', 'statefulsets.apps'],
  ['DaemonSet', 'daemonsets.apps'],
  ['Job', 'jobs.batch'],
])

interface PodOwner extends KubeObject, Workload {
  readonly status?: {
    readonly replicas?: number
    readonly active?: number
    readonly currentNumberScheduled?: number
    readonly desiredNumberScheduled?: number
    readonly conditions?: readonly { readonly type: string; readonly status: string }[]
  }
}

/** @param everywhere - whether to check the mesh's workloads in all namespaces, or only the release's own in its namespace */
export async function checkFailedCreates(
  settings: ControllerSettings,
  tools: ClusterTools,
  everywhere: boolean,
): Promise<readonly Finding[]> {
  const reader = new ObjectReader(tools, [])
  const scope = [...(everywhere ? ALL_NAMESPACES_ARGS : []), '--field-selector', 'reason=FailedCreate']
  const events = newestByWorkload(await reader.list<KubeEvent>('events', scope))
  const findings: Finding[] = []
  for (const { involvedObject, message, firstTimestamp } of events.slice(0, MAX_WORKLOADS)) {
    const { kind = '', namespace = '', uid } = involvedObject
    const owners = await reader.list<PodOwner>(RESOURCES.get(kind) ?? '', ['--namespace', namespace])
    const owner = owners.find(({ metadata }) => metadata.uid === uid)
    const [pod] = owner ? templatePod(owner) : []
    if (!owner || !pod || !(await lacksPods(owner, message, reader))) continue
    const found = { what: describeWorkload(pod), since: firstTimestamp ?? '' }
    if (isOfRelease(pod, settings)) {
      const hint = chartPodRemedy(pod, message, await readResourcePolicies(namespace, tools))
      findings.push({
        ...found,
        level: 'problem',
        text: `cannot create pods (FailedCreate): ${summarizeRejection(message)}`,
        hint,
      })
    } else if (everywhere && (isInjectorUnavailable(message) || (await isInMesh(pod, settings, reader)))) {
      const { text, hint } = describeRejection(message)
      // Quotas are also meant to queue Jobs, and to cap a workload that scales.
      const isCapped = isQuotaFull(message) && (kind === 'Job' || Boolean(owner.status?.replicas))
      findings.push({
        ...found,
        level: isCapped ? 'warning' : 'problem',
        text: `cannot create pods (FailedCreate), because ${text}`,
        hint,
      })
    }
  }
  if (events.length > MAX_WORKLOADS) {
    const hint = 'run kubectl get events --all-namespaces --field-selector reason=FailedCreate'
    findings.push({
      level: 'warning',
      what: 'not checked',
      text: `${events.length - MAX_WORKLOADS} more workloads have FailedCreate Events`,
      hint,
    })
  }
  return [...findings, ...reader.gaps]
}

function newestByWorkload(events: readonly KubeEvent[]): readonly KubeEvent[] {
  const byTime = (a: KubeEvent, b: KubeEvent) => (a.lastTimestamp ?? '').localeCompare(b.lastTimestamp ?? '')
  const known = events.filter(({ involvedObject }) => RESOURCES.has(involvedObject.kind ?? '')).sort(byTime)
  return [...new Map(known.map((event) => [event.involvedObject.uid, event])).values()].sort(byTime).reverse()
}

/** An Event outlasts its cause by an hour, so the workload's state decides whether it is current. */
async function lacksPods(
  { kind, metadata, spec, status = {} }: PodOwner,
  message: string,
  reader: ObjectReader,
): Promise<boolean> {
  if (metadata.deletionTimestamp !== undefined) return false
  if (kind === 'DaemonSet') return (status.currentNumberScheduled ?? 0) < (status.desiredNumberScheduled ?? 0)
  // Each of a Job's conditions means that it has ended, or is suspended.
  if (kind === 'Job') return !status.active && !status.conditions?.some((each) => each.status === 'True')
  if ((status.replicas ?? 0) >= (spec?.replicas ?? 1)) return false
  // A StatefulSet also lacks pods while it waits for an earlier one to become ready.
  const [, name] = /^create Pod ([\w.-]+) in StatefulSet/i.exec(message) ?? []
  const scope = ['--namespace', metadata.namespace ?? '', '--field-selector', `metadata.name=${name}`]
  return name === undefined || (await reader.list('pods', scope)).length === 0
}

function isOfRelease({ metadata: { namespace, labels = {} } }: InjectablePod, settings: ControllerSettings): boolean {
  const runsAnywhere = ['redirector', 'api-gateway'].includes(labels['component'] ?? '')
  return (
    labels['release'] === settings.release &&
    (runsAnywhere || (namespace === settings.namespace && labels['app'] === 'consul'))
  )
}

async function isInMesh(pod: InjectablePod, settings: ControllerSettings, reader: ObjectReader): Promise<boolean> {
  if (!settings.injection.enabled) return false
  const namespaces = await reader.list<KubeObject>('namespaces')
  const labelsOf = (name: string) => namespaces.find(({ metadata }) => metadata.name === name)?.metadata.labels ?? {}
  try {
    return isSelectedForInjection(pod, pod.metadata.namespace ?? '', {
      settings: settings.injection,
      releaseNamespace: settings.namespace,
      labelsOf,
    })
  } catch {
    // The injector rejects the pod for its invalid annotation.
    return true
  }
}
