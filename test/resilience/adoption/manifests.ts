/**
 * The shop, whose manifests know nothing of the mesh, and the visitor that calls and scrapes it from outside.
 *
 *     visitor ──LoadBalancer──► web ──HTTP──► orders ──gRPC──► stock (two pods)
 */
import { IMAGE } from '../../kube/clusters.ts'
import { FILES } from '../manifests.ts'
import { CONTROL_PORT, METRICS_PORT, PORTS } from '../pods/protocol.ts'

/** The namespace of the application. */
export const SHOP = 'shop'
/** The namespace of the visitor, which never joins the mesh. */
export const OUTSIDE = 'outside'

const HTTP = { name: 'http', port: 80, targetPort: 'http' }
const RBAC = 'rbac.authorization.k8s.io'

/** A namespace with the pods' programs. */
export const namespaceOf = (name: string): object[] => [
  { apiVersion: 'v1', kind: 'Namespace', metadata: { name } },
  { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'programs', namespace: name }, data: FILES },
]

const service = (name: string, spec: object, metadata: object = {}): object => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: SHOP, ...metadata },
  spec,
})

function deployment(metadata: object, labels: object, replicas: number, container: object): object {
  const volumeMounts = [{ name: 'programs', mountPath: '/programs' }]
  const pod = {
    containers: [{ name: 'main', image: IMAGE, volumeMounts, resources: { requests: { cpu: '50m' } }, ...container }],
    volumes: [{ name: 'programs', configMap: { name: 'programs' } }],
  }
  const spec = { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } }
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec }
}

/** The probe and the preStop delay make a rollout lossless without a mesh. */
const tier = (protocol: 'http' | 'grpc', ...next: string[]): object => ({
  command: ['node', '/programs/shop.ts', ...next],
  ports: [
    { name: protocol, containerPort: PORTS[protocol] },
    { name: 'metrics', containerPort: METRICS_PORT },
  ],
  readinessProbe: { httpGet: { port: 'metrics', path: '/ready' }, periodSeconds: 2, timeoutSeconds: 5 },
  lifecycle: { preStop: { sleep: { seconds: 5 } } },
})

/** The tier that the LoadBalancer exposes. */
export const web = deployment({ name: 'web', namespace: SHOP }, { app: 'web' }, 1, tier('http', 'orders', 'http'))

/** One version of the middle tier, which both receives and makes calls. */
export const orders = (version: string): object =>
  deployment(
    { name: `orders-${version}`, namespace: SHOP },
    { app: 'orders', version },
    1,
    tier('http', 'stock', 'grpc'),
  )

/** The backend. Its two pods show whether gRPC calls are balanced. */
export const stock = deployment({ name: 'stock', namespace: SHOP }, { app: 'stock' }, 2, tier('grpc'))

/** The shop's Services. None lists the metrics port of `web` or `orders`. */
export const services = [
  service('web', { type: 'LoadBalancer', selector: { app: 'web' }, ports: [HTTP] }),
  service('orders', { selector: { app: 'orders' }, ports: [HTTP] }),
  service('stock', { selector: { app: 'stock' }, ports: [{ name: 'grpc', port: PORTS.grpc }] }),
  service(
    'stock-metrics',
    { selector: { app: 'stock' }, ports: [{ name: 'metrics', port: METRICS_PORT }] },
    { annotations: { 'prometheus.io/scrape': 'true', 'prometheus.io/port': String(METRICS_PORT) } },
  ),
]

/** A Service for one version of `orders`, as a rollout controller adds it. */
export const versionService = (version: string, name = `orders-${version}`): object =>
  service(name, { selector: { app: 'orders', version }, ports: [HTTP] })

/** Sends this percentage of the calls for `orders` to `v2`. */
export function canaryRoute(percent: number): object {
  const backendRefs = [
    { name: 'orders-v1', port: 80, weight: 100 - percent },
    { name: 'orders-v2', port: 80, weight: percent },
  ]
  return {
    apiVersion: 'gateway.networking.k8s.io/v1',
    kind: 'HTTPRoute',
    metadata: { name: 'orders', namespace: SHOP },
    spec: { parentRefs: [{ group: '', kind: 'Service', name: 'orders', port: 80 }], rules: [{ backendRefs }] },
  }
}

/** The load generator, which may list the shop's pods in order to scrape them. */
export const visitor = [
  ...namespaceOf(OUTSIDE),
  {
    apiVersion: `${RBAC}/v1`,
    kind: 'RoleBinding',
    metadata: { name: 'visitor', namespace: SHOP },
    roleRef: { apiGroup: RBAC, kind: 'Role', name: 'visitor' },
    subjects: [{ kind: 'ServiceAccount', name: 'default', namespace: OUTSIDE }],
  },
  {
    apiVersion: `${RBAC}/v1`,
    kind: 'Role',
    metadata: { name: 'visitor', namespace: SHOP },
    rules: [{ apiGroups: [''], resources: ['pods'], verbs: ['list'] }],
  },
  service(
    'visitor',
    { type: 'LoadBalancer', selector: { app: 'visitor' }, ports: [{ port: CONTROL_PORT }] },
    { namespace: OUTSIDE },
  ),
  deployment({ name: 'visitor', namespace: OUTSIDE }, { app: 'visitor' }, 1, {
    command: ['node', '/programs/caller.ts'],
    readinessProbe: { httpGet: { port: CONTROL_PORT }, periodSeconds: 2, timeoutSeconds: 5 },
  }),
]
