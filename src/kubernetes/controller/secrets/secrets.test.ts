/**
 * Tests which Secrets the controller caches in a namespace that also has unrelated Secrets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { encodeSecretData } from '../../api/resources.ts'
import { KubeSecretStore } from './secrets.ts'

const PATH = '/api/v1/namespaces/consul/secrets'

test('unrelated Secrets are not cached, and are listed in pages', async (context) => {
  const kube = await KubeServer.start(context)
  const put = (name: string) =>
    kube.put(`${PATH}/${name}`, { metadata: { name, namespace: 'consul' }, data: encodeSecretData({ key: name }) })
  for (let at = 0; at < 50; at++) put(`of-others-${at}`)
  put('consul-gossip-encryption-key')

  const end = new AbortController()
  context.after(() => end.abort())
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  const release = { release: 'consul', namespace: 'consul' }
  const names = ['consul-gossip-encryption-key', 'consul-ca-cert']
  const secrets = new KubeSecretStore(release, names, {
    ...dependencies,
    api: new KubeApi(kube.optionsOf('controller')),
  })
  await secrets.ready
  await eventually('the watch has started', () => kube.requests.some((request) => request.includes('watch=1')))

  assert.equal(secrets.value({ secretName: names[0] ?? '', secretKey: 'key' }), names[0])
  assert.equal(secrets.has('of-others-1'), false)
  put('of-others-51')
  put('consul-ca-cert')
  await eventually('the new Secret is cached', () => secrets.has('consul-ca-cert'))
  assert.equal(secrets.has('of-others-51'), false)

  const lists = kube.requests.filter((request) => !request.includes('watch=1'))
  assert.equal(lists.length, 3)
  for (const request of kube.requests) {
    const { searchParams } = new URL(request.split(' ')[1] ?? '', 'https://kubernetes')
    // Helm stores each revision of each release in a Secret.
    assert.equal(searchParams.get('fieldSelector'), 'type!=helm.sh/release.v1')
    const known = /^(?:limit|continue|fieldSelector|watch|allowWatchBookmarks|resourceVersion|timeoutSeconds)$/
    assert.deepEqual(
      [...searchParams.keys()].filter((key) => !known.test(key)),
      [],
    )
  }
})

test('a Secret that the release did not create is not overwritten', async (context) => {
  const kube = await KubeServer.start(context)
  const put = (name: string, manager: string, labels = {}) => {
    const metadata = { name, namespace: 'consul', labels, managedFields: [{ manager }] }
    kube.put(`${PATH}/${name}`, { metadata, data: encodeSecretData({ key: 'before' }) })
  }
  put('foreign', 'kubectl-create')
  put('earlier', 'unknown', { 'managed-by': 'consul-k8s' })
  put('unlabelled', 'hanse-consul')
  const end = new AbortController()
  context.after(() => end.abort())
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  const api = new KubeApi(kube.optionsOf('controller'))
  const names = ['foreign', 'earlier', 'unlabelled']
  const secrets = new KubeSecretStore({ release: 'consul', namespace: 'consul' }, names, { ...dependencies, api })
  await secrets.ready
  await assert.rejects(secrets.write('foreign', { key: 'after' }), { code: 'SECRET_NOT_OWNED' })
  for (const name of names.slice(1)) await secrets.write(name, { key: 'after' })
  assert.deepEqual(
    names.map((name) => kube.objects.get(`${PATH}/${name}`)?.data),
    ['before', 'after', 'after'].map((key) => encodeSecretData({ key })),
  )
})
