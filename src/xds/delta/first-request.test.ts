/**
 * Tests that taking the node out of a stream leaves the same requests.
 */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { seededRandom } from '#base'
import { frameGrpcMessage } from '#net'
import { field } from '../../../test/support/fleet/protobuf.ts'
import { typeUrlOf } from '../messages.ts'
import { takeEnvoyNode } from './first-request.ts'

const TYPE = field(2, typeUrlOf('envoy.config.cluster.v3.Cluster'))
const VERSION = field(5, field(1, 'local_app'), field(2, 'v'.repeat(16)))
const random = seededRandom(1)
const framed = (...fields: Buffer[]) => frameGrpcMessage(Buffer.concat(fields))

async function take(bytes: Buffer) {
  const stream = new PassThrough()
  const taken = takeEnvoyNode(stream, new AbortController().signal)
  for (let at = 0; at < bytes.length; await setImmediate()) {
    const end = at + 1 + random.int(2 ** random.int(16))
    stream.write(bytes.subarray(at, end))
    at = end
  }
  stream.end()
  return { head: await taken, rest: await buffer(stream) }
}

test('takeEnvoyNode() recognizes a new Envoy, and leaves everything but the node, however the bytes arrive', async () => {
  for (let round = 0; round < 200; round++) {
    const node = field(1, field(1, 'web'), field(9, 'x'.repeat(random.int(2 ** random.int(17)))))
    const others = round % 2 === 0 ? [TYPE] : [TYPE, VERSION]
    const { head, rest } = await take(Buffer.concat([framed(node, ...others), framed(TYPE)]))
    assert.deepEqual([head?.node.id, head?.hasResources], ['web', round % 2 === 1])
    assert.deepEqual(rest, Buffer.concat([framed(...others), framed(TYPE)]))
  }
})

test('takeEnvoyNode() leaves a request that does not start with an ordinary node to the decoder', async () => {
  const node = field(1, field(1, 'web'))
  const large = framed(field(1, field(9, 'x'.repeat(200_000))))
  for (const request of [large, framed(), framed(TYPE, node), framed(node.subarray(0, 1)), framed(node.subarray(0, 4))])
    assert.deepEqual(await take(request), { head: undefined, rest: request })
})
