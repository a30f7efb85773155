/**
 * The objects of the soak's Kubernetes cluster. Only the controller passes them on to the server.
 */
import { randomUUID } from 'node:crypto'
import { APPLICATION_PORT } from '../../src/kubernetes/testing/workloads-fixture.ts'
import { addressOf, clusterIpOf, type Fleet, type FleetPod } from '../../test/support/fleet/fleet.ts'
import type { KubeServer } from '../../test/support/kube-api.ts'
import { inject } from './controller.ts'
import { until } from './wait.ts'

const CORE = '/api/v1'
const SLICES = '/apis/discovery.k8s.io/v1/endpointslices'
const CUSTOM = '/apis/consul.hashicorp.com/v1alpha1'
const INTENTIONS = `${CUSTOM}/serviceintentions`
const CUSTOM_PATCH = /\/namespaces\/([^/]+)\/(serviceintentions|servicerouters)\/([^/]+)/
const POD_TEMPLATE_HASH = '7497b49d5'
/** New pods go to a new node after this many, so nodes are replaced too. */
const PODS_PER_NODE = 20

interface Named {
  readonly namespace: string
  readonly name: string
}

/** A Deployment with its ServiceAccount, Service and ServiceIntentions, which all have the same name. */
export interface Workload extends Named {
  readonly number: number
  /** The service's name in the mesh. */
  readonly service: string
  /** The ready pods, oldest first. */
  readonly pods: FleetPod[]
}

const pathOf = (list: string, { namespace, name }: Named) => `${list}/${namespace}.${name}`

export class Cluster {
  readonly created = { namespaces: 0, services: 0, pods: 0 }
  readonly #fleet: Fleet
  readonly #kube: KubeServer
  #generation = 0

  constructor(fleet: Fleet, kube: KubeServer) {
    this.#fleet = fleet
    this.#kube = kube
    kube.onPatch = (path, { metadata, ...fields }) => {
      const [, namespace, plural, name] = CUSTOM_PATCH.exec(path) ?? []
      if (!namespace || !name) return undefined
      const list = `${CUSTOM}/${plural}`
      const at = pathOf(list, { namespace, name })
      if (!kube.objects.has(at)) return {}
      const patched = this.#merge(list, { ...metadata, namespace, name }, fields)
      if ('deletionTimestamp' in patched.metadata && 'finalizers' in metadata) kube.delete(at)
      return patched
    }
  }

  #merge<T extends Named>(list: string, metadata: T, fields: object = {}) {
    const path = pathOf(list, metadata)
    const stored = this.#kube.objects.get(path)
    return this.#kube.put(path, { ...stored, ...fields, metadata: { ...stored?.metadata, ...metadata } })
  }

  addNamespace(): string {
    const name = `team${this.created.namespaces++}`
    this.#kube.put(`${CORE}/namespaces/${name}`, { metadata: { name } })
    return name
  }

  deleteNamespace(name: string): void {
    this.#kube.delete(`${CORE}/namespaces/${name}`)
  }

  addWorkload(namespace: string, protocol: 'http' | 'tcp'): Workload {
    const number = this.created.services++
    const name = `app${number}`
    const ports = [{ name: 'main', appProtocol: protocol, port: 80, targetPort: APPLICATION_PORT }]
    const spec = { selector: { app: name }, clusterIP: clusterIpOf(number), ports }
    this.#merge(`${CORE}/serviceaccounts`, { namespace, name })
    this.#merge(`${CORE}/services`, { namespace, name }, { spec })
    return { namespace, name, number, service: `${namespace}_${name}`, pods: [] }
  }

  /** Returns once the server has neither the workload's pods nor its intentions. */
  async deleteWorkload(workload: Workload): Promise<void> {
    const { namespace, name, service, pods } = workload
    await Promise.all([...pods].map(() => this.deleteOldestPod(workload)))
    for (const list of [`${CORE}/services`, `${CORE}/serviceaccounts`, SLICES])
      this.#kube.delete(pathOf(list, workload))
    this.#merge(INTENTIONS, { namespace, name, deletionTimestamp: new Date().toISOString() })
    await until(`the intentions of ${service} are deleted`, async () => !(await this.#hasIntentions(workload)))
  }

  /** Replaces the callers that a workload's intentions allow. */
  putIntentions({ namespace, name }: Workload, callers: readonly Named[]): void {
    const sources = callers.map((caller) => ({ name: caller.name, namespace: caller.namespace, action: 'allow' }))
    const metadata = { namespace, name, generation: ++this.#generation }
    this.#merge(INTENTIONS, metadata, { kind: 'ServiceIntentions', spec: { destination: { name }, sources } })
  }

  putRouter({ namespace, name }: Workload, routes: readonly object[]): void {
    const metadata = { namespace, name, generation: ++this.#generation }
    this.#merge(`${CUSTOM}/servicerouters`, metadata, { kind: 'ServiceRouter', spec: { routes } })
  }

  /** Like putIntentions(), but waits until the federation has intentions for the workload. */
  async allow(workload: Workload, callers: readonly Named[]): Promise<void> {
    this.putIntentions(workload, callers)
    await until(`${workload.service} has intentions`, () => this.#hasIntentions(workload))
  }

  async #hasIntentions({ service }: Workload): Promise<boolean> {
    const { status } = await this.#fleet.datacenter.client.request('GET', `/v1/config/service-intentions/${service}`)
    return status !== 404
  }

  /** Takes a pod from its admission to readiness. @param start - by default starts a simulated Envoy */
  async addPod(workload: Workload, start = (pod: FleetPod) => this.#simulate(pod)): Promise<void> {
    const number = this.created.pods++
    const node = Math.floor(number / PODS_PER_NODE)
    const pod: FleetPod = {
      service: workload.number,
      namespace: workload.namespace,
      account: workload.name,
      name: `${workload.name}-${POD_TEMPLATE_HASH}-${number}`,
      uid: randomUUID(),
      node: `node-${node}`,
      hostIP: addressOf('10.7', node),
      ip: addressOf('10.8', number),
      localAddress: addressOf('127.8', number),
    }
    const object = manifestOf(pod)
    await until(`${pod.name} is injected`, () => inject(object))
    this.#merge(`${CORE}/pods`, object.metadata, { spec: object.spec, status: statusOf(pod, 'False') })
    await until(`${pod.name} is registered`, async () => {
      pod.proxyId = await this.#proxyIdOf(workload, pod)
      return pod.proxyId !== ''
    })
    await start(pod)
    this.#merge(`${CORE}/pods`, object.metadata, { status: statusOf(pod, 'True') })
    workload.pods.push(pod)
    this.#putSlice(workload)
  }

  async #simulate(pod: FleetPod): Promise<void> {
    this.#fleet.pods.add(pod)
    await until(`${pod.name} has logged in`, () => this.#fleet.login(pod))
    await until(`${pod.name} has connected`, () => {
      pod.envoy?.stop()
      return this.#fleet.connect([pod])
    })
  }

  /** Like a real pod, this one does not log out. */
  async deleteOldestPod(workload: Workload): Promise<void> {
    const pod = workload.pods.shift()
    if (!pod) return
    const { namespace, name } = pod
    this.#merge(`${CORE}/pods`, { namespace, name, deletionTimestamp: new Date().toISOString() })
    this.#putSlice(workload)
    await until(`${name} is unhealthy`, async () => (await this.#proxyIdOf(workload, pod, { passing: true })) === '')
    pod.envoy?.stop()
    this.#fleet.pods.delete(pod)
    this.#kube.delete(pathOf(`${CORE}/pods`, pod))
    await until(`${name} is deregistered`, async () => (await this.#proxyIdOf(workload, pod)) === '')
  }

  async #proxyIdOf({ service }: Workload, { ip }: FleetPod, query = {}): Promise<string> {
    const found = await this.#fleet.datacenter.client.json('GET', `/v1/health/connect/${service}`, { query })
    const sidecars = found as readonly { Service: { ID: string; Address: string } }[]
    return sidecars.find(({ Service }) => Service.Address === ip)?.Service.ID ?? ''
  }

  #putSlice({ namespace, name, pods }: Workload): void {
    const endpoints = pods.map((pod) => ({
      addresses: [pod.ip],
      conditions: { ready: true, serving: true },
      targetRef: { kind: 'Pod', namespace, name: pod.name },
    }))
    const ports = [{ name: 'main', port: APPLICATION_PORT, protocol: 'TCP' }]
    this.#merge(SLICES, { namespace, name, labels: { 'kubernetes.io/service-name': name } }, { ports, endpoints })
  }
}

function manifestOf({ namespace, name, uid, account, node }: FleetPod) {
  const readinessProbe = { httpGet: { path: '/ready', port: APPLICATION_PORT } }
  return {
    metadata: {
      namespace,
      name,
      uid,
      labels: { app: account, 'pod-template-hash': POD_TEMPLATE_HASH },
      annotations: { 'consul.hashicorp.com/connect-inject': 'true' },
      ownerReferences: [{ kind: 'ReplicaSet', name: `${account}-${POD_TEMPLATE_HASH}`, controller: true }],
    },
    spec: {
      nodeName: node,
      serviceAccountName: account,
      containers: [{ name: 'main', ports: [{ containerPort: APPLICATION_PORT }], readinessProbe }],
    },
  }
}

function statusOf({ ip, hostIP }: FleetPod, ready: 'True' | 'False'): object {
  return { phase: 'Running', podIP: ip, podIPs: [{ ip }], hostIP, conditions: [{ type: 'Ready', status: ready }] }
}
