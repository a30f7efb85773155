/**
 * Follows the manual's page on a database replica in another cluster.
 */
import { test } from 'node:test'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { DATABASE_IMAGE } from './images.ts'
import { acquireFederation } from './shared-federation.ts'

test('a PostgreSQL replica in dc2 follows its primary in dc1', { timeout: 1_200_000 }, async (t) => {
  const clusters = new Clusters({ isReused: true })
  t.after(() => clusters.end())
  await Promise.all([acquireFederation(clusters), clusters.shAsync(DATABASE_IMAGE.load)])
  const page = new Page('docs/guides/database-replica.md')
  // The clusters cannot pull the official image. This one has Debian's build of the same major version.
  clusters.write('postgresql.yaml', page.text('postgresql.yaml').replace('postgres:15', DATABASE_IMAGE.tag))
  await page.run('primary', clusters)
  await page.run('replica', clusters)
  await page.run('write', clusters)
  await page.until('read', clusters)
  await page.run('undo', clusters)
})
