/**
 * Runs the page on catalog sync. Its query from a machine is in external-servers.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Page } from '../support/pages.ts'
import { withHello } from './hello.ts'

const hello = withHello()

test('an annotated Service is in the catalog until sync is turned off', { timeout: 600_000 }, async () => {
  const clusters = hello()
  const page = new Page('docs/guides/catalog-sync.md')
  const services = 'hanse catalog services -context dc1'
  clusters.write('sync.yaml', page.text('sync.yaml'))
  clusters.write('web.yaml', page.text('web.yaml'))
  try {
    await page.run('enable', clusters)
    await page.run('start', clusters)
    await page.until('apply', clusters)
    assert.doesNotMatch(clusters.sh(services), /^server-hello$/m)
  } finally {
    await page.run('undo', clusters)
  }
  await clusters.until('the instance is removed', services, (text) => !text.includes('web-shop'))
})
