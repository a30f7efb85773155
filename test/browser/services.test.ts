/**
 * Services, nodes and settings in a browser, with the example of a shop in which not all is well.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Request } from 'playwright-core'
import { assertUsable, button, follow, picture, shows } from './browser.ts'
import { LocalFederation } from './local-federation.ts'
import { openShop } from './shop.ts'

let federation: LocalFederation

before(async () => {
  federation = await LocalFederation.start()
  await openShop(federation.client)
})
after(() => federation?.stop())

test('services are narrowed by kind and by who registered them', async () => {
  const page = await federation.open('/ui/dc1/services?in=all')
  const names = () => page.locator('main .rows .name').allTextContents()
  await shows(page, 'recommend')
  await picture(page, 'services')
  await page.getByLabel('Source').selectOption('Kubernetes')
  await shows(page, /^7 of \d+ services$/)
  assert.deepEqual(await names(), ['basket', 'checkout', 'catalogue', 'mobile', 'payments', 'recommend', 'web'])
  await page.getByLabel('Source').selectOption('not said')
  await page.getByLabel('Kind').selectOption('Mesh gateway')
  await shows(page, /^2 of \d+ services$/)
  assert.deepEqual(await names(), ['mesh-gateway', 'mesh-gateway'])
  await page.getByLabel('Search by name or tag').fill('pci')
  await shows(page, 'Nothing fits')
  await assertUsable(page, 'a list of which nothing fits')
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
  await picture(page, 'instance')
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await button(page, 'Copy 10.1.0.11:8081').click()
  await shows(page, 'Copied')
  assert.equal(await page.evaluate('navigator.clipboard.readText()'), '10.1.0.11:8081')
})

test('a part that may not be seen says what it takes', async () => {
  const page = await federation.browser.open('/ui/')
  for (const part of ['instances', 'topology', 'routing', 'intentions', 'tags', 'instances/worker-1/web-1']) {
    await page.goto(`/ui/dc1/services/web/${part}`)
    await shows(page, 'Not permitted')
    await shows(page, /:read on web/)
  }
  await page.goto('/ui/dc1/nodes/worker-1')
  await shows(page, 'node:read on worker-1')
})

test('who may see one service is told what it takes to see the others', async () => {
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
    await shows(page, `Your token may not see everything here: it takes ${rights} on all names.`)
    assert.equal(await page.getByText('may not see everything').count(), 1)
  }
})

test('the menu of datacenters keeps the service, and the part of it', async () => {
  const page = await federation.open('/ui/dc1/services/payments/tags')
  await shows(page, 'No tags')
  await button(page, 'Datacenter dc1, choose another').click()
  await page.locator('#datacenters').getByRole('link', { name: 'dc2' }).click()
  await shows(page, 'pci')
  assert.match(page.url(), /\/ui\/dc2\/services\/payments\/tags$/)
})

test('a service is drawn with its calls in all datacenters, and a call is denied and allowed there, by keyboard', async () => {
  const page = await federation.open('/ui/dc1/services/web')
  await page.getByRole('link', { name: 'Topology' }).click()
  await page.getByRole('link', { name: 'mobile dc2' }).waitFor()
  await page.getByRole('link', { name: 'Critical basket' }).waitFor()
  await button(page, 'web calls recommend: denied. Change it').waitFor()
  await picture(page, 'service')
  await assertUsable(page, 'the topology of a service')
  await button(page, 'web calls checkout: allowed. Change it').focus()
  await page.keyboard.press('Enter')
  await page
    .getByText('It is allowed by the intention web → checkout, which is about callers of all datacenters.')
    .waitFor()
  await assertUsable(page, 'the window of a call')
  await page.getByRole('radio', { name: 'web of all datacenters' }).check()
  await page.getByRole('radio', { name: 'denied' }).check()
  await page.keyboard.press('Enter')
  await button(page, 'web calls checkout: denied. Change it').waitFor()
  const query = { source: 'web', destination: 'checkout' }
  const kept = await federation.client.json('GET', '/v1/connect/intentions/exact', { query })
  assert.partialDeepStrictEqual(kept, { Action: 'deny', Description: 'Orders' })
  // Somebody else decides it while the window is open, and that stays.
  await button(page, 'web calls checkout: denied. Change it').click()
  const closed = { Action: 'deny', Description: 'Closed' }
  await federation.client.json('PUT', '/v1/connect/intentions/exact', { query, body: closed })
  await page.getByRole('radio', { name: 'web of all datacenters' }).check()
  await page.getByRole('radio', { name: 'allowed' }).check()
  await button(page, 'Save').click()
  await page.getByText('somebody else has changed this since you began').waitFor()
  await button(page, 'Cancel').click()
  assert.partialDeepStrictEqual(await federation.client.json('GET', '/v1/connect/intentions/exact', { query }), closed)

  await button(page, 'web calls catalogue: denied. Change it').click()
  await page.getByText('It is denied by the default policy: no intention is about it.').waitFor()
  await page.getByRole('radio', { name: 'allowed' }).check()
  await button(page, 'Create the intention').click()
  await button(page, 'web calls catalogue: allowed. Change it').waitFor()

  // What this window cannot change it leads to.
  await button(page, 'web calls recommend: denied. Change it').click()
  await page.getByText('kubectl get serviceintentions').waitFor()
  await button(page, 'Close').click()
  await page.goto('/ui/dc1/services/catalogue/topology')
  await button(page, 'basket calls catalogue: by request. Change it').click()
  await page.getByRole('link', { name: 'See the intention' }).click()
  await page.waitForURL(/intentions\/basket\/catalogue$/)
  await page.locator('main').getByRole('link', { name: 'Intentions' }).click()
  await page.getByRole('link', { name: /basket.*catalogue/ }).waitFor()
  await page.goto('/ui/dc1/services/web/topology')

  // The other end of a call across datacenters shows it as well.
  await page.getByRole('link', { name: 'recommend dc2' }).click()
  await page.getByRole('link', { name: 'web dc1' }).waitFor()
  assert.match(page.url(), /\/ui\/dc2\/services\/recommend\/topology$/)
})

test('whether one service may call another is answered, with what decides it', async () => {
  const page = await federation.open('/ui/dc1/intentions')
  const [caller, called] = [page.getByLabel('The service that calls'), page.getByLabel('The service that is called')]
  const answers = {
    'No, every service → payments': ['recommend', 'payments'],
    'Yes, checkout → payments': ['checkout', 'payments'],
    'It depends on the request: basket → catalogue': ['basket', 'catalogue'],
    'No, by the default policy': ['mobile', 'postgres'],
  } as const
  for (const [answer, [from, to]] of Object.entries(answers)) {
    await caller.fill(from)
    await called.fill(to)
    await page.getByRole('status').getByText(answer, { exact: true }).waitFor()
  }
  // Services of all datacenters are offered, and the address has the question.
  await page.locator('datalist option[value=recommend]').waitFor({ state: 'attached' })
  assert.match(page.url(), /\?from=mobile&to=postgres$/)
  await page.goto('/ui/dc1/intentions?from=web&to=payments')
  await shows(page, 'No, every service → payments')
  await picture(page, 'intentions')
  await assertUsable(page, 'the question who may call whom')
  await page.getByRole('status').getByRole('link').click()
  await page.waitForURL(/intentions\/\*\/payments$/)
})

test('the way of a request is drawn, each step with its config entry', async () => {
  const page = await federation.open('/ui/dc1/services/catalogue/routing')
  for (const text of ['/similar…', 'PUT or POST, /edit…', 'all others', '90 %', 'v1 in dc1', 'else v1 in dc2']) {
    await page.locator('.step').getByText(text, { exact: true }).waitFor()
  }
  const ends = page.locator('.step').getByRole('listitem')
  await ends
    .filter({ hasText: /^in dc1/ })
    .getByText('no instance')
    .nth(1)
    .waitFor()
  await ends
    .filter({ hasText: /^v1 in dc1/ })
    .getByText('2 healthy')
    .waitFor()
  await picture(page, 'routing')
  await assertUsable(page, 'the routing of a service')
  await page.getByRole('link', { name: 'Resolver of catalogue' }).first().click()
  await page.waitForURL(/config\/service-resolver\/catalogue$/)
})

test('the way of a request says where it ends now: where instances are healthy, else in the next datacenter', async () => {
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
  // What waits for the other to fail is told, and not marked.
  await ends
    .filter({ hasText: /^else in dc2/ })
    .locator('.soft', { hasText: '1 healthy' })
    .waitFor()
  await client.expect('DELETE', '/v1/config/service-resolver/stock')
  for (const Datacenter of ['dc1', 'dc2']) {
    await client.expect('PUT', '/v1/catalog/deregister', { body: { Datacenter, Node: 'depot' } })
  }
})

test('names in drawings are never cut off for want of room, however wide the window is', async () => {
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

test('the addresses that Consul has for parts of services, instances and nodes lead to them', async () => {
  const instance = 'services/web/instances/worker-1/web-1'
  const parts = {
    'services/web/instances': 'worker-1',
    'services/web/topology': 'Called by',
    'services/web/upstreams': 'Called by',
    'services/web/intentions': 'Who may call it',
    'services/web/tags': 'public',
    'services/front/upstreams': /shop\.example/,
    'services/payments/instances': 'It runs in dc2 (2 healthy)',
    'services/nobody/instances': 'It runs in no other datacenter either.',
    'routing-config/catalogue': 'else v1 in dc2',
    'services/postgres/routing': 'Requests go to 1 healthy instance in dc1',
    'services/postgres/topology': 'No calls through the mesh',
    [`${instance}/health-checks`]: 'web answers',
    [`${instance}/upstreams`]: '127.0.0.1:5003',
    [`${instance}/exposed-paths`]: 'port 20200 leads to 8080',
    [`${instance}/addresses`]: '203.0.113.10:8080',
    [`${instance}/metadata`]: 'external-source',
    'services/postgres/instances/db-1/postgres-1/upstreams': 'No sidecar proxy stands beside this instance',
    'nodes/worker-1/health-checks': /503 Service Unavailable/,
    'nodes/worker-1/service-instances': 'web-1-sidecar-proxy',
    'nodes/worker-1/round-trip-time': 'Median',
    'nodes/worker-1/lock-sessions': 'No lock depends on this node',
    'nodes/server-dc1/metadata': 'consul-version',
    'overview/server-status': '1 failing check: basket in dc1',
    peers: 'The federation is whole: 2 datacenters reach each other',
  }
  const page = await federation.open('/ui/', { isSmall: true, isDark: true })
  for (const [path, text] of Object.entries(parts)) {
    await follow(page, `/ui/dc1/${path}`)
    await shows(page, text)
    await assertUsable(page, path)
  }
  assert.deepEqual(federation.browser.errors, [])
})

test('a node says how far it is from the others, nearest first', async () => {
  const page = await federation.open('/ui/dc1/nodes')
  await page.getByRole('link', { name: 'worker-1' }).waitFor()
  await picture(page, 'nodes')
  await page.getByRole('link', { name: 'worker-1' }).click()
  await page.getByRole('link', { name: 'Round-trip times' }).click()
  await page.locator('.times').getByText('Median').waitFor()
  const rows = page.locator('main .rows li')
  assert.match((await rows.allTextContents()).join(' '), /worker-2.* ms worker-3.* ms db-1.* ms/)
  await picture(page, 'node')
})

test('every component can be used in each of its states, in light and dark, wide and small', async () => {
  for (const options of [{}, { isDark: true, isSmall: true }]) {
    const page = await federation.open('/ui/dc1/components', options)
    await shows(page, 'In the place of an answer')
    await assertUsable(page, `components, ${JSON.stringify(options)}`)
    await button(page, 'Dangerous').click()
    await button(page, 'Delete').click()
    await page.getByText('This is an example: nothing was deleted').waitFor()
    await assertUsable(page, `a window, ${JSON.stringify(options)}`)
  }
  assert.deepEqual(federation.browser.errors, [])
})

test('settings are kept in the browser: the colours, and whether pages change by themselves', async () => {
  // Consul's address of the page.
  const page = await federation.open('/ui/dc1/setting')
  const ground = () => page.evaluate('getComputedStyle(document.body).backgroundColor')
  const light = await ground()
  await picture(page, 'settings')
  await page.getByLabel('Dark').check()
  assert.notEqual(await ground(), light)
  await assertUsable(page, 'settings in the dark')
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
  // What is changed here is shown, and with it what others have changed meanwhile.
  await button(page, 'End session first').click()
  assert.equal(await page.getByText('second').count(), 0)
  await page.locator('dialog[open]').getByRole('button', { name: 'End' }).click()
  await shows(page, 'second')
  assert.equal(await page.getByText('first').count(), 0)
  assert.deepEqual(waits, [])
  await page.getByRole('link', { name: 'Settings' }).click()
  await page.getByLabel('Show changes as they happen').check()
  await page.waitForRequest(isWait)
})
