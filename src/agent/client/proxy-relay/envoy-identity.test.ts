/**
 * Tests the parsing of the start of an xDS stream.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { EnvoyIdentity } from '#codec'
import { frameGrpcMessage, GrpcError, MAX_ENVOY_NODE_BYTES } from '#net'
import { parseNamedProxy } from './envoy-identity.ts'

const varint = (value: number): number[] => (value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >> 7)])

function requestOf(id: string, metadata: Readonly<Record<string, string>>): Buffer {
  const node = EnvoyIdentity.encode({ id, metadata })
  return frameGrpcMessage(Buffer.concat([Buffer.from([0x0a, ...varint(node.length)]), node]))
}

test('parseNamedProxy() names the proxy once its node is complete, and not before', () => {
  for (const padding of [0, 200, 20_000]) {
    const request = requestOf('web-proxy', { node_name: 'machine-1', other: 'x'.repeat(padding) })
    for (let length = 0; length < request.length; length++)
      assert.equal(parseNamedProxy(request.subarray(0, length)), undefined)
    assert.deepEqual(parseNamedProxy(request), { id: 'web-proxy', node: 'machine-1' })
  }
  assert.deepEqual(parseNamedProxy(requestOf('web-proxy', {})), { id: 'web-proxy', node: '' })
})

test('parseNamedProxy() rejects a request without a node ID, and an oversized node before it arrives', () => {
  assert.throws(() => parseNamedProxy(requestOf('', {})), /no node ID/)
  assert.throws(() => parseNamedProxy(frameGrpcMessage(Buffer.alloc(0))), /does not start with a node/)
  const large = requestOf('web', { other: 'x'.repeat(MAX_ENVOY_NODE_BYTES) })
  assert.throws(() => parseNamedProxy(large.subarray(0, 16)), /above the limit/)
})

test('parseNamedProxy() throws nothing but GrpcError for damaged requests', () => {
  const random = seededRandom(1)
  for (let round = 0; round < 5_000; round++) {
    const request = requestOf('web-proxy', { node_name: 'machine-1' })
    for (let count = random.int(4); count >= 0; count--) request[random.int(request.length)] = random.int(256)
    try {
      parseNamedProxy(request)
    } catch (error) {
      assert.ok(error instanceof GrpcError, String(error))
    }
  }
})
