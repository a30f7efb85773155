/**
 * Tests what `-wait` concludes from a cluster's resources and their conditions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONSUL_API_GROUP, CUSTOM_RESOURCE_KINDS, PORT_EXCEPTIONS } from '#kubernetes'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { checkCustomResources } from './unsynced-resources.ts'

const condition = (type: string, reason = '') => ({ type, status: reason ? 'False' : 'True', reason, message: reason })

const resource = (kind: string, name: string, spec: object, ...conditions: readonly object[]) => ({
  ...{ kind, metadata: { name, namespace: 'default' }, spec },
  status: { conditions },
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
