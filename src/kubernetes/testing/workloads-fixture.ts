/**
 * Test fixture: injects pods, and registers them and their Services with the controller's own code, but without an API
 * server. A test therefore knows when the servers have a change.
 */
import type { HttpClient } from '#client'
import { inject } from '../injection/admission.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { PodCatalogCache } from '../registration/pod-catalog.ts'
import { ServiceRecordSync } from '../registration/record-catalog.ts'
import { TestCluster, testService, testSlice } from '../registration/testing/cluster-fixture.ts'
import type { ServicePortSpec } from '../registration/trimmed-objects.ts'

/** The port that every application listens on. Its Service has port 80. */
export const APPLICATION_PORT = 8_080

/** A pod of a Deployment. The Deployment, its ServiceAccount and its Service have the same name. */
export interface WorkloadPod {
  readonly namespace: string
  readonly account: string
  readonly name: string
  readonly uid: string
  readonly node: string
  readonly hostIP: string
  readonly ip: string
}

/** The pods and Services of a cluster. Changes reach the servers with write(). */
export class Workloads {
  readonly #settings: InjectionSettings
  readonly #cluster: TestCluster
  readonly #catalog = new PodCatalogCache('consul')
  readonly #records = new ServiceRecordSync()
  /** The readiness of each Deployment's pods. */
  readonly #deployments = new Map<string, Map<WorkloadPod, boolean>>()
  readonly #writtenPods = new Map<string, unknown>()
  readonly #writtenServices = new Map<string, unknown>()

  constructor() {
    this.#settings = InjectionSettings.of({
      enabled: true,
      allowNamespaces: ['*'],
      transparentProxy: true,
      overwriteProbes: true,
      nativeSidecars: true,
      qualifiedNames: true,
      image: 'hanse',
      envoyImage: 'envoy',
    })
    this.#cluster = new TestCluster(this.#settings, { recordsOf: this.#records.recordsOf })
  }

  /** @param key - `namespace/name` */
  putService(key: string, clusterIP: string, protocol = 'http'): void {
    const port = { name: protocol, appProtocol: protocol, port: 80, targetPort: APPLICATION_PORT }
    this.putServiceWithPorts(key, clusterIP, [port])
  }

  putServiceWithPorts(key: string, clusterIP: string, ports: readonly ServicePortSpec[]): void {
    this.#cluster.put(testService(key, ports, { clusterIP }))
  }

  deleteService(key: string): void {
    this.#cluster.deleteService(key)
  }

  putPod(pod: WorkloadPod, isReady: boolean): void {
    const { namespace, account, name, uid, node, hostIP, ip } = pod
    const metadata = {
      namespace,
      name,
      uid,
      labels: { app: account, 'pod-template-hash': '7497b49d5' },
      annotations: { 'consul.hashicorp.com/connect-inject': 'true' },
      ownerReferences: [{ kind: 'ReplicaSet', name: `${account}-7497b49d5`, controller: true }],
    }
    const readinessProbe = { httpGet: { path: '/ready', port: APPLICATION_PORT } }
    const containers = [{ name: 'main', ports: [{ containerPort: APPLICATION_PORT }], readinessProbe }]
    const spec = { nodeName: node, serviceAccountName: account, containers }
    const servers = () => ({
      httpAddress: 'https://consul-server.consul.svc:8501',
      grpcAddress: '',
      caPem: '',
      authMethod: '',
    })
    const { injected } = inject({ metadata, spec }, { settings: this.#settings, servers, labelsOf: () => ({}) })
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False' }]
    this.#cluster.put({ ...injected, status: { phase: 'Running', podIP: ip, podIPs: [{ ip }], hostIP, conditions } })
    this.#changeSlice(pod, (pods) => pods.set(pod, isReady))
  }

  deletePod(pod: WorkloadPod): void {
    this.#cluster.deletePod(`${pod.namespace}/${pod.name}`)
    this.#changeSlice(pod, (pods) => pods.delete(pod))
  }

  #changeSlice({ namespace, account }: WorkloadPod, change: (pods: Map<WorkloadPod, boolean>) => void): void {
    const key = `${namespace}/${account}`
    const pods = this.#deployments.get(key) ?? new Map<WorkloadPod, boolean>()
    this.#deployments.set(key, pods)
    change(pods)
    const endpoints = [...pods].map(([{ ip, name }, ready]) => ({
      addresses: [ip],
      conditions: { ready, serving: ready },
      targetRef: { name },
    }))
    this.#cluster.put({ ...testSlice(key, []), endpoints })
  }

  /** Returns the ID of a written pod's sidecar. */
  proxyIdOf({ uid }: WorkloadPod): string {
    return this.#cluster.registered.get(uid)?.find(({ Service }) => Service['Kind'])?.Service.ID ?? ''
  }

  /** Writes what has changed. Calls must not overlap. @throws if the servers reject anything */
  async write(client: HttpClient): Promise<void> {
    if (!this.#records.isKnown) await this.#records.read(client)
    this.#cluster.sync()
    const { registered, published } = this.#cluster
    const services = takeChanges(published, this.#writtenServices)
    const recordsOf = (key: string) => published.get(key) ?? []
    const added = new Set([...services].filter((key) => this.#records.recordsOf(key).length === 0))
    const pods = takeChanges(registered, this.#writtenPods)
    const isDeleted = (uid: string) => !registered.has(uid)
    const rejections = [
      ...(await this.#records.write(client, added, recordsOf)),
      ...(await this.#catalog.write(client, pods, isDeleted, (uid) => registered.get(uid) ?? [])),
      ...(await this.#records.write(client, services, recordsOf)),
    ]
    for (const { error } of rejections) throw error
  }
}

/** Makes `written` equal to `desired`, and returns the keys that differed. */
function takeChanges(desired: ReadonlyMap<string, unknown>, written: Map<string, unknown>): Set<string> {
  const changed = new Set<string>()
  for (const key of written.keys()) if (!desired.has(key)) changed.add(key)
  for (const [key, value] of desired) if (written.get(key) !== value) changed.add(key)
  for (const key of changed) {
    if (desired.has(key)) written.set(key, desired.get(key))
    else written.delete(key)
  }
  return changed
}
