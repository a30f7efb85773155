/**
 * Tests that the lazily loaded protobuf registry matches the library's eager registry.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createFileRegistry, type DescMessage, fromBinary } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import { seededRandom, shuffled } from '#base'
import { DESCRIPTORS } from './definitions/descriptors.ts'
import { createLazyProtobufRegistry } from './lazy-registry.ts'

const SET = Buffer.from(DESCRIPTORS, 'base64')
const ALL = [...createFileRegistry(fromBinary(FileDescriptorSetSchema, SET))].filter((type) => type.kind === 'message')

const fieldsOf = (type: DescMessage | undefined) =>
  type?.fields.map((field) => [field.name, field.number, field.message?.typeName, field.enum?.typeName])

test('createLazyProtobufRegistry() resolves every Envoy message in any lookup order, to a single descriptor', () => {
  const inner = ALL.filter(({ parent }) => parent !== undefined)
  for (const order of [shuffled(inner, seededRandom(1)), shuffled(ALL, seededRandom(2))]) {
    const registry = createLazyProtobufRegistry(SET)
    for (const expected of order) {
      const type = registry.getMessage(expected.typeName)
      assert.deepEqual(fieldsOf(type), fieldsOf(expected), expected.typeName)
      for (const { message } of type?.fields ?? []) {
        assert.ok(message === undefined || message === registry.getMessage(message.typeName))
      }
    }
  }
})

test('createLazyProtobufRegistry() loads only the dependencies of a message, and nothing for an unknown name', () => {
  const registry = createLazyProtobufRegistry(SET)
  for (const name of ['', '.', 'envoy', 'envoy.config.cluster.v3.Nothing', 'a.'.repeat(100_000)]) {
    assert.equal(registry.getMessage(name), undefined)
  }
  assert.equal([...registry].length, 0)
  assert.ok(registry.getMessage('envoy.config.cluster.v3.Cluster'))
  assert.ok([...registry].length < ALL.length / 2)
})
