/**
 * Removes the controller's finalizer from all custom resources when a release is uninstalled. Without a controller,
 * deleting such a resource, its namespace or its CRD would hang forever. The config entries and peerings stay as they are.
 */
import { HanseError } from '#base'
import {
  CUSTOM_RESOURCE_KINDS,
  FINALIZER,
  hasFinalizer,
  type KubeApi,
  type KubeObject,
  type KubeResourceType,
  PEERING_KINDS,
  VALIDATING_WEBHOOKS,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjects } from '../cluster/mesh-pods.ts'

/** A patch fails if its resource has changed meanwhile, and is then repeated with a new list. */
const MAX_ROUNDS = 3
const CONCURRENT_PATCHES = 8

/** Access to the custom resources, through kubectl or the Kubernetes API. */
interface CustomResourceAccess {
  /** Lists all namespaces; empty if the CRD does not exist. */
  list(kind: KubeResourceType): Promise<readonly KubeObject[]>
  merge(kind: KubeResourceType, object: KubeObject, patch: object): Promise<unknown>
}

/** @returns the number of changed resources */
async function removeFinalizers(access: CustomResourceAccess): Promise<number> {
  let removed = 0
  for (const kind of [...CUSTOM_RESOURCE_KINDS, ...PEERING_KINDS]) {
    for (let round = 1; ; round++) {
      const waiting = (await access.list(kind)).filter(hasFinalizer).values()
      const failures: unknown[] = []
      const work = async () => {
        for (const object of waiting) {
          const { finalizers = [], resourceVersion } = object.metadata
          const metadata = { finalizers: finalizers.filter((each) => each !== FINALIZER), resourceVersion }
          await access.merge(kind, object, { metadata }).then(
            () => removed++,
            (error: unknown) => failures.push(error),
          )
        }
      }
      await Promise.all(Array.from({ length: CONCURRENT_PATCHES }, work))
      if (failures.length === 0) break
      if (round === MAX_ROUNDS) throw failures[0]
    }
  }
  return removed
}

/**
 * Removes the finalizers for `hanse k8s uninstall`, which has stopped the controller.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function removeFinalizersWithKubectl(tools: ClusterTools): Promise<void> {
  const nameOf = ({ plural, group }: KubeResourceType) => `${plural}.${group}`
  await removeFinalizers({
    list: (kind) => listObjects<KubeObject>(tools, nameOf(kind), '--all-namespaces').catch(() => []),
    merge: (kind, { metadata: { name, namespace = 'default' } }, patch) => {
      const flags = ['--namespace', namespace, '--type', 'merge', '--patch', JSON.stringify(patch)]
      return tools.kubectl(['patch', nameOf(kind), name, ...flags])
    },
  })
}

/**
 * Removes the finalizers for the chart's post-delete hook, unless a release still syncs custom resources. Exactly those
 * releases have a webhook configuration with the controller's labels.
 * @returns the line to log
 * @throws KUBE_STATUS, KUBE_UNREACHABLE
 */
export async function cleanUpAfterUninstall(api: KubeApi): Promise<string> {
  const labelSelector = 'app=consul,chart=consul-helm,component=controller'
  const [installed] = (await api.list(VALIDATING_WEBHOOKS, undefined, { labelSelector })).items
  if (installed !== undefined) return `Nothing to clean up: "${installed.metadata.name}" is installed`
  const removed = await removeFinalizers({
    list: async (kind) => {
      try {
        return (await api.list(kind, undefined, { trim: ({ metadata }) => ({ metadata }) })).items
      } catch (error) {
        if (error instanceof HanseError && error.facts['statusCode'] === 404) return []
        throw error
      }
    },
    merge: (kind, { metadata }, patch) => api.merge(kind, metadata, patch),
  })
  return `Removed the finalizers of ${removed} custom resources`
}
