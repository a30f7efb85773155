/**
 * Tests what preflight and `-wait` conclude from a cluster's resources and their conditions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONSUL_API_GROUP, ControllerSettings, CUSTOM_RESOURCE_KINDS, PORT_EXCEPTIONS } from '#kubernetes'
import { checkCustomResources } from '../cluster/unsynced-resources.ts'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { localEntryWarnings } from './local-entries-check.ts'

const condition = (type: string, reason = '') => ({ type, status: reason ? 'False' : 'True', reason, message: reason })

const resource = (kind: string, name: string, spec: object, ...conditions: readonly object[]) => ({
  ...{ kind, metadata: { name, namespace: 'default' }, spec },
  status: { conditions },
})

test('before defaults 0.5, the resources that will begin to apply and the allows that will end are listed', async () => {
  const cluster = new FakeCluster()
  const sources = [{ name: 'web', action: 'allow' }]
  cluster.objects[`serviceintentions.${CONSUL_API_GROUP}`] = ['api', 'same'].map((name) =>
    resource('ServiceIntentions', name, { destination: { name }, sources }, condition('Synced')),
  )
  cluster.objects[`serviceresolvers.${CONSUL_API_GROUP}`] = [
    resource('ServiceResolver', 'pay', {}, condition('Synced', 'ExternallyManagedConfigError')),
    resource('ServiceResolver', 'same', {}, condition('Synced')),
  ]
  const [web, job, bad] = [
    ['web', 'allow'],
    ['job', 'allow'],
    ['bad', 'deny'],
  ].map(([Name, Action]) => ({ Name, Action }))
  cluster.api = async () => [
    { Name: 'api', Sources: [web, job, bad] },
    { Name: 'same', Sources: [web] },
  ]
  const settings = { ...ControllerSettings.fromJson(cluster.settings, '', { unknownKeys: 'skip' }), defaults: '0.4' }
  const listed = async (defaults: string) =>
    (await localEntryWarnings(settings, { ...settings, defaults }, cluster)).map(({ text }) => text).join('\n')
  assert.match(
    await listed('0.5'),
    /^ServiceIntentions default\/api omits "job", so .*\nServiceResolver default\/pay is not synced.*$/,
  )
  assert.equal(await listed('0.4'), '')
  const restricted = [...sources, { name: '*', permissions: [{ action: 'allow', http: { pathPrefix: '/public' } }] }]
  cluster.objects[`serviceintentions.${CONSUL_API_GROUP}`] = [
    resource('ServiceIntentions', 'api', { destination: { name: 'api' }, sources: restricted }, condition('Synced')),
  ]
  assert.match(await listed('0.5'), /^ServiceIntentions default\/api omits "job", so /)
  cluster.objects[`servicedefaults.${CONSUL_API_GROUP}`] = [
    resource('ServiceDefaults', 'bad', { unknownField: 1 }, condition('Synced', 'InvalidSpecError')),
  ]
  assert.match(await listed('0.5'), /ServiceDefaults default\/bad is not synced .* will fail closed/)
  cluster.api = () => Promise.reject(new Error('no server'))
  assert.match(await listed('0.5'), /^could not determine which of the federation's allows will end/)
})

test('an unpublished resource does not fail a local wait, and is named by a wait for all datacenters', async () => {
  const cluster = new FakeCluster()
  const kinds = [...CUSTOM_RESOURCE_KINDS, PORT_EXCEPTIONS].map(({ plural }) => `${plural}.${CONSUL_API_GROUP}`)
  cluster.objects[kinds.join(',')] = [
    resource('ServiceResolver', 'pay', {}, condition('Synced'), condition('Published', 'PrimaryUnreachable')),
    resource('ServiceResolver', 'own', {}, condition('Synced'), condition('Published', 'ClusterScope')),
    resource('ServiceResolver', 'all', {}, condition('Synced'), condition('Published')),
  ]
  const check = (isLocal: boolean) => checkCustomResources(cluster, undefined, { namespace: undefined, isLocal })
  assert.deepEqual(await check(true), { obstacles: [] })
  const { obstacles, warning } = await check(false)
  assert.match(
    obstacles.join('\n'),
    /^ServiceResolver default\/pay: applies only in this cluster .*PrimaryUnreachable$/,
  )
  assert.match(warning ?? '', /only in this cluster: ServiceResolver default\/own$/)
})
