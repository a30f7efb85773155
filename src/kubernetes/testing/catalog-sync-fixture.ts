/**
 * Fixture for tests and benchmarks: runs the leader's catalog sync, and with injection its pod registration, without
 * installing the controller in a cluster.
 */
import { setMaxListeners } from 'node:events'
import { silentLogger, systemClock, systemRandom } from '#base'
import { type ClientResponse, HttpClient, type RequestOptions } from '#client'
import { KubeApi } from '../api/kube-api.ts'
import { startCatalogSyncTasks } from '../catalog-sync/sync-tasks.ts'
import { Latch } from '../controller/latch.ts'
import { Reconciler, type ReconcileTask } from '../controller/reconciler.ts'
import { ControllerSettings } from '../controller/settings.ts'
import { CATALOG_RESYNC_MS, PodRegistrationReconciler } from '../registration/pod-registrations.ts'
import { RegistrationInformers } from '../registration/registration-informers.ts'

export { NAMESPACES, ROLES, SERVICES } from '../api/resources.ts'
export { ENDPOINT_SLICES } from '../registration/trimmed-objects.ts'
export { KubeApi }

const CHART_DEFAULTS = {
  toConsul: true,
  toK8S: true,
  default: true,
  k8sAllowNamespaces: ['*'],
  k8sDenyNamespaces: ['kube-system', 'kube-public'],
  k8sTag: 'k8s',
  consulNodeName: 'k8s-sync',
  addK8SNamespaceSuffix: true,
  syncClusterIPServices: true,
  nodePortSyncType: 'ExternalFirst',
}

export interface CatalogSyncOptions {
  readonly kube: { readonly server: string; readonly caPem: string; readonly token: string }
  readonly servers: { readonly address: string; readonly token?: string }
  /** JSON that overrides the settings of the release `consul` in the namespace `mesh`. */
  readonly settings?: { readonly catalogSync?: object; readonly [key: string]: unknown }
  /** Shortens the interval at which the service names are read. */
  readonly pollMs?: number
}

/** Runs until the signal aborts. @returns the number of writes to the servers, and each task's runs and last error */
export function startCatalogSync(options: CatalogSyncOptions, signal: AbortSignal) {
  const observed = { writes: 0, runs: new Map<string, number>(), errors: new Map<string, unknown>() }
  class CountingClient extends HttpClient {
    override request(method: string, path: string, request?: RequestOptions): Promise<ClientResponse> {
      if (method !== 'GET') observed.writes++
      return super.request(method, path, request)
    }
  }
  setMaxListeners(0, signal)
  const client = new CountingClient({ ...options.servers, signal })
  const api = new KubeApi({ ...options.kube, token: () => options.kube.token }).until(signal)
  for (const each of [client, api]) signal.addEventListener('abort', () => each.close())
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal }
  const release = { name: 'consul', namespace: 'mesh', domain: 'consul' }
  const catalogSync = { ...CHART_DEFAULTS, ...options.settings?.catalogSync }
  const settings = ControllerSettings.fromJson({ ...release, ...options.settings, catalogSync }, '', {
    unknownKeys: 'skip',
  })
  const start = (name: string, usualMs: number, work: ReconcileTask['run']) => {
    const run = async () => {
      try {
        await work(signal)
        observed.runs.set(name, (observed.runs.get(name) ?? 0) + 1)
      } catch (error) {
        observed.errors.set(name, error)
        throw error
      }
    }
    const everyMs = usualMs < CATALOG_RESYNC_MS ? (options.pollMs ?? usualMs) : usualMs
    return new Reconciler({ name, everyMs, run }, dependencies)
  }
  const injection = { ...settings.injection, cluster: settings.cluster }
  const informers = injection.enabled
    ? new RegistrationInformers(injection, false, dependencies, settings.catalogSync)
    : undefined
  if (informers) {
    const onChange = () => task.trigger()
    const pods = new PodRegistrationReconciler(injection, dependencies, onChange, undefined, undefined, informers)
    const task = start('pods', CATALOG_RESYNC_MS, () => pods.reconcile(client))
  }
  const localAclReady = new Latch(signal)
  localAclReady.resolve()
  startCatalogSyncTasks(
    { settings, dependencies, start, startPublisher: start, localAclReady, servers: { as: () => client } },
    informers,
  )
  return observed
}

/** Builds a Service's only EndpointSlice. @param pods - whether the pod at each address is ready */
export const syncedSlice = (namespace: string, name: string, pods: Readonly<Record<string, boolean>>) => ({
  metadata: { name, namespace, labels: { 'kubernetes.io/service-name': name } },
  addressType: 'IPv4',
  ports: [
    { name: 'http', port: 8_080 },
    { name: 'admin', port: 9_090 },
  ],
  endpoints: Object.entries(pods).map(([address, ready]) => ({
    addresses: [address],
    conditions: { ready },
    nodeName: 'n1',
  })),
})
