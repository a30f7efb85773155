/**
 * Tests the controller's management access with a real server, while an operator deletes the Secret or its token.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type HanseError, silentLogger, systemClock, systemRandom } from '#base'
import { ACL_TOKEN_SELF_RESOURCE, AutoLoginHttpClient, HttpClient } from '#client'
import { eventually } from '../../../../test/support/eventually.ts'
import { externalServers } from '../../../../test/support/external-servers.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { tokenReviewer } from '../../../../test/support/pod-logins.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { allSecretNames, managementTokenSecretRef, secretNames } from '../../api/object-names.ts'
import { encodeSecretData, SECRETS } from '../../api/resources.ts'
import { reconcileServerCertificates } from '../secrets/certificates.ts'
import { KubeSecretStore } from '../secrets/secrets.ts'
import type { ServerClientCredentials } from '../servers.ts'
import { ControllerSettings } from '../settings.ts'
import { buildDesiredAclObjects, RECOVERY_AUTH_METHOD } from './acl-objects.ts'
import { aclTokenExists, canBootstrapAcls, reconcileAuthMethods, reconcileRoles } from './acl-setup.ts'
import { ManagementAccess } from './management-access.ts'

const settingsWith = (more = {}) =>
  ControllerSettings.fromJson(
    {
      name: 'consul',
      release: 'consul',
      namespace: 'mesh',
      datacenter: 'dc1',
      domain: 'consul',
      acls: { manage: true },
      ...more,
    },
    '',
    { unknownKeys: 'refuse' },
  )
const PRIMARY = settingsWith()
const INVITED = settingsWith({ invitation: { secretName: 'invitation' } })
const KEY = managementTokenSecretRef(PRIMARY)

async function cluster(t: TestContext) {
  const kube = await KubeServer.start(t)
  const api = new KubeApi(kube.optionsOf('controller'))
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, signal: t.signal, api }
  const secrets = new KubeSecretStore(PRIMARY, allSecretNames(PRIMARY), dependencies)
  await secrets.ready
  return { kube, api, secrets }
}

test('a login stands in for a lost management token, and no invalid token replaces it', async (t) => {
  const bed = await externalServers(t, { acl: { enabled: true, default_policy: 'deny' } })
  const { address } = (await bed.start('127.0.0.9')).client
  const { kube, api, secrets } = await cluster(t)
  const { method, issue } = await tokenReviewer(t)
  const jwt = issue({ namespace: 'mesh', name: 'pod', uid: '1', account: 'consul-controller' })
  const login = { method: RECOVERY_AUTH_METHOD, bearerTokenFile: bed.file('jwt', jwt) }
  const as = (who: ServerClientCredentials) => {
    const token = typeof who === 'object' && 'tokenIn' in who ? secrets.required(who.tokenIn) : ''
    const client = who === 'recovery' ? new AutoLoginHttpClient({ address }, login) : new HttpClient({ address, token })
    t.after(() => client.close())
    return client
  }
  const restart = (settings = PRIMARY) =>
    new ManagementAccess(settings, { servers: { as }, secrets, random: systemRandom })
  const isValid = (token = '') => aclTokenExists(as('nobody'), token)
  const { here, ...objects } = buildDesiredAclObjects(PRIMARY)
  const setUp = async (access: ManagementAccess) => {
    await access.bootstrap()
    await access.check()
    await reconcileRoles(access.client(), objects)
    const methods = here.methods.map((each) => ({ ...each, host: method.Config.Host }))
    await reconcileAuthMethods(access.client(), { ...here, methods }, { caPem: method.Config.CACert, jwt: 'a.b.c' })
  }
  const path = `/api/v1/namespaces/mesh/secrets/${KEY.secretName}`
  kube.put(path, { metadata: { name: KEY.secretName, namespace: 'mesh' }, data: { token: '' } })
  await eventually('the empty Secret is seen', () => secrets.has(KEY.secretName) && canBootstrapAcls(as('nobody')))
  await assert.rejects(restart().bootstrap(), { code: 'SECRET_MISSING' })
  await api.remove(SECRETS, KEY.secretName, 'mesh')
  await eventually('a new installation is bootstrapped', () => setUp(restart()))
  const token = secrets.required(KEY)

  await api.remove(SECRETS, KEY.secretName, 'mesh')
  await eventually('the Secret is gone', () => !secrets.has(KEY.secretName))
  const access = restart()
  await setUp(access)
  assert.equal(kube.objects.has(path), false)
  assert.match(access.lossError(true).message, /"consul-bootstrap-acl-token" is missing/)
  assert.match(String((access.lossError(true) as HanseError).hint), /token create .* -release-namespace mesh /)
  const forBackups = await access.tokenForBackups()
  assert.equal(await access.tokenForBackups(), forBackups)
  assert.equal((await access.client().get(ACL_TOKEN_SELF_RESOURCE, { token: forBackups ?? '' })).Local, false)

  kube.put(path, { metadata: { name: KEY.secretName, namespace: 'mesh' }, data: encodeSecretData({ token }) })
  await eventually('the stored token is used again', () => !access.usesLogin)
  const { AccessorID, SecretID } = await access.client().get(ACL_TOKEN_SELF_RESOURCE)
  assert.equal(SecretID, token)
  await as('recovery').expect('DELETE', `/v1/acl/token/${AccessorID}`)
  await setUp(access)
  assert.match(access.lossError(true).message, /do not recognize/)
  assert.equal(await isValid(token), false)

  const local = managementTokenSecretRef(INVITED)
  await restart(INVITED).ensureLocalToken(async () => true)
  await eventually("running servers accept a member's restored token", () => isValid(secrets.required(local)))
})

test('the controller does not replace a CA that running servers use', async (t) => {
  const { kube, secrets } = await cluster(t)
  const settings = settingsWith({ servers: { certificates: true } })
  const dependencies = { secrets, clock: systemClock, isCaInUse: async () => true }
  await assert.rejects(reconcileServerCertificates(settings, secretNames(settings), dependencies), {
    code: 'CA_KEY_LOST',
  })
  assert.equal(kube.objects.has('/api/v1/namespaces/mesh/secrets/consul-ca-key'), false)
})
