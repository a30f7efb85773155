/**
 * Tests that the single-pass JSON-to-protobuf encoder matches the protobuf library.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import {
  createFileRegistry,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonValue,
  toBinary,
  toJson,
} from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import { DESCRIPTORS } from './definitions/descriptors.ts'
import { JsonToProtobufEncoder } from './json-writer.ts'
import { selectFilterChainAction } from './resources/connection-matchers.ts'
import { RESOURCE_KINDS, type ResourceKind } from './resources/kinds.ts'
import { readScenario, SCENARIOS } from './testing/scenario-fixture.ts'

const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(DESCRIPTORS, 'base64')))
const writer = new JsonToProtobufEncoder(registry)

function assertWritten(type: DescMessage, message: object): void {
  // Field order may differ, and zero values may be omitted.
  const read = (bytes: Uint8Array) => toJson(type, fromBinary(type, bytes), { registry })
  const expected = toBinary(type, fromJson(type, message as JsonValue, { registry }))
  assert.deepEqual(read(writer.bytes(type, message)), read(expected))
}

test('all resources of the recorded scenarios encode as they do with the library', () => {
  let count = 0
  for (const file of readdirSync(SCENARIOS).filter((name) => name.endsWith('.json'))) {
    const { resources = {} } = readScenario(file.slice(0, -5))
    for (const [kind, all] of Object.entries(resources) as [ResourceKind, readonly object[]][]) {
      const type = registry.getMessage(RESOURCE_KINDS[kind].message)!
      for (const resource of all) assertWritten(type, resource)
      count += all.length
    }
  }
  assert.ok(count > 100, `${count} resources`)
})

test('every protobuf JSON form of a value is encoded', () => {
  const listener = registry.getMessage('envoy.config.listener.v3.Listener')!
  const named = (value: object) => ({ '@type': 'type.googleapis.com/google.protobuf.Struct', value })
  assertWritten(listener, {
    ...{ name: 'ä€𝄞', statPrefix: 'by its other name', traffic_direction: 2, tcp_backlog_size: '5', reuse_port: false },
    per_connection_buffer_limit_bytes: 32_768,
    ...{ connection_balance_config: { exact_balance: {} }, address: null, listener_filters_timeout: '0.25s' },
    metadata: { filter_metadata: { a: { list: [1, 'b', null, { c: true }] } } },
    access_log: [{ name: 'x', typed_config: named({ a: null }) }],
    filter_chains: [{ filter_chain_match: { application_protocols: ['h2', 'http/1.1'], source_ports: [1, 70_000] } }],
  })
})

test('maps and wrapped strings get exactly the bytes of the library', () => {
  const matcher = registry.getMessage('xds.type.matcher.v3.Matcher')!
  for (const chain of ['web', 'ä'.repeat(200), '']) {
    const action = selectFilterChainAction(chain, 'chain')
    const map = { '': action, '10.0.0.1': action, 80: {} }
    const message: object = { matcher_tree: { exact_match_map: { map } }, on_no_match: action }
    const expected = toBinary(matcher, fromJson(matcher, message as JsonValue, { registry }))
    assert.deepEqual(writer.bytes(matcher, message), expected)
  }
})

test('unknown fields and values of the wrong type are rejected', () => {
  const cluster = registry.getMessage('envoy.config.cluster.v3.Cluster')!
  const wrong: readonly object[] = [
    ...[
      { nmae: 'a' },
      { name: 1 },
      { type: 'EDX' },
      { type: 'EDS', load_assignment: { endpoints: [{ priority: -1 }] } },
    ],
    ...[
      { load_assignment: [] },
      { connect_timeout: 5 },
      { transport_socket: { typed_config: { '@type': 'no/such' } } },
    ],
    { load_assignment: { endpoints: [{ lb_endpoints: 'all' }] } },
  ]
  for (const message of wrong) assert.throws(() => writer.bytes(cluster, message), Error, JSON.stringify(message))
})
