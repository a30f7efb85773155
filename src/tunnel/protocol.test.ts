/**
 * Seeded property tests of the tunnel's parsers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { datacenterOfSni } from './destination.ts'
import { decodeAnnouncement, decodeMemberState, encodeFrame, FRAME_TYPES, FrameDecoder, ID_BYTES } from './protocol.ts'

test('frames survive any split, and unknown types are skipped', () => {
  const random = seededRandom(1)
  const frames = Array.from({ length: 300 }, () => ({
    type: FRAME_TYPES[random.int(FRAME_TYPES.length)]!,
    id: random.bytes(ID_BYTES).toString('hex'),
    payload: random.bytes(random.int(100)),
  }))
  const unknown = encodeFrame('data', '', Buffer.from('later')).fill(200, 0, 1)
  const bytes = Buffer.concat(frames.flatMap(({ type, id, payload }) => [encodeFrame(type, id, payload), unknown]))
  const [decoder, decoded] = [new FrameDecoder(), [] as unknown[]]
  for (let at = 0, length = 1; at < bytes.length; at += length, length = 1 + random.int(200))
    decoded.push(...decoder.push(bytes.subarray(at, at + length)))
  assert.deepEqual(decoded, frames)
})

test('malformed payloads decode as empty ones', () => {
  const random = seededRandom(2)
  const texts = ['null', '[]', '{"gateways":[null,{"id":"a.b"}],"gateway":{},"isServing":1,"roundTripMs":-1}']
  for (const payload of [
    ...texts.map((text) => Buffer.from(text)),
    ...Array.from({ length: 200 }, () => random.bytes(random.int(20))),
  ]) {
    assert.deepEqual(decodeAnnouncement(payload), { gateways: [], certificate: '' })
    assert.deepEqual(decodeMemberState(payload), { gateway: '', isServing: false, roundTripMs: 0, error: '' })
  }
})

test('only the names of services and servers have a datacenter', () => {
  for (const sni of ['server.dc2.consul', 'node.server.dc2.consul', 'v1.server.default.dc2.internal.trust.consul'])
    assert.equal(datacenterOfSni(sni, 'consul'), 'dc2')
  for (const sni of ['', 'local_agent', 'dc2.internal.trust.consul', 'server.dc2.example.com', 'any.tunnel.dc2.consul'])
    assert.equal(datacenterOfSni(sni, 'consul'), undefined)
})
