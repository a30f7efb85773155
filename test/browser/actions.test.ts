/**
 * Editing in the web UI: creating, updating and deleting intentions and config entries.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { assertUsable, button, follow, shows } from './browser.ts'
import { LocalFederation } from './local-federation.ts'

let federation: LocalFederation

before(async () => {
  federation = await LocalFederation.start()
})
afterEach(() => federation?.browser.closePages())
after(() => federation?.stop())

test('an intention is created, updated and deleted, and an existing intention is never overwritten', async () => {
  const page = await federation.open('/ui/dc1/intentions')
  const create = async () => {
    await page.goto('/ui/dc1/intentions')
    await button(page, 'Create').click()
    await page.getByLabel('Source service').fill('*')
    await page.getByLabel('Destination service').fill('hello-dc2')
    await page.getByLabel('denied').check()
    await page.getByLabel('Description').fill('<b>closed</b>')
    await button(page, 'Create').click()
  }
  await page.goto('/ui/dc1/intentions/create')
  // The form suggests services from all datacenters.
  await page.locator('datalist option[value="hello-dc2"]').waitFor({ state: 'attached' })
  await federation.client.request('DELETE', '/v1/connect/intentions/exact', {
    query: { source: '*', destination: 'hello-dc2' },
  })
  await create()
  const row = page.getByRole('link', { name: /every service.*hello-dc2/ })
  await row.getByText('<b>closed</b>').waitFor()
  await create()
  await shows(page, 'This intention already exists')
  await assertUsable(page, 'the form for an intention')
  await page.goto('/ui/dc1/intentions?calls=deny')
  await row.click()
  await page.getByLabel('allowed').check()
  await button(page, 'Save').click()
  await shows(page, 'Saved.')
  const query = { source: '*', destination: 'hello-dc2' }
  await federation.client.expect('PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'deny' } })
  await shows(page, /^Someone else changed this while you were editing/)
  await button(page, 'Delete').click()
  await page.locator('dialog[open]').getByRole('button', { name: 'Delete' }).click()
  await page.waitForURL(/\/intentions$/)
  await row.waitFor({ state: 'detached' })
})

test('an intention for one source datacenter coexists with the intention for all datacenters', async () => {
  const { client } = federation
  const query = { source: 'web', destination: 'music' }
  await client.expect('PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'deny' } })
  const page = await federation.open('/ui/dc1/intentions/create?source=web&destination=music')
  await page.getByLabel('Source datacenter').selectOption('dc2')
  await button(page, 'Create').click()
  await page.getByRole('link', { name: /web in dc2.*music/ }).click()
  await page.getByRole('heading', { name: 'web in dc2 → music' }).waitFor()
  const ofDc2 = { ...query, 'source-datacenter': 'dc2' }
  const made = (await client.json('GET', '/v1/connect/intentions/exact', { query: ofDc2 })) as { Action: string }
  assert.equal(made.Action, 'allow')
  await button(page, 'Delete').click()
  await page.locator('dialog[open]').getByRole('button', { name: 'Delete' }).click()
  // The list must be on screen before a missing row means anything.
  await page.getByRole('link', { name: /deny web (?!in dc2).*music/ }).waitFor()
  await page.getByRole('link', { name: /web in dc2.*music/ }).waitFor({ state: 'detached' })
  await client.expect('DELETE', '/v1/connect/intentions/exact', { query })
})

test('L7 permissions are saved in the order set with the keyboard', async () => {
  const { client } = federation
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'books', Protocol: 'http' } })
  const page = await federation.open('/ui/dc1/intentions/create?source=web&destination=books')
  await page.getByLabel('evaluated per request (L7)').check()
  await button(page, 'Create').click()
  await shows(page, 'Add at least one permission, or change the action to allow or deny all calls')
  await button(page, 'Add a permission').click()
  await page.getByLabel('Path match type of permission 1').selectOption('matches')
  await page.getByLabel('Path of permission 1', { exact: true }).fill('')
  assert.equal(await page.getByLabel('Path match type of permission 1').inputValue(), 'PathRegex')
  await page.getByLabel('Path of permission 1', { exact: true }).fill('/v[12]/.*')
  await page.getByLabel('Only').selectOption('GET')
  await button(page, 'Add a permission').press('Enter')
  await page.getByLabel('Action of permission 2').selectOption('Deny')
  await page.getByLabel('Path of permission 2', { exact: true }).fill('/admin')
  await button(page, 'Add a header').nth(1).press('Enter')
  await page.getByLabel('Header name').fill('x-role')
  await page.getByLabel('Match type for header x-role').selectOption('not: is exactly')
  await page.getByLabel('Value of header x-role').fill('admin')
  await page.getByLabel('Move permission 2 up').press('Enter')
  await button(page, 'Add a header').nth(1).press('Enter')
  await page.getByLabel('Header name').nth(1).fill('x-gone')
  await button(page, 'Remove the header x-gone').press('Enter')
  await button(page, 'Add a permission').press('Enter')
  await button(page, 'Remove permission 3').press('Enter')
  await assertUsable(page, 'an intention with permissions')
  await button(page, 'Create').click()
  await page.getByRole('link', { name: /web.*books/ }).waitFor()
  const query = { source: 'web', destination: 'books' }
  const made = (await client.json('GET', '/v1/connect/intentions/exact', { query })) as { Permissions: unknown }
  assert.deepEqual(made.Permissions, [
    { Action: 'deny', HTTP: { PathPrefix: '/admin', Header: [{ Name: 'x-role', Exact: 'admin', Invert: true }] } },
    { Action: 'allow', HTTP: { PathRegex: '/v[12]/.*', Methods: ['GET'] } },
  ])
  await client.expect('PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'deny' } })
  await client.expect('DELETE', '/v1/connect/intentions/exact', { query })
})

test('intentions from a custom resource are read-only, and show what works instead, until it is gone', async () => {
  const { client } = federation
  const Meta = {
    'external-source': 'kubernetes',
    'consul.hashicorp.com/source-datacenter': 'dc2',
    'hanse/kubernetes-resource': 'default/billing',
  }
  const body = { Kind: 'service-intentions', Name: 'billing', Meta, Sources: [{ Name: 'web', Action: 'allow' }] }
  await client.expect('PUT', '/v1/internal/local-entries', { body, query: { dc: 'dc2', published: true } })
  await client.expect('PUT', '/v1/config', { body })
  const page = await federation.open('/ui/dc1/intentions')
  await page.getByRole('link', { name: /web.*billing.*Managed by Kubernetes/ }).click()
  await shows(page, 'kubectl edit serviceintentions --namespace default billing')
  await shows(page, 'hanse intention block web billing')
  assert.equal(await page.getByLabel('allowed').isDisabled(), true)
  for (const name of ['Save', 'Delete']) assert.equal(await button(page, name).count(), 0)
  await assertUsable(page, 'an intention managed by Kubernetes')

  await page.goto('/ui/dc1/intentions/create?source=job&destination=billing')
  await page.getByLabel('denied').check()
  await button(page, 'Create').click()
  await shows(page, /Not saved: .*ServiceIntentions default\/billing in cluster "dc2".*intention block job billing/)
  assert.doesNotMatch(String((await client.expect('GET', '/v1/config/service-intentions/billing')).body), /job/)

  await client.expect('DELETE', '/v1/internal/local-entries/service-intentions/billing', { query: { dc: 'dc2' } })
  await page.goto('/ui/dc1/intentions/web/billing')
  await button(page, 'Delete').waitFor()
})

test('a config entry is updated and deleted in a secondary, whose replicas have their own indexes', async () => {
  const { client } = federation
  const entry = { Kind: 'service-defaults', Name: 'copied', Protocol: 'http', Meta: { b: '1', a: '2' } }
  await client.expect('PUT', '/v1/config', { body: entry })
  const page = await federation.open('/ui/dc2/config')
  await page.getByRole('link', { name: /copied/ }).click()
  const text = page.getByLabel('Config entry (JSON)')
  await text.fill((await text.inputValue()).replace('"http"', '"grpc"'))
  await button(page, 'Save').click()
  await shows(page, 'Saved.')
  const saved = await client.json('GET', '/v1/config/service-defaults/copied')
  assert.partialDeepStrictEqual(saved, { ...entry, Protocol: 'grpc' })
  await page.reload()
  await button(page, 'Delete').click()
  await page.locator('dialog[open]').getByRole('button', { name: 'Delete' }).click()
  await page.waitForURL(/\/config$/)
  assert.equal((await client.request('GET', '/v1/config/service-defaults/copied')).status, 404)
})

test("a datacenter's own entry is shown with its origin and problems, and its intentions are read-only", async () => {
  const { client } = federation
  const entry = (...Sources: readonly object[]) => ({ Kind: 'service-intentions', Name: 'till', Sources })
  await client.expect('PUT', '/v1/config', { body: entry({ Name: 'thief', Action: 'deny' }) })
  const body = entry({ Name: 'thief', Action: 'allow' }, { Name: 'clerk', Action: 'allow' })
  await client.expect('PUT', '/v1/local-config', { body, query: { dc: 'dc2' } })
  const page = await federation.open('/ui/dc2/config')
  await page.getByRole('link', { name: /till.*Own entry of dc2.*Not wholly in effect/ }).click()
  await shows(page, /Changes to the federation's entry do not apply there/)
  await shows(page, /"thief" stays denied/)
  assert.doesNotMatch(await page.getByLabel('Config entry (JSON)').inputValue(), /clerk/)
  await assertUsable(page, "a datacenter's own config entry")
  await page.goto('/ui/dc2/intentions')
  await page.getByRole('link', { name: /clerk.*till.*Own entry of dc2/ }).click()
  await shows(page, /written with -local/)
  assert.equal(await button(page, 'Save').count(), 0)
  await client.expect('DELETE', '/v1/local-config/service-intentions/till', { query: { dc: 'dc2' } })
  await client.expect('DELETE', '/v1/config/service-intentions/till')
})

test("config entries are created and updated, and a service's page shows the resulting routing", async () => {
  const page = await federation.open('/ui/dc1/config')
  const create = async (entry: object) => {
    await page.goto('/ui/dc1/config')
    await button(page, 'Create').click()
    await page.waitForURL(/config\/create$/)
    await page.getByLabel('Config entry (JSON)').fill(JSON.stringify(entry))
    await button(page, 'Create').click()
  }
  await create({ Kind: 'service-defaults', Name: 'shop', Protocol: 'http' })
  await page.waitForURL(/config\/service-defaults\/shop$/)
  await create({ Kind: 'service-resolver', Name: 'shop', Failover: { '*': { Datacenters: ['dc2'] } } })
  await page.waitForURL(/config\/service-resolver\/shop$/)
  await create({
    Kind: 'service-splitter',
    Name: 'shop',
    Splits: [{ Weight: 90 }, { Weight: 10, Service: 'hello-dc1' }],
  })
  await page.getByText('uses inconsistent protocols').waitFor()
  await create({ Kind: 'service-splitter', Name: 'shop', Splits: [{ Weight: 100 }] })
  await page.waitForURL(/config\/service-splitter\/shop$/)
  await create({ Kind: 'service-splitter', Name: 'shop', Splits: [{ Weight: 100 }] })
  await page.getByText('This config entry already exists').waitFor()

  const Service = { ID: 'shop', Service: 'shop', Port: 80 }
  await federation.client.expect('PUT', '/v1/catalog/register', {
    body: { Node: 'shops', Address: '10.0.0.6', Service },
  })
  await page.goto('/ui/dc1/services/shop/routing')
  await shows(page, 'else in dc2')
  await page.getByRole('link', { name: 'Splitter of shop' }).click()
  const entry = page.getByLabel('Config entry (JSON)')
  await entry.fill('{')
  await shows(page, /^Line 1: /)
  await entry.fill('{\n  "Kind": "service-splitter",\n  "Name": "shop",\n  "Splits": [\n    { "Weight": 70 }\n  ]\n}')
  await button(page, 'Save').click()
  await shows(page, 'Not saved.')
  await shows(page, /^(Line \d: )?.*100/)
  await button(page, 'Delete').click()
  await page.locator('dialog[open]').getByRole('button', { name: 'Delete' }).click()
  await page.waitForURL(/\/ui\/dc1\/config$/)
  assert.equal((await federation.client.request('GET', '/v1/config/service-splitter/shop')).status, 404)
})

test('every config entry kind has an example that the server accepts', async () => {
  const { client } = federation
  const page = await federation.open('/ui/dc1/config/create')
  const example = page.getByLabel('Start from the example for')
  const kinds = await example.locator('option').allTextContents()
  assert.ok(kinds.length > 10)
  await client.expect('DELETE', '/v1/config/proxy-defaults/global')
  // Routing requires HTTP, so proxy-defaults sets that protocol for all services first.
  for (const kind of ['proxy-defaults', ...kinds.filter((name) => name !== 'proxy-defaults')]) {
    await follow(page, '/ui/dc1/config/create')
    await example.selectOption(kind)
    await button(page, 'Create').click()
    await page.waitForURL(new RegExp(`/config/${kind}/`))
  }
  await page.goto('/ui/dc1/config/create')
  const entry = page.getByLabel('Config entry (JSON)')
  await entry.fill('{ "Kind": "mine" }')
  await example.selectOption('mesh')
  assert.match(await entry.inputValue(), /mine/)
  await button(page, 'Reset to the example').click()
  assert.match(await entry.inputValue(), /"Kind": "mesh"/)
  await page.goto('/ui/dc1/config?kind=mesh')
  await shows(page, /^1 of \d+ config entries$/)
  const cluster = { Name: 'blue', UID: 'blue', Release: 'consul/consul' }
  await client.expect('PUT', '/v1/internal/kubernetes-clusters', { body: cluster })
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1/blue' }
  const body = { Kind: 'mesh', Meta }
  await client.expect('PUT', '/v1/config', { body })
  await page.getByRole('link', { name: /Managed by Kubernetes/ }).click()
  await shows(page, 'hanse config delete -force')
  await shows(page, 'kubectl get mesh --all-namespaces')
  assert.equal(await button(page, 'Save').count(), 0)
  await assertUsable(page, 'a config entry managed by Kubernetes')

  await page.goto('/ui/dc1/config/create?kind=service-intentions')
  await entry.fill(
    '{\n  "Kind": "service-intentions",\n  "Name": "a",\n  "Sources": [\n    { "Name": "b",\n      "Action": "sing" }\n  ]\n}',
  )
  await button(page, 'Create').click()
  await shows(page, /^Line 6: .*Action/)
  assert.match((await page.locator('.wrong-line').textContent()) ?? '', /sing/)
  await assertUsable(page, 'a rejected config entry')
})
