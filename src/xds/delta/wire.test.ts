/**
 * The cost of decoding a Node, which a client sends before it is authorized.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DENIAL_LOG_EXTENSIONS, TRAFFIC_REPORTS_METADATA_KEY } from '../traffic/protocol.ts'
import { field } from '../traffic/testing/report-fixture.ts'
import { decodeEnvoyNode } from './wire.ts'

test('a Node is searched for its extensions once, however often it repeats its metadata', (context) => {
  const text = (number: number, value: string) => field(number, Buffer.from(value))
  const metadata = field(3, field(1, text(1, TRAFFIC_REPORTS_METADATA_KEY), field(2, text(3, 'true'))))
  const extensions = DENIAL_LOG_EXTENSIONS.map((name) => field(9, text(1, name)))
  const node = Buffer.concat([...Array(100).fill(metadata), ...extensions])
  const searches = context.mock.method(Buffer.prototype, 'includes').mock
  const { reports } = decodeEnvoyNode(node)
  assert.deepEqual([reports, searches.callCount()], [true, DENIAL_LOG_EXTENSIONS.length])
  assert.equal(decodeEnvoyNode(metadata).reports, undefined)
})
