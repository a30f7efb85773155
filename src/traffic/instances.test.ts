/**
 * Tests the limits and the expiry of the figures of single instances.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HOUR_MS, MINUTE_MS } from '#base'
import { StoreFixture, sample } from './testing/store-fixture.ts'
import { alignQueryWindow } from './windows.ts'

function read(fixture: StoreFixture, service: string) {
  fixture.nowMs += 1000
  const bounds = alignQueryWindow(fixture.nowMs, MINUTE_MS)
  return fixture.store.instances.read(bounds, ({ Destination }) => Destination === service, 1000)
}

test("one namespace's pod churn displaces neither the pods of another nor its own edges", () => {
  const fixture = new StoreFixture({ instances: { perService: 100, total: 20 } })
  const { store } = fixture
  for (let at = 0; at < 200; at++) store.instances.report('a_job', { Node: 'n', Instance: `job-${at}` }, [sample('')])
  store.instances.report('b_web', { Node: 'n', Instance: 'web-0' }, [sample('')])
  fixture.report('a_job', [sample('db')])
  assert.deepEqual(
    [read(fixture, 'a_job'), read(fixture, 'b_web'), fixture.read()].map(
      (each) => `${each.tallies.length} ${each.isTruncated}`,
    ),
    ['20 true', '1 false', '1 false'],
  )
  fixture.nowMs += 2 * HOUR_MS
  store.expire()
  assert.equal(store.usage.bytes, 0)
})

test('open connections are summed over ports, and end when they close or the sidecar stops reporting', () => {
  const fixture = new StoreFixture()
  const report = (...open: number[]) =>
    fixture.store.instances.report(
      'db',
      { Node: 'n', Instance: 'db-0' },
      open.map((OpenConnections) => sample('', { OpenConnections })),
    )
  const open = () => read(fixture, 'db').tallies[0]?.OpenConnections ?? 0
  report(0, 0)
  assert.equal(fixture.store.usage.bytes, 0)
  report(2, 3, 0)
  assert.equal(open(), 5)
  report(0, 0)
  assert.equal(open(), 0)
  report(1)
  fixture.nowMs += 20_000
  assert.equal(open(), 0)
})
