/**
 * Tests sidecar injection against recordings of consul-k8s: applications, probes and dashboards must see the same pod.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { kubernetesError } from '../errors.ts'
import {
  type CatalogRegistration,
  createPodRegistrationBuilder,
  type TrimmedKubeService,
} from '../registration/pod-instances.ts'
import { admitPod, type InjectionContext } from './admission.ts'
import { INJECTED_METADATA_KEYS } from './annotations.ts'
import { injectSidecar } from './injected-pod.ts'
import { InjectionSettings } from './injection-settings.ts'
import { resolvePodMeshOptions } from './pod-options.ts'
import type { Container, InjectablePod } from './pods.ts'

interface RecordedPod {
  readonly what: string
  readonly flags?: string
  readonly request: InjectablePod
  readonly patched?: InjectablePod
  readonly unchanged?: string
}
interface Recording {
  readonly pods: Readonly<Record<string, RecordedPod>>
  readonly wrong_values: Readonly<
    Record<string, { readonly annotations: Readonly<Record<string, string>>; readonly message: string }>
  >
  readonly registrations: Readonly<
    Record<
      string,
      {
        readonly what: string
        readonly annotations: Readonly<Record<string, string>>
        readonly services?: Readonly<Record<string, Readonly<Record<string, unknown>>>>
        readonly error?: readonly string[]
      }
    >
  >
}

const recorded: Recording = JSON.parse(readFileSync('test/vectors/injected-pods.json', 'utf8'))

const SETTINGS = InjectionSettings.of({
  ...{ enabled: true, allowNamespaces: ['*'], transparentProxy: true, overwriteProbes: true, concurrency: 2 },
  ...{ image: 'hanse:1', envoyImage: 'envoy:1', initResources: {}, sidecarResources: {} },
  nativeSidecars: true,
  metrics: { enabled: false, scrapePort: 20_200, scrapePath: '/metrics', merged: false, isImplied: false },
})

function context(flags = ''): InjectionContext {
  const metrics = { ...SETTINGS.metrics, enabled: flags === 'metrics', merged: flags === 'metrics' }
  return {
    settings: { ...SETTINGS, byDefault: flags === 'inject-all', metrics },
    servers: () => ({
      ...{ httpAddress: 'http://servers:8500', grpcAddress: 'http://servers:8502', caPem: '' },
      authMethod: flags === 'acl-tls' ? 'consul-k8s-auth-method' : '',
    }),
    labelsOf: (namespace): Readonly<Record<string, string>> =>
      namespace === 'plain' ? { 'consul.hashicorp.com/transparent-proxy': 'false' } : {},
  }
}

/** Returns the pod as Kubernetes stores it after admission. */
function stored(pod: InjectablePod, flags?: string): InjectablePod {
  const answer = admitPod(pod, pod.metadata.namespace ?? '', context(flags))
  assert.ok(answer.allowed, answer.status?.message)
  const copy = structuredClone(pod) as unknown as Record<string, Record<string, unknown>>
  const changes = JSON.parse(Buffer.from(answer.patch ?? 'W10=', 'base64').toString('utf8'))
  for (const { path, value } of changes) {
    const [, part = '', field = ''] = path.split('/')
    copy[part]![field] = value
  }
  return copy as unknown as InjectablePod
}

/** Matches the containers that either injector adds. */
const isOurs = ({ name }: Container) => /^(envoy-sidecar|consul-|copy-consul-bin)/.test(name)
const programsOf = ({ spec }: InjectablePod) => ({
  containers: spec.containers.filter((each) => !isOurs(each)),
  initContainers: (spec.initContainers ?? []).filter((each) => !isOurs(each)),
})

/** Adjusts the recorded pod for a known difference: environment variable names here omit the part after a dot. */
const withNames = (text: string) => text.replaceAll('"DB.SVC_', '"DB_').replaceAll('"PAY.SVC.DC2.DC_', '"PAY_')

/** Adjusts the recorded pod for a known difference: Consul leaves a TCP probe as it is, so that it always passes. */
const withTcpProbe = (text: string, exposedPaths: string | undefined) =>
  exposedPaths === undefined
    ? text
    : text.replace('"tcpSocket":{"port":9090}', '"httpGet":{"path":"/ready","port":20301,"scheme":"HTTP"}')

for (const [name, { what, flags, request, patched, unchanged }] of Object.entries(recorded.pods)) {
  // Hanse has no CNI plugin that would read a pod's redirect rules.
  if (name === 'cni') continue
  test(`${name}: ${what}`, () => {
    const pod = stored(request, flags)
    if (unchanged !== undefined) return assert.deepEqual(pod, request)
    assert.ok(patched)
    const { ['consul.hashicorp.com/original-pod']: _, ...annotations } = patched.metadata.annotations ?? {}
    const {
      [INJECTED_METADATA_KEYS.exposedPaths]: paths,
      [INJECTED_METADATA_KEYS.listeners]: _listeners,
      [INJECTED_METADATA_KEYS.defaultsStatus]: _defaults,
      ...marks
    } = pod.metadata.annotations ?? {}
    assert.deepEqual(marks, annotations)
    assert.equal(paths !== undefined, /"port":20[345]\d\d/.test(JSON.stringify(pod.spec.containers)))
    assert.deepEqual(pod.metadata.labels, patched.metadata.labels)
    assert.deepEqual(programsOf(pod), JSON.parse(withTcpProbe(withNames(JSON.stringify(programsOf(patched))), paths)))
    const sidecars = (pod.spec.initContainers ?? []).filter((each) => each.name.startsWith('envoy-sidecar'))
    const theirs = patched.spec.containers.filter((each) => each.name.startsWith('envoy-sidecar'))
    assert.deepEqual(
      sidecars.map((each) => each.name),
      theirs.map((each) => each.name),
    )
    for (const each of sidecars) assert.equal(each.restartPolicy, 'Always')
  })
}

/** Pods that consul-k8s rejects and Hanse accepts. */
const TAKEN = new Set([
  'pod-user-5995',
  'service-account',
  'two-services-metrics',
  'two-services-merging',
  'dns-not-a-bool',
])

for (const [name, { annotations, message }] of Object.entries(recorded.wrong_values)) {
  if (TAKEN.has(name)) continue
  test(`${name} is rejected: ${message}`, () => {
    const plain = recorded.pods['plain']!.request
    const pod = { ...plain, metadata: { ...plain.metadata, annotations } }
    const { allowed, status } = admitPod(pod, 'default', context())
    assert.equal(allowed, false)
    const named = Object.keys(annotations).filter((each) => !each.endsWith('/connect-inject'))
    const names = named.length === 0 ? ['consul.hashicorp.com/connect-inject'] : named
    assert.ok(
      names.some((each) => status?.message.includes(`"${each}"`)),
      status?.message,
    )
  })
}

for (const [name, { what, annotations, services, error }] of Object.entries(recorded.registrations)) {
  if (error || !services || name === 'upstreams-peer' || name.startsWith('bad-')) continue
  test(`registration: ${what}`, () => {
    const request = (name.startsWith('probes') ? recorded.pods['probes']! : recorded.pods['plain']!).request
    const [first] = request.spec.containers
    const base: InjectablePod = {
      ...request,
      metadata: { name, namespace: 'default', labels: { app: name }, annotations },
      spec: { ...request.spec, containers: [first!], nodeName: 'n1' },
      status: { podIP: '<pod ip>', hostIP: '10.0.0.1', conditions: [{ type: 'Ready', status: 'True' }] },
    }
    const pod = stored(base)
    const service: TrimmedKubeService = {
      metadata: { name, namespace: 'default' },
      spec: { clusterIP: `<cluster ip of ${name}>`, ports: [{ port: 80 }], selector: { app: name } },
    }
    const found = createPodRegistrationBuilder([service], SETTINGS)(pod)
    assert.deepEqual(found.map(({ Service }) => Service.ID).sort(), Object.keys(services).sort())
    for (const { Service } of found) {
      const their = services[Service.ID] as Record<string, unknown> & { readonly Proxy?: Record<string, unknown> }
      for (const field of ['Kind', 'Service', 'Port', 'Address']) assert.equal(Service[field], their[field], field)
      const meta = Service.Meta
      for (const [key, value] of Object.entries(their['Meta'] as object)) assert.equal(meta[key], value, key)
      const proxy = Service['Proxy'] as Record<string, unknown> | undefined
      for (const field of ['DestinationServiceName', 'DestinationServiceID', 'LocalServicePort', 'Mode']) {
        assert.equal(proxy?.[field], their.Proxy?.[field], field)
      }
      const pathsOf = (one: unknown) =>
        ((one as { readonly Paths?: readonly Record<string, unknown>[] } | undefined)?.Paths ?? []).map(
          ({ Path, LocalPathPort, ListenerPort }) => [Path, LocalPathPort, ListenerPort],
        )
      assert.deepEqual(pathsOf(proxy?.['Expose']), pathsOf(their.Proxy?.['Expose']))
    }
  })
}

test('without native sidecars, Envoy runs as a regular container and the application still starts', () => {
  const plain = recorded.pods['plain']!.request
  const settings = { ...SETTINGS, nativeSidecars: false }
  const { spec } = injectSidecar(plain, resolvePodMeshOptions(plain, {}, settings), settings, context().servers())
  assert.deepEqual(
    spec.containers.map(({ name, restartPolicy }) => [name, restartPolicy]),
    [...plain.spec.containers.map(({ name }) => [name, undefined]), ['envoy-sidecar', undefined]],
  )
  assert.deepEqual(
    (spec.initContainers ?? []).map(({ name }) => name),
    ['consul-connect-inject-init'],
  )
  // A Job that requests shutdown must not mistake a missing response for Envoy's exit.
  const answers = (pod: InjectablePod) => JSON.stringify(pod.spec.initContainers).includes('-answer-lifecycle')
  assert.deepEqual([answers({ ...plain, spec }), answers(stored(plain))], [false, true])
})

test('an application gets a preStop delay while callers learn that its pod is terminating, unless it has its own hook', () => {
  const plain = recorded.pods['plain']!.request
  const [first] = plain.spec.containers
  const own = { ...first!, name: 'own', lifecycle: { preStop: { exec: { command: ['drain'] } } } }
  const settings = { ...SETTINGS, drainSeconds: 2 }
  const spec = { ...plain.spec, containers: [first!, own] }
  const options = resolvePodMeshOptions(plain, {}, settings)
  const { containers } = injectSidecar({ ...plain, spec }, options, settings, context().servers()).spec
  assert.deepEqual(
    containers.map(({ lifecycle }) => lifecycle),
    [{ preStop: { sleep: { seconds: 2 } } }, own.lifecycle],
  )
})

test('a terminating pod is marked critical even though it is still ready', () => {
  const pod = stored(recorded.pods['plain']!.request)
  const leaving: InjectablePod = {
    ...pod,
    metadata: { ...pod.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' },
    spec: { ...pod.spec, nodeName: 'n1' },
    status: { podIP: '10.1.0.1', conditions: [{ type: 'Ready', status: 'True' }] },
  }
  assert.equal(leaving.metadata.annotations?.[INJECTED_METADATA_KEYS.status], 'injected')
  const statuses = createPodRegistrationBuilder(
    [],
    SETTINGS,
  )(leaving).map(({ Check }) => (Check as { readonly Status: string }).Status)
  assert.deepEqual(statuses, ['critical', 'critical'])
})

/** Builds a ready pod with these labels and this ServiceAccount, in the namespace "shop". */
function runningPod(labels: Readonly<Record<string, string>>, serviceAccountName: string): InjectablePod {
  const pod = stored(recorded.pods['plain']!.request)
  return {
    metadata: { ...pod.metadata, name: 'p', namespace: 'shop', labels },
    spec: { ...pod.spec, nodeName: 'n1', serviceAccountName },
    status: { podIP: '10.1.0.1', conditions: [{ type: 'Ready', status: 'True' }] },
  }
}
const service = (name: string, app: string, creationTimestamp: string): TrimmedKubeService => ({
  metadata: { name, namespace: 'shop', creationTimestamp },
  spec: { selector: { app } },
})
const statusAndName = ({ Service, Check }: CatalogRegistration) => [
  Service.Service,
  (Check as { readonly Status: string }).Status,
]

test("a Job with a service's ServiceAccount receives no traffic for that service", () => {
  const register = createPodRegistrationBuilder([service('api', 'api', '2026-01-01T00:00:00Z')], SETTINGS)
  const [serving] = register(runningPod({ app: 'api' }, 'api')).map(statusAndName)
  assert.deepEqual(serving, ['api', 'passing'])
  const [job] = register(runningPod({ app: 'migration' }, 'api')).map(statusAndName)
  assert.deepEqual(job, ['api', 'critical'])
  const [caller] = register(runningPod({ app: 'frontend' }, 'frontend')).map(statusAndName)
  assert.deepEqual(caller, ['frontend', 'passing'])
})

test('of several matching Services, a pod uses the one named like its ServiceAccount, or else the oldest, in any order', () => {
  const services = [
    service('a-new-one', 'db', '2026-02-01T00:00:00Z'),
    service('db', 'db', '2026-01-01T00:00:00Z'),
    service('db-headless', 'db', '2026-01-02T00:00:00Z'),
  ]
  for (const known of [services, services.toReversed()]) {
    const nameFor = (account: string) =>
      createPodRegistrationBuilder(known, SETTINGS)(runningPod({ app: 'db' }, account))[0]?.Service.Service
    assert.equal(nameFor('default'), 'db')
    assert.equal(nameFor('db-headless'), 'db-headless')
  }
})

test('while the server connection settings are unavailable, only pods that request injection are rejected', () => {
  const servers = () => {
    throw kubernetesError('SECRET_MISSING', { secret: 'consul-ca-cert', key: '' })
  }
  const admit = (name: string) => admitPod(recorded.pods[name]!.request, 'default', { ...context(), servers })
  assert.deepEqual(admit('no-annotation'), { allowed: true })
  assert.equal(admit('plain').status?.message, 'Secret "consul-ca-cert" not found')
})

test('a pod without a mounted ServiceAccount token can still log in, and all sidecar volume mounts have volumes', () => {
  const { request } = recorded.pods['plain']!
  const annotations = {
    ...request.metadata.annotations,
    'consul.hashicorp.com/consul-sidecar-user-volume': '[{"name": "certs", "emptyDir": {}}]',
    'consul.hashicorp.com/consul-sidecar-user-volume-mount': '[{"name": "certs", "mountPath": "/certs"}]',
  }
  const containers = request.spec.containers.map(({ volumeMounts: _, ...container }) => container)
  const pod = { ...request, metadata: { ...request.metadata, annotations }, spec: { ...request.spec, containers } }
  const { volumes = [], initContainers = [] } = stored(pod, 'acl-tls').spec
  const names = new Set((volumes as readonly { readonly name: string }[]).map(({ name }) => name))
  const mounted = initContainers.flatMap(({ volumeMounts = [] }) => volumeMounts)
  // Both the init container and Envoy need the ServiceAccount token.
  assert.equal(mounted.filter(({ mountPath }) => mountPath === '/consul/login').length, 2)
  assert.deepEqual(
    mounted.filter(({ name }) => !names.has(name)),
    [],
  )
})

test('a multi-service pod logs in with the Secret of each additional ServiceAccount', () => {
  const { request } = recorded.pods['two-services-acls']!
  const { volumes = [], initContainers = [] } = stored(request, 'acl-tls').spec
  const login = (volumes as readonly { readonly projected?: { readonly sources: readonly object[] } }[]).find(
    ({ projected }) => projected !== undefined,
  )
  const [, ...secrets] = login?.projected?.sources ?? []
  const items = [{ key: 'token', path: 'service-1' }]
  assert.deepEqual(secrets, [{ secret: { name: 'web-admin', optional: true, items } }])
  const words = initContainers.flatMap(({ command }) => command as readonly string[])
  assert.deepEqual(
    words.filter((word) => word.startsWith('-service-token-file')),
    ['-service-token-file=web-admin=/consul/login/service-1'],
  )
})

test('ignored annotations produce a warning that explains why', () => {
  const { request } = recorded.pods['plain']!
  const annotations = { ...request.metadata.annotations, 'consul.hashicorp.com/prometheus-cert-file': '/cert.pem' }
  const { warnings } = admitPod({ ...request, metadata: { ...request.metadata, annotations } }, 'default', context())
  assert.match(String(warnings), /prometheus-cert-file" has no effect: metrics are served without TLS/)
})

test('probes of a native sidecar init container are exposed through the proxy, which starts before it', () => {
  const { request } = recorded.pods['plain']!
  const readinessProbe = { httpGet: { path: '/ready', port: 'admin' } }
  const initContainers = [
    { name: 'prepare' },
    { name: 'helper', restartPolicy: 'Always', ports: [{ name: 'admin', containerPort: 9_000 }], readinessProbe },
  ]
  const pod = stored({ ...request, spec: { ...request.spec, initContainers } })
  const found = pod.spec.initContainers ?? []
  const names = ['prepare', 'consul-connect-inject-init', 'envoy-sidecar', 'helper']
  assert.deepEqual(
    found.map(({ name }) => name),
    names,
  )
  const port = found.at(-1)?.readinessProbe?.httpGet?.port
  const paths = JSON.parse(pod.metadata.annotations?.[INJECTED_METADATA_KEYS.exposedPaths] ?? '[]')
  assert.deepEqual(paths, [{ path: '/ready', port: 9_000, listenerPort: port }])
})

test('gRPC and HTTPS probes are also exposed through the proxy, which keeps their protocol to the application', () => {
  const { request } = recorded.pods['plain']!
  const [web] = request.spec.containers
  const readinessProbe = { grpc: { port: 9_000, service: 'web' }, periodSeconds: 3 }
  const livenessProbe = { httpGet: { path: '/live', port: 8_443, scheme: 'HTTPS' } }
  const pod = stored({
    ...request,
    spec: { ...request.spec, containers: [{ ...web!, readinessProbe, livenessProbe }] },
  })
  const [program] = pod.spec.containers
  assert.deepEqual(program?.readinessProbe, { grpc: { port: 20_400, service: 'web' }, periodSeconds: 3 })
  assert.deepEqual(program?.livenessProbe, { httpGet: { path: '/live', port: 20_300, scheme: 'HTTP' } })
  const running = { ...pod, spec: { ...pod.spec, nodeName: 'n1' }, status: { podIP: '10.1.0.1' } }
  const [, proxy] = createPodRegistrationBuilder([], SETTINGS)(running)
  const told = proxy?.Service['Proxy'] as { readonly Expose: object } | undefined
  assert.deepEqual(told?.Expose, {
    Paths: [
      { Path: '/live', ListenerPort: 20_300, LocalPathPort: 8_443, Protocol: 'https' },
      { Path: '/grpc.health.v1.Health/Check', ListenerPort: 20_400, LocalPathPort: 9_000, Protocol: 'http2' },
    ],
  })
})

test("application metrics are merged with the proxy's if annotations or values enable it", () => {
  const { request } = recorded.pods['plain']!
  const urlOf = (said: Readonly<Record<string, string>>) => {
    const own = Object.entries(said).map(([name, value]) => [`consul.hashicorp.com/${name}`, value])
    const annotations = { ...request.metadata.annotations, ...Object.fromEntries(own) }
    const pod = stored({ ...request, metadata: { ...request.metadata, annotations } })
    const words = pod.spec.initContainers?.flatMap(({ command }) => (command as readonly string[] | undefined) ?? [])
    return words?.find((word) => word.startsWith('-prometheus-service-metrics-url='))?.split('=')[1]
  }
  const merged = { 'enable-metrics': 'true', 'enable-metrics-merging': 'true' }
  assert.equal(urlOf({ 'enable-metrics': 'true' }), undefined)
  assert.equal(urlOf({ 'enable-metrics-merging': 'true' }), undefined)
  assert.equal(urlOf(merged), 'http://127.0.0.1:8080/metrics')
  const elsewhere = { 'service-metrics-port': '9102', 'service-metrics-path': '/prom' }
  assert.equal(urlOf({ ...merged, ...elsewhere }), 'http://127.0.0.1:9102/prom')
})

test('a running pod stays in the catalog despite invalid metrics annotations that earlier releases ignored', () => {
  const pod = stored(recorded.pods['plain']!.request)
  const said = { 'service-metrics-port': 'prometheus', 'enable-metrics-merging': 'yes' }
  const own = Object.entries(said).map(([name, value]) => [`consul.hashicorp.com/${name}`, value])
  const metadata = { ...pod.metadata, annotations: { ...pod.metadata.annotations, ...Object.fromEntries(own) } }
  const running = { metadata, spec: { ...pod.spec, nodeName: 'n1' }, status: { podIP: '10.1.0.1' } }
  assert.equal(createPodRegistrationBuilder([], SETTINGS)(running).length, 2)
})

test('with the node redirector, a pod needs no privilege that the restricted Pod Security Standard forbids', () => {
  const settings = { ...SETTINGS, redirectorPort: 20_700 }
  const { patch = '' } = admitPod(recorded.pods['plain']!.request, 'default', { ...context(), settings })
  const changes: { path: string; value: InjectablePod['spec']['containers'] }[] = JSON.parse(atob(patch))
  const own = changes.find(({ path }) => path === '/spec/initContainers')?.value ?? []
  assert.equal(own.length, 2)
  for (const { securityContext } of own) {
    const { runAsNonRoot, capabilities, seccompProfile } = securityContext as Readonly<Record<string, unknown>>
    assert.deepEqual(
      [runAsNonRoot, capabilities, seccompProfile],
      [true, { drop: ['ALL'] }, { type: 'RuntimeDefault' }],
    )
  }
  const words = own[0]?.['command'] as readonly string[]
  assert.ok(words.includes('-redirector=$(HOST_IP)') && words.includes('-proxy-uid=5995'))
})
