/**
 * Explains why an injected pod does not get past the mesh's init containers.
 */
import { errorMessageOf, HanseError } from '#base'
import {
  ANNOTATION_PREFIX,
  INIT_CONTAINER_NAME,
  type MeshPod,
  type PodRegistrationPlan,
  parseEventMessage,
} from '#kubernetes'
import type { KubeEvent } from '../status/pod-status.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { listObjectsIfAllowed } from './mesh-pods.ts'

const MAX_LOG_CHARACTERS = 400

/** What is wrong with a pod, and the fix. */
export interface PodDiagnosis {
  readonly text: string
  readonly hint?: string
}

export const errorToPodDiagnosis = (error: unknown): PodDiagnosis => ({
  text: errorMessageOf(error),
  ...(error instanceof HanseError && error.hint ? { hint: error.hint } : {}),
})

/**
 * The status of the init container that a pending pod waits for. A native sidecar blocks the pod until it has started;
 * other init containers block until they exit successfully.
 */
export function findBlockingInitContainer({ spec, status }: MeshPod) {
  if (status?.phase !== 'Pending') return undefined
  const isSidecar = (name: string) => spec.initContainers?.some((each) => each.name === name && each.restartPolicy)
  return status.initContainerStatuses?.find(({ name, state, started }) =>
    isSidecar(name) ? started !== true : state?.terminated?.exitCode !== 0,
  )
}

/**
 * Whether a pod waits for an injected container, and not for the scheduler or one of the application's init containers.
 */
export function isBlockedOnMeshContainer(pod: MeshPod): boolean {
  return isMeshContainer(findBlockingInitContainer(pod)?.name ?? '')
}

/** The Warning Events of pods. @throws TOOL_FAILED, TOOL_MISSING */
export const listPodWarningEvents = (tools: ClusterTools, scope: readonly string[]): Promise<readonly KubeEvent[]> =>
  listObjectsIfAllowed(tools, 'events', ...scope, '--field-selector', 'type=Warning,involvedObject.kind=Pod')

const eventsOf = ({ metadata }: MeshPod, events: readonly KubeEvent[]) =>
  events.filter(({ involvedObject }) => involvedObject.uid === metadata.uid)

/**
 * Explains why the controller does not register a pod. The controller's Event takes precedence over `plan`, because
 * only the controller knows the ACL rules.
 */
export function explainPodRejection(
  pod: MeshPod,
  plan: PodRegistrationPlan | undefined,
  events: readonly KubeEvent[],
): PodDiagnosis | undefined {
  const event = eventsOf(pod, events).find(
    ({ source, reason }) => source?.component === 'hanse-controller' && reason !== 'PodServicesLeftOut',
  )
  if (event !== undefined) {
    const { task: _task, ...explanation } = parseEventMessage(event.message)
    return explanation
  }
  return plan?.instances.length === 0 && plan.warning !== undefined ? errorToPodDiagnosis(plan.warning) : undefined
}

const isMeshContainer = (name: string): boolean => name === INIT_CONTAINER_NAME || name.startsWith('envoy-sidecar')

/** Reports an injected container that is down because the kernel killed it for lack of memory. */
export function diagnoseMemoryKill({ spec, status }: MeshPod): PodDiagnosis | undefined {
  const { name } =
    [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])].find(
      ({ name = '', ready, state, lastState }) =>
        isMeshContainer(name) && !ready && (state?.terminated ?? lastState?.terminated)?.reason === 'OOMKilled',
    ) ?? {}
  if (name === undefined) return undefined
  const container = [...(spec.initContainers ?? []), ...spec.containers].find((each) => each.name === name)
  const limit = container?.resources?.limits?.memory
  const text = `container "${name}" ran out of memory (OOMKilled)`
  if (limit === undefined)
    return {
      text: `${text}, and has no memory limit`,
      hint: "raise its memory request, and check the node's free memory",
    }
  const setting =
    name === INIT_CONTAINER_NAME
      ? 'connectInject.initContainer.resources'
      : `connectInject.sidecarProxy.resources, the annotation ${ANNOTATION_PREFIX}sidecar-proxy-memory-limit`
  return {
    text: `${text} with a memory limit of ${limit}`,
    hint: `raise the memory limit in ${setting} or the namespace's LimitRange, and recreate the pod`,
  }
}

/**
 * Explains why a pod is stuck in Init, from the container's log, its status, or the pod's Events.
 *
 * @param readsLog - whether to read the log, which needs an extra kubectl call
 */
export async function diagnosePodStuckInInit(
  pod: MeshPod,
  events: readonly KubeEvent[],
  tools: ClusterTools,
  readsLog = true,
): Promise<PodDiagnosis> {
  const killed = diagnoseMemoryKill(pod)
  if (killed) return killed
  const { name, namespace = '' } = pod.metadata
  const { name: container = INIT_CONTAINER_NAME, state, lastState } = findBlockingInitContainer(pod) ?? {}
  const logs = ['logs', name, '--namespace', namespace, '--container', container]
  const hasRun = state?.waiting === undefined || lastState?.terminated !== undefined
  const log = hasRun && readsLog ? await tools.kubectl([...logs, '--tail=1']).catch(() => '') : ''
  const { reason = '', message = '' } = state?.waiting ?? {}
  const [latest] = eventsOf(pod, events).sort((a, b) => (b.lastTimestamp ?? '').localeCompare(a.lastTimestamp ?? ''))
  const ofKubelet = reason === 'PodInitializing' ? '' : [reason, message].filter(Boolean).join(': ')
  const why = (log.trim().replace(/^waiting: /, '') || ofKubelet || latest?.message || '').replaceAll(/\s+/g, ' ')
  const next = hasRun ? logs : ['describe', 'pod', name, '--namespace', namespace]
  return {
    text: `container "${container}" ${why === '' ? 'is not done' : `reports: ${why.slice(0, MAX_LOG_CHARACTERS)}`}`,
    hint: `for details, run ${formatKubectlCommand(tools, ...next)}`,
  }
}

/** A kubectl command for the user to run against the same cluster. */
export const formatKubectlCommand = ({ context }: ClusterTools, ...args: readonly string[]): string =>
  ['kubectl', ...(context === undefined ? [] : ['--context', context]), ...args].map(quoteShellWord).join(' ')

/** Quotes text as a single shell word. */
export const quoteShellWord = (text: string): string =>
  /^[\w.,:@%+=/-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
