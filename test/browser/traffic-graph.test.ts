/**
 * The Traffic page, with reports that are sent to the servers of two datacenters as built-in sidecars send them.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { Locator, Page } from 'playwright-core'
import type { HttpClient } from '#client'
import { readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { assertUsable, button, follow, shows, TestBrowser } from './browser.ts'

/** A long period, so that nothing expires on a slow machine. */
const TRAFFIC = '/ui/dc1/traffic?window=15m'
const TOKEN = '6f1c2b7e-3d54-4a09-9c1e-8b2a5d7f4e10'
const TEAMS = ['ads', 'billing', 'data', 'identity', 'media', 'risk', 'search', 'support']
const PER_TEAM = 25

const bed = new TestBed()
let browser: TestBrowser
let dc1: HttpClient
let dc2: HttpClient
let page: Page

/** Registers a service's sidecar with a server's agent, and reports its calls. */
async function report(client: HttpClient, service: string, Samples: readonly object[]): Promise<void> {
  const Name = `${service}-sidecar-proxy`
  const body = { Name, Kind: 'connect-proxy', Port: 20_000, Proxy: { DestinationServiceName: service } }
  await client.expect('PUT', '/v1/agent/service/register', { body })
  await client.expect('PUT', `/v1/internal/proxy-traffic/${Name}`, { body: { Samples } })
}

function http(Peer: string, Requests: number, Ms: number, more: object = {}): object {
  const Latency = [
    { Ms, Count: Requests * 0.9 },
    { Ms: Ms * 4, Count: Requests * 0.1 },
  ]
  return { Peer, Requests, Latency, ...more }
}

before(async () => {
  const acl = (tokens: object) => ({
    acl: { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens: { agent: TOKEN, ...tokens } },
  })
  const gateway = await bed.address()
  const primary = await bed.make({ name: 'dc1', token: TOKEN, settings: acl({ initial_management: TOKEN }) })
  const settings = acl({ replication: TOKEN })
  const secondary = await bed.make({ name: 'dc2', token: TOKEN, primaryGateways: [gateway], settings })
  primary.startServer()
  secondary.startServer()
  primary.startGateway(gateway)
  secondary.startGateway(await bed.address())
  browser = await TestBrowser.start(`${primary.host}:${primary.ports.http}`)
  await readEachOther([primary, secondary], { timeoutMs: 60_000 })
  dc1 = primary.client
  dc2 = secondary.client
  page = await browser.open(TRAFFIC, { token: TOKEN })
  page.setDefaultTimeout(15_000)
  await shows(page, 'No traffic in the last 15 minutes')

  const Service = { Service: 'my_db', Port: 5432 }
  await dc1.expect('PUT', '/v1/catalog/register', { body: { Node: 'machine', Address: '127.0.0.1', Service } })
  const cluster = { Name: 'bank', UID: 'bank', Release: 'consul/consul' }
  await dc1.expect('PUT', '/v1/internal/kubernetes-clusters', { body: cluster })
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1/bank' }
  const Sources = [{ Name: 'bank_payments', Action: 'allow' }]
  await dc1.expect('PUT', '/v1/config', { body: { Kind: 'service-intentions', Name: 'bank_ledger', Meta, Sources } })
  await report(dc1, 'ingress', [http('shop_web', 3_600, 12)])
  await report(dc1, 'shop_web', [
    http('shop_recommendationservice', 2_400, 3),
    http('shop_cart', 900, 5, { Errors: 9 }),
    http('bank_payments', 300, 80, { PeerDatacenter: 'dc2', Errors: 60 }),
    { Peer: 'my_db', Denied: 4 },
  ])
  await report(dc1, 'shop_cart', [{ Peer: 'my_db', Connections: 3, OpenConnections: 3, BytesSent: 90_000 }])
  await report(dc2, 'bank_payments', [http('bank_ledger', 240, 9)])
  await report(dc2, 'reports', [{ Peer: 'bank_ledger', Denied: 7 }])
})
after(async () => {
  await browser?.close()
  await bed.stop()
})

const graph = (on = page) => on.getByRole('region', { name: 'Graph' })
const edge = (name: string | RegExp, on = page) => graph(on).locator('.edge').filter({ hasText: name })
const node = (name: string | RegExp) => graph().locator('.node').filter({ hasText: name })
const rows = () => page.locator('.traffic-table tbody tr')
const counts = (locator: Locator, expected: number) =>
  eventually(`there are ${expected} of ${locator}`, async () => assert.equal(await locator.count(), expected))

/** The positions of all nodes and edge labels. Asserts that none covers another. */
async function boxes(): Promise<readonly { x: number }[]> {
  const all = await page.evaluate<{ x: number; y: number; right: number; bottom: number }[]>(
    `[...document.querySelectorAll('.traffic-graph :is(.node, .edge)')].map((each) => ({
      x: each.offsetLeft, y: each.offsetTop,
      right: each.offsetLeft + each.offsetWidth, bottom: each.offsetTop + each.offsetHeight,
    }))`,
  )
  for (const [index, one] of all.entries()) {
    const covered = all
      .slice(index + 1)
      .filter(({ x, y, right, bottom }) => x < one.right && one.x < right && y < one.bottom && one.y < bottom)
    assert.deepEqual(covered, [], JSON.stringify(one))
  }
  return all
}

test('the graph and the table show the calls of both datacenters, in light and dark and on a phone', async () => {
  await counts(rows(), 8)
  const name = await node('recommendationservice').locator('.name').boundingBox()
  assert.ok(name!.height < 20, 'a long word stays on one line')
  assert.deepEqual(await graph().locator('.band').allTextContents(), ['dc1', 'dc2'])
  await edge(/^shop\/web in dc1 to bank\/payments in dc2: [\d.]+ req\/s 20% errors$/).waitFor()
  await edge(/^shop\/cart in dc1 to my_db in dc1: 3 conn/).waitFor()
  await edge(/^reports in dc2 to bank\/ledger in dc2: +7 denied$/).waitFor()
  const worst = await rows().first().getByRole('cell').allTextContents()
  assert.match(
    worst.join('|'),
    /^shop\/web dc1\|bank\/payments dc2\|[\d.]+ req\/s\|20%\|[78]\d ms\|3\d\d ms\|3\d\d ms\|0\|/,
  )
  await shows(page, 'Servers of dc1, dc2 started to collect traffic data during this period')
  await assertUsable(page, 'the traffic graph')
  const small = await browser.open(TRAFFIC, { token: TOKEN, isDark: true, isSmall: true })
  await edge('20% errors', small).waitFor()
  await assertUsable(small, 'the traffic graph on a phone, dark')
  await small.context().close()
})

test('new figures appear without moving anything', async () => {
  const earlier = await boxes()
  await report(dc1, 'shop_web', [http('shop_recommendationservice', 2_400, 3, { Errors: 2_400 })])
  await edge(/to shop\/recommendationservice .* 50% errors$/).waitFor()
  assert.deepEqual(await boxes(), earlier)
})

test('the keyboard selects a service, Back returns, and filters narrow the calls', async () => {
  await node(/^cart/).focus()
  await counts(graph().locator('g.lit'), 2)
  await page.keyboard.press('Enter')
  await shows(page, '2 of 8 edges')
  const link = page.getByRole('link', { name: 'shop/cart in dc1', exact: true })
  assert.equal(await link.getAttribute('href'), '/ui/dc1/services/shop_cart')
  await edge('to my_db').press('Enter')
  await page
    .getByRole('dialog')
    .getByText(/^3 new, \d open, 0 failed$/)
    .waitFor()
  await page.keyboard.press('Escape')
  await page.goBack()
  await counts(rows(), 8)
  for (const [query, expected] of [
    ['only=denied', 2],
    ['only=remote', 1],
    ['datacenter=dc2', 3],
    ['namespace=bank&only=errors', 1],
    ['search=shop/rec', 1],
    ['namespace=gone', 0],
  ] as const) {
    await follow(page, `${TRAFFIC}&${query}`)
    await counts(rows(), expected)
  }
  await shows(page, 'No matches')
})

test('only a token that may write is offered to create or allow, even if it may write only one name', async () => {
  const openWith = async (Name: string, more: string) => {
    const readable = ['agent', 'node', 'service', 'key', 'session'].map(
      (each) => `${each}_prefix "" { policy = "read" }`,
    )
    await dc1.expect('PUT', '/v1/acl/policy', {
      body: { Name, Rules: [...readable, 'operator = "read"', more].join('\n') },
    })
    const token = await dc1.json('PUT', '/v1/acl/token', { body: { Policies: [{ Name }] } })
    return browser.open('/ui/dc1/services', { token: (token as { SecretID: string }).SecretID })
  }
  const viewer = await openWith('viewer', '')
  const owner = await openWith(
    'owner',
    'service "my_db" { policy = "read" intentions = "write" } key "a/b" { policy = "write" }',
  )
  await dc1.expect('PUT', '/v1/session/create', { body: { Node: 'machine', Name: 'lock', NodeChecks: [] } })
  for (const [path, offer] of [
    ['/ui/dc1/intentions', /^Create$/],
    ['/ui/dc1/config', /^Create$/],
    ['/ui/dc1/kv', /^Create$/],
    ['/ui/dc1/services/my_db/intentions', /^Create an intention$/],
    [TRAFFIC, /^Allow… shop\/web in dc1 to my_db/],
  ] as const) {
    const checked = viewer.waitForResponse(/acl\/authorize/)
    await Promise.all([follow(viewer, path), follow(owner, path)])
    await (await checked).finished()
    await owner.getByRole('button', { name: offer }).waitFor()
    assert.equal(await viewer.getByRole('button', { name: /^(Create|Allow…)/ }).count(), 0, path)
  }
  await viewer.getByRole('button', { name: /^Details shop\/web in dc1 to my_db/ }).click()
  await shows(viewer, 'it lacks intention:write on my_db')
  assert.equal(await button(viewer, 'Create the intention').count(), 0)
  await viewer.goto('/ui/dc1/nodes/machine/lock-sessions')
  await shows(viewer, 'releases its locks')
  assert.equal(await viewer.getByRole('button', { name: /^Invalidate/ }).count(), 0)
  await Promise.all([viewer.context().close(), owner.context().close()])
})

test('a denied edge offers the intention that allows it, or the entry for its custom resource', async () => {
  await follow(page, TRAFFIC)
  await edge('4 denied').click()
  await shows(page, 'This call is denied by the default policy')
  await shows(page, 'Allow this call only if you expect it')
  await button(page, 'Create the intention').click()
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  const query = { source: 'shop_web', 'source-datacenter': 'dc1', destination: 'my_db' }
  const created = await dc1.json('GET', '/v1/connect/intentions/exact', { query })
  assert.equal((created as { Action: string }).Action, 'allow')

  await button(page, 'Allow… reports in dc2 to bank/ledger in dc2').click()
  assert.equal(
    await page.getByRole('dialog').locator('pre').textContent(),
    '- name: "reports"\n  namespace: "default"\n  datacenter: "dc2"\n  action: allow',
  )
  await assertUsable(page, 'the dialog of a denied call')
  await button(page, 'Close').click()
})

test('denials are not drawn as errors while the callee has yet to report the latest of them', async () => {
  await report(dc2, 'bank_payments', [{ Peer: 'bank_ledger', Requests: 100, Errors: 100 }])
  await edge(/^bank\/payments in dc2 to bank\/ledger .* 29\.4% errors$/).waitFor()
  await report(dc2, 'bank_ledger', [{ Peer: 'bank_payments', IsInbound: true, Denied: 80 }])
  await edge(/^bank\/payments in dc2 to bank\/ledger .* 80 denied$/).waitFor()
})

test('a token sees only the services that it may read, and a datacenter that rejects it is marked', async () => {
  const body = { Local: true, Policies: [{ Name: 'cart' }] }
  const Rules = 'service "shop_cart" { policy = "read" } agent_prefix "" { policy = "read" }'
  await dc1.expect('PUT', '/v1/acl/policy', { body: { Name: 'cart', Rules } })
  const { SecretID } = (await dc1.json('PUT', '/v1/acl/token', { body })) as { SecretID: string }
  const limited = await browser.open(TRAFFIC, { token: SecretID })
  await edge(/^hidden callers in dc1 to shop\/cart in dc1/, limited).waitFor()
  await shows(limited, 'dc2 does not accept your token')
  assert.doesNotMatch(await limited.locator('main').innerText(), /web|payments/)
  await follow(limited, '/ui/dc1/federation')
  const calls = limited.getByRole('row', { name: /^Service calls/ }).getByRole('cell')
  // The page asks again only after it has shown the first response.
  for (let count = 0; count < 2; count++) await limited.waitForResponse(/group=datacenter/)
  assert.deepEqual(await calls.allTextContents(), ['unknown', 'unknown'])
  await limited.context().close()
})

test('200 services with cycles are grouped by namespace, and a quiet failure among them stays visible', async () => {
  const name = (team: number, index: number) => `${TEAMS[team % TEAMS.length]}_service-${index % PER_TEAM}`
  const datacenterOf = (team: number) => (team % TEAMS.length < 5 ? 'dc1' : 'dc2')
  await Promise.all(
    TEAMS.map(async (_, team) => {
      // The first services of a team call the rest of it, and two other teams.
      for (let index = 0; index < 6; index++) {
        const own = [1, 2, 3, 4].map((step) => http(name(team, index * 4 + step), 600 * step, 2 + index))
        const other = team + 1 + (index % 2)
        const Errors = team === 1 && index === 2 ? 5 : 0
        const remote = http(name(other, index), 10, 20, { PeerDatacenter: datacenterOf(other), Errors })
        await report(datacenterOf(team) === 'dc1' ? dc1 : dc2, name(team, index), [...own, remote])
      }
    }),
  )
  await page.emulateMedia({ colorScheme: 'dark' })
  await shows(page, /^248 edges$/)
  await shows(page, 'Services are grouped by namespace')
  await counts(graph().locator('.node'), TEAMS.length + 4)
  await counts(rows(), 50)
  await boxes()
  await edge(/^ads in dc1 to billing in dc1: [\d.]+ req\/s ads$/).waitFor()
  await assertUsable(page, 'the graph of namespaces')

  await node(/^data in dc1, 25 services1 with problems$/).click()
  await shows(page, '36 of 248 edges')
  await boxes()
  await page.getByRole('combobox', { name: 'Group' }).selectOption('by namespace')
  await edge(/^billing in dc1 to data\/service-2 in dc1: .* 50% errors$/).waitFor()
  await boxes()
  await page.goBack()
  await edge(/^billing in dc1 to data in dc1/).click()
  await shows(page, '3 of 248 edges')

  await follow(page, `${TRAFFIC}&focus=dc2/bank_payments`)
  await shows(page, '2 of 248 edges')
  assert.deepEqual(await graph().locator('.band').allTextContents(), ['dc2', 'dc1'])

  await follow(page, `${TRAFFIC}&group=services`)
  await shows(page, 'The graph shows 40 of 248 edges')
  await edge(/^billing\/service-2 in dc1 to data\/service-2 in dc1: .* 50% errors$/).waitFor()
  const lefts = (await boxes()).map(({ x }) => x)
  // Groups of services without an edge between them use the whole width.
  assert.ok(Math.max(...lefts) > 600, lefts.join())
  assert.deepEqual(browser.errors, [])
})
