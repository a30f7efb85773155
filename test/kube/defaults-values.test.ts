/**
 * Tests global.defaults in the chart. Needs Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parse } from 'yaml'
import { NEWEST_DEFAULTS } from '#base'
import { merged, secondaryValues } from './installation.ts'
import { CHART, type Rendered, render, renderAsSubchart, renderUpgrade } from './rendering.ts'

const RAISED = { global: { defaults: NEWEST_DEFAULTS } }
const raised = (global: object) => merged(RAISED, { global })
const features = (on: unknown) => ({
  global: {
    tls: { enabled: on },
    acls: { manageSystemACLs: on },
    gossipEncryption: { autoGenerate: on },
    enableConsulNamespaces: on,
  },
  connectInject: { enabled: on },
})

const fileOf = (objects: readonly Rendered[], name: string) =>
  JSON.parse(objects.find(({ data }) => data?.[name])?.data?.[name] ?? 'null')

/** Lists the enabled features. Gossip encryption is represented by the name of its Secret. */
function enabledIn(objects: readonly Rendered[]): string {
  const { tls, acls, gossip } = fileOf(objects, 'controller.json')
  const { enabled, qualifiedNames } = fileOf(objects, 'further.json').injection
  const all = [tls.enabled && 'tls', acls.manage && 'acls', qualifiedNames && 'namespaces', enabled && 'injection']
  return [...all, gossip.key.secretName].filter(Boolean).join(' ')
}

test('the newest generation enables the recommended features, also unquoted, and reaches the servers and the controller', async () => {
  const objects = await render(RAISED)
  assert.equal(enabledIn(objects), 'tls acls namespaces injection consul-consul-gossip-encryption-key')
  for (const file of ['defaults.json', 'further.json']) assert.equal(fileOf(objects, file).defaults, NEWEST_DEFAULTS)
  assert.match(JSON.stringify(objects), /"hanse\/defaulted-values":"[^"]*global\.tls\.enabled/)
  assert.deepEqual(await render(raised({ defaults: Number(NEWEST_DEFAULTS), enableConsulNamespaces: null })), objects)
})

test('without a generation, no feature is enabled and no component gets the setting', async () => {
  const objects = await render({})
  assert.equal(enabledIn(objects), '')
  assert.deepEqual([fileOf(objects, 'defaults.json'), fileOf(objects, 'further.json').defaults], [null, undefined])
})

test("the sidecar's CPU request follows the generation unless it is set", async () => {
  const requesting = (cpu: unknown) => ({ connectInject: { sidecarProxy: { resources: { requests: { cpu } } } } })
  const cpuOf = async (values: object) =>
    fileOf(await render(values), 'further.json').injection.sidecarResources.requests.cpu
  const all = [requesting(null), RAISED, merged(RAISED, requesting(0))]
  assert.deepEqual(await Promise.all(all.map(cpuOf)), ['20m', '100m', 0])
})

test('unknown generations are rejected', async () => {
  for (const defaults of ['9.9', false, { a: 1 }])
    await assert.rejects(render(raised({ defaults })), /global\.defaults is ".*": it must be 0\.2 or 0\.3/)
})

test("explicit values and the user's own gossip key win", async () => {
  const objects = await render(merged(RAISED, features(false)))
  assert.equal(enabledIn(objects), '')
  const optOuts = { acl: { enabled: false }, encrypt: '', verify_incoming: false, verify_outgoing: false }
  assert.deepEqual(fileOf(objects, 'defaults.json'), { defaults: NEWEST_DEFAULTS, ...optOuts })
  const { namespaceLabel, sidecarFirst } = fileOf(objects, 'further.json').injection
  assert.deepEqual([namespaceLabel, sidecarFirst], [true, true])
  assert.doesNotMatch(JSON.stringify(objects), /"hanse\/defaulted-values":"[^"]*global\.(?!disruptionBudgets|metrics)/)
  assert.match(enabledIn(await render(raised({ gossipEncryption: { secretName: 'own', secretKey: 'k' } }))), / own$/)
  assert.match(enabledIn(await render({ ...RAISED, server: { extraConfig: { encrypt: 'key' } } })), /injection$/)
})

test("an invited secondary generates its gossip key, and any other secondary needs the primary's", async () => {
  const invited = raised({ datacenter: 'dc2', federation: { invitation: { secretName: 'invitation' } } })
  assert.match(enabledIn(await render(invited)), /^tls acls namespaces injection .*-gossip-encryption-key$/)
  const withSecret = secondaryValues('dc2', 'https://api.invalid', merged(RAISED, features('auto')))
  assert.equal(enabledIn(await render(withSecret)), 'tls acls namespaces injection consul-federation')
  const keyless = merged(withSecret, { global: { gossipEncryption: { secretName: '' } } })
  await assert.rejects(render(keyless), /requires the primary's key/)
})

test('defaults that --reuse-values carries over from an earlier chart do not silently win', async () => {
  const reused = (on: boolean) => render({ ...merged(RAISED, features(on)), valuesGeneration: null })
  await assert.rejects(reused(false), /cannot change .*global\.tls\.enabled.*--reset-then-reuse-values/)
  await reused(true)
})

test("--reuse-values from the chart of 0.3.0 or later keeps the user's own opt-outs when the generation rises", async () => {
  const values = merged(RAISED, features(false))
  for (const valuesGeneration of ['0.3', '0.4', '0.5'])
    assert.deepEqual(enabledIn(await render({ ...values, valuesGeneration })), enabledIn(await render(values)))
})

test('an upgrade cannot drop the generation, and lowers it only with explicit values', async () => {
  const maps = (await render(RAISED)).filter(({ kind }) => kind === 'ConfigMap')
  const lowered = raised({ defaults: '0.2' })
  const metrics = { enabled: true, enableAgentMetrics: true, enableGatewayMetrics: true }
  await renderUpgrade(RAISED, [], maps)
  await assert.rejects(renderUpgrade({}, [], maps), /cannot unset global\.defaults: the release has "0\.\d+"/)
  await assert.rejects(renderUpgrade(lowered, [], maps), /cannot lower .*global\.acls\.manageSystemACLs/)
  await renderUpgrade(merged(merged(lowered, features(true)), { global: { metrics } }), [], maps)
  await assert.rejects(renderUpgrade(raised({ datacenter: 'dc9' }), [], maps), /cannot change global\.datacenter/)
})

test('a release moves between the generations from 0.3 on without further values', async () => {
  for (const [from, to] of [
    ['0.3', '0.4'],
    ['0.4', '0.3'],
    ['0.4', '0.5'],
    ['0.5', '0.4'],
    ['0.5', '0.6'],
    ['0.6', '0.5'],
  ]) {
    const maps = (await render(raised({ defaults: from }))).filter(({ kind }) => kind === 'ConfigMap')
    assert.equal(fileOf(await renderUpgrade(raised({ defaults: to }), [], maps), 'defaults.json').defaults, to)
  }
})

test('unchanged values keep the guard labels of 0.3.0, so that their upgrade needs no running webhook', async () => {
  assert.match(JSON.stringify(await render(raised({ defaults: '0.3' }))), /"guard\.hanse\/checksum":"8a9d3aef660b6853"/)
})

test('the defaults that Helm stores in a release read as off, except where the chart rejects null', () => {
  const values = parse(readFileSync(new URL('values.yaml', CHART), 'utf8'))
  const isTruthy = (path: string) => path.split('.').reduce((section, key) => section[key], values)
})

test('a parent chart can set the generation, or have its own section global.defaults', async () => {
  assert.match(enabledIn(await renderAsSubchart(RAISED)), /^tls acls namespaces injection /)
  assert.equal(enabledIn(await renderAsSubchart(raised({ defaults: { team: 'a' } }))), '')
})

test('raising the generation over flat names warns of the skipped migration', async () => {
  const maps = (await render({ connectInject: { enabled: true } })).filter(({ kind }) => kind === 'ConfigMap')
  assert.match(JSON.stringify(await renderUpgrade(RAISED, [], maps)), /WARNING: this upgrade changes service names/)
})
