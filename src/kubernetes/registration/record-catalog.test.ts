/**
 * Tests that the Services which a real server rejects do not hold back the others.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpClient } from '#client'
import { KubernetesService } from '#codec'
import { KUBERNETES_SERVICE_LIMITS } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { extractRecordLimitMessage, ServiceRecordSync } from './record-catalog.ts'

const { recordsPerNamespace } = KUBERNETES_SERVICE_LIMITS
const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}${index}`)

function recordOf(ID: string, fields: Partial<KubernetesService> = {}): KubernetesService {
  const [Namespace = '', Name = ''] = ID.split('/')
  return KubernetesService.of({ ID, Namespace, Name, Service: `${Namespace}_${Name}`, ...fields })
}

test('records on a real server', { timeout: 120_000 }, async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const client = new HttpClient({ address: server.client.address })
  context.after(() => client.close())
  const catalog = new ServiceRecordSync()
  await eventually('the server is ready', () => catalog.read(client))
  const write = async (keys: readonly string[], wantedOf = (key: string) => [recordOf(key)]) => {
    const pending = new Set(keys)
    const rejections = await catalog.write(client, pending, wantedOf)
    assert.deepEqual(new Set(rejections.map(({ item }) => item)), pending)
    return rejections
  }

  await context.test('an invalid record holds back no other, even in its namespace', async () => {
    const rejections = await write(numbered('a/s', 10), (key) => [
      recordOf(key, key === 'a/s3' ? { Service: '*' } : {}),
    ])
    assert.deepEqual(
      rejections.map(({ item }) => item),
      ['a/s3'],
    )
  })

  await context.test('a full namespace can only update and delete, and leaves room for others', async (t) => {
    assert.deepEqual(await write(numbered('greedy/s', recordsPerNamespace - 1)), [])
    const requests = t.mock.method(client, 'expect')
    const rejections = await write(['b/first', ...numbered('greedy/more', 500), 'b/last'])
    assert.equal(rejections.length, 499)
    for (const { error } of rejections)
      assert.equal(
        extractRecordLimitMessage(error),
        `namespace "greedy" has reached the limit of ${recordsPerNamespace} records`,
      )
    assert.ok(requests.mock.callCount() < 20)

    const changed = await write(['greedy/new', 'greedy/s0'], (key) => [recordOf(key, { AnyPort: true })])
    assert.deepEqual(
      changed.map(({ item }) => item),
      ['greedy/new'],
    )
    assert.deepEqual(
      await write(['greedy/new', 'greedy/s0'], (key) => (key === 'greedy/s0' ? [] : [recordOf(key)])),
      [],
    )
    assert.deepEqual(await catalog.read(client), [])
  })
})
