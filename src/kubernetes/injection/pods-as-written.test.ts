/**
 * Tests that injection adapts to a pod's probes, hooks, grace period, metrics and annotations, and what it warns about.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { seededRandom, shuffled } from '#base'
import { admitPod, type InjectionContext, podTemplateOf, podTemplateWarnings } from './admission.ts'
import { splitShellWords } from './envoy-arguments.ts'
import { InjectionSettings } from './injection-settings.ts'
import { kubeletRequestTarget } from './kubelet-handlers.ts'
import { resolvePodMeshOptions } from './pod-options.ts'
import type { Container, InjectablePod } from './pods.ts'

const SETTINGS = InjectionSettings.of({
  ...{ enabled: true, allowNamespaces: ['*'], transparentProxy: true, overwriteProbes: true, nativeSidecars: true },
  ...{ drainSeconds: 2, concurrency: 2 },
  metrics: { enabled: false, scrapePort: 20_200, scrapePath: '/metrics', merged: false, isImplied: false },
})
const contextOf = (settings: Partial<InjectionSettings> = {}, more = {}): InjectionContext => ({
  settings: { ...SETTINGS, ...settings },
  servers: () => ({ httpAddress: 'http://s:8500', grpcAddress: 'http://s:8502', caPem: '', authMethod: '' }),
  labelsOf: () => ({}),
  ...more,
})

/** Annotation names without a slash get Consul's prefix. */
function podWith(container: Partial<Container>, annotations: Record<string, string> = {}, spec = {}): InjectablePod {
  const all = Object.entries({ 'connect-inject': 'true', ...annotations })
  const keyed = all.map(([name, value]) => [name.includes('/') ? name : `consul.hashicorp.com/${name}`, value])
  const containers = [{ name: 'app', ports: [{ name: 'http', containerPort: 8080 }], ...container }]
  return { metadata: { name: 'web-0', annotations: Object.fromEntries(keyed) }, spec: { containers, ...spec } }
}

/** Returns the pod as Kubernetes stores it after admission. */
function stored(pod: InjectablePod, context = contextOf()): InjectablePod {
  const { allowed, status, patch = '' } = admitPod(pod, 'shop', context)
  assert.ok(allowed, status?.message)
  const copy = JSON.parse(JSON.stringify(pod))
  for (const { path, value } of JSON.parse(Buffer.from(patch, 'base64').toString())) {
    const [, part, field] = path.split('/')
    copy[part][field] = value
  }
  return copy
}
const commandOf = ({ spec }: InjectablePod, index: number) => spec.initContainers?.[index]?.['command'] as string[]
const listenersOf = (pod: InjectablePod) =>
  resolvePodMeshOptions(pod, {}, SETTINGS).listeners.map(
    (each) => `${each.listenerPort} ${each.kind} ${each.port}${each.target}`,
  )
const warningsOf = (pod: InjectablePod, context = contextOf()) => podTemplateWarnings(pod, 'shop', context).join('\n')

test("the sidecar's default CPU request never exceeds its limit", () => {
  const context = contextOf({ sidecarResources: { requests: { cpu: '100m' } } })
  for (const [limit, request] of Object.entries({ '50m': '50m', '0.05': '0.05', '1': '100m' })) {
    const { spec } = stored(podWith({}, { 'sidecar-proxy-cpu-limit': limit }), context)
    assert.deepEqual(spec.initContainers?.[1]?.['resources'], { requests: { cpu: request }, limits: { cpu: limit } })
  }
})

test("a probe's path is read as the kubelet reads it", () => {
  const targets = {
    '': '/',
    health: '/health',
    'health?full=1#top': '/health?full=1',
    '/a%2Fb/../c//d': '/a%2Fb/../c//d',
    '/a b/ü(%41)': '/a%20b/%C3%BC%28A%29',
    '/100%?x': '/100%25%3Fx',
    'http://other/health': '/health',
  }
  for (const [path, target] of Object.entries(targets)) assert.equal(kubeletRequestTarget(path), target, path)
})

test('probes and hooks get listeners that bypass redirection, and that the stored pod still names', () => {
  const pod = stored(
    podWith({
      livenessProbe: { httpGet: { path: 'health?full=1', port: 'http' } },
      readinessProbe: { tcpSocket: { port: 'http' }, periodSeconds: 4 },
      lifecycle: { postStart: { httpGet: { port: 9000 } }, preStop: { httpGet: { path: '/drain', port: 9000 } } },
    }),
    contextOf({ qualifiedNames: true }),
  )
  assert.deepEqual(listenersOf(pod), [
    ...['20300 request 8080/health?full=1', '20400 connect 8080/ready'],
    ...['20800 request 9000/', '20900 request 9000/drain'],
  ])
  assert.deepEqual(
    resolvePodMeshOptions(pod, {}, SETTINGS).listeners.map(({ delayMs }) => delayMs),
    [0, 2_000, 0, 2_000],
  )
  const [app] = pod.spec.containers
  assert.deepEqual(app?.readinessProbe, { periodSeconds: 4, httpGet: { path: '/ready', port: 20_400, scheme: 'HTTP' } })
  assert.partialDeepStrictEqual(app?.lifecycle?.preStop, { httpGet: { path: '/drain', port: 20_900 } })
  for (const port of [20_300, 20_400, 20_800, 20_900])
    assert.ok(commandOf(pod, 0).includes(`-exclude-inbound-port=${port}`))
})

test("Envoy takes over a probe's HTTP/2 or TLS, but not the protocol that the kubelet ignores in a hook", () => {
  const httpGet = { port: 8080, protocol: 'HTTP2' }
  const written = podWith({
    livenessProbe: { httpGet },
    readinessProbe: { grpc: { port: 9090, mode: 'TLS' } },
    lifecycle: { postStart: { httpGet } },
  })
  const pod = stored(written)
  const { listeners } = resolvePodMeshOptions(pod, {}, SETTINGS)
  assert.deepEqual(
    listeners.map(({ kind, protocol }) => `${kind} ${protocol}`),
    ['request http2', 'grpc https', 'request '],
  )
  assert.deepEqual(pod.spec.containers[0]?.readinessProbe, { grpc: { port: 20_400, mode: 'Plaintext' } })
  assert.equal(warningsOf(written), '')
})

test('an unknown field or value causes a warning, if its probe or hook is rewritten', () => {
  const container = JSON.parse(`{
    "livenessProbe": { "httpGet": { "port": 8080, "protocol": "HTTP3", "method": "PUT" } },
    "readinessProbe": { "exec": { "command": ["true"], "user": 1 } },
    "lifecycle": { "preStop": { "sleep": { "seconds": 1, "jitter": 1 } } }
  }`)
  const fieldsIn = (warnings: unknown) => String(warnings).match(/(?<=" has ).*?(?=, which injection rewrites)/g)
  const ofProbe = ['livenessProbe.httpGet.protocol: "HTTP3"', 'livenessProbe.httpGet.method']
  assert.deepEqual(fieldsIn(warningsOf(podWith(container))), [...ofProbe, 'preStop.sleep.jitter'])
  const { metadata, spec } = stored(podWith({}))
  const added = { metadata, spec: { ...spec, containers: [...spec.containers, { name: 'added', ...container }] } }
  assert.deepEqual(fieldsIn(admitPod(added, 'shop', contextOf()).warnings), ofProbe)
})

test('an isolated pod gets no sidecar', () => {
  assert.deepEqual(admitPod(podWith({}, {}, { podNetwork: 'Isolated' }), 'shop', contextOf()), { allowed: true })
  assert.ok(admitPod(podWith({}, {}, { podNetwork: 'Default' }), 'shop', contextOf()).patch)
})

test("a pod's hooks get a key of their own, unless the kubelet may be too old to send it", () => {
  const keyOf = (nativeSidecars: boolean) => {
    const pod = stored(
      podWith({ lifecycle: { postStart: { httpGet: { port: 9000 } } } }),
      contextOf({ nativeSidecars }),
    )
    return pod.spec.containers[0]?.lifecycle?.postStart?.httpGet?.httpHeaders?.[0]?.value
  }
  assert.notEqual(keyOf(true), keyOf(true))
  assert.equal(keyOf(false), undefined)
})

test('probes of another host, of an excluded port or of the sidecar stay as they are', () => {
  const probes = {
    livenessProbe: { httpGet: { host: 'example.com', port: 80 } },
    readinessProbe: { tcpSocket: { port: 9000 } },
    startupProbe: { tcpSocket: { port: 20_000 } },
  }
  const pod = stored(podWith(probes, { 'transparent-proxy-exclude-inbound-ports': '9000' }))
  assert.deepEqual(listenersOf(pod), [])
  assert.partialDeepStrictEqual(pod.spec.containers[0], probes)
})

test('the delay before shutdown is added to the grace period, and a pod without one ends at once', () => {
  const endOf = (terminationGracePeriodSeconds: number) => {
    const { spec } = stored(podWith({}, {}, { terminationGracePeriodSeconds }))
    return [spec.terminationGracePeriodSeconds, spec.containers[0]?.lifecycle?.preStop?.httpGet?.path]
  }
  assert.deepEqual([0, 1, 7_200].map(endOf), [
    [0, undefined],
    [9, '/prestop/application/2'],
    [7_208, '/prestop/application/2'],
  ])
})

test('Envoy holds the shutdown only if that keeps the order in which the containers stop', () => {
  const hooksOf = (...sleeps: number[]) => {
    const containers = sleeps.map((seconds, at) => ({ name: `c${at}`, lifecycle: { preStop: { sleep: { seconds } } } }))
    const { spec } = stored(podWith({}, {}, { containers }))
    const hooks = [spec.initContainers?.[1], ...spec.containers].map((each) => each?.lifecycle?.preStop)
    return hooks.map((hook) => hook?.httpGet?.path ?? hook?.sleep?.seconds)
  }
  assert.deepEqual(hooksOf(5, 5), ['/prestop/sidecar/5', '/prestop/application/5', '/prestop/application/5'])
  assert.deepEqual(hooksOf(1, 5), ['/prestop/sidecar/0', 2, 5])
  assert.deepEqual(hooksOf(60), ['/prestop/sidecar/0', 60])
})

test("an application's own preStop hook is delayed if it names a shell, and otherwise gets a warning", () => {
  const withHook = (...command: string[]) => podWith({ lifecycle: { preStop: { exec: { command } } } })
  const hookOf = (pod: InjectablePod) => stored(pod).spec.containers[0]?.lifecycle?.preStop?.exec?.command ?? []
  const [shell = '', flag = '', script = '', ...rest] = hookOf(withHook('/bin/sh', '-c', 'echo "it\'s $0"', 'done'))
  assert.match(script, /^sleep 2; /)
  assert.equal(String(execFileSync(shell, [flag, script.replace('2', '0'), ...rest])), "it's done\n")
  for (const command of [
    ['sleep', '5'],
    ['sh', '-c', 'sleep 5; nginx -s quit'],
  ]) {
    assert.deepEqual(hookOf(withHook(...command)), command)
    assert.equal(warningsOf(withHook(...command)), '')
  }
  assert.deepEqual(hookOf(withHook('nginx', '-s', 'quit')), ['nginx', '-s', 'quit'])
  assert.match(warningsOf(withHook('nginx', '-s', 'quit')), /preStop hook of container "app" cannot be delayed/)
})

test('Envoy as a regular container waits as annotated, and an invalid time is an error', () => {
  const context = contextOf({ nativeSidecars: false })
  const waiting = (time: string) => podWith({}, { 'sidecar-proxy-lifecycle-shutdown-grace-period-seconds': time })
  const hookOf = (pod: InjectablePod) =>
    String(stored(pod, context).spec.containers[1]?.lifecycle?.preStop?.exec?.command)
  assert.match(hookOf(waiting('30')), /; sleep 30$/)
  assert.equal(warningsOf(waiting('30'), context), '')
  assert.throws(() => hookOf(waiting('30s')), /a number from 0 to/)
})

test("the application's own Prometheus annotations lead to its metrics, with and without the sidecar's", () => {
  const own = {
    'prometheus.io/scrape': 'true',
    'prometheus.io/port': '9102',
    'prometheus.io/path': '/prom',
    'transparent-proxy-expose-metrics': 'true',
  }
  const portOf = ({ metadata }: InjectablePod) => metadata.annotations?.['prometheus.io/port']
  const exposed = stored(podWith({}, own))
  assert.deepEqual([portOf(exposed), ...listenersOf(exposed)], ['20299', '20299 scrape 9102/prom'])
  const merged = stored(podWith({}, { ...own, 'enable-metrics': 'true' }))
  assert.deepEqual([portOf(merged), ...listenersOf(merged)], ['20200'])
  assert.ok(commandOf(merged, 0).includes('-prometheus-service-metrics-url=http://127.0.0.1:9102/prom'))
  const unchanged: Record<string, string>[] = [
    { 'transparent-proxy': 'false' },
    { 'transparent-proxy-expose-metrics': 'false' },
    { 'transparent-proxy-exclude-inbound-ports': '9102' },
    { 'prometheus.io/scheme': 'https' },
    { 'prometheus.io/scrape': 'false' },
  ]
  for (const more of unchanged) {
    const pod = stored(podWith({}, { ...own, ...more }))
    assert.deepEqual([portOf(pod), ...listenersOf(pod)], ['9102'])
  }
})

test("a pod's metrics and preStop hook need no mTLS unless the pod opts out", () => {
  const own = { 'prometheus.io/scrape': 'true', 'prometheus.io/port': '9102' }
  const hook = { lifecycle: { preStop: { httpGet: { path: '/quit', port: 8080 } } } }
  const namespaced = contextOf({ qualifiedNames: true })
  const both = ['20900 request 8080/quit', '20299 scrape 9102/metrics']
  const exposing = (value: string) =>
    podWith(hook, { ...own, 'transparent-proxy-expose-metrics': value, 'transparent-proxy-expose-prestop': value })
  const flat = stored(exposing('false'))
  assert.deepEqual(listenersOf(flat), [])
  assert.partialDeepStrictEqual(flat, { metadata: { annotations: own }, spec: { containers: [hook] } })
  assert.deepEqual(listenersOf(stored(podWith(hook, own))), both)
  assert.deepEqual(listenersOf(stored(exposing('true'))), both)
  assert.equal(warningsOf(exposing('true')), '')
  assert.deepEqual(listenersOf(stored(podWith(hook, own), namespaced)), both)
  assert.deepEqual(listenersOf(stored(exposing('false'), namespaced)), [])

  const mergedPort = (more: Record<string, string>, context = contextOf()) =>
    /metrics-url=.*?:(\d+)/.exec(
      String(commandOf(stored(podWith({}, { ...own, 'enable-metrics': 'true', ...more }), context), 0)),
    )?.[1]
  assert.equal(mergedPort({ 'transparent-proxy-expose-metrics': 'false' }), undefined)
  assert.equal(mergedPort({ 'enable-metrics-merging': 'true', 'transparent-proxy-expose-metrics': 'false' }), '8080')
  assert.equal(mergedPort({}, namespaced), '9102')
  assert.equal(mergedPort({ 'transparent-proxy-expose-metrics': 'false' }, namespaced), undefined)
  assert.equal(mergedPort({ 'prometheus.io/port': '', 'prometheus-scrape-port': '8080' }, namespaced), undefined)
})

test("extra arguments are split as in a shell, and replace the injector's flags", () => {
  const args = `-l debug --disable-hot-restart --concurrency=4 --log-format '[%l] %v' --config-yaml {"a":"b"}`
  assert.deepEqual(commandOf(stored(podWith({}, { 'envoy-extra-args': args })), 1).slice(3), [
    ...['--concurrency', '4', '--disable-hot-restart', '--drain-strategy', 'immediate', '--log-level', 'debug'],
    ...['--log-format', '[%l] %v', '--config-yaml', '{"a":"b"}'],
  ])
})

test('splitShellWords() undoes every way of quoting random words', () => {
  const random = seededRandom(36)
  const quotings = [
    (word: string) => `'${word.replaceAll("'", `'\\''`)}'`,
    (word: string) => `"${word.replace(/["\\$]/g, '\\$&')}"`,
    (word: string) => word.replace(/./gs, '\\$&'),
  ]
  for (let round = 0; round < 300; round++) {
    const words = [2, 5, 9].map((length) =>
      shuffled([...`ab '"\\$ {}=-`], random)
        .slice(0, length)
        .join(''),
    )
    const quotes = shuffled(quotings, random)
    assert.deepEqual(splitShellWords(words.map((word, at) => quotes[at]?.(word)).join('  ')), words)
  }
  assert.equal(splitShellWords(`${'a '.repeat(50_000)}${'b'.repeat(50_000)}"`), undefined)
})

test('values that would stop Envoy or the init container are rejected', () => {
  const invalid = [
    ...['--log-level loud', '--log-level', 'debug', '-c /mine', '--x "open'].map((text) => ['envoy-extra-args', text]),
    ['transparent-proxy-exclude-outbound-cidrs', '10.0.0.0/33'],
    ['transparent-proxy-exclude-outbound-cidrs', 'example.com'],
    ['transparent-proxy-exclude-inbound-ports', '65536'],
    ['transparent-proxy-exclude-outbound-ports', '0'],
    ['connect-service', 'prod_db'],
    ['connect-service-port', '80800'],
    ['service-metrics-port', '80800'],
  ]
  for (const [name = '', value = ''] of invalid) {
    const warning = warningsOf(podWith({}, { [name]: value }), contextOf({ qualifiedNames: true }))
    assert.ok(warning.startsWith(`the pods will be rejected: Annotation "consul.hashicorp.com/${name}"`), value)
  }
  assert.equal(warningsOf(podWith({}, { 'connect-service': 'prod_db' })), '')
})

test("tags and meta may contain the pod's name and commas", () => {
  const pod = stored(podWith({}, { 'service-tags': '$POD_NAME,a\\,b', 'service-meta-id': '$POD_NAME' }))
  assert.partialDeepStrictEqual(resolvePodMeshOptions(pod, {}, SETTINGS), {
    tags: ['web-0', 'a,b'],
    meta: { id: 'web-0' },
  })
})

test('what is certain to fail or to have no effect gets a warning with the fix', () => {
  const cases: readonly (readonly [InjectablePod, RegExp])[] = [
    [podWith({}, { 'connect-service-upstream': 'db:1' }), /unknown: did you mean ".*\/connect-service-upstreams"/],
    [podWith({}, { 'connect-inject': '', 'conect-inject': 'true' }), /did you mean ".*\/connect-inject"/],
    [podWith({}, { 'service-metrics-port': '9102' }), /no effect: it requires enable-metrics/],
    [podWith({}, { 'envoy-extra-args': '--log-levl debug' }), /unknown flag --log-levl/],
    [podWith({}, { 'connect-service-upstreams': 'db:8080' }), /port 8080 of the upstream "db" is already used/],
    [podWith({}, { 'connect-service': 'consul' }), /"consul" is reserved/],
    [podWith({ ports: [{ containerPort: 19_000 }] }), /port 19000 is used by the sidecar/],
    [podWith({}, { 'enable-metrics': 'true', 'prometheus-scrape-port': '20000' }), /another prometheus-scrape-port/],
    [podWith({}, {}, { hostNetwork: true }), /no sidecar, because it uses hostNetwork/],
  ]
  for (const [pod, warning] of cases) assert.match(warningsOf(pod), warning)
  const labeled = contextOf({}, { labelsOf: () => ({ 'consul.hashicorp.com/connect-inject': 'true' }) })
  assert.match(warningsOf(podWith({}, { 'connect-inject': '' }), labeled), /requires connectInject\.namespaceLabel/)
  assert.equal(warningsOf(podWith({}, { 'connect-inject': 'false' }), labeled), '')
})

test('a pod with thousands of upstreams or unknown annotations does not hold up the webhook', () => {
  const many = (length: number, item: (index: number) => string) => Array.from({ length }, (_, index) => item(index))
  const unknown = many(4_000, (index) => `transparent-proxy-exclude-inbound-${index}`).map((name) => [name, ''])
  const upstreams = many(60_000, (index) => `a:${index + 1}`).join()
  const pod = podWith({}, { ...Object.fromEntries(unknown), 'connect-service-upstreams': upstreams })
  const before = process.cpuUsage()
  assert.equal(warningsOf(pod).match(/did you mean/g)?.length, 10)
  assert.ok(process.cpuUsage(before).user < 2_000_000)
})

test('the default ServiceAccount gets a warning only where it cannot log in', () => {
  const acls = { bindingRuleSelector: 'serviceaccount.name!=default' }
  const template = podTemplateOf({ spec: { jobTemplate: { spec: { template: podWith({}) } } } })!
  assert.match(String(podTemplateWarnings(template, 'shop', contextOf({}, acls))), /"default" is not allowed to log in/)
  assert.match(
    String(admitPod(podWith({}), 'shop', contextOf({}, acls)).warnings),
    /"default" is not allowed to log in/,
  )
  assert.equal(warningsOf(podWith({}), contextOf({ qualifiedNames: true }, acls)), '')
  assert.equal(warningsOf(podWith({}), contextOf({}, { bindingRuleSelector: '' })), '')
  assert.equal(warningsOf(podWith({}, {}, { serviceAccountName: 'web' }), contextOf({}, acls)), '')
})

test("on OpenShift the injected containers get unused UIDs from the namespace's range", () => {
  const inRange = (range: string) =>
    contextOf(
      { openshift: true, redirectorPort: 20_700 },
      { annotationsOf: () => ({ 'openshift.io/sa.scc.uid-range': range }) },
    )
  const pod = stored(podWith({ securityContext: { runAsUser: 1_000_689_999 } }), inRange('1000680000/10000'))
  const users = pod.spec.initContainers?.map(({ securityContext }) => securityContext?.runAsUser)
  assert.deepEqual(users, [1_000_689_997, 1_000_689_998])
  assert.ok(commandOf(pod, 0).includes('-proxy-uid=1000689998'))
  const containers = [{ name: 'late', securityContext: { runAsUser: 1_000_689_998 } }]
  assert.equal(admitPod({ ...pod, spec: { ...pod.spec, containers } }, 'shop', inRange('')).allowed, false)
  for (const range of ['', '5/2']) assert.match(warningsOf(podWith({}), inRange(range)), /rejected: .*two free UIDs/)
})
