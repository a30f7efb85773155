/**
 * Tests what `hanse k8s check -preview` says about a namespace that has not joined the mesh.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AUDIT_LABEL } from '#kubernetes'
import { testService } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import { FakeCluster, podIn, testJob } from '../testing/fake-cluster.ts'
import { previewNamespace } from './preview.ts'

const POLICIES = 'networkpolicies.networking.k8s.io'
const object = (name: string, fields: object, namespace = 'shop') => ({ metadata: { name, namespace }, ...fields })

/** Two replicas of the Deployment `web-v1`, behind the Service `web`. */
function shop({ annotations = {}, type = 'ClusterIP', qualifiedNames = true } = {}): FakeCluster {
  const cluster = new FakeCluster({
    qualifiedNames,
    transparentProxy: true,
    allowAuditMode: true,
    allowPortExceptions: true,
    metrics: { enabled: false, scrapePort: 20_200, scrapePath: '/metrics', merged: false },
  })
  cluster.pods = ['a', 'b'].map((suffix) => {
    const pod = podIn('Running', `shop/web-${suffix}`, {
      ports: { http: 8080, metrics: 9100 },
      owner: { kind: 'ReplicaSet', name: 'web-v1-5d9' },
    })
    return { ...pod, metadata: { ...pod.metadata, annotations, labels: { app: 'web', 'pod-template-hash': '5d9' } } }
  })
  cluster.objects['services'] = [
    testService(
      'shop/web',
      [
        { name: 'http', port: 80, targetPort: 'http' },
        { name: 'hook', port: 443, targetPort: 8443 },
      ],
      { type },
    ),
  ]
  cluster.objects['namespaces'] = [{ metadata: { name: 'shop', labels: { [AUDIT_LABEL]: 'true' } } }]
  return cluster
}

async function expect(cluster: FakeCluster, level: string, patterns: readonly RegExp[]): Promise<void> {
  const findings = (await previewNamespace('shop', undefined, cluster)).filter((each) => each.level === level)
  const lines = findings.map(({ what, text, hint }) => `${what}: ${text}${hint ? ` => ${hint}` : ''}`)
  assert.equal(lines.length, patterns.length, lines.join('\n'))
  for (const [at, pattern] of patterns.entries()) assert.match(lines[at] ?? '', pattern)
  assert.deepEqual(cluster.changes, [])
}

test('each workload has one identity, even without pods, and each port a protocol with its reason', async () => {
  const cluster = shop()
  const template = { spec: { serviceAccountName: 'batch', containers: [{ name: 'main' }] } }
  cluster.objects['deployments,statefulsets,daemonsets,cronjobs'] = [
    object('report', { kind: 'CronJob', spec: { jobTemplate: { spec: { template } } } }),
    object('web-v1', { kind: 'Deployment', spec: { template } }),
  ]
  await expect(cluster, 'ok', [
    /^Deployment shop\/web-v1: identity shop\/web$/,
    /^CronJob shop\/report: identity shop\/batch$/,
    /^Service shop\/web port 80: http, because the port's name[^;]*$/,
    /^Service shop\/web port 443: tcp, because .*; .*set its appProtocol/,
  ])
  const flat = shop({ qualifiedNames: false, annotations: { 'consul.hashicorp.com/connect-inject': 'true' } })
  await expect(flat, 'ok', [/identity web, which can change/, /80: tcp/, /443: tcp/])
  cluster.objects['namespaces'] = []
  await expect(cluster, 'warning', [/^namespace shop: .* => add the label hanse\/audit=true/])
})

test('a probe with HTTPS on a port that the mesh treats as HTTP is a warning, until the port is TCP', async () => {
  const cluster = shop()
  const readinessProbe = { httpGet: { path: '/', port: 'http', scheme: 'HTTPS' } }
  cluster.pods = cluster.pods.map((pod) => ({
    ...pod,
    spec: { ...pod.spec, containers: pod.spec.containers.map((each) => ({ ...each, readinessProbe })) },
  }))
  await expect(cluster, 'warning', [
    /^Service shop\/web port 80: .* with HTTPS, but .* as http, .* appProtocol to tcp$/,
  ])
  const port = { name: 'http', port: 80, targetPort: 'http', appProtocol: 'tcp' }
  cluster.objects['services'] = [testService('shop/web', [port])]
  await expect(cluster, 'warning', [])
})

test('callers from outside the mesh are named with their ports, until a synced exception covers them', async () => {
  const cluster = shop({ type: 'LoadBalancer' })
  const service = { namespace: 'shop', name: 'web' }
  const podMetricsEndpoints = [{ port: 'metrics' }]
  Object.assign(cluster.objects, {
    'ingresses.networking.k8s.io': [
      object('front', { spec: { defaultBackend: { service: { name: 'web', port: { name: 'http' } } } } }),
    ],
    'validatingwebhookconfigurations,mutatingwebhookconfigurations,apiservices': [
      object('guard', { kind: 'ValidatingWebhookConfiguration', webhooks: [{ clientConfig: { service } }] }),
      object('v1.shop', { kind: 'APIService', spec: { service } }),
      object('v1.other', { kind: 'APIService', spec: { service: { ...service, namespace: 'other' } } }),
    ],
    'servicemonitors.monitoring.coreos.com': [object('web', { spec: { endpoints: [{ port: 'http' }] } })],
    'podmonitors.monitoring.coreos.com': [
      object('all', { spec: { namespaceSelector: { any: true }, podMetricsEndpoints } }, 'ops'),
      object('own', { spec: { podMetricsEndpoints } }, 'ops'),
    ],
  })
  await expect(cluster, 'warning', [
    /^Service shop\/web: once audit mode ends, port 8080 .*LoadBalancer => apply .*\{service: web, ports: \[8080\]\}/,
    /^Service shop\/web: .*port 8443/,
    /^Ingress shop\/front: .*port 8080/,
    /^ValidatingWebhookConfiguration guard: .*port 8443 .*API server/,
    /^APIService v1.shop: .*port 8443/,
    /^ServiceMonitor shop\/web: .*port 8080/,
    /^PodMonitor ops\/all: .*port 9100/,
  ])
  const exception = (status: string, ports: number[]) =>
    object('web', { spec: { service: 'web', ports }, status: { conditions: [{ type: 'Synced', status }] } })
  cluster.objects['portexceptions.consul.hashicorp.com'] = [exception('True', [8080, 8443]), exception('False', [9100])]
  await expect(cluster, 'warning', [/^PodMonitor ops\/all/])
})

test("a NetworkPolicy is reported until it allows the sidecar's ports", async () => {
  const cluster = shop({ annotations: { 'prometheus.io/scrape': 'true', 'prometheus.io/port': '9100' } })
  const policy = (ports: readonly (number | string)[], peer: object) => {
    const rule = { ports: ports.map((port) => ({ port })) }
    return object('p', {
      spec: {
        policyTypes: ['Ingress', 'Egress'],
        ingress: [{ ...rule, from: [peer] }],
        egress: [{ ...rule, to: [peer] }],
      },
    })
  }
  const own = policy(['http', 9100], { podSelector: { matchLabels: { app: 'web' } } })
  const [ingress, egress] = [/20000 to the ingress/, /20000 to the egress/]
  const server = podIn('Running', 'consul/consul-server-0')
  cluster.selected['app=consul,release=consul'] = [
    { ...server, metadata: { ...server.metadata, labels: { component: 'server' } } },
  ]
  Object.assign(cluster.settings, { servers: { port: 8501 } })
  cluster.objects[POLICIES] = [own]
  const toServers = /from Deployment shop\/web-v1 to the servers \(TCP 8501, TCP 8502\)/
  await expect(cluster, 'warning', [ingress, /from port 9100 to 20299/])
  await expect(cluster, 'problem', [egress, toServers])
  const servers = policy([], { namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'consul' } } })
  cluster.objects[POLICIES] = [own, servers]
  await expect(cluster, 'warning', [ingress])
  await expect(cluster, 'problem', [egress])
  cluster.objects[POLICIES] = [own, servers, policy([20_000], { podSelector: {} })]
  await expect(cluster, 'warning', [])
  await expect(cluster, 'problem', [])

  Object.assign(cluster.settings, { cluster: 'a', servers: { port: 443 }, externalServers: { grpcPort: 8503 } })
  cluster.selected['app=consul,release=consul'] = []
  await expect(cluster, 'problem', [/to the servers \(TCP 443, TCP 8503\)/])
  cluster.objects[POLICIES].push(policy([443, 8503], { ipBlock: { cidr: '192.0.2.0/24' } }))
  await expect(cluster, 'warning', [])
})

test('rejected pods, pods that stay outside and unreadable resources are reported, but missing CRDs are not', async () => {
  const annotated = (name: string, value: string) => shop({ annotations: { [`consul.hashicorp.com/${name}`]: value } })
  await expect(annotated('transparent-proxy', 'maybe'), 'problem', [/web-v1: its pods would be rejected: .*"maybe"/])
  const cluster = annotated('connect-inject', 'false')
  cluster.failures[POLICIES] = 'Error from server (Forbidden)'
  cluster.failures['podmonitors.monitoring.coreos.com'] = `error: the server doesn't have a resource type "podmonitors"`
  await expect(cluster, 'warning', [
    /stays outside/,
    /^not checked: could not list networkpolicies\S+ \(forbidden\) =>/,
  ])
})

test("a NetworkPolicy is also reported without transparent proxy, and for the sidecar's metrics", async () => {
  for (const [name, value, port, hint] of [
    ['transparent-proxy', 'false', 'http', /20000 to the ingress/],
    ['enable-metrics', 'true', 20_000, /20200 to the ingress/],
  ] as const) {
    const cluster = shop({ annotations: { [`consul.hashicorp.com/${name}`]: value } })
    cluster.objects[POLICIES] = [object('p', { spec: { policyTypes: ['Ingress'], ingress: [{ ports: [{ port }] }] } })]
    await expect(cluster, 'warning', [hint])
  }
})

test("a rule that opens all ports to one peer does not hide that another peer's calls are blocked", async () => {
  const cluster = shop()
  const monitoring = { from: [{ namespaceSelector: { matchLabels: { name: 'monitoring' } } }] }
  const frontend = { from: [{ podSelector: { matchLabels: { app: 'frontend' } } }], ports: [{ port: 8080 }] }
  cluster.objects['servicemonitors.monitoring.coreos.com'] = [
    object('web', { spec: { endpoints: [{ port: 'http' }] } }),
  ]
  cluster.objects[POLICIES] = [object('p', { spec: { policyTypes: ['Ingress'], ingress: [frontend, monitoring] } })]
  await expect(cluster, 'warning', [/^ServiceMonitor shop\/web/, /20000 to the ingress/])
})

test('defaults in another namespace set the protocol only with flat names', async () => {
  const status = { conditions: [{ type: 'Synced', status: 'True' }] }
  for (const [plural, name, spec] of [
    ['proxydefaults', 'global', { config: { protocol: 'grpc' } }],
    ['servicedefaults', 'web', { protocol: 'grpc' }],
  ] as const) {
    for (const qualifiedNames of [false, true]) {
      const cluster = shop({
        qualifiedNames,
        annotations: { 'consul.hashicorp.com/connect-inject': 'true' },
      })
      cluster.objects[`${plural}.consul.hashicorp.com`] = [object(name, { spec, status }, 'default')]
      const port = (await previewNamespace('shop', undefined, cluster)).find(({ what }) => what.endsWith('port 80'))
      assert.match(port?.text ?? '', qualifiedNames ? /^http, because the port's name/ : /^grpc/, plural)
    }
  }
})

/** A pod without a sidecar or ports. */
function batchPod(phase: string, name: string, metadata: object) {
  const pod = podIn(phase, `shop/${name}`)
  return {
    ...pod,
    metadata: { ...pod.metadata, annotations: {}, labels: {}, ownerReferences: [], ...metadata },
    spec: { containers: [{ name: 'main' }] },
  }
}
const ownedBy = (kind: string, name: string) => ({ ownerReferences: [{ kind, name, controller: true }] })

test('a CronJob that is started by hand keeps its identity, or gets a warning', async () => {
  const startedByHand = (annotations = {}) => {
    const cluster = shop()
    const job = testJob('manual-1', { owner: 'CronJob/report', annotations })
    cluster.pods = [batchPod('Running', 'manual-1-x7k2p', { ...ownedBy('Job', 'manual-1'), annotations })]
    cluster.objects['jobs.batch'] = [job]
    cluster.objects['deployments,statefulsets,daemonsets,cronjobs'] = [
      object('report', { kind: 'CronJob', spec: { jobTemplate: job } }),
    ]
    return cluster
  }
  await expect(startedByHand(), 'ok', [/^CronJob shop\/report: identity shop\/report$/])
  await expect(startedByHand(), 'warning', [])
  const optedOut = { 'consul.hashicorp.com/identity-from-owner': 'false' }
  await expect(startedByHand(optedOut), 'ok', [/identity shop\/manual-1$/, /identity shop\/report$/])
  await expect(startedByHand(optedOut), 'warning', [/^CronJob shop\/report: .* by hand .*identity-from-owner/])
})

test('an identity from a generated name gets one warning for all runs, also after they have finished', async () => {
  const cluster = shop()
  cluster.objects['jobs.batch'] = [
    ...['migrate-41', 'migrate-42', 'seed-3fa9c1d', 'schema-v1.2.3', 'sync-s3', 'test-e2e', 'init-oauth2'].map((name) =>
      testJob(name),
    ),
    testJob('hook-bcdfg', { generateName: 'hook-' }),
    testJob('mail-x7k2p', { generateName: 'mail-', owner: 'ScaledJob/mail' }),
    testJob('named-7', { annotations: { 'consul.hashicorp.com/connect-service': 'named' } }),
    testJob('outside-7', { annotations: { 'consul.hashicorp.com/connect-inject': 'false' } }),
  ]
  cluster.pods = [
    batchPod('Succeeded', 'step', ownedBy('Workflow', 'etl-x7kzp')),
    batchPod('Running', 'task-x7k2p', { generateName: 'task-' }),
  ]
  await expect(cluster, 'warning', [
    /^Job shop\/migrate-\*: .* each run.* ServiceAccount/,
    /seed-\*/,
    /schema-\*/,
    /hook-\*/,
    /^Workflow shop\/etl-\*/,
  ])
  await expect(cluster, 'ok', [/identity shop\/task$/])
})

test('HTTP is not advised for a port of another protocol, and is a warning if ProxyDefaults impose it', async () => {
  const withPort = (fields: object) => {
    const cluster = shop()
    cluster.objects['services'] = [testService('shop/web', [{ port: 80, targetPort: 8080, ...fields }])]
    return cluster
  }
  const named = ['mysql', 'tcp-metrics', 'postgresql', 'amqp', 'https'].map((name) => ({ name }))
  for (const fields of [...named, { name: 'http', appProtocol: 'tcp' }, { appProtocol: 'kubernetes.io/wss' }]) {
    await expect(withPort(fields), 'ok', [/identity/, /80: tcp, [^;]*$/])
  }
  await expect(withPort({ name: 'kafka-metrics' }), 'ok', [/identity/, /set its appProtocol/])
  const cluster = withPort({ name: 'postgresql' })
  const status = { conditions: [{ type: 'Synced', status: 'True' }] }
  cluster.objects['proxydefaults.consul.hashicorp.com'] = [
    object('global', { spec: { config: { protocol: 'http' } }, status }, 'consul'),
  ]
  await expect(cluster, 'warning', [/"postgresql", but the mesh treats it as http.* appProtocol to tcp$/])
})

test("the sidecar's ports are found in containers, native sidecars, probes and Services, each once", async () => {
  const cluster = shop({ annotations: { 'consul.hashicorp.com/enable-metrics': 'true' } })
  const ports = [8080, 19_000, 20_200].map((containerPort) => ({ containerPort }))
  const containers = [{ name: 'main', ports, livenessProbe: { tcpSocket: { port: 20_600 } } }]
  const initContainers = [{ name: 'agent', restartPolicy: 'Always', ports: [{ containerPort: 15_001 }] }]
  cluster.pods = cluster.pods.map((pod) => ({ ...pod, spec: { ...pod.spec, containers, initContainers } }))
  cluster.objects['services'] = [testService('shop/web', [{ port: 80, targetPort: 20_000 }])]
  await expect(cluster, 'warning', [
    /port 19000 is used by the sidecar/,
    /15001/,
    /20200 .*prometheus-scrape-port/,
    /20000/,
    /20600/,
  ])
})
