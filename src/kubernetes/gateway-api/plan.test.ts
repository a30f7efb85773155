/**
 * Tests translating Gateway API objects to config entries, and the status of objects that cannot be translated.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiGateway } from '#codec'
import type { Gateway, GatewayListener } from './objects.ts'
import { type GatewayApiPlanInputs, planGateways } from './plan.ts'
import { buildGatewayStatus } from './statuses.ts'
import { secretsWith } from './testing/certificates.ts'
import { buildGatewayWorkloads, gatewayListenerPorts } from './workloads.ts'

const gateway = (name: string, listeners: readonly GatewayListener[], namespace = 'edge', age = 1): Gateway => ({
  metadata: { name, namespace, creationTimestamp: `2026-01-0${age}T00:00:00Z` },
  spec: { gatewayClassName: 'consul', listeners },
})
const HTTP: GatewayListener = {
  name: 'http',
  port: 80,
  protocol: 'HTTP',
  allowedRoutes: { namespaces: { from: 'All' } },
}

const planned = (objects: Partial<GatewayApiPlanInputs>) =>
  planGateways({
    ...{ datacenter: 'dc1', namespace: 'consul', gateways: [gateway('api', [HTTP])] },
    ...{ grants: [], labelsOf: () => ({}), secretOf: secretsWith(), rejectionReason: () => undefined, ...objects },
  })
const namesOf = ({ entries }: ReturnType<typeof planned>) =>
  entries.map((entry) => `${entry.Kind}/${'Name' in entry ? entry.Name : ''}`)

test('a listener with TLS is served with its certificate or not at all', () => {
  const listener = { ...HTTP, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'shop-tls' }] } }
  const inRelease = { gateways: [gateway('api', [listener], 'consul')] }
  const without = planned(inRelease)
  assert.match(
    without.gateways[0]?.listeners[0]?.problems[0]?.message ?? '',
    /Secret "consul\/shop-tls" does not exist/,
  )
  const plan = planned({ ...inRelease, secretOf: secretsWith('consul/shop-tls') })
  assert.deepEqual(plan.gateways[0]?.secrets, ['shop-tls'])
  assert.deepEqual(namesOf(plan), ['file-system-certificate/shop-tls', 'api-gateway/api'])
})

test('a GatewayPolicy closes its target if that has no listener that can check tokens', () => {
  const gateways = [gateway('api', [HTTP, { name: 'db', port: 5432, protocol: 'TCP' }])]
  const servedWith = (sectionName: string) => {
    const override = { jwt: { providers: [{ name: 'login' }] } }
    const spec = { targetRef: { name: 'api', sectionName }, override }
    const [plan] = planned({
      gateways,
      gatewayPolicies: [{ metadata: { name: 'tokens', namespace: 'edge' }, spec }],
    }).gateways
    const entry = plan?.entry as ApiGateway | undefined
    return [plan?.record?.Listeners?.map(({ Port }) => Port), entry?.Listeners?.map(({ Port }) => Port)]
  }
  assert.deepEqual(servedWith(''), [[80, 5432], [5432]])
  assert.deepEqual(servedWith('db'), [[80], [80]])
})

test('a GatewayPolicy for a whole Gateway closes no TCP listener while its HTTP listeners are not served', () => {
  const db = { name: 'db', port: 5432, protocol: 'TCP' }
  const spec = { targetRef: { name: 'api' }, override: { jwt: { providers: [{ name: 'login' }] } } }
  const gatewayPolicies = [{ metadata: { name: 'tokens', namespace: 'edge' }, spec }]
  const servesDb = (one: Gateway) =>
    planned({ gateways: [one], gatewayPolicies }).records[0]?.Listeners?.some(({ Name }) => Name === 'db')
  const withoutSecret = { ...HTTP, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'missing' }] } }
  const onlyDb = gateway('api', [db])
  assert.equal(servesDb(gateway('api', [withoutSecret, db])), true)
  assert.equal(
    servesDb({ ...onlyDb, spec: { ...onlyDb.spec, allowedListeners: { namespaces: { from: 'All' } } } }),
    true,
  )
  assert.equal(servesDb(onlyDb), false)
})

test('of two Gateways with the same name, the older is served and the newer reports why it is not', () => {
  const gateways = [gateway('api', [HTTP], 'b', 2), gateway('api', [HTTP], 'a', 1)]
  assert.deepEqual(
    planned({ gateways }).gateways.map((plan) => [plan.gateway.metadata.namespace, plan.problem]),
    [
      ['a', undefined],
      ['b', 'an older Gateway in another namespace is already named "api"'],
    ],
  )
  const refusalOf = ({ metadata }: Gateway) => (metadata.namespace === 'a' ? 'it is out of the mesh' : undefined)
  assert.deepEqual(
    planned({ gateways, rejectionReason: refusalOf }).gateways.map(({ problem }) => problem),
    ['it is out of the mesh', undefined],
  )
})

const TLS = { certificateRefs: [{ name: 'cert' }] }
const HTTPS = { ...HTTP, name: 'https', port: 443, protocol: 'HTTPS', tls: TLS }

/** Plans one Gateway, and returns its plan, its failing conditions and its entry's listeners. */
function gatewayWith(spec: object, objects: Partial<GatewayApiPlanInputs> = {}) {
  const { metadata, spec: usual } = gateway('api', [HTTPS], 'consul')
  const all = planned({
    gateways: [{ metadata, spec: { ...usual, ...spec } }],
    secretOf: secretsWith('consul/cert'),
    ...objects,
  })
  const plan = all.gateways[0] ?? assert.fail()
  const service = { metadata, spec: { clusterIP: '10.0.0.1' } }
  const status = buildGatewayStatus(plan, { service, readyPods: [['cert']], isPublished: true }, '')
  const wrong = [status, ...(status.listeners ?? [])]
    .flatMap(({ conditions }) => conditions)
    .filter(({ type, status: is }) => type !== 'Programmed' && (is === 'True') === (type === 'Conflicted'))
    .map(({ type, reason, message }) => `${type} ${reason}: ${message}`)
  const entry = all.entries.find((each): each is ApiGateway => each.Kind === 'api-gateway')
  return { all, plan, status, wrong: wrong.join('\n'), listeners: entry?.Listeners ?? [] }
}

test('a Gateway or listener with an unsupported field that may restrict access is not served', () => {
  const withTls = (more: object) => ({ listeners: [{ ...HTTPS, tls: { ...TLS, ...more } }] })
  const specs: readonly (readonly [object, RegExp])[] = [
    [
      withTls({ frontendValidation: { caCertificateRefs: [{ name: 'ca' }] } }),
      /tls.frontendValidation is not supported/,
    ],
    [withTls({ options: { 'example.com/mtls': 'on' } }), /tls.options "example.com\/mtls: on"/],
    [{ tls: { crl: {} } }, /^Accepted Invalid: spec.tls.crl is not supported/],
    [{ addresses: [{ type: 'NamedAddress', value: 'a' }] }, /^Accepted UnsupportedAddress/],
    [{ addresses: [{ value: '10.0.0.7' }] }, /^Accepted UnsupportedAddress/],
    [{ addresses: [{ routability: 'Cluster' }] }, /^Accepted UnsupportedAddress: .*routability "Cluster"/],
    [{ addresses: [{ future: true }] }, /spec.addresses\[0\].future is not supported/],
    [{ listeners: [{ ...HTTP, filters: { requests: [{ type: 'ExternalAuth' }] } }] }, /filters is not supported/],
    [{ infrastructure: { parametersRef: { name: 'a' } } }, /^Accepted InvalidParameters/],
    [{ infrastructure: { annotations: { 'example.com/private': 'true' } } }, /annotations "example.com\/private"/],
    [{ listeners: [HTTP, { ...HTTP, name: 'b', protocol: 'TCP' }] }, /(?:Conflicted ProtocolConflict.*){2}/s],
    [{ listeners: [HTTP, { ...HTTPS, port: 80, hostname: 'a.test' }] }, /(?:Conflicted ProtocolConflict.*){2}/s],
    [{ listeners: [HTTP, { ...HTTP, name: 'b' }] }, /(?:Conflicted HostnameConflict.*){2}/s],
  ]
  assert.equal(gatewayWith({}).wrong, '')
  for (const [spec, reason] of specs) {
    const { wrong, listeners, plan } = gatewayWith(spec)
    assert.match(wrong, reason)
    assert.deepEqual(listeners, [])
    assert.ok(plan.problem !== undefined || gatewayListenerPorts(plan).length === 0)
  }
})

test('a Gateway with an annotation that disables public access is not served publicly', () => {
  const isServed = (key: string, value: string) =>
    gatewayWith({ infrastructure: { annotations: { [key]: value } } }).listeners.length > 0
  assert.equal(isServed('load-balancer.hetzner.cloud/disable-public-network', 'true'), false)
  assert.equal(isServed('example.com/public', 'false'), false)
  assert.equal(isServed('load-balancer.hetzner.cloud/disable-public-network', 'false'), true)
  assert.equal(isServed('example.com/public', 'true'), true)
})

test('a Gateway with an unsupported field that restricts nothing is served, and its status names the field', () => {
  const annotations = {
    'external-dns.alpha.kubernetes.io/hostname': 'a.test',
    'service.beta.kubernetes.io/aws-load-balancer-scheme': 'internet-facing',
    'service.beta.kubernetes.io/azure-load-balancer-internal': 'false',
  }
  const specs: readonly (readonly [object, RegExp])[] = [
    [{ infrastructure: { annotations } }, /FieldsIgnored: .*hostname.*scheme.*internal/],
    [{ infrastructure: { labels: { team: 'shop' } }, backendTLS: {} }, /FieldsIgnored: .*backendTLS, .*labels "team"/],
    [{ listeners: [{ ...HTTPS, tls: { ...TLS, options: { 'example.com/alpn': 'h2' } } }] }, /FieldsIgnored: .*alpn/],
    [{ addresses: [{ value: '10.0.0.1' }] }, /^$/],
  ]
  for (const [spec, reason] of specs) {
    const { wrong, listeners, plan } = gatewayWith(spec, { addressesOf: () => ['10.0.0.1'] })
    assert.match(wrong, reason)
    assert.equal(listeners.length, 1)
    const [made] = buildGatewayWorkloads([{ kind: 'Service', metadata: { name: 'GATEWAY-NAME' } }], plan, {})
    assert.deepEqual(Object.keys(made?.metadata.annotations ?? {}), ['hanse/content'])
  }
  const { listeners, status } = gatewayWith(
    { addresses: [{ value: '203.0.113.7' }] },
    { addressesOf: () => ['10.0.0.1'] },
  )
  assert.deepEqual([listeners.length, status.conditions[1]?.reason], [1, 'AddressNotUsable'])
})

test('TLS versions and the request for an internal load balancer are honoured', () => {
  const options = { 'api-gateway.consul.hashicorp.com/tls_min_version': 'TLSv1_3' }
  const annotations = { 'networking.gke.io/load-balancer-type': 'Internal' }
  const { wrong, listeners, plan } = gatewayWith({
    listeners: [{ ...HTTPS, tls: { ...TLS, options } }],
    infrastructure: { annotations },
  })
  assert.deepEqual([wrong, listeners[0]?.TLS.MinVersion], ['', 'TLSv1_3'])
  const [made] = buildGatewayWorkloads([{ kind: 'Service', metadata: { name: 'GATEWAY-NAME' } }], plan, {})
  assert.partialDeepStrictEqual(made?.metadata.annotations, annotations)
})

test('the hostname of an unserved listener does not fall through to a wildcard listener', () => {
  const pay = { ...HTTPS, name: 'pay', hostname: 'pay.test', tls: { ...TLS, frontendValidation: {} } }
  const { listeners, all } = gatewayWith({ listeners: [HTTPS, pay] })
  assert.deepEqual(
    listeners.map(({ Hostname }) => Hostname),
    ['', 'pay.test'],
  )
  assert.deepEqual(
    all.parents[0]?.listeners.filter(({ isInEntry }) => isInEntry).map(({ plan }) => plan.listener.name),
    ['https'],
  )
})

test('annotations for client addresses reach the record, the entry and the Service; an invalid one trusts nothing', () => {
  const annotations = {
    'hanse/trusted-proxies': 'some',
    'hanse/proxy-protocol': 'required',
    'hanse/external-traffic-policy': 'Local',
  }
  const { metadata, spec } = gateway('api', [HTTP], 'consul')
  const { plan, wrong } = gatewayWith({}, { gateways: [{ metadata: { ...metadata, annotations }, spec }] })
  const meta = { 'hanse/trusted-proxies': 'none', 'hanse/proxy-protocol': 'required' }
  assert.deepEqual(plan.record?.Meta, meta)
  assert.partialDeepStrictEqual({ ...plan.entry?.Meta }, meta)
  assert.match(wrong, /FieldsIgnored: .*"hanse\/trusted-proxies" is "some", but must be/)
  const service = (type: string) =>
    JSON.stringify(buildGatewayWorkloads([{ kind: 'Service', metadata, spec: { type } }], plan, {}))
  assert.match(service('LoadBalancer'), /"externalTrafficPolicy":"Local"/)
  assert.doesNotMatch(service('ClusterIP'), /externalTrafficPolicy/)
})
