/**
 * The workload's Kubernetes objects. The namespaces `mesh` and `plain` run the same pods, with and without sidecars.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { IMAGE } from '../kube/clusters.ts'
import { options } from './options.ts'
import { CONTROL_PORT, PORTS } from './pods/protocol.ts'

/** The clusters. `dc1` is the primary, and has three workers. */
export const CONTEXTS = ['dc1', 'dc2'] as const
export type Context = (typeof CONTEXTS)[number]
export const NAMESPACES = ['mesh', 'plain'] as const
export type Namespace = (typeof NAMESPACES)[number]

/** In the full form, one echo pod runs on each node that accepts pods. */
export const ECHO_REPLICAS = { dc1: options.short ? 2 : 3, dc2: 1 } as const
/** The local ports of the callers' explicit upstreams. */
export const UPSTREAM_PORTS = { dc1: 5001, dc2: 5002 } as const

const HOSTNAME = 'kubernetes.io/hostname'
const FOLDER = join(import.meta.dirname, 'pods')
/** The pods' programs, by file name. */
export const FILES = Object.fromEntries(
  readdirSync(FOLDER).map((name) => [name, readFileSync(join(FOLDER, name), 'utf8')]),
)
/** The name changes with the programs, so that a reused installation restarts its pods after an edit. */
const PROGRAMS = `programs-${createHash('sha256').update(JSON.stringify(FILES)).digest('hex').slice(0, 8)}`

interface Workload {
  readonly name: string
  readonly namespace: Namespace
  readonly program: string
  readonly probePort: number
  readonly replicas: number
  readonly annotations?: object
  readonly placement: object
}

function deployment({ name, namespace, program, probePort, replicas, annotations, placement }: Workload): object[] {
  const metadata = { name, namespace }
  const labels = { app: name }
  const container = {
    name: 'main',
    image: IMAGE,
    command: ['node', `/programs/${program}`],
    // Slow DNS lookups of one path must not delay those of the other paths.
    env: [{ name: 'UV_THREADPOOL_SIZE', value: '64' }],
    volumeMounts: [{ name: 'programs', mountPath: '/programs' }],
    resources: { requests: { cpu: name === 'caller' ? '150m' : '50m' } },
    readinessProbe: { httpGet: { port: probePort }, periodSeconds: 2, timeoutSeconds: 5 },
  }
  const inject = {
    'consul.hashicorp.com/connect-inject': String(namespace === 'mesh'),
  }
  const template = {
    metadata: { labels, annotations: { ...inject, ...annotations } },
    spec: {
      serviceAccountName: name,
      containers: [container],
      volumes: [{ name: 'programs', configMap: { name: PROGRAMS } }],
      // Spares the callers' full names the search list.
      dnsConfig: { options: [{ name: 'ndots', value: '4' }] },
      ...placement,
    },
  }
  const spec = { replicas, selector: { matchLabels: labels }, template }
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata },
    { apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec },
  ]
}

/** An echo service. Without the mesh, the other cluster reaches it through a load balancer. */
export function echoService(context: Context, namespace: Namespace, name: string, replicas: number): object[] {
  const metadata = { name, namespace }
  const selector = { matchLabels: { app: name } }
  // With a pod on every worker, each drain or power loss hits both namespaces alike.
  const spread = {
    maxSkew: 1,
    topologyKey: HOSTNAME,
    whenUnsatisfiable: 'DoNotSchedule',
    labelSelector: selector,
    matchLabelKeys: ['pod-template-hash'],
  }
  const nodeSelectorTerms = [{ matchExpressions: [{ key: HOSTNAME, operator: 'NotIn', values: ['dc1-node'] }] }]
  const affinity = { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } }
  const placement = context === 'dc1' && !options.short ? { topologySpreadConstraints: [spread], affinity } : {}
  const annotations = { 'consul.hashicorp.com/service-meta-version': 'v1' }
  const ports = Object.entries(PORTS).map(([protocol, port]) => ({ name: protocol, appProtocol: protocol, port }))
  const type = namespace === 'mesh' ? 'ClusterIP' : 'LoadBalancer'
  return [
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { type, selector: selector.matchLabels, ports } },
    { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', metadata, spec: { maxUnavailable: 1, selector } },
    ...deployment({ name, namespace, program: 'echo.ts', probePort: PORTS.http, replicas, annotations, placement }),
  ]
}

/** A caller runs on the control plane node, which no event stops. */
function caller(context: Context, namespace: Namespace, name: string): object[] {
  const upstreams = CONTEXTS.map((to) => `echo.svc.mesh.ns.${to}.dc:${UPSTREAM_PORTS[to]}`)
  const annotations = {
    'consul.hashicorp.com/connect-service-upstreams': upstreams.join(),
    'consul.hashicorp.com/transparent-proxy-exclude-inbound-ports': String(CONTROL_PORT),
  }
  const placement = { nodeSelector: { [HOSTNAME]: `${context}-node` }, tolerations: [{ operator: 'Exists' }] }
  const metadata = { name: `${name}-control`, namespace, labels: { 'consul.hashicorp.com/service-ignore': 'true' } }
  const spec = { type: 'LoadBalancer', selector: { app: name }, ports: [{ port: CONTROL_PORT }] }
  return [
    { apiVersion: 'v1', kind: 'Service', metadata, spec },
    ...deployment({
      name,
      namespace,
      program: 'caller.ts',
      probePort: CONTROL_PORT,
      replicas: 1,
      annotations,
      placement,
    }),
  ]
}

/** The workload of one cluster. `caller` is always allowed, and `guest` is denied after each event. */
export const workload = (context: Context): object[] => [
  ...NAMESPACES.flatMap((namespace) => [
    { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } },
    { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: PROGRAMS, namespace }, data: FILES },
    ...echoService(context, namespace, 'echo', ECHO_REPLICAS[context]),
    ...caller(context, namespace, 'caller'),
  ]),
  ...(context === 'dc1' ? caller(context, 'mesh', 'guest') : []),
]

/** A custom resource for a config entry. */
export const entry = (kind: string, name: string, spec: object, namespace = 'mesh'): object => ({
  apiVersion: 'consul.hashicorp.com/v1alpha1',
  kind,
  metadata: { name, namespace },
  spec,
})

/** The intentions of a destination, with an action for each source. */
export function intentions(name: string, actions: Record<string, 'allow' | 'deny'>, description?: string): object {
  const sources = Object.entries(actions).map(([source, action]) => ({ name: source, action, description }))
  return entry('ServiceIntentions', name === '*' ? 'all' : name, { destination: { name }, sources })
}

/** The ServiceDefaults of `echo`. */
export const echoDefaults = (more: object = {}): object =>
  entry('ServiceDefaults', 'echo', { protocol: 'http', ...more })

/** The ProxyDefaults of the federation guide, which send calls through the gateways of both clusters. */
export const proxyDefaults = (more: object = {}): object =>
  entry('ProxyDefaults', 'global', { meshGateway: { mode: 'local' }, ...more }, 'consul')
