/**
 * Callers of one name in two datacenters: each call is judged and decided by the datacenter that it comes from.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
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
after(() => federation?.stop())

/** Allows callers of a datacenter, or those of all where it is empty. */
async function allow(source: string, from: string, destination: string): Promise<void> {
  const query = { source, 'source-datacenter': from, destination }
  await federation.client.expect('PUT', EXACT, { query, body: { Action: 'allow' } })
}

/** The datacenters from which the server lets web call a service. */
async function allowedFrom(destination: string): Promise<string[]> {
  const allowed: string[] = []
  for (const from of ['dc1', 'dc2']) {
    const query = { source: 'web', 'source-datacenter': from, destination }
    const answer = await federation.client.json('GET', '/v1/connect/intentions/check', { query })
    if ((answer as { Allowed: boolean }).Allowed) allowed.push(from)
  }
  return allowed
}

/** The word on the call from web of a datacenter, once it is this verdict. */
function edge(page: Page, from: string, verdict: string): Locator {
  const has = page.locator(`a[href^="/ui/${from}/services/web/"]`)
  return page.getByRole('listitem').filter({ has }).getByRole('button').filter({ hasText: verdict })
}

async function decide(page: Page, verdict: string, does: string): Promise<void> {
  await page.getByRole('radio', { name: verdict }).check()
  await button(page, does).click()
  await page.locator('dialog[open]').waitFor({ state: 'detached' })
}

test('a call that is allowed from another datacenter alone is drawn so, and is denied there', async () => {
  await allow('web', 'dc2', 'orders')
  const page = await federation.open('/ui/dc1/services/orders/topology')
  await edge(page, 'dc1', 'denied').waitFor()
  await edge(page, 'dc2', 'allowed').click()
  await page.getByRole('heading', { name: 'web of dc2 calls orders' }).waitFor()
  await shows(page, 'It is allowed by the intention web of dc2 → orders.')
  // An intention for all datacenters would not decide this call.
  assert.equal(await page.getByRole('radio', { name: 'web of all datacenters' }).count(), 0)
  await decide(page, 'denied', 'Save')
  await edge(page, 'dc2', 'denied').waitFor()
  assert.deepEqual(await allowedFrom('orders'), [])
})

test("what is saved for a caller of another datacenter leaves the intention of the page's datacenter alone", async () => {
  await allow('web', 'dc1', 'stock')
  const page = await federation.open('/ui/dc1/services/stock/topology')
  await edge(page, 'dc1', 'allowed').waitFor()
  await edge(page, 'dc2', 'denied').click()
  await shows(page, 'It is denied by the default policy')
  await assertUsable(page, 'the window of a call from another datacenter')
  await decide(page, 'denied', 'Create the intention')
  assert.deepEqual(await allowedFrom('stock'), ['dc1'])
})

test('an intention for all datacenters is changed only where the user chooses that', async () => {
  // Names that differ in case only are one service to the server.
  await allow('Web', '', 'prices')
  const page = await federation.open('/ui/dc1/services/prices/topology')
  await edge(page, 'dc2', 'allowed').click()
  await decide(page, 'denied', 'Create the intention')
  await edge(page, 'dc2', 'denied').waitFor()
  assert.deepEqual(await allowedFrom('prices'), ['dc1'])

  await allow('web', '', 'news')
  await page.goto('/ui/dc1/services/news/topology')
  await edge(page, 'dc2', 'allowed').click()
  await page.getByRole('radio', { name: 'web of all datacenters' }).check()
  await decide(page, 'denied', 'Save')
  assert.deepEqual(await allowedFrom('news'), [])
})

test('the question who may call whom, and the intentions of a service, count the datacenter of the caller', async () => {
  await allow('web', 'dc2', 'mail')
  await allow('web', 'dc1', 'post')
  const page = await federation.open('/ui/dc1/intentions?from=web&to=mail', { isSmall: true })
  await shows(page, 'No, by the default policy')
  await page.getByLabel('The datacenter that it calls from').selectOption('dc2')
  await shows(page, 'Yes, web of dc2 → mail')
  await assertUsable(page, 'the question about a caller of another datacenter')
  await page.goto('/ui/dc1/intentions?from=web&of=dc2&to=post')
  await shows(page, 'No, by the default policy')

  await page.goto('/ui/dc1/services/web/intentions')
  await page.getByRole('link', { name: /web of dc1.*post/ }).waitFor()
  assert.equal(await page.getByRole('link', { name: /web of dc2/ }).count(), 0)
  assert.deepEqual(federation.browser.errors, [])
})
