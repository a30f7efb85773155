/**
 * Every page of the UI that an invited datacenter's server serves, for that datacenter and for the primary, with a local
 * and with a global token. A page without a row fails the test.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { GLOBAL_MANAGEMENT, localManagementToken, startInvitedPair } from '../support/invited.ts'
import { assertUsable, follow, shows, TestBrowser } from './browser.ts'

const TOKENS = { local: localManagementToken('dc2'), global: GLOBAL_MANAGEMENT }
const NEEDS_PRIMARY = 'This page needs that datacenter’s own UI'

/** What each page shows. `DC` stands for the datacenter. */
const PAGES: Readonly<Record<string, string | RegExp>> = {
  federation: 'Certificates',
  peers: 'No peers yet',
  services: 'mesh-gateway',
  'services/web/instances': 'server-DC',
  'services/web/topology': /^api/,
  'services/web/traffic': /calls|requests/i,
  'services/web/routing': /Resolver|web/,
  'services/web/intentions': 'api',
  'services/web/instances/server-DC/web': 'Serf Health Status',
  traffic: /calls/i,
  proxies: /\d prox|No proxies/,
  nodes: 'server-DC',
  'nodes/server-DC': 'Serf Health Status',
  intentions: 'api',
  'intentions/web/api': /Description/,
  kv: 'greeting',
  config: /^\d+ (config )?entr/,
  'config/service-intentions/api': /Sources/,
  'acls/tokens': 'Anonymous Token',
  'acls/policies': 'anonymous-read',
  'acls/roles': 'readers',
  'acls/auth-methods': /No auth methods/,
  settings: /Live|live/,
}
/** The primary's pages that its servers do not answer for an invited datacenter. */
const REFUSED = { global: ['acls/auth-methods'], local: ['acls/auth-methods', 'acls/tokens'] }
/** The primary's pages that are empty or denied for the anonymous token. */
const HIDDEN_FROM_LOCAL = /^kv/

const bed = new TestBed()
let browser: TestBrowser

before(async () => {
  const { dc1, dc2 } = await startInvitedPair(bed)
  const entry = { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Action: 'allow' }] }
  await dc1.client.expect('PUT', '/v1/config', { body: entry })
  await dc1.client.expect('PUT', '/v1/acl/role', { body: { Name: 'readers' } })
  for (const each of [dc1, dc2]) {
    const proxy = { Upstreams: [{ DestinationName: 'api', LocalBindPort: 9_191 }] }
    const body = { Name: 'web', Port: 80, Connect: { SidecarService: { Proxy: proxy } } }
    await each.client.expect('PUT', '/v1/agent/service/register', { body })
    await each.put('greeting', 'hello')
  }
  await eventually('dc2 has the role', () => dc2.client.json('GET', '/v1/acl/role/name/readers'))
  browser = await TestBrowser.start(`${dc2.host}:${dc2.ports.http}`)
})
after(async () => {
  await browser?.close()
  await bed.stop()
})

test('every page in the navigation has a row', async () => {
  const page = await browser.open('/ui/dc2/settings', { token: TOKENS.local })
  const links = page.getByRole('navigation', { name: 'Pages' }).getByRole('link')
  await links.first().waitFor()
  const names = await Promise.all(
    (await links.all()).map(async (link) => (await link.getAttribute('href'))?.split('/')[3]),
  )
  assert.deepEqual(new Set(names), new Set(Object.keys(PAGES).map((path) => path.split('/')[0])))
  await page.close()
})

for (const kind of ['local', 'global'] as const) {
  for (const datacenter of ['dc2', 'dc1']) {
    test(`the pages of ${datacenter} work with a ${kind} token, or say that they need the primary`, async (context) => {
      const page = await browser.open('/ui/dc2/settings', { token: TOKENS[kind] })
      const isAnonymous = kind === 'local' && datacenter === 'dc1'
      const inDatacenter = <T>(text: T) => (typeof text === 'string' ? text.replace('DC', datacenter) : text)
      for (const [path, text] of Object.entries(PAGES)) {
        await context.test(path, async () => {
          await follow(page, '/ui/dc2/nothing')
          await shows(page, 'There is no page named')
          await follow(page, `/ui/${datacenter}/${inDatacenter(path)}`)
          if (isAnonymous && path !== 'settings') await shows(page, 'Your token is local to dc2')
          if (isAnonymous && HIDDEN_FROM_LOCAL.test(path)) return
          await shows(page, datacenter === 'dc1' && REFUSED[kind].includes(path) ? NEEDS_PRIMARY : inDatacenter(text))
          await page.locator('main .loading').first().waitFor({ state: 'detached' })
          const failures = page.locator('main').getByRole('heading', { name: /Permission denied|Failed to load/ })
          assert.deepEqual(await failures.allTextContents(), [])
        })
      }
      await page.close()
      assert.deepEqual(browser.errors, [])
    })
  }
}

test("the overview says that a local token cannot read the primary's own view", async () => {
  const page = await browser.open('/ui/dc1/federation', { token: TOKENS.local })
  await shows(page, 'Your token cannot read the status in dc1')
  await assertUsable(page, 'the overview with a local token')
})
