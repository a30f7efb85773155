/**
 * Tests the token for Prometheus with a real server.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { allSecretNames, secretNames } from '../../api/object-names.ts'
import { KubeSecretStore } from '../secrets/secrets.ts'
import { ControllerSettings } from '../settings.ts'
import { aclTokenExists } from './acl-setup.ts'
import { reconcileMetricsToken } from './metrics-token.ts'

const SETTINGS = ControllerSettings.fromJson(
  { name: 'consul', release: 'consul', namespace: 'consul', datacenter: 'dc1', metricsToken: true },
  '',
  { unknownKeys: 'refuse' },
)

test('the token is read-only, is replaced after a revocation, and ends with the monitor', async (context) => {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const management = randomUUID()
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: management } }
  const dc1 = await bed.make({ name: 'dc1', token: management, settings: { acl } })
  dc1.startServer()
  await dc1.ready()
  const end = new AbortController()
  context.after(() => end.abort())
  const api = new KubeApi((await KubeServer.start(context)).optionsOf('controller'))
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  const secrets = new KubeSecretStore(SETTINGS, allSecretNames(SETTINGS), dependencies)
  await secrets.ready
  const { client } = dc1
  const reconcile = (settings = SETTINGS) => reconcileMetricsToken(settings, client, { ...dependencies, secrets })
  const key = secretNames(SETTINGS).metricsToken
  const tokenAfter = async (earlier?: string) => {
    await reconcile()
    await eventually('the Secret has a new token', () => assert.notEqual(secrets.value(key), earlier))
    return secrets.required(key)
  }

  const token = await tokenAfter()
  await reconcile()
  assert.equal((await client.request('GET', '/v1/agent/metrics', { token })).status, 200)
  assert.equal((await client.request('PUT', '/v1/kv/key', { token })).status, 403)

  const self = await client.request('GET', '/v1/acl/token/self', { token })
  await client.expect('DELETE', `/v1/acl/token/${JSON.parse(self.body.toString()).AccessorID}`)
  const next = await tokenAfter(token)
  assert.deepEqual([await aclTokenExists(client, token), await aclTokenExists(client, next)], [false, true])

  await reconcile({ ...SETTINGS, metricsToken: false })
  assert.equal(await aclTokenExists(client, next), false)
})
