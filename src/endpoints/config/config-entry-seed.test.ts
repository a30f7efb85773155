/**
 * Bootstrap config entries are written when missing and never overwrite existing entries.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { LogSink, silentLogger } from '#base'
import { type ConfigEntryKind, configEntryFromJson, configEntryName } from '#codec'
import { federation } from '../testing/fixture.ts'
import { seedConfigEntries } from './config-entry-seed.ts'

const datacenters = await federation(['dc1'])
after(() => datacenters.close())
const { state } = datacenters.of('dc1')
const entryOf = (kind: ConfigEntryKind, value: object) => configEntryFromJson(kind, { Kind: kind, ...value }).entry
const defaults = (mode: string) => entryOf('proxy-defaults', { Name: 'global', MeshGateway: { Mode: mode } })

test('seedConfigEntries() writes missing entries, keeps existing entries, and continues after an invalid entry', async () => {
  const lines: string[] = []
  const log = new LogSink({ level: 'info', write: (line) => void lines.push(line) }).logger('agent')
  const splitter = entryOf('service-splitter', { Name: 'web', Splits: [{ Weight: 100 }] })
  const http = entryOf('service-defaults', { Name: 'api', Protocol: 'http' })
  await seedConfigEntries(state, { entries: [defaults('local'), splitter, http], datacenter: 'dc1', log })
  const read = () =>
    state.read((tx) => tx.federationEntries.all().map(({ Kind, ModifyIndex }) => [Kind, ModifyIndex])).value
  const written = read()
  assert.deepEqual(written.map(([kind]) => kind).sort(), ['proxy-defaults', 'service-defaults'])
  assert.match(lines.join(''), /rejected a bootstrap config entry.*service-splitter/)

  await seedConfigEntries(state, { entries: [defaults('remote')], datacenter: 'dc1', log })
  assert.deepEqual(read(), written)
})

test('seedConfigEntries() writes the entries that 0.2.0 accepted, but none that Envoy would reject', async () => {
  await state.write((tx) => tx.deleteConfigEntry('proxy-defaults', 'global'))
  const Arguments = { proxy_type: 'api-gateway', Listener: 'inbound', Script: 'a', script: 'b' }
  const UpstreamConfig = { Defaults: { EnvoyClusterJSON: '{' }, Overrides: [{ Name: 'db', EnvoyListenerJSON: '{' }] }
  const entries = [
    entryOf('proxy-defaults', { Name: 'global', Config: { bindPort: 1, envoy_local_cluster_json: '{' } }),
    entryOf('service-defaults', {
      Name: 'edge',
      UpstreamConfig,
      EnvoyExtensions: [{ Name: 'builtin/lua', Arguments }],
    }),
    entryOf('service-defaults', { Name: 'bad', UpstreamConfig, TransparentProxy: { OutboundListenerPort: 70_000 } }),
  ]
  await seedConfigEntries(state, { entries, datacenter: 'dc1', log: silentLogger })
  const stored = state.read((tx) =>
    entries.filter((each) => tx.federationEntries.get(each.Kind, configEntryName(each))),
  )
  assert.deepEqual(stored.value.map(configEntryName), ['global', 'edge'])
})
