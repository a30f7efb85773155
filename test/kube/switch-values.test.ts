/**
 * Tests that no release loses a protection by accident, and that too old a release is refused. Needs Helm, but no
 * cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '#agent'
import { merged, primaryValues, secondaryValues } from './installation.ts'
import { previousChart, type Rendered, render, renderAsGiven } from './rendering.ts'
import { switchesAs, switchesIn, upgrade, verdict } from './switches.ts'

const KEY = 'pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s='
const asUpgrade = (values: object) => renderAsGiven(values, ['--is-upgrade'])
const configured = (extraConfig: unknown) => ({ server: { extraConfig } })

test('an installation that mentions no protection is refused with two remedies, which both work', async () => {
  const { message } = await renderAsGiven({}).then(
    () => assert.fail('rendered'),
    (error: Error) => error,
  )
  const [, recommended = '', optOut = ''] = /--set (\S+)\. .* set (\S+)\. /.exec(message) ?? []
  assert.match(switchesIn(await renderAsGiven({}, ['--set', recommended])), /^tls acls namespaces .*gossip/)
  assert.equal(switchesIn(await renderAsGiven({}, ['--set', optOut])), '')
  for (const values of [{ global: { enableConsulNamespaces: true } }, configured({ log_level: 'debug', acl: {} })])
    await assert.rejects(renderAsGiven(values), /mention none of TLS, ACLs and gossip encryption/)
})

test('any mention of a protection suffices, and an upgrade or a release that joins a datacenter needs none', async () => {
  const accepted = [
    { global: { acls: { manageSystemACLs: false } } },
    { global: { bootstrapACLs: true } },
    { global: { gossipEncryption: { secretName: 'own', secretKey: 'key' } } },
    { global: { datacenter: 'dc2', federation: { invitation: { secretName: 'invitation' } } } },
    { global: { enabled: false }, externalServers: { hosts: ['192.0.2.1'] }, client: { enabled: true } },
    configured({ encrypt: KEY }),
    configured('{"acl": {"tokens": {"agent": "a"}, "enabled": true}}'),
    configured({ retry_join: ['192.0.2.1'] }),
  ]
  for (const values of accepted) await renderAsGiven(values)
  assert.equal(switchesIn(await upgrade(await render({}), {})), '')
})

test("the values of Consul's federation guide turn ACLs and gossip encryption off by omission, in both roles", async () => {
  for (const values of [primaryValues(), secondaryValues('dc2', 'https://api.invalid')]) {
    const without = async (...keys: readonly string[]) => {
      const global = Object.fromEntries(keys.map((key) => [key, undefined]))
      return switchesIn(await renderAsGiven(merged(values, { global })))
    }
    assert.match(await without(), /^tls acls consul-\S+$/)
    assert.match(await without('acls'), /^tls consul-\S+$/)
    assert.equal(await without('acls', 'gossipEncryption'), 'tls')
  }
})

test('Helm and the webhook refuse to turn a switch off by omission, but not by a value', async () => {
  const values = switchesAs(true)
  const installed = await renderAsGiven(values)
  for (const key of Object.keys(values.global)) {
    const omitting = merged(values, { global: { [key]: undefined } })
    const [message = ''] = (await verdict(installed, await renderAsGiven(omitting))).split('. To make the change')
    assert.match(message, new RegExp(`^cannot turn off [\\w ]+ by omitting global\\.${key}`))
    await assert.rejects(upgrade(installed, omitting), (error: Error) => error.message.includes(message))
  }
  const off = await upgrade(installed, switchesAs(false))
  assert.deepEqual([switchesIn(off), await verdict(installed, off)], ['', ''])
  assert.equal(await verdict(off, await upgrade(off, {})), '')
})

test("the shorthand's generated gossip key does not replace an own key that the values omit", async () => {
  const shorthand = { global: { defaults: '0.6' } }
  const own = [{ global: { gossipEncryption: { secretName: 'own', secretKey: 'key' } } }, configured({ encrypt: KEY })]
  for (const values of own.map((each) => merged(shorthand, each))) {
    const installed = await renderAsGiven(values)
    assert.equal(await verdict(installed, await upgrade(installed, values)), '')
    await assert.rejects(upgrade(installed, shorthand), /cannot replace the gossip key/)
    assert.match(await verdict(installed, await asUpgrade(shorthand)), /cannot replace the gossip key/)
    await upgrade(installed, merged(shorthand, { global: { gossipEncryption: { autoGenerate: true } } }))
  }
  const generated = await renderAsGiven(switchesAs(true))
  assert.equal(await verdict(generated, await upgrade(generated, shorthand)), '')
})

test('a protection in server.extraConfig is guarded too, and does not stand in for a value', async () => {
  const values = configured({ encrypt: KEY, acl: { enabled: true }, verify_outgoing: true })
  const installed = await renderAsGiven(values)
  assert.equal(await verdict(installed, await upgrade(installed, values)), '')
  const all = /off ACLs.*server\.extraConfig.*off gossip encryption.*off TLS/s
  await assert.rejects(upgrade(installed, {}), all)
  assert.match(await verdict(installed, await asUpgrade({})), all)
  const managed = await renderAsGiven(merged(values, { global: { acls: { manageSystemACLs: true } } }))
  await assert.rejects(upgrade(managed, values), /cannot turn off ACLs/)
  assert.match(await verdict(managed, installed), /cannot turn off ACLs/)
})

/** Loads the servers' files as a server does. `loaded` stands for a file of `server.extraVolumes`. */
async function serverConfig(values: object, loaded?: object) {
  const extraVolumes = loaded ? [{ type: 'secret', name: 'more', load: true }] : []
  const objects = await asUpgrade(merged({ ...values }, { server: { replicas: 1, extraVolumes } }))
  const files = objects.find(({ metadata }) => metadata.name.endsWith('-server-config'))?.data ?? {}
  const texts = Object.entries(files)
    .sort()
    .map(([, text]) => text)
  const args = [...texts, JSON.stringify(loaded ?? {})].flatMap((text) => ['-hcl', text])
  return loadConfig({ args: [...args, '-bind', '127.0.0.1'] }).config
}

test("the servers have only the protections that their settings ask for, with Consul's defaults", async () => {
  const acls = async (values: object, loaded?: object) => {
    const { enabled, defaultPolicy } = (await serverConfig(values, loaded)).acl
    return enabled && defaultPolicy
  }
  const declined = { global: { acls: { manageSystemACLs: false } } }
  assert.equal(await acls({}), false)
  assert.equal(await acls(configured({ acl: { enabled: true } })), 'allow')
  assert.equal(await acls(configured({ acl_datacenter: 'dc1', acl_default_policy: 'deny' })), 'deny')
  assert.equal(await acls(declined, { acl: { enabled: true } }), 'allow')
  assert.equal(await acls(declined, { acl: { enabled: true, default_policy: 'deny' } }), 'deny')
  for (const values of [{}, declined]) assert.equal(await acls(values, { acl_datacenter: 'dc1' }), 'allow')
  const files = { ca_file: '/ca', cert_file: '/cert', key_file: '/key' }
  assert.partialDeepStrictEqual((await serverConfig(configured({ ...files, verify_outgoing: true }))).tls.internalRpc, {
    verifyIncoming: false,
    verifyOutgoing: true,
    verifyServerHostname: false,
  })
})

test('servers that are too old are refused with two remedies, unless nothing tells their version', async () => {
  const running = (image: string, chart?: string) => renderAsGiven({ global: { image } }, ['--is-upgrade'], chart)
  const old = await running('registry.example:5000/hanse:v0.5.0@sha256:ab', previousChart())
  const values = { global: { image: 'hanse:next' } }
  await assert.rejects(
    upgrade(old, values),
    /cannot upgrade from Hanse 0\.5\.0: .* Upgrade to 0\.6\.0 first.*"kubectl delete statefulset consul-consul-server /,
  )
  const isNotServers = ({ kind }: Rendered) => kind !== 'StatefulSet'
  await upgrade(old.filter(isNotServers), values)
  for (const image of ['hanse:0.6.0', 'hanse:0.10.1', 'hanse:main', 'hanse@sha256:ab', 'hanse:2027.0.1'])
    await upgrade(await running(image, previousChart()), values)
  await upgrade(await running('hanse:0.5.0'), values)
})
