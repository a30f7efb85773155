/**
 * Tests the limits of the record of plaintext callers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HOUR_MS } from '#base'
import { OutsideCallers } from './outside-callers.ts'

test('a public port hides no other port, and a full record is marked only for its own service', () => {
  let nowMs = 1
  const callers = new OutsideCallers({ datacenter: 'dc1', wallMs: () => nowMs })
  const report = (Service: string, Port: number, Address = '10.0.0.1', IsRefused = false) =>
    callers.report({
      Service,
      Port,
      Address,
      PortServices: [],
      Origin: 'outside',
      Caller: '',
      Connections: 1,
      IsRefused,
    })
  const read = (name: string) => callers.read([0, nowMs], (service) => service === name)
  for (let at = 1; at <= 1_000; at++) {
    report('shop_web', 80, `10.0.${at >> 8}.${at & 255}`)
    report('scan_target', at)
  }
  report('shop_web', 9100)
  const last = read('shop_web')
    .records.slice(16)
    .map(({ Port, Address, Connections }) => `${Port} ${Address} ${Connections}`)
  assert.deepEqual(last, ['80  984', '9100 10.0.0.1 1'])
  assert.deepEqual([read('shop_web').isTruncated, read('scan_target').isTruncated], [false, true])
  for (let port = 1; port <= 1_000; port++) report('strict_db', port, '10.0.0.1', true)
  report('strict_db', 1)
  assert.deepEqual([read('strict_db').records.length, read('strict_db').isTruncated], [101, false])
  nowMs += HOUR_MS
  report('scan_target', 2_000)
  assert.equal(read('scan_target').records.length, 1)
})
