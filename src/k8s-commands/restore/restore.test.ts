/**
 * Tests the values with which a restore renders the chart.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HANSE_VERSION, systemClock, systemRandom } from '#base'
import type { HelmValues } from '#kubernetes'
import type { ToolRunOptions } from '../cluster/cluster-tools.ts'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { restoreCluster } from './restore.ts'
import { backupSource } from './restore-source.ts'

/** @returns the values of each attempt to render a chart that refuses them all */
async function attempts(values: HelmValues | undefined, set: readonly string[] = []): Promise<readonly unknown[]> {
  const rendered: unknown[] = []
  const tools = new (class extends FakeCluster {
    override async helm(_: readonly string[], { input }: ToolRunOptions = {}): Promise<string> {
      rendered.push(JSON.parse(String(input)))
      throw new Error('the values mention none of TLS, ACLs and gossip encryption')
    }
  })()
  const saved = {
    release: 'consul',
    namespace: 'consul',
    name: 'consul',
    datacenter: 'dc1',
    secrets: [],
    configMaps: [],
  }
  const options = {
    ...{ archive: new Uint8Array(), source: backupSource({ ...saved, values }), tools, chart: 'chart' },
    ...{ valuesFiles: ['own.yaml'], set, preparesOnly: false, isDryRun: true, configuresDns: false },
  }
  const dependencies = { clock: systemClock, random: systemRandom, signal: tools.signal, print: () => undefined }
  await assert.rejects(restoreCluster(options, dependencies), /mention none/)
  return rendered
}

test('only a source that is known to have had no TLS opts out of protection', async () => {
  assert.deepEqual(await attempts({}), [{}, { global: { tls: { enabled: false } } }])
  assert.deepEqual(await attempts(undefined), [{}])
  assert.deepEqual(await attempts({}, ['global.defaults=0.6']), [{}])
  for (const global of [{ defaults: '0.6', optIn: { catalogSync: true } }, { tls: { enabled: true } }])
    assert.deepEqual(await attempts({ global }, ['global.defaults=null']), [{ global }])
})

test("a backup's pinned image moves to this version, unless the user names one", async () => {
  const pinned = (image: string) => ({ global: { image, tls: { enabled: true } } })
  const stored = pinned('registry.example.com/hanse:0.4.0')
  assert.deepEqual(await attempts(stored), [pinned(`registry.example.com/hanse:${HANSE_VERSION}`)])
  assert.deepEqual(await attempts(stored, ['global.image=own']), [stored])
  assert.deepEqual(await attempts(pinned('hanse:own')), [pinned('hanse:own')])
})
