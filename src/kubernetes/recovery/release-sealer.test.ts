/**
 * Tests what the controller encrypts for backups, and when.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { generateBackupKey } from '#backup'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { allSecretNames } from '../api/object-names.ts'
import { encodeSecretData } from '../api/resources.ts'
import { KubeSecretStore } from '../controller/secrets/secrets.ts'
import { ControllerSettings } from '../controller/settings.ts'
import { helmValuesIn, unsealRelease } from './release-backup.ts'
import { ReleaseSealer } from './release-sealer.ts'

const helmRecord = (name: string, config: unknown) => ({
  release: gzipSync(JSON.stringify({ chart: { metadata: { name } }, config })).toString('base64'),
})

test("the release's values and Secrets are encrypted again only when they change", async (context) => {
  const kube = await KubeServer.start(context)
  const put = (name: string, values: Record<string, string>, labels = {}) => {
    const metadata = { name, namespace: 'mesh', labels }
    kube.put(`/api/v1/namespaces/mesh/secrets/${name}`, { metadata, data: encodeSecretData(values) })
  }
  for (const name of ['gossip', 'c-auth-method', 'c-restored', 'invited', 's3', 'unrelated']) put(name, { key: 'old' })
  for (const version of ['9', '10']) put(`helm.v${version}`, helmRecord('hanse', { version }), { version })
  const { identity, recipient } = await generateBackupKey()
  const settings = ControllerSettings.of({
    name: 'c',
    namespace: 'mesh',
    gossip: { autoGenerate: false, key: { secretName: 'gossip', secretKey: 'key' } },
    invitation: { secretName: 'invited', secretKey: '' },
    backup: { recipients: [recipient], secrets: ['s3', 'missing'], configMaps: [] },
  })
  const end = new AbortController()
  context.after(() => end.abort())
  const api = new KubeApi(kube.optionsOf('controller'))
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  const secrets = new KubeSecretStore(settings, allSecretNames(settings), dependencies)
  const sealer = new ReleaseSealer(settings, secrets, dependencies, () => {})
  const sealed = async () => {
    await sealer.reconcile()
    return await unsealRelease(secrets.required({ secretName: 'c-release-backup', secretKey: 'release' }), identity)
  }
  const untilSealed = (expected: readonly string[]) =>
    eventually('the Secrets are encrypted', async () => {
      const saved = (await sealed()).secrets.map(({ metadata, data }) => `${metadata.name} ${atob(data?.key ?? '')}`)
      assert.deepEqual(saved, expected)
    })

  await untilSealed(['gossip old', 's3 old'])
  assert.deepEqual((await sealed()).values, { version: '10' })
  assert.ok(!kube.requests.some((each) => each.startsWith('PUT')))
  put('gossip', { key: 'new' })
  await untilSealed(['gossip new', 's3 old'])

  const invitation = { secretName: '', secretKey: '' }
  const managed = ControllerSettings.of({ ...settings, invitation, acls: { ...settings.acls, manage: true } })
  await new ReleaseSealer(managed, secrets, dependencies, () => {}).reconcile('spare')
  await eventually('another token takes the place of a deleted one', async () => {
    const copy = await unsealRelease(
      secrets.required({ secretName: 'c-release-backup', secretKey: 'release' }),
      identity,
    )
    const saved = copy.secrets.find(({ metadata }) => metadata.name === 'c-bootstrap-acl-token')
    assert.deepEqual(saved?.data, { token: btoa('spare') })
  })

  kube.delete('/api/v1/namespaces/mesh/secrets/gossip')
  await eventually('the deletion is known', () => !secrets.has('gossip'))
  const requests = kube.requests.length
  await sealer.reconcile()
  assert.equal(kube.requests.length, requests)
})

test("a parent chart's values, and a record in an unknown format, count as unknown", () => {
  const read = (values: Record<string, string>) =>
    helmValuesIn({ metadata: { name: '' }, data: encodeSecretData(values) })
  assert.deepEqual(read(helmRecord('hanse', undefined)), {})
  assert.equal(read(helmRecord('platform', { hanse: {} })), undefined)
  assert.equal(read({ release: 'other' }), undefined)
})
