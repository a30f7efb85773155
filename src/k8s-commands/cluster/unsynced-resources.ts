/**
 * Finds the custom resources whose current version the controller has not stored yet, for `hanse connect status -wait`.
 */
import { CONSUL_API_GROUP, CUSTOM_RESOURCE_KINDS, type CustomResourceObject, PORT_EXCEPTIONS } from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { listObjects } from './mesh-pods.ts'
import { readReleaseSettings } from './releases.ts'

/** Returns why a resource's current version is not stored, or undefined if it is. */
export function syncProblemOf({ metadata, status }: CustomResourceObject): string | undefined {
  const synced = status?.conditions?.find(({ type }) => type === 'Synced')
  if (metadata.deletionTimestamp !== undefined) return synced?.message || 'not yet deleted by the controller'
  // The controllers and CRDs of earlier releases record no generation. Only a resource's first version is certain then.
  if (!synced || (synced.observedGeneration ?? 1) !== (metadata.generation ?? 1))
    return 'not yet reconciled by the controller'
  return synced.status === 'True' ? undefined : synced.message
}

/**
 * Describes each such resource.
 *
 * @param namespace - if set, ignores what the controller has rejected in other tenants' namespaces
 */
export async function listUnsyncedResources(
  tools: ClusterTools,
  release: string | undefined,
  namespace: string | undefined,
): Promise<readonly string[]> {
  const settings = await readReleaseSettings(release, tools)
  if (!settings.customResources) return []
  const kinds = [...CUSTOM_RESOURCE_KINDS, PORT_EXCEPTIONS].map(({ plural }) => `${plural}.${CONSUL_API_GROUP}`)
  const objects = await listObjects<CustomResourceObject>(tools, kinds.join(','), '--all-namespaces')
  return objects.flatMap((object) => {
    const { kind = '', metadata, status } = object
    const isOthers = namespace !== undefined && ![namespace, tools.namespace].includes(metadata.namespace ?? '')
    const isRejected = status?.conditions?.some(
      (each) => each.status === 'False' && each.observedGeneration === metadata.generation,
    )
    const problem = isOthers && isRejected ? undefined : syncProblemOf(object)
    return problem === undefined ? [] : `${kind} ${metadata.namespace}/${metadata.name}: ${problem}`
  })
}
