/**
 * Single sign-on in Chromium against a real OpenID Connect provider, from the web UI and from `hanse login`.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { configureSingleSignOn, type IdentityProvider, startIdentityProvider } from '../support/identity-provider.ts'
import { HANSE } from '../support/programs.ts'
import { assertUsable, button, picture, shows, TestBrowser } from './browser.ts'

const MANAGEMENT = randomUUID()
const bed = new TestBed()
let dc1: Datacenter
let provider: IdentityProvider
let browser: TestBrowser
let listenAddress = ''

before(async () => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  dc1 = await bed.make({ name: 'dc1', token: MANAGEMENT, settings: { acl, ui_config: { enabled: true } } })
  dc1.startServer()
  // With another host name than the provider's, the redirects cross sites.
  const server = `localhost:${dc1.ports.http}`
  listenAddress = await bed.address()
  provider = await startIdentityProvider([`http://${server}/ui/oidc/callback`, `http://${listenAddress}/oidc/callback`])
  browser = await TestBrowser.start(server)
  await eventually('the management token works', () => dc1.client.json('GET', '/v1/acl/token/self'))
  await configureSingleSignOn(dc1.client, provider.config)
})
afterEach(async () => {
  await browser?.closePages()
  assert.deepEqual(browser?.errors, [])
})
after(async () => {
  await browser?.close()
  provider?.close()
  await bed.stop()
})

async function signIn(page: Page, user: string): Promise<void> {
  await page.getByLabel('User', { exact: true }).fill(user)
  await button(page, 'Sign in').click()
}

async function logIn(path: string, user: string): Promise<Page> {
  const page = await browser.open(path)
  await button(page, 'Log in').first().click()
  await button(page, 'Log in with Example Corp').waitFor()
  await assertUsable(page, 'the login')
  await picture(page, 'single-sign-on')
  await button(page, 'Log in with Example Corp').click()
  await signIn(page, user)
  return page
}

const tokens = async () => (await dc1.client.json('GET', '/v1/acl/tokens?authmethod=company')) as readonly object[]

test('a user logs in, gets the role of their group on the page that they left, and logs out', async () => {
  const page = await logIn('/ui/dc1/acls/roles', 'ada')
  await page.locator('.account').getByText('ada@example.com').waitFor()
  await shows(page, 'readers')
  assert.equal(new URL(page.url()).href, `http://localhost:${dc1.ports.http}/ui/dc1/acls/roles`)
  assert.partialDeepStrictEqual(await tokens(), [{ Roles: [{ Name: 'readers' }] }])
  await page.reload()
  await button(page, 'Log out').click()
  await eventually('the token is deleted', async () => assert.deepEqual(await tokens(), []))
  assert.equal(await page.evaluate('sessionStorage.length + localStorage.length'), 0)
})

test("a user who binds nothing is told so, and the server's log says why", async () => {
  const page = await logIn('/ui/', 'bob')
  await page.getByRole('alert').getByText('Your account has no permissions here').waitFor()
  await dc1.server?.says(/no binding rule grants anything.*bob@example.com.*sales/)
  assert.deepEqual(await tokens(), [])
})

test('a cancelled login, and a link to the callback, log nobody in', async () => {
  const page = await logIn('/ui/', '')
  await page.getByText('The identity provider refused the login: access_denied').waitFor()
  await page.goto('/ui/oidc/callback?code=x&state=y')
  await page.getByText('This login did not begin in this tab.').waitFor()
})

test('hanse login saves a token once the user has logged in with the browser', async () => {
  const sink = join(bed.root, 'token')
  const flags = ['-type=oidc', '-method=company', `-token-sink-file=${sink}`]
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${dc1.ports.http}`, BROWSER: 'true' }
  const words = [HANSE, 'login', ...flags, `-oidc-callback-listen-addr=${listenAddress}`]
  const login = bed.programs.start('hanse login', words, { env })
  await login.says(/https:\S+\n/)
  const page = await browser.open(/https:\S+/.exec(login.output)?.[0] ?? '')
  await signIn(page, 'ada')
  await page.getByText('You are logged in to Hanse').waitFor()
  assert.equal((await login.ended).code, 0)
  const token = await dc1.client.json('GET', '/v1/acl/token/self', { token: readFileSync(sink, 'utf8') })
  assert.partialDeepStrictEqual(token, { Roles: [{ Name: 'readers' }], LoginUser: { Name: 'ada@example.com' } })
})
