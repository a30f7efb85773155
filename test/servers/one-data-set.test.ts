/**
 * Servers of one datacenter that do not share a store: only the server with the oldest data keeps serving.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { startGossip } from '#gossip'
import { openMemoryStore, type StoreEngine } from '#store'
import { makeCa, makeCertificate, tlsSettings } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { sharedStore, type TestServer, testServers } from '../support/servers.ts'

const limit = { timeout: 60_000 }

/** Gives each server a separate store, as with the embedded store. */
async function apart(context: TestContext, settings = {}, stores = new Map<string, StoreEngine>()) {
  const servers = await testServers(context, { bootstrap_expect: 1, ...settings }, async (name) => {
    const store = stores.get(name) ?? (await openMemoryStore())
    stores.set(name, store)
    return sharedStore(store)
  })
  // Hooks run in registration order, so the servers have stopped by then.
  context.after(async () => {
    for (const store of stores.values()) await store.close()
  })
  return servers
}

const lanOf = ({ agent }: TestServer) => agent.core.gossip.lan

async function serves({ client }: TestServer): Promise<void> {
  assert.equal((await client.request('PUT', '/v1/kv/still', { body: 'here' })).status, 200)
}

test('a second server that would start with an empty store fails to start, with a hint', limit, async (context) => {
  const datacenter = await apart(context)
  const first = await datacenter.start('s1')
  await assert.rejects(datacenter.start('s2'), (error: Error & { code?: string; hint?: string }) => {
    assert.equal(error.code, 'OTHER_DATA')
    assert.match(
      error.message,
      /"dc1": server "s1" \(127\.0\.0\.1:\d+\) has a store created at .*this server would start with an empty store/,
    )
    assert.match(error.hint ?? '', /bootstrap_expect = 3.*store\.etcd\.endpoints/)
    return true
  })
  await serves(first)
})

test('when two separately started servers meet, the one with the newer store stops', limit, async (context) => {
  const datacenter = await apart(context)
  const first = await datacenter.start('s1')
  const second = await datacenter.start('s2', { retry_join: [] })
  await serves(second)
  // The older data wins, regardless of which server initiates the join.
  await lanOf(first).join([`127.0.0.1:${lanOf(second).port}`])
  assert.match(
    (await second.agent.stopped) ?? '',
    /server "s1".*this server's store was created at .*\nhint: multiple servers must share an etcd/,
  )
  await serves(first)
})

test(
  'a server whose store was deleted counts as new, regardless of the age of its data directory',
  limit,
  async (context) => {
    const stores = new Map<string, StoreEngine>()
    const datacenter = await apart(context, {}, stores)
    await (await datacenter.start('emptied')).agent.shutdown()
    const real = await datacenter.start('real', { retry_join: [] })
    await stores.get('emptied')?.close()
    stores.delete('emptied')
    const emptied = await datacenter.start('emptied', { retry_join: [] })
    await lanOf(real).join([`127.0.0.1:${lanOf(emptied).port}`])
    const stopped = await Promise.race([emptied.agent.stopped, real.agent.stopped])
    assert.match(stopped ?? '', /server "real".*this server's store was created at /)
    await serves(real)
  },
)

test('a gossip member that only claims to be a server cannot stop a real server', limit, async (context) => {
  const datacenter = await apart(context)
  const first = await datacenter.start('s1')
  const own = lanOf(first).members()[0]
  const tags = { ...own?.tags, id: 'ffffffff-0000-4000-8000-000000000000', port: '1' }
  const lan = { bindAddress: '127.0.0.1', bindPort: 0, tags }
  const liar = await startGossip({ nodeName: 'liar', datacenter: 'dc1', nodeId: tags.id, lan })
  context.after(() => liar.shutdown())
  assert.equal((await liar.lan.join([`127.0.0.1:${lanOf(first).port}`])).joined, 1)
  await eventually('the data set query has failed', () => {
    assert.ok(first.log.some((line) => /failed to check whether another server uses the same store.*liar/.test(line)))
  })
  await serves(first)
  await first.agent.shutdown()
  await serves(await datacenter.start('s1', { retry_join: [`127.0.0.1:${liar.lan.port}`] }))
})

test('a server without a certificate from the CA cannot stop a server that has one', limit, async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-tls-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const datacenter = await apart(context)
  await datacenter.start('older')
  const tls = { internal_rpc: tlsSettings(makeCertificate(folder, makeCa(), 'server.dc1.consul')) }
  const real = await datacenter.start('real', { tls })
  await eventually('the data set query has failed', () => {
    assert.ok(real.log.some((line) => /failed to check whether another server uses the same store.*older/.test(line)))
  })
  await serves(real)
})
