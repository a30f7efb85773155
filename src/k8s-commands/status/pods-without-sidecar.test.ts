/**
 * Tests which pods without a sidecar `-wait` names, and what a user with few permissions gets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONNECT_INJECT_KEY } from '#kubernetes'
import { readReleaseSettings } from '../cluster/releases.ts'
import { FakeCluster, podIn } from '../testing/fake-cluster.ts'
import { listPodsWithoutSidecar } from './pods-without-sidecar.ts'

function barePod(namespace: string, name: string, inject: string, more: object = {}) {
  const metadata = { namespace, name, annotations: { [CONNECT_INJECT_KEY]: inject }, ...more }
  return { ...podIn('Running', `${namespace}/${name}`), metadata }
}

test("a tenant sees its namespace's terminating and invalid pods", async () => {
  class Tenant extends FakeCluster {
    override async kubectl(args: readonly string[]): Promise<string> {
      if (args.includes('--all-namespaces') || args[1] === 'namespaces') throw new Error('forbidden')
      return args[1] === 'namespace' ? '{"metadata":{"name":"shop"}}' : super.kubectl(args)
    }
  }
  const tools = new Tenant({ qualifiedNames: true })
  tools.pods = [
    barePod('shop', 'old', 'true', { deletionTimestamp: '2027-01-01T00:00:00Z' }),
    barePod('shop', 'typo', 'maybe'),
    barePod('shop', 'outside', 'false'),
    barePod('bank', 'other', 'true'),
  ]
  const { obstacles, warning } = await listPodsWithoutSidecar(
    tools,
    await readReleaseSettings(undefined, tools),
    'shop_api',
  )
  assert.deepEqual(
    obstacles.map((line) => line.split(':')[0]),
    ['pod shop/old (terminating)', 'pod shop/typo'],
  )
  assert.equal(warning, undefined)
})

test('a forbidden list is an obstacle', async () => {
  for (const kind of ['pods', 'namespaces']) {
    const tools = new FakeCluster()
    tools.pods = [barePod('shop', 'db', '')]
    tools.failures[kind] = `${kind} is forbidden`
    const settings = await readReleaseSettings(undefined, tools)
    const text = `cannot determine whether all pods have their sidecars: ${kind} is forbidden`
    assert.deepEqual(await listPodsWithoutSidecar(tools, settings, ''), { obstacles: [text] })
  }
})
