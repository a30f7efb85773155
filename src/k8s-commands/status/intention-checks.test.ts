/**
 * Tests what `hanse k8s check` says about intentions, with the entries of a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CUSTOM_RESOURCE_KINDS, PORT_EXCEPTIONS } from '#kubernetes'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { testService, testSlice } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import { ClusterConnection } from '../cluster/cluster-connection.ts'
import { checkCustomResources } from '../cluster/unsynced-resources.ts'
import { FakeCluster, podIn } from '../testing/fake-cluster.ts'
import { checkIntentions } from './intention-checks.ts'

const RESOURCES = 'serviceintentions.consul.hashicorp.com'

const intentions = (namespace: string, name: string) => ({
  metadata: { namespace, name: name === '*' ? 'all' : name },
  spec: { destination: { name }, sources: [{ name: 'web', action: 'allow' }] },
})

test('the check finds intentions that protect nothing, and allows without a resource', async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const Service = { Service: 'shop_vm' }
  await eventually('it is registered', () =>
    client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n1', Address: '127.0.0.1', Service } }),
  )
  async function check(...resources: readonly ReturnType<typeof intentions>[]) {
    const cluster = new FakeCluster({ qualifiedNames: true })
    cluster.address = client.address
    cluster.objects[RESOURCES] = [...resources]
    for (const [name, more] of Object.entries({ db: {}, old: { deletionTimestamp: '2027-01-01T00:00:00Z' } })) {
      const pod = podIn('Running', `shop/${name}-1`, { spec: { serviceAccountName: `${name}-account` } })
      cluster.pods.push({ ...pod, metadata: { namespace: 'shop', name: `${name}-1`, ...more } })
      const endpoints = [{ addresses: ['10.1.0.1'], targetRef: { name: `${name}-1` } }]
      const slice = { ...testSlice(`shop/${name}`, []), endpoints }
      cluster.objects['services'] = [...(cluster.objects['services'] ?? []), testService(`shop/${name}`)]
      cluster.objects['endpointslices'] = [...(cluster.objects['endpointslices'] ?? []), slice]
    }
    const connection = new ClusterConnection(cluster)
    const findings = await checkIntentions(connection).finally(() => connection.close())
    return findings.map(({ level, what, text, hint = '' }) => `${level} ${what}: ${text} => ${hint}`).join('\n')
  }

  assert.match(await check(intentions('shop', 'db')), /^problem ServiceIntentions shop\/db: .*shop\/db have no/)
  assert.match(await check(intentions('shop', 'db')), /=> label the namespace/)
  assert.match(await check(intentions('shop', 'db-account')), /^problem .* Service shop\/db have/)
  assert.match(await check(intentions('shop', '*')), /^warning .* Service shop\/db have/)
  assert.match(await check(intentions('consul', '*')), /^problem .*covers only the namespace "consul"/)
  assert.match(await check(intentions('shop', 'old')), /^ok .*does not exist yet/)
  assert.equal(await check(intentions('shop', 'vm')), '')

  const checkEntry = async (
    owner: string,
    Action = 'allow',
    more = {},
    ...resources: readonly ReturnType<typeof intentions>[]
  ) => {
    const Meta = owner && { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': owner, ...more }
    const body = { Kind: 'service-intentions', Name: 'shop_vm', Meta: Meta || {}, Sources: [{ Name: 'web', Action }] }
    await client.expect('PUT', '/v1/config', { body })
    return await check(...resources)
  }
  for (const owner of ['dc1', 'dc2/(none)'])
    assert.match(
      await checkEntry(owner),
      /^warning .*shop_vm: allows "web" .*: hanse config delete -context dc1 -kind service-intentions -name shop_vm$/,
    )
  assert.equal(await checkEntry('dc1', 'allow', {}, intentions('shop', 'vm')), '')
  assert.equal(await checkEntry('dc1', 'deny'), '')
  assert.equal(await checkEntry('dc1', 'allow', { 'hanse/copies': 'dc2' }), '')
  for (const owner of ['dc2', 'dc1/blue', '']) assert.equal(await checkEntry(owner), '', owner)
})

test('the condition Enforceable neither blocks -wait nor hides an unpublished resource from it', async () => {
  const obstacles = async (published: string) => {
    const cluster = new FakeCluster({ qualifiedNames: true })
    const conditions = Object.entries({ Synced: 'True', Published: published, Enforceable: 'False' }).map(
      ([type, status]) => ({ type, status, observedGeneration: 1 }),
    )
    const object = { metadata: { namespace: 'bank', name: 'api', generation: 1 }, status: { conditions } }
    const kinds = [...CUSTOM_RESOURCE_KINDS, PORT_EXCEPTIONS].map(({ plural, group }) => `${plural}.${group}`)
    cluster.objects[kinds.join()] = [object]
    return (await checkCustomResources(cluster, undefined, { namespace: 'shop', isLocal: false })).obstacles.length
  }
  assert.deepEqual([await obstacles('True'), await obstacles('Unknown')], [0, 1])
})
