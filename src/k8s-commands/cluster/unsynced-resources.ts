/**
 * Finds the custom resources whose current version the controller has not stored or published yet, for
 * `hanse connect status -wait`.
 */
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject, PORT_EXCEPTIONS } from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { listCustomResources } from './custom-resources.ts'
import { readReleaseSettings } from './releases.ts'
import type { WaitCheck } from './wait-check.ts'

/** Returns why a resource's current version is not stored, or undefined if it is. */
export function syncProblemOf({ metadata, status }: CustomResourceObject): string | undefined {
  const synced = status?.conditions?.find(({ type }) => type === 'Synced')
  if (metadata.deletionTimestamp !== undefined) return synced?.message || 'not yet deleted by the controller'
  // A status that Consul's controller wrote has no observedGeneration. Only a resource's first version is certain then.
  if (!synced || (synced.observedGeneration ?? 1) !== (metadata.generation ?? 1))
    return 'not yet reconciled by the controller'
  return synced.status === 'True' ? undefined : synced.message
}

/** The reasons for which a resource is meant to stay in its cluster. */
const STAYS_LOCAL: readonly string[] = ['ClusterScope', 'NotGrantedError']
const MAX_NAMED = 10

/** Returns the condition of a resource that is not published. One without such a condition is stored only by the primary. */
export const unpublishedConditionOf = ({ status }: CustomResourceObject) =>
  status?.conditions?.find((each) => each.type === 'Published' && each.status !== 'True')

/** Whether a resource is unpublished by its annotation, or because its cluster has no grant. */
export const staysLocal = (object: CustomResourceObject): boolean =>
  STAYS_LOCAL.includes(unpublishedConditionOf(object)?.reason ?? '')

const labelOf = ({ kind = '', metadata }: CustomResourceObject) => `${kind} ${metadata.namespace}/${metadata.name}`

/** Names the first resources, and counts the others. */
export const nameResources = (objects: readonly CustomResourceObject[]): string =>
  `${objects.slice(0, MAX_NAMED).map(labelOf).join(', ')}${objects.length > MAX_NAMED ? ` and ${objects.length - MAX_NAMED} more` : ''}`

interface WaitScope {
  /** If set, what the controller has rejected in other tenants' namespaces is ignored. */
  readonly namespace: string | undefined
  /** Whether only this cluster's datacenter is meant, so that publication does not matter. */
  readonly isLocal: boolean
}

/** Describes the resources that are not in effect in the cluster or, unless the wait is local, not published. */
export async function checkCustomResources(
  tools: ClusterTools,
  release: string | undefined,
  { namespace, isLocal }: WaitScope,
): Promise<WaitCheck> {
  const settings = await readReleaseSettings(release, tools)
  if (!settings.customResources) return { obstacles: [] }
  const objects = await listCustomResources(tools, [...CUSTOM_RESOURCE_KINDS, PORT_EXCEPTIONS])
  const isOthers = ({ metadata }: CustomResourceObject) =>
    namespace !== undefined && ![namespace, tools.namespace].includes(metadata.namespace ?? '')
  const obstacles = objects.flatMap((object) => {
    const { metadata, status } = object
    const isRejected = status?.conditions?.some(
      (each) =>
        each.type !== 'Enforceable' && each.status === 'False' && each.observedGeneration === metadata.generation,
    )
    if (isOthers(object) && isRejected) return []
    const unpublished = isLocal || staysLocal(object) ? undefined : unpublishedConditionOf(object)
    const problem =
      syncProblemOf(object) ??
      (unpublished && `applies only in this cluster (to confirm only that, add -local): ${unpublished.message}`)
    return problem === undefined ? [] : `${labelOf(object)}: ${problem}`
  })
  const local = isLocal ? [] : objects.filter((each) => staysLocal(each) && !isOthers(each))
  if (local.length === 0) return { obstacles }
  return {
    obstacles,
    warning: `these resources are not published, so they apply only in this cluster: ${nameResources(local)}`,
  }
}
