/**
 * Tests which of a proxy's problems the diagnosis attributes to a Destination.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DestinationConfig, ProxyNack, ProxyStatus, ServiceDefaults } from '#codec'
import { problemsWith } from './diagnose-egress.ts'

test('a problem concerns a Destination if it has its name or one of its addresses as a whole', () => {
  const Destination = DestinationConfig.of({ Addresses: ['db.test', '*.example.com', '10.0.0.1'], Port: 5432 })
  const entry = ServiceDefaults.of({ Name: 'db', Destination })
  const concerns = (Reason: string) =>
    problemsWith({ entry }, ProxyStatus.of({ Refusals: [ProxyNack.of({ Reason })] })).length > 0
  for (const reason of ['cannot resolve DB.test: timeout', 'the wildcard "*.example.com"', 'service "db": no token'])
    assert.ok(concerns(reason), reason)
  for (const reason of [
    'my-db.test',
    'db.test.org',
    'dbxtest',
    'a.example.com',
    '10.0.0.12',
    'service "db2": "db.test"',
    'the db',
  ])
    assert.ok(!concerns(reason), reason)
})
