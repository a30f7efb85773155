/**
 * Tests preflight's warnings about the identities of Jobs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ControllerSettings } from '#kubernetes'
import { FakeCluster, testJob } from '../testing/fake-cluster.ts'
import { identityChangeWarnings } from './identity-check.ts'

test('the Jobs in the mesh whose identity 0.4 changes are listed, although they have no pods', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true, byDefault: true })
  const owner = 'CronJob/report'
  cluster.objects['jobs.batch'] = [
    testJob('nightly-dump', { owner: 'Backup/nightly' }),
    testJob('report-29000000', { owner }),
    testJob('migrate'),
    ...['identity-from-owner', 'connect-inject'].map((name) =>
      testJob(name, { owner, annotations: { [`consul.hashicorp.com/${name}`]: 'false' } }),
    ),
  ]
  const settings = ControllerSettings.fromJson(cluster.settings, '', { unknownKeys: 'skip' })
  const found = await identityChangeWarnings(
    { ...settings, defaults: '0.3' },
    { ...settings, defaults: '0.4' },
    cluster,
  )
  assert.deepEqual(
    found.map(({ text }) => text),
    ['new pods of Job shop/nightly-dump will call as "shop_nightly" instead of "shop_nightly-dump"'],
  )
})

test('a user who may not list Jobs is told that they were not checked', async (context) => {
  const cluster = new FakeCluster({ qualifiedNames: true, byDefault: true })
  context.mock.method(cluster, 'kubectl', () => Promise.reject(new Error('Error from server (Forbidden)')))
  const settings = ControllerSettings.fromJson(cluster.settings, '', { unknownKeys: 'skip' })
  const found = await identityChangeWarnings(
    { ...settings, defaults: '0.3' },
    { ...settings, defaults: '0.4' },
    cluster,
  )
  assert.match(found.map(({ level, text }) => `${level}: ${text}`).join(), /^warning: skipped the check for Jobs/)
})
