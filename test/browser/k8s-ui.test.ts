/**
 * `hanse k8s ui` in Chromium: from the file that the command gives to the browser, to a signed-in page.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { chromium } from 'playwright-core'
import { contextCluster } from '../support/context-cluster.ts'
import { eventually } from '../support/eventually.ts'
import { HANSE, Programs } from '../support/programs.ts'
import { assertUsable, button, CHROMIUM, shows } from './browser.ts'

test('the viewer is signed in, in every tab of one browser', async (t) => {
  const { folder, logins, root } = await contextCluster(t)
  const register = (Name: string) => root.expect('PUT', '/v1/agent/service/register', { body: { Name, Port: 80 } })
  await register('billing')
  const [launcher, opened] = [join(folder, 'browser'), join(folder, 'opened')]
  writeFileSync(launcher, `#!/bin/sh\nprintf %s "$*" > '${opened}'`, { mode: 0o700 })
  const programs = new Programs()
  t.after(() => programs.stop())
  const command = programs.start('ui', [HANSE, 'k8s', 'ui', '-context', 'viewer'], { env: { BROWSER: launcher } })
  await command.says('/sign-in#')
  const link = new URL(/^http:.*/m.exec(command.output)?.[0] ?? '')
  await eventually('the browser is started', () => assert.match(readFileSync(opened, 'utf8'), /^file:\S+\.html$/))
  const file = readFileSync(opened, 'utf8')
  assert.equal(statSync(fileURLToPath(file)).mode & 0o077, 0)

  const browser = await chromium.launch(CHROMIUM)
  t.after(() => browser.close())
  const [own, other] = [await browser.newContext(), await browser.newContext()]
  const errors: string[] = []
  own.on('weberror', (error) => errors.push(error.error().message))
  own.on('console', (message) => /Content Security Policy/.test(message.text()) && errors.push(message.text()))
  const page = await own.newPage()
  await page.goto(file, { waitUntil: 'commit' })
  await page.getByText('Signed in to viewer as viewer').waitFor()
  await shows(page, 'Certificates')
  assert.equal(page.url(), `${link.origin}/ui/`)
  assert.equal(await button(page, 'Log out').count(), 0)
  await assertUsable(page, 'the home page')

  const tab = await own.newPage()
  await tab.goto(link.href, { waitUntil: 'commit' })
  await tab.getByRole('link', { name: 'Services' }).first().click()
  await shows(tab, 'billing')
  const [login] = await logins()
  const stored = await tab.evaluate('JSON.stringify([localStorage, sessionStorage, document.cookie])')
  assert.ok(login && !String(stored).includes(login.SecretID))
  await root.expect('DELETE', `/v1/acl/token/${login.AccessorID}`)
  await register('shipping')
  await shows(tab, 'shipping')
  assert.deepEqual(errors, [])

  const stranger = await other.newPage()
  await stranger.goto(`${link.origin}/ui/dc1/services`, { waitUntil: 'commit' })
  await shows(stranger, 'To sign in, run "hanse k8s ui"')
  await stranger.goto(link.href)
  await shows(stranger, 'This link was already used')
  assert.equal((await command.ended).code, 1)
  assert.match(command.output, /someone else may have had your session/)
  assert.deepEqual([await logins(), existsSync(fileURLToPath(file))], [[], false])
})
