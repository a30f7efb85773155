/**
 * The service, node and settings pages in a browser, using an example shop with some failing checks.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import type { Request } from 'playwright-core'
import { assertUsable, button, follow, shows } from './browser.ts'
import { LocalFederation } from './local-federation.ts'
import { openShop } from './shop.ts'

let federation: LocalFederation

before(async () => {
  federation = await LocalFederation.start()
  await openShop(federation.client)
})
afterEach(() => federation?.browser.closePages())
after(() => federation?.stop())

test('services can be filtered by kind and by source', async () => {
  const page = await federation.open('/ui/dc1/services?in=all')
  const names = () => page.locator('main .rows .name').allTextContents()
  await shows(page, 'recommend')
  await page.getByLabel('Source').selectOption('Kubernetes')
  await shows(page, /^7 of \d+ services$/)
  assert.deepEqual(await names(), ['basket', 'checkout', 'catalogue', 'mobile', 'payments', 'recommend', 'web'])
  await page.getByLabel('Source').selectOption('none')
  await page.getByLabel('Kind').selectOption('Mesh gateway')
  await shows(page, /^2 of \d+ services$/)
  assert.deepEqual(await names(), ['mesh-gateway', 'mesh-gateway'])
  await page.getByLabel('Search by name or tag').fill('pci')
  await shows(page, 'No matches')
  await assertUsable(page, 'a list without matches')
  await button(page, 'Show all').click()
  await shows(page, /^\d+ services$/)
  assert.match(page.url(), /services\?in=all$/)

  await page
    .locator('main')
    .getByRole('link', { name: /basket/ })
    .click()
  await page
    .locator('main')
    .getByRole('link', { name: /basket-1.*basket answers/ })
    .click()
  await shows(page, /503 Service Unavailable/)
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await button(page, 'Copy 10.1.0.11:8081').click()
  await shows(page, 'Copied')
  assert.equal(await page.evaluate('navigator.clipboard.readText()'), '10.1.0.11:8081')
})

test('a tab that the token cannot read names the required permission', async () => {
  const page = await federation.browser.open('/ui/')
  for (const part of ['instances', 'topology', 'routing', 'intentions', 'tags', 'instances/worker-1/web-1']) {
    await page.goto(`/ui/dc1/services/web/${part}`)
    await shows(page, 'Permission denied')
    await shows(page, /:read on web/)
  }
  await page.goto('/ui/dc1/nodes/worker-1')
  await shows(page, 'node:read on worker-1')
})

test('a token that can read one service is shown the permissions required to see the others', async () => {
  const { client } = federation
  const Rules = 'service "web" { policy = "read" } node_prefix "" { policy = "read" }'
  await client.json('PUT', '/v1/acl/policy', { body: { Name: 'web-team', Rules } })
  const made = await client.json('PUT', '/v1/acl/token', { body: { Policies: [{ Name: 'web-team' }] } })
  const page = await federation.browser.open('/ui/', { token: (made as { SecretID: string }).SecretID })
  const places = {
    services: 'service:read and node:read',
    'services/web/topology': 'service:read and node:read',
    'nodes/worker-1': 'service:read',
    'nodes/worker-1/service-instances': 'service:read',
  }
  for (const [path, rights] of Object.entries(places)) {
    await follow(page, `/ui/dc1/${path}`)
    await shows(page, `Some results may be hidden. To see them all, your token needs ${rights} on all names.`)
    assert.equal(await page.getByText('Some results may be hidden').count(), 1)
  }
})

test('the datacenter menu stays on the same service and tab', async () => {
  const page = await federation.open('/ui/dc1/services/payments/tags')
  await shows(page, 'No tags')
  await button(page, 'Datacenter dc1, choose another').click()
  await page.locator('#datacenters').getByRole('link', { name: 'dc2' }).click()
  await shows(page, 'pci')
  assert.match(page.url(), /\/ui\/dc2\/services\/payments\/tags$/)
})

test("the topology shows a service's calls in all datacenters, and a call can be denied and allowed with the keyboard", async () => {
  const page = await federation.open('/ui/dc1/services/web')
  await page.getByRole('link', { name: 'Topology' }).click()
  await page.getByRole('link', { name: 'mobile dc2' }).waitFor()
  await page.getByRole('link', { name: 'Critical basket' }).waitFor()
  await button(page, 'web calls recommend: denied. Change it').waitFor()
  await assertUsable(page, 'the topology of a service')
  await button(page, 'web calls checkout: allowed. Change it').focus()
  await page.keyboard.press('Enter')
  await page
    .getByText('This call is allowed by the intention web → checkout, which applies to callers in all datacenters.')
    .waitFor()
  await assertUsable(page, 'the dialog for a call')
  await page.getByRole('radio', { name: 'web in all datacenters' }).check()
  await page.getByRole('radio', { name: 'denied' }).check()
  await page.keyboard.press('Enter')
  await button(page, 'web calls checkout: denied. Change it').waitFor()
  const query = { source: 'web', destination: 'checkout' }
  const kept = await federation.client.json('GET', '/v1/connect/intentions/exact', { query })
  assert.partialDeepStrictEqual(kept, { Action: 'deny', Description: 'Orders' })
  // Another user changes the intention while the dialog is open. That change is not overwritten.
  await button(page, 'web calls checkout: denied. Change it').click()
  const closed = { Action: 'deny', Description: 'Closed' }
  await federation.client.json('PUT', '/v1/connect/intentions/exact', { query, body: closed })
  await page.getByRole('radio', { name: 'web in all datacenters' }).check()
  await page.getByRole('radio', { name: 'allowed' }).check()
  await button(page, 'Save').click()
  await page.getByText('someone else changed this while you were editing').waitFor()
  await button(page, 'Cancel').click()
  assert.partialDeepStrictEqual(await federation.client.json('GET', '/v1/connect/intentions/exact', { query }), closed)

  await button(page, 'web calls catalogue: denied. Change it').click()
  await page.getByText('This call is denied by the default policy: no intention matches it.').waitFor()
  await page.getByRole('radio', { name: 'allowed' }).check()
  await button(page, 'Create the intention').click()
  await button(page, 'web calls catalogue: allowed. Change it').waitFor()

  // For intentions that the dialog cannot edit, it shows where to edit them.
  await button(page, 'web calls recommend: denied. Change it').click()
  await page.getByText('kubectl get serviceintentions').waitFor()
  await button(page, 'Close').click()
  await page.goto('/ui/dc1/services/catalogue/topology')
  await button(page, 'basket calls catalogue: per request. Change it').click()
  await page.getByRole('link', { name: 'View the intention' }).click()
  await page.waitForURL(/intentions\/basket\/catalogue$/)
  await page.locator('main').getByRole('link', { name: 'Intentions' }).click()
  await page.getByRole('link', { name: /basket.*catalogue/ }).waitFor()
  await page.goto('/ui/dc1/services/web/topology')

  // The destination of a cross-datacenter call shows the call too.
  await page.getByRole('link', { name: 'recommend dc2' }).click()
  await page.getByRole('link', { name: 'web dc1' }).waitFor()
  assert.match(page.url(), /\/ui\/dc2\/services\/recommend\/topology$/)
})

test('the intention check shows whether one service may call another, and which intention decides', async () => {
  const page = await federation.open('/ui/dc1/intentions')
  const [caller, called] = [page.getByLabel('Source service'), page.getByLabel('Destination service')]
  const answers = {
    'No, every service → payments': ['recommend', 'payments'],
    'Yes, checkout → payments': ['checkout', 'payments'],
    'Depends on the request (L7): basket → catalogue': ['basket', 'catalogue'],
    'No, by the default policy': ['mobile', 'postgres'],
  } as const
  for (const [answer, [from, to]] of Object.entries(answers)) {
    await caller.fill(from)
    await called.fill(to)
    await page.getByRole('status').getByText(answer, { exact: true }).waitFor()
  }
  // The form suggests services from all datacenters, and the URL holds the query.
  await page.locator('datalist option[value=recommend]').waitFor({ state: 'attached' })
  assert.match(page.url(), /\?from=mobile&to=postgres$/)
  await page.goto('/ui/dc1/intentions?from=web&to=payments')
  await shows(page, 'No, every service → payments')
  await assertUsable(page, 'the intention check')
  await page.getByRole('status').getByRole('link').click()
  await page.waitForURL(/intentions\/\*\/payments$/)
})

test('the routing tab shows the discovery chain, with the config entry of each step', async () => {
  const page = await federation.open('/ui/dc1/services/catalogue/routing')
  for (const text of ['/similar…', 'PUT or POST, /edit…', 'all others', '90 %', 'v1 in dc1', 'else v1 in dc2']) {
    await page.locator('.step').getByText(text, { exact: true }).waitFor()
  }
  const ends = page.locator('.step').getByRole('listitem')
  await ends
    .filter({ hasText: /^in dc1/ })
    .getByText('no instances')
    .nth(1)
    .waitFor()
  await ends
    .filter({ hasText: /^v1 in dc1/ })
    .getByText('2 healthy')
    .waitFor()
  await assertUsable(page, 'the routing of a service')
  await page.getByRole('link', { name: 'Resolver of catalogue' }).first().click()
  await page.waitForURL(/config\/service-resolver\/catalogue$/)
})

test('the routing tab shows the current target: the datacenter with healthy instances, or the next failover datacenter', async () => {
  const { client } = federation
  const register = (Datacenter: string, id: number, Status: string) =>
    client.expect('PUT', '/v1/catalog/register', {
      body: {
        ...{ Datacenter, Node: 'depot', Address: '10.0.0.7', Service: { ID: `stock-${id}`, Service: 'stock' } },
        Check: { CheckID: `stock-${id}`, Status, ServiceID: `stock-${id}` },
      },
    })
  await register('dc1', 1, 'critical')
  await register('dc1', 2, 'passing')
  await register('dc2', 1, 'warning')
  const page = await federation.open('/ui/dc1/services/stock/routing')
  await shows(page, 'Requests go to 1 healthy instance in dc1')
  await register('dc1', 2, 'critical')
  await shows(page, 'Requests fail: dc1 has no healthy instance')
  await shows(page, 'It runs in dc2 (1 healthy)')

  const entry = { Kind: 'service-resolver', Name: 'stock', Failover: { '*': { Datacenters: ['dc2'] } } }
  await client.expect('PUT', '/v1/config', { body: entry })
  const ends = page.locator('.step').getByRole('listitem')
  await ends
    .filter({ hasText: /^in dc1/ })
    .locator('.critical', { hasText: '0 of 2 healthy' })
    .waitFor()
  await ends
    .filter({ hasText: /^else in dc2/ })
    .locator('.passing', { hasText: '1 healthy' })
    .waitFor()
  await register('dc1', 1, 'passing')
  await ends
    .filter({ hasText: /^in dc1/ })
    .locator('.passing', { hasText: '1 of 2 healthy' })
    .waitFor()
  // A standby failover target is listed but not highlighted.
  await ends
    .filter({ hasText: /^else in dc2/ })
    .locator('.soft', { hasText: '1 healthy' })
    .waitFor()
  await client.expect('DELETE', '/v1/config/service-resolver/stock')
  for (const Datacenter of ['dc1', 'dc2']) {
    await client.expect('PUT', '/v1/catalog/deregister', { body: { Datacenter, Node: 'depot' } })
  }
})

test('names in diagrams are not truncated at any window width', async () => {
  const page = await federation.open('/ui/')
  const places = { 'services/web/topology': '.topology .name', 'services/catalogue/routing': '.step bdi' }
  for (const [path, names] of Object.entries(places)) {
    await follow(page, `/ui/dc1/${path}`)
    await page.locator(names, { hasText: 'recommend' }).waitFor()
    for (const width of [390, 768, 1024, 1201, 1280, 1920]) {
      await page.setViewportSize({ width, height: 900 })
      const cut = await page
        .locator(names)
        .evaluateAll((all) => all.filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.textContent))
      assert.deepEqual(cut, [], `${path}, ${width} pixels wide`)
    }
  }
})

test("Consul's URLs for the tabs of services, instances and nodes open those tabs", async () => {
  const instance = 'services/web/instances/worker-1/web-1'
  const parts = {
    'services/web/instances': 'worker-1',
    'services/web/topology': 'Called by',
    'services/web/upstreams': 'Called by',
    'services/web/intentions': 'Inbound calls',
    'services/web/tags': 'public',
    'services/front/upstreams': /shop\.example/,
    'services/payments/instances': 'It runs in dc2 (2 healthy)',
    'services/nobody/instances': 'The service does not run in any other datacenter either.',
    'routing-config/catalogue': 'else v1 in dc2',
    'services/postgres/routing': 'Requests go to 1 healthy instance in dc1',
    'services/postgres/topology': 'No calls through the mesh',
    [`${instance}/health-checks`]: 'web answers',
    [`${instance}/upstreams`]: '127.0.0.1:5003',
    [`${instance}/exposed-paths`]: 'port 20200 forwards to 8080',
    [`${instance}/addresses`]: '203.0.113.10:8080',
    [`${instance}/metadata`]: 'external-source',
    'services/postgres/instances/db-1/postgres-1/upstreams': 'This instance has no sidecar proxy',
    'nodes/worker-1/health-checks': /503 Service Unavailable/,
    'nodes/worker-1/service-instances': 'web-1-sidecar-proxy',
    'nodes/worker-1/round-trip-time': 'Median',
    'nodes/worker-1/lock-sessions': 'No lock sessions on this node',
    'nodes/server-dc1/metadata': 'consul-version',
    'overview/server-status': '1 failing check: basket in dc1',
    peers: 'No peers yet',
  }
  const page = await federation.open('/ui/', { isSmall: true, isDark: true })
  for (const [path, text] of Object.entries(parts)) {
    await follow(page, `/ui/dc1/${path}`)
    await shows(page, text)
    await assertUsable(page, path)
  }
  assert.deepEqual(federation.browser.errors, [])
})

test('a node shows its round-trip times to the other nodes, nearest first', async () => {
  const page = await federation.open('/ui/dc1/nodes')
  await page.getByRole('link', { name: 'worker-1' }).waitFor()
  await page.getByRole('link', { name: 'worker-1' }).click()
  await page.getByRole('link', { name: 'Round-trip times' }).click()
  await page.locator('.times').getByText('Median').waitFor()
  const rows = page.locator('main .rows li')
  assert.match((await rows.allTextContents()).join(' '), /worker-2.* ms worker-3.* ms db-1.* ms/)
})

test('every component is accessible in each of its states, in light and dark mode, on wide and small screens', async () => {
  for (const options of [{}, { isDark: true, isSmall: true }]) {
    const page = await federation.open('/ui/dc1/components', options)
    await shows(page, 'Loading, empty and error states')
    await assertUsable(page, `components, ${JSON.stringify(options)}`)
    await button(page, 'Dangerous').click()
    await button(page, 'Delete').click()
    await page.getByText('This is an example: nothing was deleted').waitFor()
    await assertUsable(page, `a dialog, ${JSON.stringify(options)}`)
  }
  assert.deepEqual(federation.browser.errors, [])
})

test('the browser stores the settings for the theme and for live updates', async () => {
  // Consul's URL for this page.
  const page = await federation.open('/ui/dc1/setting')
  const ground = () => page.evaluate('getComputedStyle(document.body).backgroundColor')
  const light = await ground()
  await page.getByLabel('Dark').check()
  assert.notEqual(await ground(), light)
  await assertUsable(page, 'settings in dark mode')
  await page.getByLabel('Show changes as they happen').uncheck()
  assert.ok(!JSON.stringify(await page.evaluate('({ ...localStorage })')).includes(federation.token))

  const isWait = (request: Request) => request.url().includes('wait=')
  const waits: string[] = []
  page.on('request', (request) => {
    if (isWait(request)) waits.push(request.url())
  })
  const lock = (Name: string) => federation.client.expect('PUT', '/v1/session/create', { body: { Name } })
  await lock('first')
  await page.goto('/ui/dc1/nodes/server-dc1/lock-sessions')
  await shows(page, 'first')
  assert.notEqual(await ground(), light)
  await lock('second')
  // A write refreshes the page, which then also shows the changes that others made in the meantime.
  await button(page, 'Invalidate session first').click()
  assert.equal(await page.getByText('second').count(), 0)
  await page.locator('dialog[open]').getByRole('button', { name: 'Invalidate' }).click()
  await shows(page, 'second')
  assert.equal(await page.getByText('first').count(), 0)
  assert.deepEqual(waits, [])
  await page.getByRole('link', { name: 'Settings' }).click()
  await Promise.all([page.waitForRequest(isWait), page.getByLabel('Show changes as they happen').check()])
})
