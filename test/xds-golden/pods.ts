/**
 * Passes Kubernetes workloads through the real injector and the controller's model, and returns the controller's writes.
 */
import { inject } from '../../src/kubernetes/injection/admission.ts'
import { InjectionSettings } from '../../src/kubernetes/injection/injection-settings.ts'
import { TestCluster, testService } from '../../src/kubernetes/registration/testing/cluster-fixture.ts'
import type { MeshPod, ServicePortSpec } from '../../src/kubernetes/registration/trimmed-objects.ts'
import { currentEnvoy } from '../xds-diff/envoys.ts'
import type { EnvoySettings, Write } from '../xds-diff/scenario.ts'

export const NAMESPACE = 'shop'
const SERVERS = { httpAddress: 'https://consul-server.consul.svc:8501', grpcAddress: '', caPem: '', authMethod: '' }

/** One pod. Its name is also that of its StatefulSet, its ServiceAccount and its Service. */
export interface Workload {
  readonly name: string
  /** The last byte of the pod IP and of the ClusterIP. */
  readonly host: number
  /** The Service's ports. A workload without ports has no Service. */
  readonly ports: readonly ServicePortSpec[]
  readonly isHeadless?: boolean
  /** The name of a second Service with the same ports. */
  readonly secondService?: string
  /** Further fields of the application's container and of the pod's metadata. */
  readonly container?: object
  readonly metadata?: object
}

const settingsOf = (changes: Partial<InjectionSettings>) =>
  InjectionSettings.of({
    enabled: true,
    allowNamespaces: ['*'],
    qualifiedNames: true,
    transparentProxy: true,
    overwriteProbes: true,
    redirectIPv6: true,
    nativeSidecars: true,
    metrics: { enabled: true, scrapePort: 20_200, scrapePath: '/metrics', merged: false, isImplied: true },
    ...changes,
  })

function podOf({ name, host, ports, container, metadata }: Workload, settings: InjectionSettings): MeshPod {
  const ownerReferences = [{ kind: 'StatefulSet', name, controller: true }]
  const containers = [{ name, ports: ports.map(({ port }) => ({ containerPort: port })), ...container }]
  const pod = {
    metadata: {
      name: `${name}-0`,
      namespace: NAMESPACE,
      uid: name,
      labels: { app: name },
      ownerReferences,
      ...metadata,
    },
    spec: { nodeName: 'n1', serviceAccountName: name, hostname: `${name}-0`, subdomain: name, containers },
  }
  const { injected } = inject(pod, { settings, servers: () => SERVERS, labelsOf: () => ({}) })
  const conditions = [{ type: 'Ready', status: 'True' }]
  return { ...injected, status: { podIP: `10.1.0.${host}`, hostIP: '10.0.0.1', conditions } }
}

const servicesOf = ({ name, host, ports, isHeadless, secondService = '' }: Workload) =>
  (ports.length > 0 ? [name, secondService].filter(Boolean) : []).map((each, at) =>
    testService(`${NAMESPACE}/${each}`, ports, {
      selector: { app: name },
      clusterIP: isHeadless ? 'None' : `10.96.${at}.${host}`,
    }),
  )

/** What the controller has written for some workloads. */
export class Deployed {
  readonly #cluster: TestCluster

  /** @param atInjection - the settings when the pods started, if they have changed since */
  constructor(workloads: readonly Workload[], settings: Partial<InjectionSettings>, atInjection = settings) {
    const pods = workloads.map((each) => podOf(each, settingsOf(atInjection)))
    this.#cluster = new TestCluster(settingsOf(settings)).put(...pods, ...workloads.flatMap(servicesOf))
    this.#cluster.sync()
  }

  get #registrations() {
    return [...this.#cluster.registered.values()].flat()
  }

  get records() {
    return [...this.#cluster.published.values()].flat()
  }

  /** @param before - an earlier state, whose other registrations and records are deleted */
  writes(before: Deployed = this): Write[] {
    const ids = this.#registrations.map(({ Service }) => Service.ID)
    const gone = before.#registrations.filter(({ Service }) => !ids.includes(Service.ID))
    const Delete = before.records.map(({ ID }) => ID).filter((id) => !this.records.some(({ ID }) => ID === id))
    return [
      ...this.#registrations.map((body): Write => ({ type: 'register', body })),
      { type: 'services', body: { Put: this.records, Delete } },
      ...gone.map(({ Node, Service }): Write => ({ type: 'deregister', body: { Node, ServiceID: Service.ID } })),
    ]
  }

  sidecarOf({ name }: Workload): EnvoySettings {
    const { Node, Service } = this.#cluster.registered.get(name)!.find((each) => each.Service['Kind'])!
    return currentEnvoy(Service.ID, { node: Node })
  }
}
