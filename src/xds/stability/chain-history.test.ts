/**
 * The limits of the histories in listener versions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FilterChain } from '../resources/kinds.ts'
import { HistoryCodec } from './chain-history.ts'

const historyOf = (chain: FilterChain) => ({ fields: '', selected: [chain], retained: [], unchecked: [] })
const history = historyOf({ name: 'a'.repeat(600) })

test('all listeners of a proxy share one limit for their uncompressed histories', () => {
  const codec = new HistoryCodec(1_000)
  const version = codec.encode(history, 'hash')
  assert.equal(codec.encode(history, 'hash'), '')
  assert.deepEqual(codec.decode(version), history)
  assert.throws(() => codec.decode(version), RangeError)
  assert.equal(codec.decode(version), undefined)
})

test('the versions of any number of listeners fit into one gRPC message', () => {
  const codec = new HistoryCodec(1_000)
  const { length } = Array.from({ length: 10_000 }, () => codec.keep('~'.padEnd(1_024, 'a'))).join('')
  assert.equal(length, 1024 * 1024)
})

test('a version contains no private key', () => {
  const typed_config = { '@type': 'tls', private_key: { inline_string: 'key' } }
  assert.equal(new HistoryCodec(1_000).encode(historyOf({ transport_socket: { typed_config } }), 'hash'), '')
})
