/**
 * Lists the pods that keep `hanse connect status -wait` from confirming a change. The servers do not know a pod that
 * started without its sidecar.
 */
import { DEFAULT_NAMESPACE, foldCase, resolveNaming, splitQualifiedName } from '#base'
import { type ControllerSettings, type InjectablePod, isSelectedForInjection, type KubeObject } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { isForbidden, listObjects } from '../cluster/mesh-pods.ts'
import { failedCheck, forbiddenCheck, type WaitCheck } from '../cluster/wait-check.ts'
import { diagnoseMissingSidecar, listUninjectedPods } from './uninjected-pods.ts'

const MAX_LISTED = 20

/**
 * Describes each pod that should have a sidecar but has none. A terminating pod counts, because it still serves.
 *
 * @param service - if its name determines a namespace, only that one is read
 */
export async function listPodsWithoutSidecar(
  tools: ClusterTools,
  settings: ControllerSettings,
  service: string,
): Promise<WaitCheck> {
  if (!settings.injection.enabled) return { obstacles: [] }
  const namespace = namespaceOf(service, settings)
  let unread: WaitCheck = { obstacles: [] }
  const onError = (error: unknown) => {
    unread = isForbidden(error)
      ? forbiddenCheck('whether all pods have their sidecars', error)
      : failedCheck('the pods', error)
    return []
  }
  const pods = await listUninjectedPods(tools, namespace).catch(onError)
  const namespaces = pods.length === 0 ? [] : await readNamespaces(tools, namespace).catch(onError)
  const labelsOf = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata.labels]))
  const lines = pods.flatMap((pod) => {
    const labels = labelsOf.get(pod.metadata.namespace ?? '') ?? {}
    return diagnoseMissingSidecar(pod, labels, settings)
      .filter(({ level }) => level === 'problem' || !isAdmittedWithoutSidecar(pod, labels, settings))
      .map(({ what, text }) => `${what}${pod.metadata.deletionTimestamp ? ' (terminating)' : ''}: ${text}`)
  })
  const more = lines.length > MAX_LISTED ? [`further pods without a sidecar: ${lines.length - MAX_LISTED}`] : []
  return { ...unread, obstacles: [...unread.obstacles, ...lines.slice(0, MAX_LISTED), ...more] }
}

function namespaceOf(service: string, { injection }: ControllerSettings): string | undefined {
  const { hasQualifiedNames, isMigrating } = resolveNaming(injection)
  if (service === '' || service === '*' || !hasQualifiedNames) return undefined
  const { namespace } = splitQualifiedName(foldCase(service))
  return namespace === DEFAULT_NAMESPACE && isMigrating ? undefined : namespace
}

async function readNamespaces(tools: ClusterTools, name: string | undefined): Promise<readonly KubeObject[]> {
  if (name === undefined) return listObjects<KubeObject>(tools, 'namespaces')
  const namespace = await tools.get<KubeObject>(['namespace', name])
  return namespace ? [namespace] : []
}

function isAdmittedWithoutSidecar(
  pod: InjectablePod,
  namespaceLabels: Readonly<Record<string, string>>,
  { injection: settings, namespace: releaseNamespace }: ControllerSettings,
): boolean {
  try {
    return !isSelectedForInjection(pod, pod.metadata.namespace ?? '', {
      settings,
      releaseNamespace,
      labelsOf: () => namespaceLabels,
    })
  } catch {
    // The injector rejects a pod whose annotation is invalid.
    return false
  }
}
