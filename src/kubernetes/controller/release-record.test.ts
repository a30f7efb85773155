/**
 * Tests what the controller makes of the chart's record.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock } from '#base'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { readGuardRules, reportIgnoredValues } from './release-record.ts'

test('the Event warns while values have no effect, and is cleared afterwards', async (context) => {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const eventsAfter = async (lines: string) => {
    const record = { metadata: { name: 'mesh-release', namespace: 'mesh' }, data: { 'ignored-values': lines } }
    kube.put('/api/v1/namespaces/mesh/configmaps/mesh-release', record)
    await reportIgnoredValues({ name: 'mesh', namespace: 'mesh' }, { api, clock: systemClock, log: silentLogger })
    return JSON.stringify([...kube.objects].filter(([path]) => path.includes('/events/')))
  }
  assert.equal(await eventsAfter(''), '[]')
  assert.match(
    await eventsAfter('a: unknown value\nb: unknown value'),
    /"Warning","reason":"ValuesIgnored".*a: .*; b: /,
  )
  assert.match(await eventsAfter(''), /"type":"Normal"/)
})

test('the rule about replicas lapses once the servers were scaled down by hand', async (context) => {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const annotations = { 'guard.hanse/rules': '[{"fact":"replicas","installed":"3"},{"fact":"name"}]' }
  const factsWith = async (replicas: number) => {
    const servers = { metadata: { name: 'mesh-server', annotations }, spec: { replicas } }
    kube.put('/apis/apps/v1/namespaces/mesh/statefulsets/mesh-server', servers)
    return (await readGuardRules({ name: 'mesh', namespace: 'mesh' }, api)).map(({ fact }) => fact)
  }
  assert.deepEqual(await factsWith(3), ['replicas', 'name'])
  assert.deepEqual(await factsWith(1), ['name'])
})
