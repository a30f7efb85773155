/**
 * Finds pods that should have a sidecar but have none, by the rules of the admission webhook.
 */
import { errorMessageOf } from '#base'
import {
  CONNECT_INJECT_KEY,
  type ControllerSettings,
  INJECTED_METADATA_KEYS,
  type InjectablePod,
  isSelectedForInjection,
  isTrueString,
  isWindowsPod,
  type KubeObject,
  UNFINISHED_PODS_SELECTOR,
  uninjectedPodWarnings,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { ALL_NAMESPACES_ARGS, listObjectsIfAllowed } from '../cluster/mesh-pods.ts'

export const RESTART_HINT = 'recreate the pod: run kubectl rollout restart on its Deployment'
const UNPROTECTED = 'intentions do not apply to its inbound or outbound traffic'

type Labels = Readonly<Record<string, string>>

/** Reports all pods in the cluster that should have a sidecar but have none. @throws TOOL_FAILED, TOOL_MISSING */
export async function checkUninjectedPods(
  settings: ControllerSettings,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const [pods, namespaces] = await Promise.all([
    listUninjectedPods(tools),
    listObjectsIfAllowed<KubeObject>(tools, 'namespaces'),
  ])
  const labelsOf = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata.labels]))
  return pods
    .filter(({ metadata }) => !metadata.deletionTimestamp)
    .flatMap((pod) => diagnoseMissingSidecar(pod, labelsOf.get(pod.metadata.namespace ?? '') ?? {}, settings))
}

/** Lists the unfinished pods without a sidecar, in one namespace or in all. @throws TOOL_FAILED, TOOL_MISSING */
export function listUninjectedPods(tools: ClusterTools, onlyNamespace?: string): Promise<readonly InjectablePod[]> {
  const scope = onlyNamespace === undefined ? ALL_NAMESPACES_ARGS : ['--namespace', onlyNamespace]
  const selectors = ['--selector', `!${INJECTED_METADATA_KEYS.status}`, '--field-selector', UNFINISHED_PODS_SELECTOR]
  return tools.listTrimmed<InjectablePod>(
    ['pods', ...scope, ...selectors],
    ({
      metadata,
      spec: { hostNetwork = false, podNetwork = '', os = {}, nodeSelector = {}, affinity, serviceAccountName = '' },
    }) => ({
      metadata,
      spec: {
        containers: [],
        serviceAccountName,
        hostNetwork,
        podNetwork,
        os,
        nodeSelector,
        affinity: { nodeAffinity: affinity?.nodeAffinity ?? {} },
      },
    }),
  )
}

/**
 * Explains why a pod has no sidecar; empty if injection was not requested. A restart is advised only if it would help.
 */
export function diagnoseMissingSidecar(
  pod: InjectablePod,
  namespaceLabels: Labels,
  { injection: settings, namespace: releaseNamespace }: ControllerSettings,
): readonly Finding[] {
  const { namespace = '', name, annotations = {} } = pod.metadata
  const what = `pod ${namespace}/${name}`
  const context = { settings, releaseNamespace, labelsOf: () => namespaceLabels }
  const isAnnotated = isTrueString(annotations[CONNECT_INJECT_KEY]?.trim() ?? '')
  if (annotations[INJECTED_METADATA_KEYS.status]) {
    const text = `has no sidecar, because it was created with the annotation "${INJECTED_METADATA_KEYS.status}"`
    return isAnnotated ? [{ level: 'problem', what, text, hint: "remove the annotation from the pod's template" }] : []
  }
  try {
    if (!isSelectedForInjection(pod, namespace, context)) {
      if (isWindowsPod(pod) && !isAnnotated) return []
      const level = isAnnotated && !isWindowsPod(pod) ? 'problem' : 'warning'
      return uninjectedPodWarnings(pod, namespaceLabels, context).map((text) => ({ level, what, text }))
    }
  } catch (error) {
    return [
      { level: 'warning', what, text: `has no sidecar, and a new pod would be rejected: ${errorMessageOf(error)}` },
    ]
  }
  const finding = (level: Finding['level'], text: string) => [
    { level, what, text: `${text}: ${UNPROTECTED}`, hint: RESTART_HINT },
  ]
  if (isAnnotated)
    return finding('problem', 'requests sidecar injection but was created while the injector was unavailable')
  return isSelectedForInjection(pod, namespace, { ...context, settings: { ...settings, byDefault: false } })
    ? finding('problem', 'has no sidecar yet, although its namespace is labeled for injection')
    : finding('warning', 'has no sidecar yet, although connectInject.default is set')
}
