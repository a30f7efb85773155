/**
 * A read-only stand-in for a large cluster's API server and its Hanse servers, on loopback. It pages and selects as
 * Kubernetes does. The pods are copies of one that the injector and a real API server produced.
 */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { sized } from '../support/smoke.ts'

/** The smoke form still has a second page of pods. */
export const PODS = sized(10_000, 550)
const REPLICAS = 5
export const DEPLOYMENTS = PODS / REPLICAS
const PODS_PER_NODE = 50
const PREFIX = 'consul.hashicorp.com/'
const CLUSTER_SCOPED =
  /^(?:Namespace|Node|PriorityClass|StorageClass|Cluster|CustomResourceDefinition|.*WebhookConfiguration|APIService)/
const FIXTURE = readFileSync(new URL('./running-pod.json', import.meta.url), 'utf8')
const { managedFields } = JSON.parse(readFileSync(new URL('./injected-pod.json', import.meta.url), 'utf8')).metadata

/** `connected`: a working mesh. `stuck`: every pod waits in Init, with an Event. `outside`: no pod has a sidecar yet. */
export type PodState = 'connected' | 'stuck' | 'outside'

export interface ListedObject {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: {
    readonly name: string
    readonly namespace?: string
    readonly labels?: Record<string, string>
    readonly annotations?: Record<string, string>
  }
  readonly [field: string]: unknown
}

const pluralOf = (kind: string) =>
  `${kind.toLowerCase()}s`
    .replace(/(?<![ae])ys$/, 'ies')
    .replace(/sss$/, 'sses')
    .replace(/ss$/, 's')
    .replace(/meshs$/, 'meshes')

function podOf(at: number, state: PodState) {
  const app = `app${Math.floor(at / REPLICAS)}`
  const pod = JSON.parse(
    FIXTURE.replaceAll(/\bweb\b/g, app)
      .replaceAll(/78e837c8[\w-]+/g, randomUUID())
      .replaceAll('kube-api-access-abcde', `kube-api-access-${at}`)
      .replaceAll('containerd://aaaaa', `containerd://${at}`)
      .replaceAll('2027-01-0', '2024-01-0')
      .replaceAll('00:00:00Z', new Date(at * 1_000).toISOString().slice(11))
      .replaceAll('10.0.0.1', `10.0.${at >> 8}.${at & 255}`),
  )
  const { metadata, spec, status } = pod
  Object.assign(metadata, { name: `${app}-6d4cf56db6-${at}`, uid: randomUUID(), managedFields })
  spec.nodeName = `n${at % (PODS / PODS_PER_NODE)}`
  if (state === 'stuck') Object.assign(status, { phase: 'Pending', conditions: [] })
  if (state === 'outside') {
    Object.assign(metadata, { labels: { app, 'pod-template-hash': '6d4cf56db6' }, annotations: {} })
    Object.assign(spec, { initContainers: undefined, volumes: spec.volumes.slice(0, 1) })
    const probe = { httpGet: { path: '/healthz', port: 8080 } }
    Object.assign(spec.containers[0], { lifecycle: undefined, livenessProbe: probe, readinessProbe: probe })
    status.initContainerStatuses = undefined
  }
  metadata.annotations['cni.projectcalico.org/podIP'] = `${status.podIP}/32`
  return pod
}

/** All in one namespace, which is the worst case for the commands that read only one. */
function* applicationObjects(state: PodState): Generator<ListedObject> {
  const object = (apiVersion: string, kind: string, name: string, fields: object, labels = {}) => ({
    ...{ apiVersion, kind, ...fields },
    metadata: { name, namespace: 'shop', uid: randomUUID(), generation: 1, labels, managedFields },
  })
  yield {
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name: 'shop', labels: { [`${PREFIX}connect-inject`]: 'true' } },
  }
  const annotations = { 'storageclass.kubernetes.io/is-default-class': 'true' }
  yield { apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', metadata: { name: 'disk', annotations } }
  const policyTypes = ['Ingress', 'Egress']
  const egress = [
    { ports: [{ protocol: 'UDP', port: 53 }] },
    { ports: [8080, 8501, 8502, 20_000].map((port) => ({ port })) },
  ]
  yield object('networking.k8s.io/v1', 'NetworkPolicy', 'open', { spec: { policyTypes, ingress: [{}], egress } })
  for (let first = 0; first < PODS; first += REPLICAS) {
    const pods = Array.from({ length: REPLICAS }, (_, at) => podOf(first + at, state))
    const { metadata, spec } = podOf(first, 'outside')
    const { app } = metadata.labels
    const endpoints = pods.map((pod) => ({ addresses: [pod.status.podIP], targetRef: { name: pod.metadata.name } }))
    const ports = [{ name: 'http', port: 8080, targetPort: 8080, protocol: 'TCP' }]
    const clusterIP = `10.96.${first >> 8}.${first & 255}`
    yield* pods
    yield object('v1', 'Service', app, { spec: { selector: { app }, clusterIP, clusterIPs: [clusterIP], ports } })
    yield object('v1', 'ServiceAccount', app, {})
    yield object(
      'discovery.k8s.io/v1',
      'EndpointSlice',
      app,
      { ports, endpoints },
      { 'kubernetes.io/service-name': app },
    )
    yield object('apps/v1', 'Deployment', app, {
      spec: { replicas: REPLICAS, template: { metadata: { labels: { app } }, spec } },
    })
    yield object(`${PREFIX}v1alpha1`, 'ServiceIntentions', app, {
      spec: { destination: { name: app }, sources: [{ name: 'app0', action: 'allow' }] },
      status: { conditions: [{ type: 'Synced', status: 'True' }] },
    })
    for (const {
      metadata: { name, uid },
    } of state === 'stuck' ? pods : []) {
      const involvedObject = { kind: 'Pod', namespace: 'shop', name, uid }
      yield object('v1', 'Event', name, {
        type: 'Warning',
        reason: 'BackOff',
        involvedObject,
        message: `Back-off restarting failed container in pod ${name}_shop(${uid})`,
      })
    }
  }
}

function isSelected(selector: string | null, read: (key: string) => unknown): boolean {
  return (selector?.match(/(?:\([^)]*\)|[^,])+/g) ?? []).every((term) => {
    const [, not, key = '', operator, wanted = ''] = /^(!?)([^!= ]+)(!=|=| in )?\(?([^)]*)/.exec(term) ?? []
    const value = read(key)
    if (operator === undefined) return (value === undefined) === (not === '!')
    return wanted.split(',').includes(String(value)) === (operator !== '!=')
  })
}

/** Serves until `close()`. */
export async function startListedCluster(state: PodState, ofRelease: readonly ListedObject[]) {
  const all = [...ofRelease, ...applicationObjects(state)]
  const json = new Map(all.map((each) => [each, Buffer.from(JSON.stringify(each))]))
  const byPlural = Map.groupBy(all, ({ kind }) => pluralOf(kind))
  const types = new Map([...byPlural].map(([plural, objects]) => [plural, objects[0]!]))
  for (const [apiVersion, kind] of [
    ['v1', 'LimitRange'],
    ['v1', 'ResourceQuota'],
    ['v1', 'Secret'],
    ['apps/v1', 'DaemonSet'],
    ['batch/v1', 'CronJob'],
    ['coordination.k8s.io/v1', 'Lease'],
  ] as const)
    types.set(pluralOf(kind), { apiVersion, kind, metadata: { name: '' } })
  const proxies = (state === 'connected' ? (byPlural.get('pods') ?? []) : [])
    .filter(({ metadata }) => metadata.namespace === 'shop')
    .map(({ metadata: { name, labels }, spec }) => ({
      ...{ ID: `${name}-shop_${labels?.['app']}-sidecar-proxy`, Service: `shop_${labels?.['app']}`, ServiceID: name },
      ...{ Node: `${Object(spec).nodeName}-virtual`, DataPlane: 'envoy', Version: '1.40.2', Server: 'consul-server-0' },
      ...{ State: 'current', Since: '2024-01-01T00:00:00Z', CertificateEnds: '2099-01-01T00:00:00Z' },
    }))
  const answers: Record<string, object> = {
    '/v1/internal/proxies': { Proxies: proxies, Servers: ['consul-server-0'] },
    '/v1/internal/federation-status': { Datacenter: 'dc1', PrimaryDatacenter: 'dc1' },
    '/v1/internal/troubleshoot/call': { Source: 'shop_app0', Destination: 'shop_app1', Hops: [] },
    // This makes `uninstall` stop before it changes anything.
    '/v1/internal/kubernetes-clusters': { Clusters: [{ Name: 'other' }] },
  }
  const versions = [...new Set([...types.values()].map(({ apiVersion }) => apiVersion))]
  const groups = versions
    .filter((each) => each !== 'v1')
    .map((groupVersion) => {
      const [name, version] = groupVersion.split('/')
      return { name, versions: [{ groupVersion, version }], preferredVersion: { groupVersion, version } }
    })
  const fixed: Record<string, object> = {
    ...answers,
    '/version': { major: '1', minor: '34', gitVersion: 'v1.34.0' },
    '/api': { versions: ['v1'] },
    '/apis': { groups },
  }
  for (const groupVersion of versions) {
    const resources = [...types].flatMap(([name, { apiVersion, kind }]) =>
      apiVersion === groupVersion
        ? {
            name,
            kind,
            singularName: kind.toLowerCase(),
            namespaced: !CLUSTER_SCOPED.test(kind),
            verbs: ['get', 'list', 'create'],
          }
        : [],
    )
    fixed[`/${groupVersion === 'v1' ? 'api' : 'apis'}/${groupVersion}`] = { groupVersion, resources }
  }
  /** The first request for a second page of pods finds its token expired. */
  const counts = { pods: 0, continued: 0 }

  async function respond(request: IncomingMessage, response: ServerResponse) {
    const { pathname, searchParams: query } = new URL(request.url ?? '', 'http://localhost')
    const send = (body: object | undefined) => {
      response.writeHead(body ? 200 : 404, { 'content-type': 'application/json' })
      response.end(
        JSON.stringify(
          body ?? {
            apiVersion: 'v1',
            kind: 'Status',
            status: 'Failure',
            reason: 'NotFound',
            code: 404,
            message: 'the server could not find the requested resource',
          },
        ),
      )
    }
    const body = await text(request)
    if (pathname in fixed) return send(fixed[pathname])
    if (pathname.endsWith('accessreviews'))
      return send({ apiVersion: 'authorization.k8s.io/v1', kind: 'SelfSubjectAccessReview', status: { allowed: true } })
    if (request.method === 'POST') {
      const { metadata, ...rest } = JSON.parse(body)
      return send({
        ...rest,
        metadata: { ...metadata, annotations: { [`${PREFIX}connect-inject-status`]: 'injected' } },
      })
    }
    const [, apiVersion, namespace, plural = '', name] =
      /^\/apis?\/((?:[^/]+\/)?v\d\w*)(?:\/namespaces\/([^/]+)(?=\/))?\/(\w+)(?:\/([^/]+))?$/.exec(pathname) ?? []
    const inScope = (byPlural.get(plural) ?? []).filter(
      ({ metadata }) => !namespace || metadata.namespace === namespace,
    )
    if (apiVersion === undefined || name) return send(inScope.find(({ metadata }) => metadata.name === name))
    const selected = inScope.filter(
      (each) =>
        isSelected(query.get('labelSelector'), (key) => each.metadata.labels?.[key]) &&
        isSelected(query.get('fieldSelector'), (path) =>
          path.split('.').reduce((part: unknown, key) => Object(part)[key], each),
        ),
    )
    const from = Number(query.get('continue'))
    if (plural === 'pods' && from > 0 && counts.continued++ === 0) {
      const status = { kind: 'Status', apiVersion: 'v1', status: 'Failure', reason: 'Expired', code: 410 }
      response.writeHead(410, { 'content-type': 'application/json' })
      return void response.end(JSON.stringify({ ...status, message: 'The provided continue parameter is too old' }))
    }
    const page = selected.slice(from, from + (Number(query.get('limit')) || selected.length))
    const metadata = { continue: from + page.length < selected.length ? String(from + page.length) : '' }
    if (plural === 'pods') counts.pods += page.length
    const head = JSON.stringify({ apiVersion, kind: `${types.get(plural)?.kind ?? ''}List`, metadata })
    response.writeHead(200, { 'content-type': 'application/json' })
    const items = page.flatMap((each, at) => [Buffer.from(at === 0 ? '' : ','), json.get(each)!])
    response.end(Buffer.concat([Buffer.from(`${head.slice(0, -1)},"items":[`), ...items, Buffer.from(']}')]))
  }

  const server = createServer((request, response) => void respond(request, response).catch(() => response.destroy()))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const close = () => server.close().closeAllConnections()
  return { port: (server.address() as AddressInfo).port, counts, close }
}
