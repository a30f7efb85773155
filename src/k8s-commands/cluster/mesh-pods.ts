/**
 * Reads a Helm release's injected pods and their Services, and passes them to the controller's `DesiredCatalogModel`.
 * The CLI and the controller therefore agree on service names, ports and rejected pods.
 */
import { errorMessageOf, resolveNaming, splitQualifiedName } from '#base'
import type { ProxyStatus } from '#codec'
import {
  ANY_LOGIN,
  belongsToOtherRelease,
  type ControllerSettings,
  DEFAULT_REGISTRATION_SETTINGS,
  DesiredCatalogModel,
  type EndpointSlice,
  hasExternalServers,
  INJECTED_METADATA_KEYS,
  INJECTED_PODS_SELECTOR,
  type KubeObject,
  type MeshPod,
  planPodRegistration,
  reservedServiceNames,
  type TrimmedKubeService,
} from '#kubernetes'
import { DEFAULT_NAMESPACE, virtualNodeName } from '#mesh'
import type { ClusterTools } from './cluster-tools.ts'

export const ALL_NAMESPACES_ARGS = ['--all-namespaces'] as const

export const listObjects = async <T>(tools: ClusterTools, ...args: readonly string[]): Promise<readonly T[]> =>
  (await tools.get<{ readonly items: readonly T[] }>(args))?.items ?? []

/**
 * Like listObjects(), but returns an empty list if RBAC forbids the request. Use it for optional inputs, so that a user
 * with limited permissions still gets a result.
 */
export const listObjectsIfAllowed = <T>(tools: ClusterTools, ...args: readonly string[]): Promise<readonly T[]> =>
  listObjects<T>(tools, ...args).catch(noneIfForbidden)

/** Whether kubectl has failed because RBAC forbids the request. */
export const isForbidden = (error: unknown): boolean => /\bforbidden\b/i.test(errorMessageOf(error))

/** Turns a request that RBAC forbids into an empty list, and rethrows other errors. */
export function noneIfForbidden(error: unknown): readonly never[] {
  if (!isForbidden(error)) throw error
  return []
}

/** Large fields that no command reads. */
const UNREAD_POD_FIELDS = ['managedFields', 'volumes', 'volumeMounts', 'tolerations', 'imageID', 'containerID']

function dropUnreadFields(pod: MeshPod): MeshPod {
  const { metadata, spec, status } = pod
  const lists = [spec.containers, spec.initContainers, status?.containerStatuses, status?.initContainerStatuses]
  for (const part of [metadata, spec, ...lists.flatMap((list): readonly object[] => list ?? [])])
    for (const field of UNREAD_POD_FIELDS) Reflect.deleteProperty(part, field)
  for (const container of spec.containers) Reflect.deleteProperty(container, 'env')
  return pod
}

/** Whether a pod has neither finished nor begun to terminate. */
export const isPodActive = ({ metadata, status }: MeshPod): boolean =>
  metadata.deletionTimestamp === undefined && status?.phase !== 'Succeeded' && status?.phase !== 'Failed'

export const hasQualifiedServiceNames = ({ metadata }: KubeObject): boolean =>
  metadata.annotations?.[INJECTED_METADATA_KEYS.namespacesStatus] === 'enabled'

/**
 * The active pods that were injected for a Helm release, without their volumes and the applications' environment.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function listInjectedPods(
  { name, namespace }: Pick<ControllerSettings, 'name' | 'namespace'>,
  tools: ClusterTools,
  scope: readonly string[] = ALL_NAMESPACES_ARGS,
): Promise<readonly MeshPod[]> {
  const pods = await tools.listTrimmed(['pods', ...scope, '--selector', INJECTED_PODS_SELECTOR], dropUnreadFields)
  return pods.filter(
    (pod) => isPodActive(pod) && !belongsToOtherRelease(pod, { ...DEFAULT_REGISTRATION_SETTINGS, name, namespace }),
  )
}

/**
 * Builds the controller's `DesiredCatalogModel`, which computes how each pod is registered in the catalog.
 *
 * @param scopes - for each read, the kubectl flags that select its namespaces
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function loadDesiredCatalogModel(
  pods: readonly MeshPod[],
  settings: ControllerSettings,
  tools: ClusterTools,
  scopes: readonly (readonly string[])[] = [ALL_NAMESPACES_ARGS],
): Promise<DesiredCatalogModel> {
  const { name, namespace, injection, acls } = settings
  const read = async <T>(kind: string) =>
    (await Promise.all(scopes.map((scope) => listObjectsIfAllowed<T>(tools, kind, ...scope)))).flat()
  const [services, slices, accounts] = await Promise.all([
    read<TrimmedKubeService>('services'),
    read<EndpointSlice>('endpointslices'),
    acls.manage ? read<KubeObject>('serviceaccounts') : [],
  ])
  const reservedNames = reservedServiceNames(settings)
  const model = new DesiredCatalogModel(injection, { name, namespace, reservedNames, login: undefined })
  for (const service of services) model.onService(service, undefined)
  for (const slice of slices) model.onSlice(slice, undefined)
  for (const account of accounts) model.onAccount(account, undefined)
  for (const pod of pods) model.onPod(pod, undefined)
  const byUid = new Map(pods.map((pod) => [pod.metadata.uid, pod]))
  // A running pod that was injected before namespaces were enabled must already be in the catalog, or it could not have
  // started. The controller preserves such a pod's flat service names, so do the same here.
  const flatNamesOf = (uid: string) => {
    const pod = byUid.get(uid)
    if (
      !resolveNaming(injection).hasQualifiedNames ||
      pod?.status?.phase !== 'Running' ||
      hasQualifiedServiceNames(pod)
    )
      return []
    const context = { settings: { ...injection, qualifiedNames: false }, services: model.services }
    return planPodRegistration(pod, context).instances.map((instance) => instance.name)
  }
  model.update({ rights: acls.manage ? ANY_LOGIN : undefined, flatNamesOf, recordsOf: () => [] })
  return model
}

/** The command that lists the datacenter's proxies. Only external servers are certain to have the flag, which saves memory. */
export const listProxiesCommand = (settings: ControllerSettings): string =>
  `hanse connect status -format json${hasExternalServers(settings) ? ' -omit-upstreams' : ''}`

/**
 * Returns a pod's connected proxies, which are the proxies whose IDs start with the pod's name. One pod's name can be a
 * prefix of another's (`web` and `web-2`), so proxies that belong to a pod with such a longer name are excluded.
 */
export function findPodProxies(
  { metadata: { name, namespace }, spec }: MeshPod,
  pods: readonly MeshPod[],
  proxies: readonly ProxyStatus[],
  cluster: string,
): readonly ProxyStatus[] {
  const node = virtualNodeName(spec.nodeName ?? '', cluster)
  const onNode = proxies.filter(({ Node }) => Node === node)
  // If two pods on a node have the same name, the proxy IDs of the pod registered second include its namespace.
  const qualified = onNode.filter(({ ID }) => ID.startsWith(`${name}.${namespace}.`))
  if (qualified.length > 0) return qualified
  const isOf = (id: string, pod: string) => id === pod || id.startsWith(`${pod}-`) || id.startsWith(`${pod}.`)
  const longer = pods.filter((pod) => pod.spec.nodeName === spec.nodeName && pod.metadata.name.startsWith(`${name}-`))
  return onNode.filter(({ ID, Service }) => {
    if (ID !== name && !ID.startsWith(`${name}-`)) return false
    const owner = splitQualifiedName(Service).namespace
    const isOfNamesake = (pod: MeshPod) => pod.metadata.name === name && pod.metadata.namespace === owner
    if (owner !== DEFAULT_NAMESPACE && owner !== namespace && pods.some(isOfNamesake)) return false
    const mayOwn = ({ metadata }: MeshPod) => owner === DEFAULT_NAMESPACE || owner === metadata.namespace
    return !longer.some((other) => mayOwn(other) && isOf(ID, other.metadata.name))
  })
}
