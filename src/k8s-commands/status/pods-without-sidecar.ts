/**
 * Lists the pods that keep `hanse connect status -wait` from confirming a change. The servers do not know a pod that
 * started without its sidecar.
 */
import { DEFAULT_NAMESPACE, errorMessageOf, foldCase, resolveNaming, splitQualifiedName } from '#base'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { readReleaseSettings } from '../cluster/releases.ts'
import { checkUninjectedPods, RESTART_HINT } from './uninjected-pods.ts'

const MAX_LISTED = 20

/**
 * Describes each pod that should have a sidecar but has none.
 *
 * @param service - if its name determines a namespace, the pods of other namespaces are ignored
 */
export async function listPodsWithoutSidecar(
  tools: ClusterTools,
  release: string | undefined,
  service: string,
): Promise<readonly string[]> {
  const settings = await readReleaseSettings(release, tools)
  if (!settings.injection.enabled) return []
  const { hasQualifiedNames, isMigrating } = resolveNaming(settings.injection)
  const { namespace } = splitQualifiedName(foldCase(service))
  const isScoped = service !== '' && hasQualifiedNames && (namespace !== DEFAULT_NAMESPACE || !isMigrating)
  try {
    const pods = (await checkUninjectedPods(settings, tools))
      .filter(({ level, hint }) => level === 'problem' || hint === RESTART_HINT)
      .filter(({ what }) => !isScoped || what.startsWith(`pod ${namespace}/`))
    const more = pods.length > MAX_LISTED ? [`further pods without a sidecar: ${pods.length - MAX_LISTED}`] : []
    return [...pods.slice(0, MAX_LISTED).map(({ what, text }) => `${what}: ${text}`), ...more]
  } catch (error) {
    return [`cannot determine whether all pods have their sidecars: ${errorMessageOf(error)}`]
  }
}
