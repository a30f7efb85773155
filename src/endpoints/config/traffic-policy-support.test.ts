/**
 * Writes of slow start and of rate limits for each caller, in a federation with servers that lack them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConfigEntryRequest } from '#codec'
import { decodeEntryValue } from '#mesh'
import { configEntry } from '../index.ts'
import { federation } from '../testing/fixture.ts'

test('a secondary does not forward the fields that the primary would drop', async (context) => {
  const all = await federation(['dc1', 'dc2'])
  context.after(() => all.close())
  const write = (fields: object) => {
    const Entry = decodeEntryValue({ Name: 'api', ...fields })
    const request = { ...ConfigEntryRequest.zero(), Kind: Entry.Kind, Op: 'upsert', Entry }
    return all.of('dc2').endpoints.call(configEntry.apply, request)
  }
  const limited = (InstanceLevel: object) => ({ Kind: 'service-defaults', RateLimits: { InstanceLevel } })
  const entries = [
    limited({ Routes: [{ PathExact: '/a', PerCaller: { RequestsPerSecond: 5 } }] }),
    { Kind: 'service-resolver', LoadBalancer: { SlowStart: { Window: '30s' } } },
  ]
  all.unaware.push({ node: 's3', datacenter: 'dc3', isHanse: true, build: '1.21.0' })
  for (const entry of entries) await write(entry)

  all.unaware.push({ node: 's1', datacenter: 'dc1', isHanse: true, build: '1.21.0' })
  for (const entry of entries) await assert.rejects(write(entry), /do not support it: "s1" in "dc1"/)
  await write(limited({ RequestsPerSecond: 5 }))
})
