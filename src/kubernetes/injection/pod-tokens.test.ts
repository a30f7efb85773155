/**
 * Tests that login tokens are deleted once their pod is gone, and that other tokens are kept.
 */
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import { HttpClient } from '#client'
import type { KubeApi } from '../api/kube-api.ts'
import { deleteOrphanedTokens, podExists } from './pod-tokens.ts'

const OLD = '2026-01-01T00:00:00Z'
const GONE_POD = { Namespace: 'shop', Name: 'old', UID: '2' }
const login = (meta: object) => `token created via login: ${JSON.stringify(meta)}`

/**
 * Starts a fake server that has these tokens.
 *
 * @returns a client, and the accessor IDs that were deleted
 */
async function servers(
  t: TestContext,
  tokens: readonly { readonly AccessorID: string; readonly Description: string; readonly KubernetesPod?: object }[],
) {
  const deleted: string[] = []
  const server = createServer((request, response) => {
    if (request.method === 'DELETE') {
      deleted.push(request.url?.split('/').at(-1) ?? '')
      response.end('true')
      return
    }
    assert.equal(request.url, '/v1/acl/tokens?authmethod=pods')
    response.end(JSON.stringify(tokens.map((token) => ({ CreateTime: OLD, ...token }))))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  assert.ok(typeof address === 'object' && address)
  const client = new HttpClient({ address: `127.0.0.1:${address.port}` })
  t.after(() => {
    client.close()
    server.close()
  })
  return { client, deleted }
}

test('deleteOrphanedTokens() deletes the tokens of pods that are gone or were recreated under the same name', async (t) => {
  const { client, deleted } = await servers(t, [
    { AccessorID: 'here', Description: login({ pod: 'shop/web', uid: '1' }) },
    { AccessorID: 'before', Description: login({ pod: 'shop/web', uid: '0' }) },
    { AccessorID: 'without-uid', Description: login({ pod: 'shop/web' }) },
    { AccessorID: 'gone', Description: login({ pod: 'shop/old', uid: '2' }) },
    { AccessorID: 'unlabelled', Description: login({ pod: 'shop/debugged', uid: '3' }) },
    { AccessorID: 'bound', Description: login({ pod: 'shop/web', uid: '1' }), KubernetesPod: GONE_POD },
    { AccessorID: 'of-a-person', Description: 'my token' },
    { AccessorID: 'of-a-component', Description: login({ component: 'controller' }) },
    { AccessorID: 'odd', Description: 'token created via login: {"pod"' },
  ])
  const pods = [{ metadata: { name: 'web', namespace: 'shop', uid: '1' } }]
  await deleteOrphanedTokens(
    client,
    'pods',
    async () => pods,
    new ManualClock(0, Date.parse(OLD) + 3_600_000),
    async ({ pod }) => pod === 'shop/debugged',
  )
  assert.deepEqual(deleted, ['before', 'gone', 'bound'])
})

test('deleteOrphanedTokens() keeps recent tokens, whose pod may not be known yet', async (t) => {
  const { client, deleted } = await servers(t, [
    { AccessorID: 'new', Description: login({ pod: 'shop/new', uid: '3' }) },
  ])
  await deleteOrphanedTokens(
    client,
    'pods',
    async () => [],
    new ManualClock(0, Date.parse(OLD) + 60_000),
    async () => false,
  )
  assert.deepEqual(deleted, [])
})

test('podExists() compares name and UID, and sends only valid names to the API server', async () => {
  const asked: string[] = []
  const list = async (_: unknown, namespace: string, { fieldSelector }: { readonly fieldSelector: string }) => {
    asked.push(`${namespace} ${fieldSelector}`)
    if (namespace === 'down') throw new Error('the API server is unreachable')
    return { items: [{ metadata: { name: 'web', uid: '1' } }] }
  }
  const exists = (pod: string, uid?: string, only?: string) =>
    podExists({ list } as unknown as KubeApi, { pod, ...(uid === undefined ? {} : { uid }) }, only)
  for (const pod of ['', 'shop', '/web', '../web', 'shop/web,status.phase=Running', `shop/${'x'.repeat(254)}`])
    assert.equal(await exists(pod), false, pod)
  assert.equal(await exists('shop/web', '1', 'consul'), false)
  assert.deepEqual(asked, [])
  assert.deepEqual([await exists('shop/web', '1'), await exists('shop/web', undefined, 'shop')], [true, true])
  assert.deepEqual([await exists('shop/web', '0'), await exists('shop/db')], [false, false])
  assert.equal(asked[0], 'shop metadata.name=web')
  // A failed lookup must not be treated as a deleted pod.
  await assert.rejects(exists('down/web'), /unreachable/)
})
