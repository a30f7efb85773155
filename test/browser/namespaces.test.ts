/**
 * Services in Kubernetes namespaces: the UI shows and filters by namespace, and edits intentions for a whole namespace.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import type { Page } from 'playwright-core'
import { eventually } from '../support/eventually.ts'
import { assertUsable, button, shows } from './browser.ts'
import { LocalFederation } from './local-federation.ts'

let federation: LocalFederation

before(async () => {
  federation = await LocalFederation.start()
  const register = (Service: object) =>
    federation.client.expect('PUT', '/v1/catalog/register', { body: { Node: 'worker', Address: '127.0.0.1', Service } })
  for (const Service of ['42_api', 'prod_api', 'prod_shop', 'test_api'])
    await register({ Service, Port: 8080, Meta: { 'k8s-namespace': Service.split('_')[0] } })
  await register({ Service: 'my_db', Port: 5432 })
  const Upstreams = [{ DestinationName: 'test_api', LocalBindPort: 5_000 }]
  const proxy = { DestinationServiceName: 'prod_shop', Upstreams }
  await register({ Service: 'prod_shop-sidecar-proxy', Kind: 'connect-proxy', Port: 20_000, Proxy: proxy })
})
afterEach(() => federation?.browser.closePages())
after(() => federation?.stop())

const lists = (page: Page, names: readonly string[]) =>
  eventually(`the page lists ${names}`, async () =>
    assert.deepEqual(await page.locator('.rows .name').allTextContents(), names),
  )

test('the service list shows and filters by namespace, and does not split the name of a service on a machine', async () => {
  const page = await federation.open('/ui/dc1/services?sort=name&search=_')
  await lists(page, ['42/api', 'my_db', 'prod/api', 'prod/shop', 'test/api'])
  await assertUsable(page, 'the service list with namespaces')
  const filter = page.getByLabel('Namespace')
  assert.deepEqual(await filter.locator('option').allTextContents(), ['any', '42', 'default', 'prod', 'test'])
  await filter.selectOption('42')
  await lists(page, ['42/api'])
  await filter.selectOption('default')
  await lists(page, ['my_db'])
  await filter.selectOption('test')
  await page.getByRole('link', { name: 'test/api' }).click()
  await page.getByRole('link', { name: 'api in namespace test' }).click()
  await lists(page, ['test/api'])
})

test('an intention for a namespace is created in the form, is listed, and outranks a deny for every service', async () => {
  const query = { source: '*', destination: 'test_api' }
  await federation.client.expect('PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'deny' } })
  const form = await federation.open('/ui/dc1/intentions/create')
  await shows(form, 'namespace_* matches all services in that namespace')
  await form.locator('datalist option[value="prod_*"]').waitFor({ state: 'attached' })
  await form.getByLabel('Source service').fill('prod_*')
  await form.getByLabel('Destination service').fill('test_api')
  await button(form, 'Create').click()
  const list = await federation.open('/ui/dc1/intentions?namespace=prod')
  await lists(list, ['every service of namespace prod→ to test/api'])
  const topology = await federation.open('/ui/dc1/services/test_api/topology')
  await topology.getByRole('listitem').filter({ hasText: 'prod/shop' }).getByText('allowed').waitFor()
})

test("a peer is listed, and its intention keeps the peer in an edit and is not taken for the local service's", async () => {
  const { client } = federation
  await client.expect('POST', '/v1/peering/token', { body: { PeerName: 'east' } })
  const peers = await federation.open('/ui/dc1/peers')
  await peers.getByRole('row', { name: /east.*pending/ }).waitFor()
  await assertUsable(peers, 'the list of peers')

  const Sources = ['', 'east'].map((Peer) => ({ Name: 'billing', Peer, Action: 'allow' }))
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-intentions', Name: 'my_db', Sources } })
  const page = await federation.open('/ui/dc1/intentions?search=billing')
  await page.getByRole('link', { name: 'billing of peer east' }).click()
  await page.getByLabel('denied').check()
  await button(page, 'Save').click()
  await shows(page, 'Saved.')
  const stored: typeof Sources = JSON.parse(
    String((await client.expect('GET', '/v1/config/service-intentions/my_db')).body),
  ).Sources
  assert.deepEqual(stored.map(({ Peer = '', Action }) => `${Peer} ${Action}`).sort(), [' allow', 'east deny'])
})
