/**
 * Tests that a rotation in a real server waits for the controller, and which Secrets the controller changes.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { errorCodeOf, errorMessageOf, silentLogger, systemClock, systemRandom } from '#base'
import { type HttpClient, ROTATION_STATUS_RESOURCE } from '#client'
import { certificatesFromPem, checkTlsIdentity, ZERO_TIME } from '#codec'
import { fetchActiveGossipKey } from '#federation'
import { newCa } from '../../../../test/support/datacenter.ts'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { allSecretNames, secretNames } from '../../api/object-names.ts'
import { encodeSecretData } from '../../api/resources.ts'
import { aclTokenExists } from '../acl/acl-setup.ts'
import { reconcileReplicationToken } from '../acl/replication-token.ts'
import { reconcileServerCertificates } from '../secrets/certificates.ts'
import { KubeSecretStore, MANAGED_BY_LABELS } from '../secrets/secrets.ts'
import { ControllerSettings, type SecretKeyRef } from '../settings.ts'
import { caForSecondaries } from './federation-secret.ts'
import { SecretRotationReconciler } from './rotated-secrets.ts'
import { SECRETS_STATUS_ENDPOINT } from './trust-api.ts'

const SETTINGS = ControllerSettings.fromJson(
  {
    ...{ name: 'consul', release: 'consul', namespace: 'consul', datacenter: 'dc1', domain: 'consul' },
    servers: { certificates: true },
    gossip: { key: { secretName: 'keys', secretKey: 'gossip' } },
    acls: { manage: true, createReplicationToken: true },
  },
  '',
  { unknownKeys: 'refuse' },
)
const NAMES = secretNames(SETTINGS)

/** Starts a primary, a fake Kubernetes API with the release's Secrets, and the controller's part in rotations. */
async function primary(context: TestContext) {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const [bootstrap, replication] = [randomUUID(), randomUUID()]
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: bootstrap } }
  const dc1 = await bed.make({ name: 'dc1', token: bootstrap, settings: { acl, auto_encrypt: { allow_tls: true } } })
  dc1.startServer()
  await dc1.ready()
  await eventually('the trust record exists', () => dc1.client.get(ROTATION_STATUS_RESOURCE))

  const kube = await KubeServer.start(context)
  const end = new AbortController()
  context.after(() => end.abort())
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  const api = new KubeApi(kube.optionsOf('controller'))
  const secrets = new KubeSecretStore(SETTINGS, allSecretNames(SETTINGS), { ...dependencies, api })
  const put = async (key: SecretKeyRef, value: string, labels: object = MANAGED_BY_LABELS) => {
    const metadata = { name: key.secretName, namespace: 'consul', labels, managedFields: [{ manager: 'kubectl' }] }
    const data = encodeSecretData({ [key.secretKey]: value, other: 'kept' })
    kube.put(`/api/v1/namespaces/consul/secrets/${key.secretName}`, { metadata, data })
    await eventually('the change is seen', () => secrets.value(key) === value)
  }
  await put(NAMES.bootstrapToken, bootstrap)
  await put(NAMES.replicationToken, replication)
  await put(NAMES.gossipKey, bed.gossipKey)

  const clients = new Map<string, HttpClient>()
  context.after(() => {
    for (const client of clients.values()) client.close()
  })
  const clientWith = (token: string) => {
    const client = clients.get(token) ?? dc1.as(token)
    clients.set(token, client)
    return client
  }
  // Stands in for the controller's logins, which also work after the bootstrap token is revoked.
  const login = { client: dc1.client }
  const management = () => clientWith(secrets.required(NAMES.bootstrapToken))
  const time = { skippedMs: 0 }
  const rotated = new SecretRotationReconciler(SETTINGS, {
    ...{ ...dependencies, secrets, management, component: () => login.client, recovery: () => login.client },
    clock: { ...systemClock, nowMs: () => systemClock.nowMs() + time.skippedMs },
    isPrimary: () => true,
    writeFederationSecret: async () => {},
  })
  const ensureReplicationToken = () => reconcileReplicationToken(SETTINGS, management(), { ...dependencies, secrets })
  await ensureReplicationToken()
  assert.equal(await rotated.reconcile(), false)

  const rotation = async () => (await login.client.get(ROTATION_STATUS_RESOURCE)).Rotation
  /** Runs the controller until the rotation satisfies a condition. */
  const runUntil = (what: string, isReached: (text: string, isFinished: boolean) => boolean) =>
    eventually(what, async () => {
      await rotated
        .reconcile()
        .catch((error: unknown) => assert.equal(errorCodeOf(error), 'SECRETS_STALE', errorMessageOf(error)))
      const now = await rotation()
      assert.ok(isReached(JSON.stringify(now?.WaitingFor), now?.FinishedAt !== ZERO_TIME), JSON.stringify(now))
    })
  return {
    ...{ bed, dc1, secrets, put, login, time, rotated, rotation, runUntil, bootstrap, replication },
    ...{ clientWith, management, ensureReplicationToken },
    rotate: (body: object) => login.client.expect('PUT', ROTATION_STATUS_RESOURCE.path, { body }),
    finish: () => runUntil('the rotation finishes', (_, isFinished) => isFinished),
  }
}

test('a rotation and the Secrets of a release', { timeout: 120_000 }, async (context) => {
  const world = await primary(context)
  const { secrets, put, rotate, finish, runUntil, login, management } = world

  await context.test('the old gossip key stays until the controller has updated its Secret', async () => {
    await rotate({ Target: 'gossip' })
    await eventually('the rotation waits', async () =>
      assert.match(JSON.stringify(await world.rotation()), /"Done":2,.*the controller has not checked the Secrets yet/),
    )
    await finish()
    assert.notEqual(secrets.value(NAMES.gossipKey), world.bed.gossipKey)
    assert.equal(secrets.value(NAMES.gossipKey), await fetchActiveGossipKey(login.client))
    assert.equal(secrets.value({ secretName: 'keys', secretKey: 'other' }), 'kept')
  })

  await context.test(
    "a user's Secret is named and not changed, and holds the rotation for a limited time",
    async () => {
      await put(NAMES.gossipKey, 'of the user', {})
      await rotate({ Target: 'gossip' })
      await runUntil('the rotation names the Secret', (waits) => /keys \(update this Secret yourself/.test(waits))
      await assert.rejects(world.rotated.reconcile(), { code: 'SECRETS_STALE' })
      world.time.skippedMs += 10 * 60_000
      await finish()
      assert.equal(secrets.value(NAMES.gossipKey), 'of the user')
      await put(NAMES.gossipKey, 'of the controller')
    },
  )

  await context.test("the local CA is skipped in a user's Secret, and otherwise replaced step by step", async () => {
    const { ca, root } = world.bed
    await put(NAMES.caCert, ca.certPem)
    await put(NAMES.caKey, ca.keyPem, {})
    await rotate({ Target: 'local-ca' })
    await finish()
    assert.equal(secrets.value(NAMES.caKey), ca.keyPem)

    await put(NAMES.caKey, `${ca.keyPem}\n`)
    await secrets.write(NAMES.caKey.secretName, { 'tls.key': ca.keyPem, 'tls.crt': ca.certPem })
    await world.rotated.reconcile()
    // Like the chart's agents, it mounts the Secret with the CA.
    const settings = {
      ...{ server: false, bootstrap_expect: undefined, primary_datacenter: undefined, connect: undefined },
      retry_join: [`127.0.0.1:${world.dc1.ports.serf_lan}`],
      acl: { enabled: true, default_policy: 'deny', tokens: { agent: world.bootstrap } },
      tls: { defaults: { ca_file: join(root, 'dc1', 'ca.pem') } },
      auto_encrypt: { tls: true },
      leave_on_terminate: true,
    }
    const gossipKey = await fetchActiveGossipKey(login.client)
    const agent = await world.bed.make({ name: 'dc1', node: 'n1', label: 'n1', gossipKey, settings })
    agent.startServer()
    await agent.ready()
    await eventually('the rotation starts', () => rotate({ Target: 'local-ca' }))
    const mounted = () => ({
      caPem: secrets.required(NAMES.caCert),
      certPem: secrets.required({ secretName: NAMES.serverCert, secretKey: 'tls.crt' }),
      keyPem: secrets.required({ secretName: NAMES.serverCert, secretKey: 'tls.key' }),
    })
    await eventually('the rotation finishes', async () => {
      await world.rotated.reconcile()
      await reconcileServerCertificates(SETTINGS, NAMES, { secrets, clock: systemClock })
      // Stands in for the kubelet.
      for (const [name, text] of Object.entries(mounted()))
        writeFileSync(join(root, 'dc1', name.replace('Pem', '.pem')), text)
      await login.client.expect('PUT', '/v1/agent/reload')
      const rotation = await world.rotation()
      assert.notEqual(rotation?.FinishedAt, ZERO_TIME, JSON.stringify(rotation))
    })
    const [now, nowMs] = [mounted(), Date.now()]
    checkTlsIdentity({ ...now, caPem: ca.certPem }, { nowMs })
    checkTlsIdentity({ ...now, certPem: now.caPem, keyPem: secrets.required(NAMES.caKey) }, { nowMs })
    assert.throws(() => checkTlsIdentity({ ...now, ...ca }, { nowMs }), { code: 'X509_UNKNOWN_CA' })
    const members = JSON.stringify(await login.client.json('GET', '/v1/agent/members'))
    assert.ok(members.includes(`"lca":"${(await world.rotation())?.ID}"`), members)
    await agent.ready()
    await agent.server?.stop()
  })

  await context.test('revoked tokens are replaced, and never created again', async () => {
    const ManagementSecretID = randomUUID()
    await rotate({ Target: 'replication', Compromised: true, ManagementSecretID })
    login.client = world.clientWith(ManagementSecretID)
    await finish()
    // As if a backup of the Secret had been restored.
    await put(NAMES.replicationToken, world.replication)
    await world.ensureReplicationToken()
    await eventually('the Secret changes', () => secrets.value(NAMES.replicationToken) !== world.replication)
    const known = (tokens: readonly string[]) => Promise.all(tokens.map((each) => aclTokenExists(management(), each)))
    assert.deepEqual(await known([world.bootstrap, world.replication]), [false, false])
    assert.deepEqual(await known([NAMES.bootstrapToken, NAMES.replicationToken].map((key) => secrets.required(key))), [
      true,
      true,
    ])
  })

  await context.test('an oversized check is refused, and a rotation can stop waiting for the controller', async () => {
    const body = { Step: '', StaleSecrets: ['two\nlines'] }
    await assert.rejects(login.client.expect('PUT', SECRETS_STATUS_ENDPOINT.path, { body }), /must be one line/)
    await rotate({ Target: 'gossip' })
    await login.client.expect('DELETE', SECRETS_STATUS_ENDPOINT.path)
    await eventually('the rotation finishes', async () => (await world.rotation())?.FinishedAt !== ZERO_TIME)
  })
})

test("the federation secret has the release's CA until a rotation withdraws it, and never the key of an operator's CA", () => {
  const [own, next] = [newCa(), newCa()]
  const both = { CertPEM: next.certPem + own.certPem, KeyPEM: next.keyPem }
  assert.equal(caForSecondaries(own, undefined), own)
  assert.equal(caForSecondaries(own, { CertPEM: own.certPem, KeyPEM: '' }), own)
  const during = caForSecondaries(own, both)
  assert.equal(during.keyPem, own.keyPem)
  assert.deepEqual(certificatesFromPem(during.certPem, 'caCert').map(String), [own.certPem, next.certPem])
  assert.deepEqual(caForSecondaries(own, { ...both, CertPEM: next.certPem }), next)
  assert.equal(caForSecondaries(own, { CertPEM: next.certPem, KeyPEM: '' }), own)
})
