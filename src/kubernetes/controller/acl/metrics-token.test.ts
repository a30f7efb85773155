/**
 * Tests the token for Prometheus with real servers.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import type { Datacenter } from '../../../../test/support/datacenter.ts'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { startInvited } from '../../../../test/support/invited.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { allSecretNames, secretNames } from '../../api/object-names.ts'
import { KubeSecretStore } from '../secrets/secrets.ts'
import { ControllerSettings } from '../settings.ts'
import { metricsPolicy } from './acl-objects.ts'
import { aclTokenExists } from './acl-setup.ts'
import { reconcileMetricsToken } from './metrics-token.ts'

const settingsOf = (more: object) =>
  ControllerSettings.fromJson(
    { name: 'consul', release: 'consul', namespace: 'consul', metricsToken: true, ...more },
    '',
    {
      unknownKeys: 'refuse',
    },
  )

async function startPrimary(context: TestContext) {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const management = randomUUID()
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: management } }
  const dc1 = await bed.make({ name: 'dc1', token: management, settings: { acl } })
  dc1.startServer()
  await dc1.ready()
  return { bed, dc1 }
}

async function checkLifeCycle(context: TestContext, { client }: Datacenter, settings: ControllerSettings) {
  const end = new AbortController()
  context.after(() => end.abort())
  const api = new KubeApi((await KubeServer.start(context)).optionsOf('controller'))
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  const secrets = new KubeSecretStore(settings, allSecretNames(settings), dependencies)
  await secrets.ready
  const reconcile = (given = settings) => reconcileMetricsToken(given, client, { ...dependencies, secrets })
  const key = secretNames(settings).metricsToken
  const tokenAfter = async (earlier?: string) => {
    await reconcile()
    await eventually('the Secret has a new token', () => assert.notEqual(secrets.value(key), earlier))
    return secrets.required(key)
  }
  const scrape = async (token: string) => (await client.request('GET', '/v1/agent/metrics', { token })).status

  const token = await tokenAfter()
  await reconcile()
  assert.equal(await scrape(token), 200)
  assert.equal((await client.request('PUT', '/v1/kv/key', { token })).status, 403)

  const self = await client.request('GET', '/v1/acl/token/self', { token })
  await client.expect('DELETE', `/v1/acl/token/${JSON.parse(self.body.toString()).AccessorID}`)
  const next = await tokenAfter(token)
  assert.deepEqual([await aclTokenExists(client, token), await aclTokenExists(client, next)], [false, true])

  const policyPath = `/v1/acl/policy/name/${metricsPolicy(settings).Name}`
  const { ID } = (await client.json('GET', policyPath)) as { ID: string }
  await client.expect('DELETE', `/v1/acl/policy/${ID}`)
  await eventually('the policy is gone', async () => assert.equal(await scrape(next), 403))
  const last = await tokenAfter(next)
  assert.equal(await scrape(last), 200)

  await reconcile({ ...settings, metricsToken: false })
  assert.equal(await aclTokenExists(client, last), false)
}

test('the token is read-only, is replaced if it or its policy is deleted, and ends with the monitor', async (context) => {
  const { dc1 } = await startPrimary(context)
  await checkLifeCycle(context, dc1, settingsOf({ datacenter: 'dc1' }))
})

test('an invited datacenter keeps the token without a grant', async (context) => {
  const { bed, dc1 } = await startPrimary(context)
  dc1.startGateway(await bed.address())
  const dc2 = await startInvited(bed, dc1, { name: 'dc2' })
  await checkLifeCycle(context, dc2, settingsOf({ datacenter: 'dc2', invitation: { secretName: 'invitation' } }))
})
