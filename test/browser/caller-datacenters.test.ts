/**
 * Callers with the same name in two datacenters: the UI evaluates and edits intentions per source datacenter.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import type { Locator, Page } from 'playwright-core'
import { assertUsable, button, shows } from './browser.ts'
import { LocalFederation } from './local-federation.ts'

const EXACT = '/v1/connect/intentions/exact'
const CALLED = ['orders', 'stock', 'prices', 'news', 'mail']

let federation: LocalFederation

before(async () => {
  federation = await LocalFederation.start()
  const register = (Datacenter: string, Service: object) =>
    federation.client.expect('PUT', '/v1/catalog/register', {
      body: { Datacenter, Node: `worker-${Datacenter}`, Address: '127.0.0.1', Service },
    })
  for (const Service of CALLED) await register('dc1', { Service, Port: 8080 })
  const Upstreams = CALLED.map((name, at) => ({ DestinationName: name, Datacenter: 'dc1', LocalBindPort: 5_000 + at }))
  for (const datacenter of ['dc1', 'dc2']) {
    await register(datacenter, { Service: 'web', Port: 8080 })
    await register(datacenter, {
      Service: 'web-sidecar-proxy',
      Kind: 'connect-proxy',
      Port: 20_000,
      Proxy: { DestinationServiceName: 'web', Upstreams },
    })
  }
})
afterEach(() => federation?.browser.closePages())
after(() => federation?.stop())

/** Allows a caller from one datacenter, or from all datacenters if `from` is empty. */
async function allow(source: string, from: string, destination: string): Promise<void> {
  const query = { source, 'source-datacenter': from, destination }
  await federation.client.expect('PUT', EXACT, { query, body: { Action: 'allow' } })
}

/** Returns the datacenters from which the server allows web to call a service. */
async function allowedFrom(destination: string): Promise<string[]> {
  const allowed: string[] = []
  for (const from of ['dc1', 'dc2']) {
    const query = { source: 'web', 'source-datacenter': from, destination }
    const answer = await federation.client.json('GET', '/v1/connect/intentions/check', { query })
    if ((answer as { Allowed: boolean }).Allowed) allowed.push(from)
  }
  return allowed
}

/** Locates the label on the topology edge from web in a datacenter, once it shows this verdict. */
function edge(page: Page, from: string, verdict: string): Locator {
  const has = page.locator(`a[href^="/ui/${from}/services/web/"]`)
  return page.getByRole('listitem').filter({ has }).getByRole('button').filter({ hasText: verdict })
}

async function decide(page: Page, verdict: string, does: string): Promise<void> {
  await page.getByRole('radio', { name: verdict }).check()
  await button(page, does).click()
  await page.locator('dialog[open]').waitFor({ state: 'detached' })
}

test('the topology shows a call that is allowed only from another datacenter, and can deny it', async () => {
  await allow('web', 'dc2', 'orders')
  const page = await federation.open('/ui/dc1/services/orders/topology')
  await edge(page, 'dc1', 'denied').waitFor()
  await edge(page, 'dc2', 'allowed').click()
  await page.getByRole('heading', { name: 'web in dc2 calls orders' }).waitFor()
  await shows(page, 'This call is allowed by the intention web in dc2 → orders.')
  // An intention for all datacenters would not decide this call.
  assert.equal(await page.getByRole('radio', { name: 'web in all datacenters' }).count(), 0)
  await decide(page, 'denied', 'Save')
  await edge(page, 'dc2', 'denied').waitFor()
  assert.deepEqual(await allowedFrom('orders'), [])
})

test("saving an intention for a caller in another datacenter does not change the intention for the page's datacenter", async () => {
  await allow('web', 'dc1', 'stock')
  const page = await federation.open('/ui/dc1/services/stock/topology')
  await edge(page, 'dc1', 'allowed').waitFor()
  await edge(page, 'dc2', 'denied').click()
  await shows(page, 'This call is denied by the default policy')
  await assertUsable(page, 'the dialog for a call from another datacenter')
  await decide(page, 'denied', 'Create the intention')
  assert.deepEqual(await allowedFrom('stock'), ['dc1'])
})

test('an intention for all datacenters changes only if the user selects it', async () => {
  // The server treats names that differ only in case as one service.
  await allow('Web', '', 'prices')
  const page = await federation.open('/ui/dc1/services/prices/topology')
  await edge(page, 'dc2', 'allowed').click()
  await decide(page, 'denied', 'Create the intention')
  await edge(page, 'dc2', 'denied').waitFor()
  assert.deepEqual(await allowedFrom('prices'), ['dc1'])

  await allow('web', '', 'news')
  await page.goto('/ui/dc1/services/news/topology')
  await edge(page, 'dc2', 'allowed').click()
  await page.getByRole('radio', { name: 'web in all datacenters' }).check()
  await decide(page, 'denied', 'Save')
  assert.deepEqual(await allowedFrom('news'), [])
})

test("the intention check and a service's intention list take the source datacenter into account", async () => {
  await allow('web', 'dc2', 'mail')
  await allow('web', 'dc1', 'post')
  const page = await federation.open('/ui/dc1/intentions?from=web&to=mail', { isSmall: true })
  await shows(page, 'No, by the default policy')
  await page.getByLabel('Source datacenter').selectOption('dc2')
  await shows(page, 'Yes, web in dc2 → mail')
  await assertUsable(page, 'the intention check for a caller in another datacenter')
  await page.goto('/ui/dc1/intentions?from=web&of=dc2&to=post')
  await shows(page, 'No, by the default policy')

  await page.goto('/ui/dc1/services/web/intentions')
  await page.getByRole('link', { name: /web in dc1.*post/ }).waitFor()
  assert.equal(await page.getByRole('link', { name: /web in dc2/ }).count(), 0)
  assert.deepEqual(federation.browser.errors, [])
})

test('the topology and the list of intentions show a block', async () => {
  await allow('web', '', 'orders')
  await allow('web', 'dc2', 'orders')
  const query = { source: 'web', 'source-datacenter': 'dc2', description: 'a <b>stolen</b> key' }
  await federation.client.expect('PUT', '/v1/connect/intentions/blocks', { query })
  const topology = await federation.open('/ui/dc1/services/orders/topology')
  await edge(topology, 'dc1', 'allowed').waitFor()
  await edge(topology, 'dc2', 'denied').click()
  await shows(topology, 'This call is denied by a block')
  const page = await federation.open('/ui/dc1/intentions?from=web&of=dc2&to=orders')
  for (const text of ['No, by a block', query.description, "hanse intention unblock -source-datacenter dc2 web '*'"])
    await shows(page, text)
  await assertUsable(page, 'the list with a block')
})
