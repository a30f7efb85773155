/**
 * Tests which tokens the controller uses to call its release's servers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCodeOf, silentLogger, systemClock, systemRandom } from '#base'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { allSecretNames, secretNames } from '../api/object-names.ts'
import { KubeSecretStore } from './secrets/secrets.ts'
import { ServerApiClientPool } from './servers.ts'
import { ControllerSettings } from './settings.ts'

const OPEN = ControllerSettings.of({ name: 'consul', release: 'consul', namespace: 'consul', datacenter: 'dc1' })
const MANAGED = ControllerSettings.of({ ...OPEN, acls: { ...OPEN.acls, manage: true } })

test('without ACLs, the servers are called without a token, so no Secret is needed', async (context) => {
  const kube = await KubeServer.start(context)
  const end = new AbortController()
  context.after(() => end.abort())
  const { signal } = end
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, signal }
  const api = new KubeApi(kube.optionsOf('controller'))
  const secrets = new KubeSecretStore(OPEN, allSecretNames(OPEN), { ...dependencies, api })
  await secrets.ready
  const names = secretNames(OPEN)
  const asManager = { tokenIn: names.bootstrapToken }
  const open = new ServerApiClientPool(OPEN, names, secrets, signal)
  assert.equal(open.as(asManager), open.as('nobody'))
  assert.throws(
    () => new ServerApiClientPool(MANAGED, names, secrets, signal).as(asManager),
    (error) => {
      assert.equal(errorCodeOf(error), 'SECRET_MISSING')
      return true
    },
  )
})
