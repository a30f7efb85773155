/**
 * Test fixture: passes workloads through the real injector and the controller's model.
 */
import { inject } from '../../injection/admission.ts'
import { InjectionSettings } from '../../injection/injection-settings.ts'
import type { MeshPod, ServicePortSpec } from '../trimmed-objects.ts'
import { TestCluster, testService } from './cluster-fixture.ts'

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

/** @param atInjection - the settings when the pods started, if they have changed since */
export function deploy(
  workloads: readonly Workload[],
  settings: Partial<InjectionSettings>,
  atInjection = settings,
): TestCluster {
  const pods = workloads.map((each) => podOf(each, settingsOf(atInjection)))
  const cluster = new TestCluster(settingsOf(settings)).put(...pods, ...workloads.flatMap(servicesOf))
  cluster.sync()
  return cluster
}
