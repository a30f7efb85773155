/**
 * Runs the manual's pages on a running federation: the list of members, a staged rollout and a grant.
 */
import { test } from 'node:test'
import { Page } from '../support/pages.ts'
import { withHello } from './hello.ts'

const clusters = withHello()

test('the members are listed', async () => {
  await new Page('docs/operations/members.md').until('members', clusters())
})

test('a change is rolled out one cluster at a time', async (t) => {
  const page = new Page('docs/guides/staged-rollout.md')
  t.after(() => page.run('undo', clusters()))
  await page.run('prepare', clusters())
  clusters().write('resolver.yaml', page.text('resolver.yaml'))
  await page.run('first', clusters())
  await page.until('call', clusters())
  await page.run('differences', clusters())
  await page.until('next', clusters())
})

test("a grant lets a secondary publish a namespace's resources", async (t) => {
  const page = new Page('docs/guides/grant.md')
  clusters().write('cart.yaml', page.text('cart.yaml'))
  await page.run('apply', clusters())
  await page.until('not-published', clusters())
  await page.run('grant', clusters())
  t.after(() => page.run('revoke', clusters()))
  await page.until('published', clusters())
  await page.run('delete', clusters())
  const list = page.example('published').command
  await clusters().until('the entry is withdrawn', list, (text) => !text.includes('shop_cart'))
})
