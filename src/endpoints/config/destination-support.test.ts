/**
 * Destinations with wildcards, CIDRs and target ports, in a federation where some servers do not support them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConfigEntryRequest, decode, encode, list, pointer, ServiceDefaults, string, struct } from '#codec'
import { configEntry } from '../index.ts'
import { type Datacenter, federation } from '../testing/fixture.ts'

const external = (addresses: string, TargetPort = 0) =>
  ServiceDefaults.of({
    Name: 'api',
    Protocol: 'tcp',
    Destination: { Addresses: addresses.split(' '), Port: 80, TargetPort },
  })

test('a new form is rejected while a server lacks it, and an entry that has one can be changed', async (context) => {
  const all = await federation(['dc1', 'dc2'])
  context.after(() => all.close())
  const [dc1, dc2] = [all.of('dc1'), all.of('dc2')]
  const write = ({ endpoints }: Datacenter, Entry: ServiceDefaults) =>
    endpoints.call(configEntry.apply, { ...ConfigEntryRequest.zero(), Kind: Entry.Kind, Op: 'upsert', Entry })
  await write(dc2, external('*.example.com'))

  all.unaware.push({ node: 'c1', datacenter: 'dc3', isHanse: false, build: '1.21.4' })
  const rejected = { code: 'DESTINATION_UNSUPPORTED', message: /"c1" in "dc3"/ }
  await assert.rejects(write(dc1, external('10.0.0.0/8')), rejected)
  await assert.rejects(write(dc1, external('a.test', 443)), rejected)
  await write(dc2, external('*.example.com a.test'))

  all.unaware.push({ node: 's1', datacenter: 'dc1', isHanse: true, build: '1.21.0' })
  await assert.rejects(write(dc2, external('*.example.com')), /"s1" in "dc1"/)
})

test('a decoder that lacks the new forms reads only host names and IP addresses', () => {
  const Earlier = struct('Earlier', { Destination: pointer(struct('Destination', { Addresses: list(string) })) })
  for (const [entry, visible] of [
    [external('*.example.com a.test 10.0.0.0/8', 443), { Addresses: ['a.test'] }],
    [external('10.0.0.0/8'), null],
  ] as const) {
    const bytes = encode(ServiceDefaults, entry)
    assert.deepEqual(decode(Earlier, bytes).Destination, visible)
    assert.deepEqual(decode(ServiceDefaults, bytes), entry)
  }
  // Otherwise the hashes of stored entries would change.
  assert.doesNotMatch(Buffer.from(encode(ServiceDefaults, external('a.test'))).toString(), /TargetPort|WithExtensions/)
})
