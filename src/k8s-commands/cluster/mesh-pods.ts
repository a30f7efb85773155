/**
 * Reads a Helm release's injected pods and their Services, and passes them to the controller's `DesiredCatalogModel`.
 * The CLI and the controller therefore agree on service names, ports and rejected pods.
 */
import { errorMessageOf, resolveNaming, splitQualifiedName } from '#base'
import { CONNECTED_PROXIES_RESOURCE, type HttpClient } from '#client'
import type { ProxiesReply, ProxyStatus } from '#codec'
import {
  ANY_LOGIN,
  belongsToOtherRelease,
  type Container,
  type ControllerSettings,
  DEFAULT_REGISTRATION_SETTINGS,
  DesiredCatalogModel,
  INIT_CONTAINER_NAME,
  INJECTED_METADATA_KEYS,
  INJECTED_PODS_SELECTOR,
  isIdentityVariable,
  type KubeObject,
  type MeshPod,
  namespacedNameOf,
  planPodRegistration,
  reservedServiceNames,
  type TrimmedKubeService,
  trimEndpointSlice,
  trimServiceAccount,
} from '#kubernetes'
import { DEFAULT_NAMESPACE, virtualNodeName } from '#mesh'
import type { ClusterTools } from './cluster-tools.ts'

export const ALL_NAMESPACES_ARGS = ['--all-namespaces'] as const

/** Lists objects by the arguments of `kubectl get`. @throws TOOL_FAILED, TOOL_MISSING */
export const listObjects = <T>(tools: ClusterTools, ...args: readonly string[]): Promise<readonly T[]> =>
  tools.listTrimmed<T>(args, (object) => object)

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

/** Copies an object without some fields. Deleting them would make V8 store it as a larger hash table. */
function without<T extends object>(object: T, fields: readonly string[]): T {
  const copy: Partial<T> = {}
  for (const key in object) if (!fields.includes(key)) copy[key] = object[key]
  // The cast is safe: the callers name only optional fields.
  return copy as T
}

/** Fields that are large or differ between replicas, and that no command reads from an injected pod. */
const UNREAD_FIELDS = [
  ...['volumes', 'tolerations', 'volumeMounts', 'lifecycle', 'env'],
  ...['imageID', 'containerID', 'allocatedResources', 'user', 'hostIPs', 'startTime'],
]

/** Keeps of an injected pod what the commands read. */
export function trimInjectedPod({ metadata, spec, status }: MeshPod): MeshPod {
  const trim = <T extends object>(part: T) => without(part, UNREAD_FIELDS)
  const trimInit = (container: Container): Container =>
    container.name === INIT_CONTAINER_NAME && container.env
      ? { ...trim(container), env: container.env.filter(isIdentityVariable) }
      : trim(container)
  const { initContainers } = spec
  const { conditions, containerStatuses, initContainerStatuses } = status ?? {}
  return {
    metadata,
    spec: {
      ...trim(spec),
      containers: spec.containers.map(trim),
      ...(initContainers && { initContainers: initContainers.map(trimInit) }),
    },
    ...(status && {
      status: {
        ...trim(status),
        ...(conditions && { conditions: conditions.filter(({ type }) => type === 'Ready') }),
        ...(containerStatuses && { containerStatuses: containerStatuses.map(trim) }),
        ...(initContainerStatuses && { initContainerStatuses: initContainerStatuses.map(trim) }),
      },
    }),
  }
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
  const pods = await tools.listTrimmed(['pods', ...scope, '--selector', INJECTED_PODS_SELECTOR], trimInjectedPod)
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
  const read = async <T>(kind: string, trim: (object: T) => T) =>
    (await Promise.all(scopes.map((scope) => tools.listTrimmed([kind, ...scope], trim).catch(noneIfForbidden)))).flat()
  const [services, slices, accounts] = await Promise.all([
    read<TrimmedKubeService>('services', (service) => service),
    read('endpointslices', trimEndpointSlice),
    acls.manage ? read('serviceaccounts', trimServiceAccount) : [],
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

/** Lists the datacenter's proxies. Omitting their upstreams saves memory. */
export const listProxies = (client: HttpClient): Promise<ProxiesReply> =>
  client.get(CONNECTED_PROXIES_RESOURCE, { query: { 'omit-upstreams': true } })

/**
 * Returns a function that finds a pod's connected proxies, which are the proxies whose IDs start with the pod's name.
 * One pod's name can be a prefix of another's (`web` and `web-2`), so proxies that belong to a pod with such a longer
 * name are excluded.
 */
export function indexPodProxies(
  pods: readonly MeshPod[],
  proxies: readonly ProxyStatus[],
  cluster: string,
): (pod: MeshPod) => readonly ProxyStatus[] {
  const proxiesByNode = Map.groupBy(proxies, ({ Node }) => Node)
  const podsByNode = Map.groupBy(pods, ({ spec }) => spec.nodeName)
  const names = new Set(pods.map(namespacedNameOf))
  const isOf = (id: string, pod: string) => id === pod || id.startsWith(`${pod}-`) || id.startsWith(`${pod}.`)
  return ({ metadata: { name, namespace }, spec }) => {
    const candidates = (proxiesByNode.get(virtualNodeName(spec.nodeName ?? '', cluster)) ?? []).filter(({ ID }) =>
      ID.startsWith(name),
    )
    // If two pods on a node have the same name, the proxy IDs of the pod registered second include its namespace.
    const qualified = candidates.filter(({ ID }) => ID.startsWith(`${name}.${namespace}.`))
    if (qualified.length > 0) return qualified
    const prefix = `${name}-`
    return candidates.filter(({ ID, Service }) => {
      if (ID !== name && !ID.startsWith(prefix)) return false
      const owner = splitQualifiedName(Service).namespace
      if (owner !== DEFAULT_NAMESPACE && owner !== namespace && names.has(`${owner}/${name}`)) return false
      return !podsByNode
        .get(spec.nodeName)
        ?.some(
          ({ metadata: other }) =>
            other.name.startsWith(prefix) &&
            (owner === DEFAULT_NAMESPACE || owner === other.namespace) &&
            isOf(ID, other.name),
        )
    })
  }
}

/** Returns the connected proxies of one of `pods`. */
export const findPodProxies = (
  pod: MeshPod,
  pods: readonly MeshPod[],
  proxies: readonly ProxyStatus[],
  cluster: string,
): readonly ProxyStatus[] => indexPodProxies(pods, proxies, cluster)(pod)
