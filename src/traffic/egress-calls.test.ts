/**
 * Tests the limits of the record of egress.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HOUR_MS } from '#base'
import { EgressCall } from '#codec'
import { EgressCalls, type EgressSample, mergeEgressCalls, toEgressServerName } from './egress-calls.ts'

function setUp() {
  const time = { nowMs: 1 }
  const calls = new EgressCalls({ datacenter: 'dc1', wallMs: () => time.nowMs })
  const report = (Service: string, sample: Partial<EgressSample>) =>
    calls.report(EgressCall.of({ Service, Address: '192.0.2.1', Port: 443, Connections: 1, ...sample }))
  const read = (name = '') => calls.read([0, time.nowMs], (service) => service.startsWith(name))
  return { time, report, read }
}

test("a server name is one record, and a scan hides none of the caller's other destinations", () => {
  const { time, report, read } = setUp()
  for (let at = 1; at <= 1_000; at++) {
    const Address = `10.0.${at >> 8}.${at & 255}`
    report('shop_web', { Address })
    report('shop_web', { Address, ServerName: 'cdn.example.com' })
  }
  report('shop_web', { Port: 5432 })
  const { records, isTruncated } = read()
  assert.deepEqual(
    records.slice(64).map((each) => `${each.ServerName}/${each.Address}:${each.Port} ${each.Connections}`),
    ['/:443 936', 'cdn.example.com/10.0.3.232:443 1000', '/192.0.2.1:5432 1'],
  )
  assert.equal(isTruncated, false)
  assert.equal(mergeEgressCalls([...records, ...records]).length, records.length)
  time.nowMs += HOUR_MS
  assert.deepEqual(read().records, [])
})

test('port scans are marked as incomplete, and hide no other service, even in a full response', () => {
  const { report, read } = setUp()
  for (let scanner = 0; scanner < 12; scanner++)
    for (let Port = 1; Port <= 600; Port++) report(`scan_${scanner}`, { Port, IsBlocked: true })
  report('shop_web', { IsBlocked: true })
  assert.deepEqual([read('scan_0').isTruncated, read('shop').isTruncated], [true, false])
  assert.equal(read().records.length, 5_000)
  assert.ok(read().records.some(({ Service }) => Service === 'shop_web'))
})

test('only a host name is a server name', () => {
  assert.equal(toEgressServerName('API.Example.com'), 'api.example.com')
  for (const text of ['', '10.0.0.1', '127.1', '*.example.com', 'a.com.', 'a.com\n', '<b>', `${'a.'.repeat(130)}com`])
    assert.equal(toEgressServerName(text), '', text)
})
