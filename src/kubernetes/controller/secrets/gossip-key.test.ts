/**
 * Tests that the gossip key Secret tracks the servers' key through deletion, edits and keyring rotation.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { errorCodeOf, silentLogger, systemClock, systemRandom } from '#base'
import type { HttpClient } from '#client'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { secretNames } from '../../api/object-names.ts'
import { decodeSecretValue, encodeSecretData } from '../../api/resources.ts'
import { ControllerSettings } from '../settings.ts'
import { reconcileGossipKey } from './gossip-key.ts'
import { KubeSecretStore } from './secrets.ts'

const PATH = '/api/v1/namespaces/consul/secrets/consul-gossip-encryption-key'
const KEY = { secretName: 'consul-gossip-encryption-key', secretKey: 'key' }
const newKey = () => systemRandom.bytes(32).toString('base64')

const OWN = ControllerSettings.of({
  name: 'consul',
  release: 'consul',
  namespace: 'consul',
  datacenter: 'dc1',
  gossip: { autoGenerate: true, key: { secretName: '', secretKey: '' } },
})
const NAMED = ControllerSettings.of({ ...OWN, gossip: { autoGenerate: false, key: KEY } })

async function cluster(context: TestContext) {
  const kube = await KubeServer.start(context)
  const end = new AbortController()
  context.after(() => end.abort())
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  const secrets = new KubeSecretStore(OWN, [KEY.secretName], {
    ...dependencies,
    api: new KubeApi(kube.optionsOf('controller')),
  })
  await secrets.ready
  await eventually('the watch has started', () => kube.requests.some((request) => request.includes('watch=1')))
  return {
    /** Writes another key or deletes the Secret, as a user would. */
    async edit(key: string | undefined): Promise<void> {
      const metadata = { name: KEY.secretName, namespace: 'consul' }
      if (key === undefined) kube.delete(PATH)
      else kube.put(PATH, { metadata, data: encodeSecretData({ key }) })
      await eventually('the change is seen', () => secrets.value(KEY) === key)
    },
    /**
     * Reconciles once.
     *
     * @returns the key in the Secret afterwards
     */
    async keep(client: HttpClient | undefined, isKeyInUse: boolean, settings = OWN): Promise<string | undefined> {
      const servers = { servers: () => client, isKeyInUse: async () => isKeyInUse }
      await reconcileGossipKey(settings, secretNames(settings), { secrets, ...servers, log: silentLogger })
      const key = decodeSecretValue(kube.objects.get(PATH), 'key')
      await eventually('the change is seen', () => secrets.value(KEY) === key)
      return key
    },
  }
}

test("a deleted or edited gossip Secret is restored with the servers' key", async (context) => {
  const { edit, keep } = await cluster(context)
  const key = await keep(undefined, false)
  assert.match(key ?? '', /^[\w+/]{43}=$/, 'a key is generated for a new datacenter')

  const servers = await testServers(context, { encrypt: key, bootstrap_expect: 1 })
  const { client } = await servers.start('server-0')
  for (const edited of [undefined, newKey()]) {
    await edit(edited)
    assert.equal(await keep(client, true), key)
  }

  const next = newKey()
  for (const method of ['POST', 'PUT']) await client.expect(method, '/v1/operator/keyring', { body: { Key: next } })
  assert.equal(await keep(client, true), next, 'a rotated key reaches the Secret')

  await edit(newKey())
  await assert.rejects(keep(client, true, NAMED), (error) => {
    assert.equal(errorCodeOf(error), 'GOSSIP_KEY_DIFFERS')
    return true
  })
})

test('no new key is generated while running servers cannot be queried for their key', async (context) => {
  const { keep } = await cluster(context)
  await assert.rejects(keep(undefined, true), /is missing, and the gossip key cannot be recovered from the servers/)
})

test('servers that do not encrypt yet get a key', async (context) => {
  const { keep } = await cluster(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('server-0')
  assert.match((await keep(client, true)) ?? '', /=$/)
})
