/**
 * Tests the shorthand `global.defaults`, and that the upgrade from the previous release and the rollback to it switch
 * nothing. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { merged, secondaryValues } from './installation.ts'
import { chartWithReusedValues, previousChart, type Rendered, renderAsGiven, renderAsSubchart } from './rendering.ts'
import { settingsIn, switchesAs, switchesIn, upgrade, verdict } from './switches.ts'

const SHORTHAND = { global: { defaults: '0.6' } }
const ALL = 'tls acls namespaces consul-consul-gossip-encryption-key'
const withShorthand = (global: object) => merged(SHORTHAND, { global })
const manifests = (values: object, chart?: string) => renderAsGiven(values, ['--is-upgrade'], chart)
const serverDefaults = (objects: readonly Rendered[]) =>
  JSON.parse(objects.find(({ data }) => data?.['defaults.json'])?.data?.['defaults.json'] ?? '')

test('the shorthand turns on the omitted switches, also unquoted, and counts as protection', async () => {
  const objects = await renderAsGiven(SHORTHAND)
  assert.equal(switchesIn(objects), ALL)
  assert.deepEqual(await renderAsGiven({ global: { defaults: 0.6, enableConsulNamespaces: null } }), objects)
  await assert.rejects(renderAsGiven({ global: { defaults: '0.2' } }), /mention none of TLS/)
  for (const defaults of ['0.7', false, { a: 1 }])
    await assert.rejects(renderAsGiven({ global: { defaults } }), /global\.defaults is ".*": use "0\.6"/)
})

test('a parent chart can set the shorthand, or have its own section global.defaults', async () => {
  assert.equal(switchesIn(await renderAsSubchart(SHORTHAND)), ALL)
  const global = { defaults: { team: 'a' }, tls: { enabled: true } }
  assert.equal(switchesIn(await renderAsSubchart({ global })), 'tls')
})

test("an invited secondary generates its gossip key, and any other secondary needs the primary's", async () => {
  const invited = withShorthand({ datacenter: 'dc2', federation: { invitation: { secretName: 'invitation' } } })
  assert.equal(switchesIn(await renderAsGiven(invited)), ALL)
  const keyless = { global: { defaults: '0.6', gossipEncryption: { secretName: '' } } }
  await assert.rejects(renderAsGiven(secondaryValues('dc2', 'https://api.invalid', keyless)), /the primary's key/)
})

test('pods of the previous release get the shorthand, with an opt-out for each switch that is off', async () => {
  const always = { defaults: '0.6', telemetry: { disable_hostname: true } }
  const optOuts = { acl: { enabled: false }, encrypt: '', verify_incoming: false, verify_outgoing: false }
  const [off, on] = await Promise.all([manifests({}), manifests(switchesAs(true))])
  assert.deepEqual([serverDefaults(off), serverDefaults(on)], [{ ...always, ...optOuts }, always])
  assert.equal(settingsIn(off).defaults, '0.6')
})

// The switches are resolved one by one, so each needs only to be seen omitted, on and off, beside the others.
const EXPLICIT: readonly Record<string, unknown>[] = [
  {},
  { global: { tls: { enabled: true }, acls: { manageSystemACLs: false }, gossipEncryption: { autoGenerate: true } } },
  { global: { tls: { enabled: false }, acls: { manageSystemACLs: true }, enableConsulNamespaces: true } },
  { global: { gossipEncryption: { autoGenerate: false }, enableConsulNamespaces: false, bootstrapACLs: true } },
  { global: { gossipEncryption: { secretName: 'own', secretKey: 'key' } } },
  { server: { extraConfig: { encrypt: 'key' } } },
  { global: { enabled: false, tls: { caCert: { secretName: 'ca' } } }, externalServers: { hosts: ['192.0.2.1'] } },
]

for (const defaults of [null, '0.2', '0.3', '0.4', '0.5', '0.6']) {
  test(`with defaults ${defaults}, both charts render the same switches, and both guards accept the other`, async () => {
    for (const explicit of EXPLICIT) {
      const values = merged(explicit, { global: { defaults } })
      const before = await manifests(values, previousChart())
      const after = await upgrade(before, values)
      assert.deepEqual(
        [switchesIn(after), await verdict(before, after), await verdict(after, before)],
        [switchesIn(before), '', ''],
        JSON.stringify(values),
      )
    }
    const values = merged(EXPLICIT[2] ?? {}, { global: { defaults } })
    const before = await manifests(values, previousChart())
    const reused = await upgrade(before, values, chartWithReusedValues())
    const rolledBack = await upgrade(reused, values, previousChart())
    assert.deepEqual([switchesIn(reused), switchesIn(rolledBack)], [switchesIn(before), switchesIn(before)])
  })
}

test('the shorthand can be replaced by all four switches, but not dropped, whichever chart installed it', async () => {
  for (const chart of [previousChart(), undefined]) {
    const installed = await manifests(SHORTHAND, chart)
    const explicit = await upgrade(installed, switchesAs(true))
    assert.deepEqual([switchesIn(explicit), await verdict(installed, explicit)], [ALL, ''])
    for (const defaults of [null, '0.2']) {
      const dropped = merged(switchesAs(true), { global: { defaults, acls: undefined } })
      await assert.rejects(upgrade(installed, dropped), /cannot turn off ACLs by omitting/)
      assert.match(await verdict(installed, await manifests(dropped)), /^cannot (unset global|turn off ACLs)/)
    }
  }
})

test('unchanged values keep their checksum, so that the upgrade needs no running webhook', async () => {
  const checksumOf = async (chart?: string) =>
    /"guard\.hanse\/checksum":"(\w+)"/.exec(JSON.stringify(await manifests(SHORTHAND, chart)))?.[1]
  assert.equal(await checksumOf(), (await checksumOf(previousChart())) ?? 'none')
})

test('adding the shorthand over flat names warns of the skipped migration', async () => {
  const objects = await upgrade(await manifests({}), SHORTHAND)
  assert.match(JSON.stringify(objects), /WARNING: this upgrade changes service names/)
})
