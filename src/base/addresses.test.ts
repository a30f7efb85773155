/**
 * IP addresses as text and as bytes, in both families.
 */
import assert from 'node:assert/strict'
import { isIP } from 'node:net'
import { test } from 'node:test'
import { bytesToIp, ipToBytes, isLoopback } from './addresses.ts'
import { seededRandom } from './random.ts'

test('bytesToIp() compresses the longest run of zeros without dropping digits of the preceding group', () => {
  for (const text of [
    '2a00:1450::',
    '2a00:1450::5',
    '::1',
    '::',
    '1:0:0:2::',
    'fe80::10:0:0:1',
    '1:2:3:4:5:6:7:80',
    '10.0.0.1',
  ]) {
    const bytes = ipToBytes(text)
    assert.ok(bytes)
    assert.equal(bytesToIp(bytes), text)
  }
})

test('bytesToIp() and ipToBytes() round-trip random addresses with many zeros', () => {
  const random = seededRandom(1)
  for (let round = 0; round < 2000; round++) {
    const bytes = Buffer.from(Array.from({ length: 16 }, () => (random.int(3) === 0 ? random.int(256) : 0)))
    const text = bytesToIp(bytes) ?? ''
    assert.notEqual(isIP(text), 0, text)
    if (isIP(text) === 6) assert.deepEqual(ipToBytes(text), bytes, text)
  }
})

test('isLoopback() recognizes loopback hosts, but not names that merely start like one', () => {
  for (const host of ['localhost', '127.0.0.1', '127.9.9.9', '::1']) assert.ok(isLoopback(host), host)
  for (const host of ['10.0.0.1', '::', '127.0.0.1.example.com', 'localhost.example.com', '']) {
    assert.ok(!isLoopback(host), host)
  }
})
