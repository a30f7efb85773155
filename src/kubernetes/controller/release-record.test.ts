/**
 * Tests the Event about Helm values that have no effect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock } from '#base'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { reportIgnoredValues } from './release-record.ts'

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
