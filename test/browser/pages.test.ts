/**
 * End-to-end tests of every page of the web UI, in a real browser on a real federation with ACLs.
 */
import assert from 'node:assert/strict'
import { after, afterEach, before, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { Request } from 'playwright-core'
import { ProxiesReply, ProxyStatus } from '#codec'
import { assertUsable, button, follow, shows } from './browser.ts'
import { LocalFederation } from './local-federation.ts'

/** Names that pages must display literally: a script, a very long name, and right-to-left text. */
const HOSTILE = ['<script>alert(1)</script>', 'x'.repeat(180), 'שירות-מאוד-חשוב'] as const
/** Compressed size budget for the script, stylesheet, font and icon. */
const MAX_FIRST_BYTES = 150 * 1024
/** How long the UI keeps watching a query that no page displays; see live.ts. */
const LINGER_MS = 500

let federation: LocalFederation

before(async () => {
  federation = await LocalFederation.start()
})
afterEach(() => federation?.browser.closePages())
after(() => federation?.stop())

/** Registers a service with the name in every field, on a node with that name, with a failing check. */
async function register(name: string): Promise<void> {
  const Check = { CheckID: `check ${name}`, Name: name, Status: 'critical', Output: name, Notes: name, ServiceID: name }
  const Service = { ID: name, Service: name, Tags: [name], Meta: { note: name }, Port: 80 }
  const body = { Node: `node-${name}`, Address: '10.0.0.9', NodeMeta: { note: name }, Service, Check }
  await federation.client.expect('PUT', '/v1/catalog/register', { body })
  const link = { source: name, destination: 'hello-dc1' }
  await federation.client.expect('PUT', '/v1/connect/intentions/exact', {
    query: link,
    body: { Action: 'deny', Description: name },
  })
  await federation.client.expect('PUT', `/v1/kv/${encodeURIComponent(name)}`, { body: name })
  const Failover = { '*': { Datacenters: ['dc2'] } }
  const entry = { Kind: 'service-resolver', Name: name, Failover, Meta: { note: name } }
  await federation.client.expect('PUT', '/v1/config', { body: entry })
  await federation.client.expect('PUT', '/v1/acl/token', { body: { Description: name } })
  await federation.client.expect('PUT', '/v1/session/create', {
    body: { Node: `node-${name}`, Name: name, Checks: [] },
  })
}

test('the assets are small and cacheable, and the CSP allows only resources from this server', async (t) => {
  const ask = (path: string) => fetch(`http://${federation.server}${path}`, { redirect: 'manual' })
  for (const path of ['/', '/ui']) assert.equal((await ask(path)).headers.get('location'), '/ui/')
  const page = await ask('/ui/dc1/services/any%2Fname')
  assert.match(
    page.headers.get('content-security-policy') ?? '',
    /default-src 'none'; script-src 'self'; style-src 'self'/,
  )
  assert.equal(page.headers.get('x-content-type-options'), 'nosniff')
  assert.equal(page.headers.get('cache-control'), 'no-cache')
  const names = [...(await page.text()).matchAll(/"(\/ui\/assets\/[^"]+)"/g)].map(([, name = '']) => name)
  assert.equal(names.length, 4)
  let bytes = 0
  for (const name of names) {
    const file = await ask(name)
    assert.equal(file.status, 200)
    assert.match(file.headers.get('cache-control') ?? '', /immutable/)
    bytes += gzipSync(Buffer.from(await file.arrayBuffer())).length
  }
  t.diagnostic(`the first visit loads ${Math.ceil(bytes / 1024)} KB`)
  assert.ok(bytes < MAX_FIRST_BYTES, `${bytes} bytes`)
  assert.equal((await ask('/ui/assets/main-of-an-older-server.js')).status, 404)
})

test('an anonymous user sees the missing permission, logs in with a valid token, and logs out', async () => {
  const page = await federation.browser.open('/ui/')
  await shows(page, /lacks permission 'agent:read'/)
  await assertUsable(page, 'a page that shows a permission error')
  await page.goto('/ui/dc1/services')
  await shows(page, 'service:read and node:read')

  await button(page, 'Log in').first().click()
  await assertUsable(page, 'the login')
  await page.getByLabel('The SecretID of your token').fill('00000000-0000-0000-0000-00000000000f')
  await page.keyboard.press('Enter')
  await page.getByText('The server does not recognize this token.').waitFor()
  await page.getByLabel('The SecretID of your token').fill(federation.token)
  await page.keyboard.press('Enter')
  await shows(page, 'hello-dc1')
  assert.ok(!page.url().includes(federation.token))
  assert.equal(await page.evaluate('localStorage.length + document.cookie.length'), 0)

  await button(page, 'Log out').click()
  await shows(page, 'Permission denied')
  assert.equal(await page.evaluate('sessionStorage.length'), 0)
})

test('the overview page shows a healthy federation, with each link in both directions', async () => {
  const page = await federation.open('/ui/')
  await shows(page, 'The federation is healthy: all 2 datacenters are connected')
  const link = page.getByRole('table', { name: 'Between dc1 and dc2' })
  await link.getByText('connected').nth(1).waitFor()
  for (const type of ['config entries', 'policies', 'tokens']) await link.getByText(type).waitFor()
  // Gateways report their traffic every few seconds.
  await link
    .getByText(/B\/s sent, .*B\/s received/)
    .nth(1)
    .waitFor()
  const changes = page.getByRole('region', { name: 'Recent changes' })
  await changes.getByText('The primary "dc1" is reachable').waitFor()
  assert.match((await changes.getByRole('time').first().getAttribute('title')) ?? '', /\d:\d\d:\d\d/)
  const certificates = page.getByRole('region', { name: 'Certificates' })
  await certificates.getByText('server', { exact: true }).click()
  await certificates.getByText('server.dc2.consul').waitFor()
})

test('the datacenter menu marks the primary, stays on the same page, and works with the keyboard', async () => {
  const page = await federation.open('/ui/dc1/services')
  await shows(page, 'hello-dc1')
  await page.keyboard.press('Tab')
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  const menu = page.locator('#datacenters')
  await menu.getByText('Primary').waitFor()
  await assertUsable(page, 'the menu')
  await page.keyboard.press('Tab')
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  await shows(page, 'hello-dc2')
  assert.match(page.url(), /\/ui\/dc2\/services$/)
  assert.equal(await menu.isVisible(), false)
  await page.goBack()
  await shows(page, 'hello-dc1')
})

test('services of one or all datacenters can be listed, searched, filtered, and opened down to the check output', async () => {
  const page = await federation.open('/ui/dc1/services')
  await shows(page, /^\d+ services$/)
  await page.getByRole('combobox', { name: 'In', exact: true }).selectOption('all datacenters')
  await shows(page, 'hello-dc2')
  await page.getByLabel('Search by name or tag').fill('HELLO')
  await shows(page, /^2 of \d+ services$/)
  await page.getByLabel('Health').selectOption('Critical')
  await shows(page, /^0 of \d+ services$/)
  // The URL holds the whole state, so that it can be shared.
  assert.match(page.url(), /\?in=all&search=HELLO&health=critical$/)
  await page.reload()
  await shows(page, /^0 of \d+ services$/)

  await page.getByLabel('Health').selectOption('any')
  await page
    .locator('main')
    .getByRole('link', { name: /hello-dc2/ })
    .click()
  await page
    .locator('main .rows')
    .getByRole('link', { name: /hello-dc2/ })
    .click()
  await shows(page, /HTTP GET .*200 OK/)
  await page.getByRole('link', { name: 'server-dc2' }).click()
  await shows(page, 'hello-dc2-sidecar-proxy')
})

test('a change appears immediately, without a reload', async () => {
  const page = await federation.open('/ui/dc1/services')
  await shows(page, 'hello-dc1')
  const Service = { ID: 'late', Service: 'late' }
  await federation.client.expect('PUT', '/v1/catalog/register', {
    body: { Node: 'late', Address: '10.0.0.8', Service },
  })
  await shows(page, 'late')
  await federation.client.expect('PUT', '/v1/catalog/deregister', { body: { Node: 'late' } })
  await page.locator('main').getByText('late').waitFor({ state: 'detached' })
})

test('live updates resume if the user returns just as the watches of a page are released', async () => {
  const page = await federation.open('/ui/dc1/intentions')
  await shows(page, 'hello-dc1')
  await page.clock.install()
  await page.clock.pauseAt(Date.now() + 1_000)
  await page.getByRole('link', { name: 'Settings' }).click()
  await page.getByRole('heading', { name: 'Settings' }).waitFor()
  await page.clock.runFor(LINGER_MS - 1)
  await page.goBack()
  await shows(page, 'hello-dc1')
  await page.clock.runFor(1)
  await page.clock.resume()
  const between = { SourceName: 'later', DestinationName: 'hello-dc1' }
  await federation.client.expect('POST', '/v1/connect/intentions', { body: { ...between, Action: 'deny' } })
  await shows(page, 'later')
  await federation.client.expect('DELETE', '/v1/connect/intentions/exact', {
    query: { source: 'later', destination: 'hello-dc1' },
  })
})

test('a hidden page sends no requests', async () => {
  const page = await federation.open('/v1/status/leader')
  const isWait = (request: Request) => /summary.*wait=/.test(request.url())
  await Promise.all([page.waitForRequest(isWait), page.goto('/ui/dc1/services')])
  const show = (isHidden: boolean) =>
    page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true })
      document.dispatchEvent(new Event('visibilitychange'))`)
  await Promise.all([page.waitForEvent('requestfailed', isWait), show(true)])
  await Promise.all([page.waitForRequest(isWait), show(false)])
})

test('the node list marks the leader', async () => {
  const page = await federation.open('/ui/dc1/nodes')
  await page.getByRole('link', { name: /server-dc1 Leader/ }).waitFor()
})

test('the proxy table shows a running sidecar, and a registered one that never connected', async () => {
  const proxy = { DestinationServiceName: 'absent' }
  const Service = { ID: 'absent-proxy', Service: 'absent-sidecar-proxy', Kind: 'connect-proxy', Port: 1, Proxy: proxy }
  await federation.client.expect('PUT', '/v1/catalog/register', { body: { Node: 'far', Address: '10.0.0.7', Service } })
  const page = await federation.open('/ui/dc2/services')
  await page.getByRole('link', { name: 'Proxies' }).click()
  await page.getByRole('row', { name: /hello-dc2.*built-in.*server-dc2.*current/ }).waitFor()
  await follow(page, '/ui/dc1/proxies')
  await page.getByRole('row', { name: /absent-proxy.*far.*disconnected/ }).waitFor()
  await federation.client.expect('PUT', '/v1/catalog/deregister', { body: { Node: 'far' } })
  await page.getByRole('row', { name: /absent-proxy/ }).waitFor({ state: 'detached' })
  await page.getByRole('link', { name: 'hello-dc1', exact: true }).click()
  await shows(page, /HTTP GET .*200 OK/)
  await page.close()
})

test('among 2,000 proxies, those that need attention come first, and the instance page warns too', async () => {
  const now = Date.now()
  const proxy = (Service: string, more: object = {}) => ({
    ...{ ID: `${Service}-sidecar-proxy`, Service, ServiceID: Service, Node: 'server-dc1', Server: 'server-dc1' },
    ...{ DataPlane: 'envoy', Version: '1.38.0', CertificateEnds: new Date(now + 2e8).toISOString() },
    ...{ State: 'current', StateSince: new Date(now - 3e5).toISOString(), ...more },
  })
  const Reason = 'Envoy has not acknowledged the last update'
  const reply = ProxiesReply.of({
    Proxies: [
      ...Array.from({ length: 1_997 }, (_, index) => proxy(`app-${index}`)),
      proxy('hello-dc1', { State: 'behind', Reason, NeedsAttention: true }),
      proxy(HOSTILE[0], { State: 'rejecting', Reason: HOSTILE[1], NeedsAttention: true }),
    ].map((each) => ProxyStatus.of(each)),
    Disconnected: [ProxyStatus.of(proxy('new', { State: 'disconnected', Phase: 'starting', Server: '' }))],
    Silent: [{ Node: 'server-2', Reason: 'timed out' }],
  })
  for (const options of [{ isSmall: true }, { isDark: true }]) {
    const page = await federation.open('/ui/dc1/settings', options)
    // Real proxies would take a minute to need attention.
    await page.route('**/v1/internal/proxies?*', (route) => route.fulfill({ json: ProxiesReply.toJson(reply) }))
    await follow(page, '/ui/dc1/proxies')
    await shows(page, '2000 proxies, 2 need attention')
    await shows(page, 'Server server-2 did not report its proxies: timed out')
    const names = page.locator('main tbody a')
    assert.deepEqual((await names.allTextContents()).slice(0, 4), [HOSTILE[0], 'hello-dc1', 'new', 'app-0'])
    assert.equal(await names.count(), 100)
    await button(page, 'Show 100 more').click()
    await names.nth(199).waitFor()
    await page.getByLabel('Search by service').fill('APP-1996')
    await shows(page, '1 of 2000 proxies')
    await page.getByLabel('Search by service').fill('')
    await page.getByRole('combobox', { name: 'State' }).selectOption('needs attention')
    await shows(page, '2 of 2000 proxies')
    await assertUsable(page, 'the proxies')
    await names.last().click()
    await page.getByRole('alert').getByText(Reason).waitFor()
    await assertUsable(page, 'an instance whose proxy is behind')
    await page.close()
  }
  assert.deepEqual(federation.browser.errors, [])
})

test('the instance page tells a NACK from a setting that the server left out', async () => {
  const hello = { ID: 'hello-dc1-sidecar-proxy', Service: 'hello-dc1', ServiceID: 'hello-dc1', Node: 'server-dc1' }
  for (const [Names, notice] of [
    [['public_listener'], 'rejected part of its configuration (NACK).'],
    [[], 'lacks part of its configuration.'],
  ] as const) {
    const Refusals = [{ Kind: 'listeners', Names, Reason: 'not supported' }]
    const reply = ProxiesReply.of({ Proxies: [ProxyStatus.of({ ...hello, State: 'rejecting', Refusals })] })
    const page = await federation.open('/ui/dc1/settings')
    await page.route('**/v1/internal/proxies?*', (route) => route.fulfill({ json: ProxiesReply.toJson(reply) }))
    await follow(page, '/ui/dc1/proxies')
    await page.getByRole('link', { name: 'hello-dc1', exact: true }).click()
    await page.getByRole('alert').getByText(notice).waitFor()
    await page.close()
  }
})

test('hostile names are displayed literally on every page', async () => {
  for (const name of HOSTILE) await register(name)
  const page = await federation.open('/ui/dc1/services')
  for (const name of HOSTILE) {
    await follow(page, '/ui/dc1/services')
    await page.locator('main').getByRole('link', { name }).click()
    await page.locator('main .rows').getByRole('link', { name }).click()
    await page.locator('main pre').getByText(name, { exact: true }).waitFor()
    await assertUsable(page, `the instance ${name}`)
    const [service, node] = [name, `node-${name}`].map(encodeURIComponent)
    const places = {
      [`services/${service}/tags`]: '.badge',
      [`services/${service}/routing`]: '.step',
      [`services/${service}/intentions`]: '.pair',
      [`nodes/${node}/metadata`]: 'dd',
      [`nodes/${node}/lock-sessions`]: '.name',
      [`intentions/${service}/hello-dc1`]: 'h1',
      [`config/service-resolver/${service}`]: '.code',
      config: '.name',
      'acls/tokens': '.name',
      intentions: '.name',
      nodes: '.name',
    }
    for (const [path, place] of Object.entries(places)) {
      await follow(page, `/ui/dc1/${path}`)
      await page.locator('main').locator(place, { hasText: name }).first().waitFor()
      await assertUsable(page, `${path} with hostile names`)
    }
    await follow(page, '/ui/dc1/kv')
    // A slash in a name makes a folder.
    for (const part of name.split('/')) await page.locator('main .rows').getByRole('link', { name: part }).click()
    assert.equal(await page.getByLabel('Value').inputValue(), name)
  }

  // The overview page lists failing checks from all datacenters until they are fixed.
  await follow(page, '/ui/')
  await shows(page, '3 failing checks')
  for (const name of HOSTILE) await page.locator('main').getByRole('link', { name }).waitFor()
  await assertUsable(page, 'the federation with hostile names')
  for (const name of HOSTILE) {
    const body = { Node: `node-${name}`, CheckID: `check ${name}` }
    await federation.client.expect('PUT', '/v1/catalog/deregister', { body })
  }
  await page.getByText('failing check').waitFor({ state: 'detached' })
  assert.deepEqual(federation.browser.errors, [])
})

test('a search without matches reports that, and "Show all" resets it', async () => {
  const page = await federation.open('/ui/')
  for (const list of ['services', 'nodes', 'intentions', 'kv', 'config', 'acls/tokens', 'acls/policies']) {
    await follow(page, `/ui/dc1/${list}?search=there-is-no-such-name`)
    await shows(page, /^0 of \d+/)
    await button(page, 'Show all').click()
    await page.locator('main .rows li').first().waitFor()
    assert.ok(page.url().endsWith(list))
  }
})

test('every page is accessible: on a phone, in dark mode, and with a screen reader', async () => {
  const names = [
    'services?in=all',
    'proxies',
    'nodes',
    'nodes/server-dc1',
    'intentions',
    'intentions/create',
    'kv',
    'kv/create',
    'config',
    'config/create',
    'acls/tokens',
    'acls/tokens/create',
    'acls/policies/create',
    'acls/roles/create',
    'acls/auth-methods',
    'acls/auth-methods/create',
    'nothing',
    // Last, so that the servers have measured their round-trip times by then.
    'federation',
  ]
  for (const [how, options] of Object.entries({ light: {}, 'dark and small': { isDark: true, isSmall: true } })) {
    // Calls give the federation map its figures.
    const Samples = [{ Peer: 'hello-dc2', PeerDatacenter: 'dc2', Requests: 2_400 }]
    await federation.client.expect('PUT', '/v1/internal/proxy-traffic/hello-dc1-sidecar-proxy', { body: { Samples } })
    const page = await federation.open('/ui/', options)
    for (const name of names) {
      await follow(page, `/ui/dc1/${name}`)
      await page.locator('main .rows, main table, main .cards, main .notice, main form').first().waitFor()
      await assertUsable(page, `${name}, ${how}`)
    }
  }
  assert.deepEqual(federation.browser.errors, [])
})

test('with 1,000 nodes, the first page loads, and the list renders only some of them', async () => {
  const names = Array.from({ length: 1_000 }, (_, index) => `node-${String(index).padStart(3, '0')}`)
  for (let at = 0; at < names.length; at += 125) {
    const body = names
      .slice(at, at + 125)
      .map((Node) => ({ Node: { Verb: 'set', Node: { Node, Address: '10.0.0.6' } } }))
    await federation.client.expect('PUT', '/v1/txn', { body })
  }
  const page = await federation.open('/ui/')
  await page.locator('.verdict').waitFor()
  await page.goto('/ui/dc1/nodes')
  await shows(page, 'node-000')
  const rows = await page.locator('main .rows > li').count()
  assert.ok(rows > 0 && rows < names.length / 4, `${rows} rows`)
})
