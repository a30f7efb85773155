/**
 * Tests that the controller creates its GatewayClass when it can, and leaves another product's class alone.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { ControllerSettings } from '../settings.ts'
import { DefaultGatewayClassInstaller } from './default-gateway-class.ts'

const CLASSES = '/apis/gateway.networking.k8s.io/v1/gatewayclasses'

test('the GatewayClass is created once its CRD exists, unless its name is taken', async (context) => {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
  const reconcile = (className: string) => {
    const settings = ControllerSettings.fromJson({ name: 'mesh', apiGateways: { className } }, '', {
      unknownKeys: 'refuse',
    })
    return new DefaultGatewayClassInstaller(settings, dependencies, () => {}).reconcile()
  }
  const stored = (name: string) => JSON.stringify(kube.objects.get(`${CLASSES}/${name}`))
  kube.put('/apis/rbac.authorization.k8s.io/v1/clusterroles/mesh-api-gateway', {
    metadata: { name: 'mesh-api-gateway' },
  })

  kube.setUnserved([CLASSES])
  await reconcile('consul')
  assert.equal(stored('consul'), undefined)

  kube.setUnserved([])
  await reconcile('consul')
  assert.match(stored('consul'), /"kind":"ClusterRole","name":"mesh-api-gateway".*gateway-controller/)

  const foreign = { metadata: { name: 'taken' }, spec: { controllerName: 'example.com/other' } }
  kube.put(`${CLASSES}/taken`, foreign)
  const before = stored('taken')
  await reconcile('taken')
  assert.equal(stored('taken'), before)
})
