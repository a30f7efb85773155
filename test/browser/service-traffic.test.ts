/**
 * Pods in the UI: their Kubernetes names, and their reported calls in the topology, in charts and on the federation map.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Locator, Page } from 'playwright-core'
import type { TrafficSummary } from '#codec'
import { explainPortProtocol } from '#mesh'
import { eventually } from '../support/eventually.ts'
import { assertUsable, follow, shows } from './browser.ts'
import { LocalFederation } from './local-federation.ts'

const SIDECAR = '-sidecar-proxy'

let federation: LocalFederation
let page: Page
/** The end of a minute that has all reports. */
let endMs: number

const put = (path: string, body: object) => federation.client.expect('PUT', path, { body })

/** Registers a pod and its sidecar as the controller does. */
async function registerPod(Datacenter: string, namespace: string, pod: string, service: string, Status = 'passing') {
  const Node = 'worker-virtual'
  const ID = `${pod}-${service}`
  const Meta = { 'pod-name': pod, 'k8s-namespace': namespace, 'external-source': 'kubernetes' }
  const proxy = { DestinationServiceName: service, DestinationServiceID: ID, Mode: 'transparent' }
  for (const Service of [
    { ID, Service: service, Port: 8080, Meta },
    { ID: ID + SIDECAR, Service: service + SIDECAR, Kind: 'connect-proxy', Port: 20_000, Meta, Proxy: proxy },
  ]) {
    const Check = { Node, CheckID: `${namespace}/${Service.ID}`, Name: 'Readiness', ServiceID: Service.ID, Status }
    const NodeMeta = { 'synthetic-node': 'true' }
    await put('/v1/catalog/register', { Datacenter, Node, Address: '10.0.0.1', NodeMeta, Service, Check })
  }
}

/** Reports calls as a built-in sidecar does, which must be registered with the agent. It has no upstreams. */
async function report(service: string, Samples: readonly object[]): Promise<void> {
  const Name = service + SIDECAR
  const proxy = { DestinationServiceName: service, Mode: 'transparent' }
  await put('/v1/agent/service/register', { Name, Kind: 'connect-proxy', Port: 20_000, Proxy: proxy })
  await put(`/v1/internal/proxy-traffic/${Name}`, { Samples })
}

before(async () => {
  federation = await LocalFederation.start()
  await registerPod('dc1', 'shop', 'web-5d9c7-x2x4k', 'shop_web')
  await registerPod('dc1', 'shop', 'cart-66b4f-8kq2d', 'shop_cart', 'critical')
  await registerPod('dc1', 'red', 'orders-54955-phggq', 'orders')
  await registerPod('dc1', 'blue', 'orders-8654f-h4gxl', 'orders')
  await registerPod('dc2', 'bank', 'payments-7f6d8-m3n9p', 'bank_payments')
  for (const [source, destination] of [
    ['mobile', 'shop_web'],
    ['shop_web', 'orders'],
    ['shop_web', 'bank_payments'],
  ] as const) {
    const query = { source, destination }
    await federation.client.expect('PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'allow' } })
  }
  const Latency = [
    { Ms: 4, Count: 540 },
    { Ms: 2_000, Count: 60 },
  ]
  const Statuses = Object.entries({ 200: 573, 404: 12, 503: 15 }).map(([code, Count]) => ({
    Code: Number(code),
    Count,
  }))
  await report('mobile', [{ Peer: 'shop_web', Requests: 600, Errors: 15, Latency, Statuses }])
  await report('shop_web', [
    {
      Peer: 'orders',
      Connections: 3,
      FailedConnections: 1,
      OpenConnections: 3,
      BytesSent: 90_000,
      BytesReceived: 600_000,
    },
    { Peer: 'bank_payments', PeerDatacenter: 'dc2', Requests: 6_000, Errors: 1_200, Latency },
    { Peer: 'shop_cart', Denied: 4 },
  ])
  // Servers keep 20-second slots for five minutes, so this minute stays the same when it is asked for later.
  endMs = Math.ceil((Date.now() + 1_000) / 20_000) * 20_000
  page = await federation.open('/ui/')
  // On a slow machine, the reports would leave the last minute before the tests have read them.
  await page.route(/\/v1\/internal\/traffic\?(group=|.*window=1m)/, (route) =>
    route.continue({ url: `${route.request().url()}&end=${endMs}` }),
  )
})
after(() => federation?.stop())

const reads = (locator: Locator, expected: readonly RegExp[]) =>
  eventually(`the page shows ${expected.join(', ')}`, async () => {
    const texts = await locator.allTextContents()
    assert.equal(texts.length, expected.length, texts.join('\n'))
    for (const [index, pattern] of expected.entries()) assert.match(texts[index] ?? '', pattern)
  })

/** Waits until an element shows the rate of this many requests. The period is shorter while the servers are new. */
const showsRate = (locator: Locator, requests: number, query: Record<string, string> = { end: String(endMs) }) =>
  eventually(`the page shows the rate of ${requests} requests`, async () => {
    const [, amount, thousands] = /^([\d.]+)(k?) req\/s/.exec((await locator.textContent()) ?? '') ?? []
    const { Edges } = (await federation.client.json('GET', '/v1/internal/traffic', { query })) as TrafficSummary
    const seconds = (Edges?.find(({ Source }) => Source === 'mobile')?.Figures.DurationMs ?? 0) / 1_000
    const counted = Number(amount) * (thousands ? 1_000 : 1) * seconds
    // The page rounds to two digits.
    assert.ok(Math.abs(counted / requests - 1) <= 0.05, `${amount}${thousands} req/s for ${seconds} s`)
  })

test('the front page shows the calls between datacenters, and counts an unready pod once', async () => {
  await reads(page.locator('.map .calls'), [/^[\d.]+k? req\/s, 20% errors$/])
  await showsRate(page.locator('.map .calls'), 6_000)
  await reads(page.getByRole('row', { name: /^Service calls/ }).getByRole('cell'), [
    / req\/s, 20% errors/,
    /^(idle|\d+ conn)/,
  ])
  await reads(page.locator('.failures'), [/^1 failing check: shop\/cart in dc1$/])
  await assertUsable(page, 'the federation map with traffic')
})

test('the topology of a pod without upstreams shows its observed calls in all datacenters', async () => {
  await follow(page, '/ui/dc1/services/shop_web/topology')
  const side = (name: string) => page.getByRole('region', { name, exact: true }).getByRole('listitem')
  await reads(side('Called by'), [/mobile[\d.]+ req\/s, 2\.5% errorsallowed$/])
  await reads(side('Calls'), [
    /shop\/cart4 denieddenied$/,
    /bank\/paymentsdc2[\d.]+k? req\/s, 20% errorsallowed$/,
    /orders4 conn, 25% errorsallowed$/,
  ])
  await showsRate(side('Called by').locator('.figures'), 600)
  await showsRate(side('Calls').filter({ hasText: 'payments' }).locator('.figures'), 6_000)
  await assertUsable(page, 'the topology with observed calls')
})

test('a service has charts of rate, errors and latency, or of connections for TCP', async () => {
  await page.getByRole('navigation', { name: 'Service details' }).getByRole('link', { name: 'Traffic' }).click()
  const received = page.getByRole('region', { name: 'Calls received' })
  await reads(received.locator('dd'), [/ req\/s$/, /^2\.5%$/, /^(3\.9|4\.[01]) ms$/, /^(1\.9|2\.[01]) s$/, / s$/])
  await showsRate(received.locator('dd').first(), 600, { window: '5m' })
  await received.getByRole('img', { name: /^Errors from .* at most 2\.5%$/ }).waitFor()
  const made = page.getByRole('region', { name: 'Calls made' })
  await reads(made.getByRole('rowheader'), [/^bank\/payments dc2$/, /^shop\/cart/, /^orders/])
  await reads(received.locator('.statuses li'), [/^200 ×573$/, /^404 ×12$/, /^503 ×15$/])
  await reads(made.locator('td .wrong'), [/^20%$/, /^4$/, /^25%$/])
  await assertUsable(page, 'the traffic of a service')

  // The first step is from before the servers started, so its rate is unknown rather than 0.
  await received.getByRole('img', { name: /^Rate/ }).hover({ position: { x: 2, y: 20 } })
  await reads(received.locator('dd').first(), [/^–$/])

  await page.emulateMedia({ colorScheme: 'dark' })
  await page.setViewportSize({ width: 390, height: 844 })
  await made.getByRole('link', { name: 'orders' }).click()
  await reads(page.locator('.chart h3'), [/New connections/, /Open connections/, /Throughput/])
  await shows(page, 'TCP connections have no request figures')
  await assertUsable(page, 'TCP traffic on a phone')
  await follow(page, '/ui/dc1/services/consul/traffic?window=1h')
  await shows(page, 'No calls in the last hour')
})

test('a service lists its pods and its callers from outside the mesh, and explains a TCP port', async () => {
  const own = await federation.open('/ui/dc1/services/shop_web')
  const web = { Service: 'shop_web', Datacenter: 'dc1' }
  // Only Envoy and the controller produce these rows, and this suite runs neither.
  await own.route(/\/v1\/internal\/traffic\?.*pods=true/, async (route) => {
    const summary = (await (await route.fetch()).json()) as TrafficSummary
    const { Figures: all } = summary.Services![0]!
    const half = { ...all, Requests: 300, RequestsPerSecond: all.RequestsPerSecond / 2 }
    const Instances = [
      { ...web, Instance: 'web-5d9c7-x2x4k', Figures: { ...half, Errors: 0, Statuses: { 200: 288, 404: 12 } } },
      { ...web, Instance: 'web-5d9c7-q7m2c', Figures: { ...half, Statuses: { 200: 285, 503: 15 } } },
    ]
    const OutsideCallers = [{ ...web, Port: 9100, Address: '10.1.0.7', Connections: 20, LastMs: summary.EndMs }]
    await route.fulfill({ json: { ...summary, Instances, OutsideCallers } })
  })
  const json = [{ Port: 9100, Protocol: 'tcp', ...explainPortProtocol('none') }]
  await own.route(/\/port-protocols/, (route) => route.fulfill({ json }))
  await follow(own, '/ui/dc1/services/shop_web/traffic')
  await reads(own.getByRole('table', { name: 'Instances' }).locator('.wrong'), [/^5%$/, /^503$/])
  await own.getByRole('row', { name: /^10\.1\.0\.7 shop\/ ?web dc1 9100 admitted 20 / }).waitFor()
  await shows(own, /^Port 9100 is treated as TCP.*set its appProtocol/)
  await assertUsable(own, 'pods and outside callers')
  await own.unrouteAll({ behavior: 'ignoreErrors' })
  await own.close()
})

test('the traffic page lists the calls that leave the mesh, as text', async () => {
  const own = await federation.open('/ui/dc1/services')
  // Only Envoy produces these rows.
  await own.route(/\/v1\/internal\/traffic\?/, async (route) => {
    const summary = (await (await route.fetch()).json()) as TrafficSummary
    const web = { Service: 'shop_web', Datacenter: 'dc1', Address: '192.0.2.1', Connections: 3, LastMs: summary.EndMs }
    const Egress = [
      { ...web, Port: 5432 },
      { ...web, Port: 443, ServerName: '<b>example.com', IsBlocked: true },
    ]
    await route.fulfill({ json: { ...summary, Egress } })
  })
  await follow(own, '/ui/dc1/traffic')
  const passed = own.getByRole('row', { name: /^shop\/ ?web dc1 192\.0\.2\.1 5432 passed 3 / })
  await passed.waitFor()
  await assertUsable(own, 'egress')
  await follow(own, '/ui/dc1/traffic?only=denied')
  await passed.waitFor({ state: 'detached' })
  await own.getByRole('row', { name: /<b>example\.com 443 blocked 3 / }).waitFor()
  await own.unrouteAll({ behavior: 'ignoreErrors' })
  await own.close()
})

test('the topology shows a call as allowed while audit mode admits it', async () => {
  await put('/v1/internal/namespace-policies', { Namespace: 'shop', Audit: true })
  await federation.client.expect('PUT', '/v1/connect/intentions/exact', {
    query: { source: '*', destination: '*' },
    body: { Action: 'deny' },
  })
  await follow(page, '/ui/dc1/services/shop_web/topology')
  await page.getByRole('button', { name: /cart.*: allowed/ }).click()
  await page.getByText('This call is allowed by audit mode').waitFor()
  await page.keyboard.press('Escape')
})

test('pods and nodes have the names that kubectl knows, and sidecars are not counted', async () => {
  await follow(page, '/ui/dc1/services/orders')
  await reads(page.locator('.rows a'), [/blue\/orders-8654f-h4gxlon worker10/, /red\/orders-54955-phggqon worker10/])
  await page.getByRole('link', { name: 'red/orders' }).click()
  await page.getByRole('heading', { name: 'orders-54955-phggq', exact: true }).waitFor()
  await shows(page, 'Pod in namespace red on worker')
  await follow(page, '/ui/dc1/nodes?search=worker')
  await reads(page.locator('.rows a'), [/workerKubernetes.*1 failing check4 instances$/])
  await page.locator('.rows a').click()
  await page.getByRole('link', { name: /^Service instances ?4$/ }).click()
  await page.getByRole('list', { name: 'Sidecar proxies on this node' }).getByText('web-5d9c7-x2x4k').waitFor()
  await assertUsable(page, 'the pods of a node')
  assert.deepEqual(federation.browser.errors, [])
})
