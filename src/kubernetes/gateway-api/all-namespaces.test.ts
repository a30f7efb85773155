/**
 * Tests Gateways that run in their own namespace: names, certificates, ListenerSets, addresses and workloads.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeSecretData } from '../api/resources.ts'
import { MAX_LISTENERS_PER_GATEWAY } from './listener-sets.ts'
import { type Condition, GATEWAY_API_GROUP, type Gateway, type GatewayListener, type ListenerSet } from './objects.ts'
import { type GatewayApiPlanInputs, planGateways } from './plan.ts'
import { buildGatewayStatus, buildListenerSetStatus, type ObservedGatewayState } from './statuses.ts'
import { CA_PEM, LEAF, lookupOf, TLS_DATA } from './testing/certificates.ts'
import { buildGatewayWorkloads, gatewayListenerPorts } from './workloads.ts'

const http = (name: string, hostname?: string): GatewayListener => ({
  ...{ name, port: 80, protocol: 'HTTP' },
  ...(hostname && { hostname }),
})
const https = (name: string, ref: object = {}, more: object = {}): GatewayListener => ({
  ...{ name, port: 443, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'cert', ...ref }] }, ...more },
})
const gateway = (spec: object = {}, name = 'edge', namespace = 'shop'): Gateway => ({
  metadata: { name, namespace, uid: 'uid-1', generation: 1 },
  spec: { gatewayClassName: 'consul', listeners: [http('http')], ...spec },
})
const listenerSet = (name: string, day: number, listeners: GatewayListener[], namespace = 'shop'): ListenerSet => ({
  metadata: { name, namespace, creationTimestamp: `2026-01-0${day}T00:00:00Z` },
  spec: { parentRef: { name: 'edge', namespace: 'shop' }, listeners },
})
const grant = (kind: string, namespace: string) => ({
  metadata: { name: 'grant', namespace },
  spec: { from: [{ group: GATEWAY_API_GROUP, kind, namespace: 'shop' }], to: [{ group: '', kind: 'Secret' }] },
})
const MALFORMED = encodeSecretData({ 'tls.crt': LEAF.certPem, 'tls.key': 'not-a-key' })
const SECRETS = { 'shop/cert': TLS_DATA, 'vault/cert': TLS_DATA, 'consul/cert': TLS_DATA, 'shop/malformed': MALFORMED }
const READY: ObservedGatewayState = {
  ...{ service: { metadata: { name: '' }, spec: { clusterIP: '10.0.0.1' } }, readyPods: [[]], isPublished: true },
}

function planned(source: Gateway, objects: Partial<GatewayApiPlanInputs> = {}) {
  const all = planGateways({
    ...{ datacenter: 'dc1', namespace: 'consul', allNamespaces: true, gateways: [source], grants: [] },
    ...{ labelsOf: (name) => ({ name }), rejectionReason: () => undefined, secretOf: lookupOf('Secret', SECRETS) },
    configMapOf: lookupOf('ConfigMap', { 'shop/ca': { 'ca.crt': `# ours\n${CA_PEM}` }, 'shop/empty': {} }),
    ...objects,
  })
  const plan = all.gateways[0] ?? assert.fail()
  return { ...all, plan, status: buildGatewayStatus(plan, READY, '') }
}

/** The reasons of the conditions that are not the usual ones. */
const reasons = ({ conditions }: { readonly conditions: readonly Condition[] }): string =>
  conditions.flatMap(({ type, status, reason }) => (type === reason ? [] : `${type}=${status}:${reason}`)).join(' ')

test('a Gateway runs in its namespace with a qualified identity, except in default and the release namespace', () => {
  const placed = (name: string, namespace: string) => {
    const { plan, entries } = planned(gateway({}, name, namespace))
    return `${plan.name} ${plan.placement.namespace}/${plan.placement.objectName} ${entries.length}`
  }
  assert.equal(placed('edge', 'shop'), 'shop_edge shop/consul-edge 0')
  assert.equal(placed('edge', 'default'), 'edge consul/consul-edge 1')
  assert.equal(placed('edge', 'consul'), 'edge consul/consul-edge 1')
  const long = ['a', 'b'].map((end) => placed(`${'www.'.repeat(63)}${end}`, 'shop'))
  for (const each of long) assert.match(each, /^shop_[a-z0-9-]{63} shop\/[a-z0-9-]{63} 0$/)
  assert.notEqual(long[0], long[1])
})

test('a certificate is served only if it is permitted and valid, and only Secrets beside the pods are mounted', () => {
  const listenerWith = (ref: object, objects = {}, namespace = 'shop') =>
    planned(gateway({ listeners: [https('https', ref)] }, 'edge', namespace), objects)
  const unresolved = [
    [{ namespace: 'vault' }, 'RefNotPermitted'],
    [{ name: 'missing' }, 'InvalidCertificateRef'],
    [{ name: 'malformed' }, 'InvalidCertificateRef'],
    [{ kind: 'ConfigMap' }, 'InvalidCertificateRef'],
  ] as const
  for (const [ref, reason] of unresolved) {
    const { status, records, plan } = listenerWith(ref)
    assert.deepEqual(status.listeners.map(reasons), [`ResolvedRefs=False:${reason} Programmed=False:Invalid`])
    assert.match(reasons(status), /^Accepted=False:ListenersNotValid Programmed=False:Invalid/)
    assert.doesNotMatch(JSON.stringify(status), /not-a-key/)
    assert.deepEqual([records[0]?.Listeners, gatewayListenerPorts(plan)], [[], [443]])
  }
  const granted = listenerWith({ namespace: 'vault' }, { grants: [grant('Gateway', 'vault')] })
  assert.partialDeepStrictEqual(granted.records[0]?.Certificates, [{ AreFiles: false, PrivateKey: LEAF.keyPem }])
  assert.deepEqual([reasons(granted.status), granted.plan.secrets], ['', []])

  const { records, plan, status } = listenerWith({}, {}, 'consul')
  assert.partialDeepStrictEqual(records[0]?.Certificates, [{ PrivateKey: '/consul/certificates/cert/..data/tls.key' }])
  assert.deepEqual(status.listeners.map(reasons), ['Programmed=False:Pending'])
  assert.deepEqual(buildGatewayStatus(plan, { ...READY, readyPods: [['cert']] }, '').listeners.map(reasons), [''])
})

test('a listener that needs client certificates is served with a valid CA or not at all', () => {
  const validation = (...names: string[]) => ({ validation: { caCertificateRefs: names.map((name) => ({ name })) } })
  const perPort = [
    { port: 444, tls: validation('empty') },
    { port: 445, tls: validation('ca', 'missing') },
    { port: 446, tls: {} },
  ]
  const listeners = [443, 444, 445, 446].map((port) => https(`p${port}`, {}, { port }))
  const source = gateway({ listeners, tls: { frontend: { default: validation('ca'), perPort } } })
  const { records, status } = planned(source)
  assert.deepEqual(
    records[0]?.Listeners?.map(({ Port, ClientCAs }) => [Port, ClientCAs.trim()]),
    [443, 445, 446].map((port) => [port, port === 446 ? '' : CA_PEM.trim()]),
  )
  assert.deepEqual(status.listeners.map(reasons), [
    '',
    'Accepted=False:NoValidCACertificate ResolvedRefs=False:InvalidCACertificateRef Programmed=False:Invalid',
    'ResolvedRefs=False:InvalidCACertificateRef',
    '',
  ])
  // A config entry would serve the listener to all clients.
  const foreign = planned(source, { isRunning: () => true, foreignEntries: new Set(['api-gateway/shop_edge']) })
  assert.deepEqual(foreign.records, [])
  const inRelease = planned(
    { ...source, metadata: { name: 'edge', namespace: 'consul' } },
    {
      configMapOf: lookupOf('ConfigMap', { 'consul/ca': { 'ca.crt': CA_PEM } }),
    },
  )
  assert.deepEqual(
    JSON.stringify(inRelease.plan.entry?.Kind === 'api-gateway' && inRelease.plan.entry.Listeners).match(/p44\d/g),
    ['p446'],
  )
})

test("a listener can have the port of Envoy's admin interface, but not that of the readiness probe", () => {
  const { records } = planned(gateway({ listeners: [19_000, 20_600].map((port) => ({ ...http(`p${port}`), port })) }))
  assert.deepEqual(
    records[0]?.Listeners?.map(({ Port }) => Port),
    [19_000],
  )
})

test('an invalid backend client certificate is reported, and the gateway is still served', () => {
  const withClient = (name: string) => planned(gateway({ tls: { backend: { clientCertificateRef: { name } } } }))
  assert.equal(withClient('cert').records[0]?.ClientCertificate, 'shop/cert')
  const { records, status } = withClient('malformed')
  assert.deepEqual(
    [records[0]?.ClientCertificate, reasons(status)],
    ['', 'ResolvedRefs=False:InvalidClientCertificateRef'],
  )
})

function withSets(spec: object, listenerSets: readonly ListenerSet[], objects = {}) {
  const all = planned(gateway(spec), { listenerSets, ...objects })
  const statuses = all.plan.listenerSets.map((set) => buildListenerSetStatus(set, all.plan, READY, ''))
  return { ...all, statuses, names: all.records[0]?.Listeners?.map(({ Name }) => Name) }
}
const FROM_ALL = { allowedListeners: { namespaces: { from: 'All' } } }

test('a ListenerSet is attached only from a namespace that the Gateway allows', () => {
  const sets = [listenerSet('a', 1, [http('a', 'a.test')]), listenerSet('b', 2, [http('b', 'b.test')], 'blog')]
  const namesWith = (namespaces?: object) => withSets({ allowedListeners: { namespaces } }, sets).names
  assert.deepEqual(namesWith(), ['http'])
  assert.deepEqual(namesWith({ from: 'Selector' }), ['http'])
  assert.deepEqual(namesWith({ from: 'Same' }), ['http', 'shop/a/a'])
  assert.deepEqual(namesWith({ from: 'Selector', selector: { matchLabels: { name: 'blog' } } }), ['http', 'blog/b/b'])
  assert.equal(withSets({}, sets).statuses.map(reasons)[0], 'Accepted=False:NotAllowed Programmed=False:NotAllowed')
})

test('a listener with precedence keeps its hostname, even while its certificate is missing', () => {
  const pay = (ref: object) => https('pay', ref, { hostname: 'pay.test' })
  const sets = [
    listenerSet('new', 2, [pay({})]),
    listenerSet('old', 1, [pay({ name: 'missing' }), { name: 'tcp', port: 443, protocol: 'TCP' }, http('http')]),
  ]
  const { statuses, status, names, parents } = withSets({ ...FROM_ALL, listeners: [https('any')] }, sets)
  assert.deepEqual(names, ['any', 'shop/old/pay', 'shop/old/http'])
  assert.deepEqual(
    parents[1]?.listeners.map(({ recordName }) => recordName),
    [undefined, undefined, 'shop/old/http'],
  )
  assert.deepEqual(statuses.map(reasons), [
    'Accepted=True:ListenersNotValid',
    'Accepted=False:ListenersNotValid Programmed=False:ListenersNotValid',
  ])
  assert.match(statuses[0]?.listeners.map(reasons)[1] ?? '', /Conflicted=True:ProtocolConflict/)
  assert.match(statuses[1]?.listeners.map(reasons)[0] ?? '', /Conflicted=True:HostnameConflict/)
  assert.deepEqual([status.attachedListenerSets, reasons(status)], [1, ''])
})

test('an invalid hostname rejects only its listener', () => {
  const sets = [listenerSet('a', 1, [http('long', `${'a'.repeat(64)}.test`), http('short', '*.a.test')])]
  const { names, statuses, status } = withSets(FROM_ALL, sets)
  assert.deepEqual([names, reasons(status)], [['http', 'shop/a/short'], ''])
  assert.match(statuses[0]?.listeners.map(reasons)[0] ?? '', /^Accepted=False:UnsupportedValue/)
})

test("a ListenerSet can neither use its Gateway's grants nor make its Gateway too large", () => {
  const sets = [listenerSet('a', 1, [https('a', { namespace: 'vault' })])]
  assert.deepEqual(withSets(FROM_ALL, sets, { grants: [grant('Gateway', 'vault')] }).names, ['http'])
  assert.deepEqual(withSets(FROM_ALL, sets, { grants: [grant('ListenerSet', 'vault')] }).names, ['http', 'shop/a/a'])

  const many = Array.from({ length: MAX_LISTENERS_PER_GATEWAY }, (_, at) => http(`l${at}`, `h${at}.test`))
  const { names, statuses } = withSets(FROM_ALL, [listenerSet('many', 1, many)])
  assert.equal(names?.length, MAX_LISTENERS_PER_GATEWAY)
  assert.match(statuses[0]?.listeners.map(reasons).at(-1) ?? '', /^Accepted=False:TooManyListeners/)
})

test('a gateway with a static address runs at that address or not at all', () => {
  const outcome = (values: string[], assigned: string[], isRunning = false) => {
    const source = gateway({ addresses: values.map((value) => ({ value })) })
    const { plan, status } = planned(source, { addressesOf: () => assigned, isRunning: () => isRunning })
    return [plan.addresses.requested, plan.addresses.withholds, reasons(status)]
  }
  const UNUSABLE = 'Programmed=False:AddressNotUsable'
  assert.deepEqual(outcome([''], []), [undefined, undefined, ''])
  assert.deepEqual(outcome(['10.0.0.7'], []), ['10.0.0.7', 'pods', UNUSABLE])
  assert.deepEqual(outcome(['10.0.0.7'], [], true), ['10.0.0.7', undefined, UNUSABLE])
  assert.deepEqual(outcome(['10.0.0.7'], ['203.0.113.7'], true), ['10.0.0.7', 'pods', UNUSABLE])
  assert.deepEqual(outcome(['fd00:0::7'], ['fd00::7']), ['fd00::7', undefined, ''])
  assert.deepEqual(outcome(['10.0.0.7', '10.0.0.8'], []), [undefined, 'all', UNUSABLE])
})

test('an address with a zone affects only its own Gateway', () => {
  const addresses = [{ value: '1111:2222:3333:4444:5555:6666:123.123.123.123%a' }]
  const gateways = [gateway({ addresses }, 'a'), gateway({ addresses }, 'b', 'consul'), gateway({}, 'c')]
  const { gateways: plans, records } = planned(gateway(), { gateways })
  assert.match(plans.find(({ name }) => name === 'shop_a')?.problem ?? '', /is not an IP address/)
  assert.deepEqual(records.map(({ Service }) => Service).sort(), ['b', 'shop_c'])
})

test('Programmed waits for the servers, but is not withdrawn by a controller that has not reached them yet', () => {
  const { plan, status } = planned(gateway())
  const programmed = (source: Gateway) =>
    reasons(buildGatewayStatus({ ...plan, gateway: source }, { ...READY, isPublished: false }, ''))
  assert.equal(programmed(plan.gateway), 'Programmed=False:Pending')
  assert.equal(programmed({ ...plan.gateway, status }), '')
  assert.equal(
    programmed({ ...plan.gateway, status, metadata: { name: 'edge', generation: 2 } }),
    'Programmed=False:Pending',
  )
})

test("a gateway's pods need nothing from the release's namespace, and a tenant's metadata cannot control them", () => {
  const metadata = { name: 'consul-GATEWAY-NAME', namespace: 'consul', labels: { gateway: 'GATEWAY-NAME' } }
  const init = {
    args: ['-gateway', '-pod=consul/$(POD_NAME)', '-pod-uid=$(POD_UID)', '-method=component'],
    env: [{ name: 'HANSE_CA_PEM', valueFrom: { secretKeyRef: {} } }],
  }
  const manifests = [
    { kind: 'Service', metadata, spec: { type: 'LoadBalancer' } },
    { kind: 'Deployment', metadata, spec: { template: { metadata, spec: { initContainers: [init] } } } },
  ]
  const labels = { team: 'shop', gateway: 'other', 'consul.hashicorp.com/connect-inject-status': 'injected' }
  const annotations = { note: 'a', 'mesh.test/image': 'b', 'consul.hashicorp.com/connect-inject': 'true' }
  const { plan } = planned(gateway({ infrastructure: { labels, annotations } }))
  const text = JSON.stringify(buildGatewayWorkloads(manifests, plan, {}, { caPem: 'PEM', authMethod: 'pods' }))
  const [service, deployment] = JSON.parse(text)
  const { metadata: pod, spec } = deployment.spec.template
  assert.deepEqual(spec.initContainers, [
    {
      args: ['-gateway', '-pod=shop/$(POD_NAME)', '-pod-uid=$(POD_UID)', '-method=pods', '-namespaced'],
      env: [{ name: 'HANSE_CA_PEM', value: 'PEM' }],
    },
  ])
  assert.deepEqual(pod.labels, {
    ...{ team: 'shop', gateway: 'edge' },
    ...{ [`${GATEWAY_API_GROUP}/gateway-name`]: 'edge', [`${GATEWAY_API_GROUP}/gateway-class-name`]: 'consul' },
  })
  assert.deepEqual(pod.annotations, {
    note: 'a',
    'consul.hashicorp.com/connect-inject': 'false',
    'hanse/gateway-uid': 'uid-1',
  })
  assert.deepEqual(Object.keys(service.metadata.annotations), ['note', 'mesh.test/image', 'hanse/content'])
  assert.deepEqual([service.metadata.namespace, plan.ignored.length], ['shop', 3])
})

test("only a Gateway's Service gets the annotations that the Helm values select", () => {
  const annotations = { 'lb.test/internal': 'true', 'dns.test/name': 'bank' }
  const { plan } = planned({ ...gateway(), metadata: { name: 'edge', namespace: 'consul', annotations } })
  const manifests = ['Service', 'ServiceAccount'].map((kind) => ({ kind, metadata: { name: 'GATEWAY-NAME' } }))
  const made = buildGatewayWorkloads(manifests, plan, {}, undefined, ['lb.test/internal'])
  assert.deepEqual(
    made.map(({ metadata }) => Object.keys(metadata.annotations ?? {}).join()),
    ['lb.test/internal,hanse/content', 'hanse/content'],
  )
})
