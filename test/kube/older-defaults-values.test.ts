/**
 * Tests the chart without a generation of defaults: its warning, and the features with a switch of their own. Needs
 * Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Rendered, render } from './rendering.ts'

const dataOf = (objects: readonly Rendered[], key: string) => objects.find(({ data }) => data?.[key])?.data?.[key] ?? ''
const settingsOf = (objects: readonly Rendered[]) => ({
  ...JSON.parse(dataOf(objects, 'controller.json')),
  ...JSON.parse(dataOf(objects, 'further.json')),
})

test('the notes and the record warn of an unset generation, but not of an explicit one', async () => {
  const unset = await render({ global: { acls: { manageSystemACLs: true } } })
  const warning = dataOf(unset, 'unset-defaults')
  assert.match(warning, /off: TLS, gossip encryption, namespaces, .*\. For a new .* --set global.defaults=0.6\./)
  const notes = dataOf(unset, 'text')
  assert.ok(notes.replace(/\s+/g, ' ').includes(`WARNING: ${warning}`))
  assert.match(notes, /hanse k8s ui -context.*team-access.md.*emergencies.*"consul-consul-bootstrap-acl-token"/s)
  assert.doesNotMatch(notes, /kubectl|-viewer/)
  assert.doesNotMatch(dataOf(await render({}, ['--is-upgrade']), 'text'), /WARNING/)
  assert.doesNotMatch(JSON.stringify(await render({ global: { defaults: '0.2' } })), /global.defaults is not set/)
})

test('the notes name the access roles if the release has them', async () => {
  const objects = await render({
    global: { name: 'mesh', tls: { enabled: true }, acls: { manageSystemACLs: true, accessRoles: true } },
  })
  assert.match(
    dataOf(objects, 'text'),
    /mesh-viewer, mesh-operator or mesh-administrator: see docs\/guides\/team-access.md/,
  )
})

test('values that older defaults ignore take effect only with their switch, which secures nothing else', async () => {
  const values = {
    syncCatalog: { enabled: true },
    dns: { enableRedirection: true },
    connectInject: { enabled: true },
    server: { exposeService: { enabled: true, type: 'NodePort', nodePort: { grpc: 30014 } } },
  }
  const effects = { catalogSync: /toK8S/, dnsRedirection: /byDefault\\":true,\\"domains/, acceptClusters: /30014/ }
  const ignoring = await render(values)
  const { tls, acls } = settingsOf(ignoring)
  for (const [key, effect] of Object.entries(effects)) {
    assert.match(dataOf(ignoring, 'ignored-values'), new RegExp(`requires global.optIn.${key}`))
    assert.doesNotMatch(JSON.stringify(ignoring), effect)
    const objects = await render({ ...values, global: { optIn: { [key]: true } } })
    const settings = settingsOf(objects)
    for (const each of Object.values(effects)) assert.equal(each.test(JSON.stringify(objects)), each === effect, key)
    assert.doesNotMatch(dataOf(objects, 'ignored-values'), new RegExp(key))
    assert.deepEqual([settings.optIn, settings.tls, settings.acls], [{ [key]: true }, tls, acls])
    assert.equal(dataOf(objects, 'accept-clusters.json') !== '', key === 'acceptClusters')
  }
})

test('the switches change nothing under a generation that has their features', async () => {
  const optIn = { acceptClusters: true, catalogSync: true, dnsRedirection: true }
  assert.deepEqual(await render({ global: { defaults: '0.5', optIn } }), await render({ global: { defaults: '0.5' } }))
})

test('external servers need no generation, and still never get a token in plaintext by default', async () => {
  const externalServers = { enabled: true, hosts: ['servers.example'], k8sAuthMethodHost: 'https://kubernetes.example' }
  const external = (global: object) => render({ global, server: { enabled: false }, externalServers })
  const acls = { bootstrapToken: { secretName: 'token' } }
  const plain = await external({})
  assert.deepEqual([settingsOf(plain).tls.enabled, settingsOf(plain).acls.manage], [false, false])
  assert.match(JSON.stringify(plain), /"cleanup","-detach"/)
  const secured = settingsOf(await external({ acls, tls: { caCert: { secretName: 'ca' } } }))
  assert.deepEqual([secured.tls.enabled, secured.acls.manage], [true, true])
  await assert.rejects(external({ acls }), /require global.tls.caCert.secretName/)
  assert.equal(settingsOf(await external({ acls, tls: { enabled: false } })).tls.enabled, false)
})
