/**
 * Tests the warnings that preflight gives when the generation of defaults is raised.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ControllerSettings } from '#kubernetes'
import { testPod, testService } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { checkDefaults } from './defaults-check.ts'

test('a release with gateways is warned that 0.3 distrusts forwarding headers', async () => {
  const warns = async (defaults: string, enabled: boolean) => {
    const settings = ControllerSettings.of({
      defaults,
      apiGateways: { ...ControllerSettings.of().apiGateways, enabled },
    })
    const upgrade = { settings: { ...settings, defaults: '0.3' }, objects: [] }
    const findings = await checkDefaults({ settings, servers: 1 }, upgrade, {} as ClusterTools)
    return findings.some(({ level, hint }) => level === 'warning' && hint?.includes('hanse/trusted-proxies'))
  }
  assert.deepEqual([await warns('', true), await warns('', false), await warns('0.3', true)], [true, false, false])
})

test('the identities that 0.3 changes at the next restart are listed', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  cluster.pods = ['web', 'api'].map((name) => testPod(`a/${name}`, { spec: { serviceAccountName: 'web' } }))
  cluster.objects['services'] = [testService('a/web'), testService('a/api')]
  const settings = ControllerSettings.fromJson(cluster.settings, '', { unknownKeys: 'skip' })
  const findings = await checkDefaults(
    { settings, servers: 1 },
    { settings: { ...settings, defaults: '0.3' }, objects: [] },
    cluster,
  )
  assert.deepEqual(
    findings.flatMap(({ text }) => (text.includes('will call as') ? text : [])),
    ['new pods of a/api will call as "a_web" instead of "a_api"'],
  )
})
