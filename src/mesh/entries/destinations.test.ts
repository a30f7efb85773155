/**
 * Tests the writes of Destinations: their forms, their confinement, and which of them compete.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ConfigEntry, LocalEntry, type ServiceDefaults } from '#codec'
import { DESTINATION_NAMESPACE_META_KEY, destinationNamespaceOf } from '../destinations.ts'
import { resolveEntry } from '../local/effective.ts'
import { failClosedVersion } from '../local/fail-closed.ts'
import { validateConfigEntryWrite } from './check-write.ts'
import { decodeEntryValue } from './decode.ts'
import { destinationsOverlap } from './destination-ranges.ts'
import { ConfigEntrySet } from './entry-source.ts'

/** @param key - `name`, or `namespace/name` for a confined Destination */
function external(key: string, addresses: string, more: object = {}): ServiceDefaults {
  const [Name, namespace] = key.split('/').reverse()
  const Meta = namespace === undefined ? {} : { [DESTINATION_NAMESPACE_META_KEY]: namespace }
  const Destination = { Addresses: addresses.split(' '), Port: 443 }
  const entry = decodeEntryValue({ Kind: 'service-defaults', Name, Protocol: 'tcp', Meta, Destination, ...more })
  return entry.Kind === 'service-defaults' ? entry : assert.fail()
}

/** @param stored - oldest first */
const write = (entry: ConfigEntry, ...stored: readonly ConfigEntry[]) =>
  validateConfigEntryWrite(
    new ConfigEntrySet(stored.map((each, at) => ({ ...each, CreateIndex: at + 1 }))),
    entry,
    'dc1',
  )

test('a Destination may be a wildcard or a CIDR, in a form that the gateway can serve', () => {
  write(external('shop/a', '*.example.com example.com 10.0.0.0/8 0.0.0.0/0 fd00::/8 ::/0 192.0.2.1/32'))
  write(external('a', '127.0.0.1 localhost'))
  for (const [entry, problem] of [
    ...['*', '*.com', 'a*.example.com', '*.*.example.com', '*.example.com.'].map(
      (each) => [external('a', each), /not a valid wildcard/] as const,
    ),
    [external('a', '10.1.2.3/12'), /the network "10.0.0.0\/12"/],
    [external('a', 'FD00:0::/64'), /the network "fd00::\/64"/],
    [external('a', '10.0.0.0/33'), /neither an IP address nor a host name/],
    [external('a', '10.0.0.0/8', { Protocol: '' }), /requires Protocol "tcp"/],
    ...['127.1.0.0/16', 'fe80::/64', '::ffff:10.0.0.0/104'].map(
      (each) => [external('a', each), /cannot be reached/] as const,
    ),
    ...['127.0.0.2', '::1', '::ffff:127.0.0.1', 'a.LOCALHOST.'].map(
      (each) => [external('shop/a', each), /Destination of a namespace/] as const,
    ),
    [external('a', '*.example.com any.example.com'), /same address or TLS server name/],
    [external('a', '', { Destination: { Addresses: ['a.test'], Port: 80, TargetPort: 65_536 } }), /TargetPort/],
    [external('a', Array.from({ length: 4_097 }, (_, at) => `h${at}.test`).join(' ')), /4096 items/],
  ] as const)
    assert.throws(() => write(entry), problem, entry.Destination?.Addresses?.[0])
  // The gateway guards it from then on.
  write(external('shop/a', '127.0.0.1'), external('a', '127.0.0.1'))
})

test('an older entry cannot take an address from a newer one that the same sidecars use', () => {
  const taken = /is the destination of another service/
  const [old, shared] = [external('shop/a', 'a.test'), '*.example.com']
  write(external('shop/a', shared), old, external('bank/b', shared))
  write(external('shop/a', 'pay.example.com'), old, external('b', shared))
  for (const rival of ['b', 'shop/b'])
    assert.throws(() => write(external('shop/a', shared), old, external(rival, shared.toUpperCase())), taken)
  assert.throws(() => write(external('a', 'a.test'), old, external('bank/b', 'a.test')), taken)
  write(old, external('a', 'a.test'), external('b', 'a.test'))
})

test('Destinations overlap if one address covers another', () => {
  const overlap = (pair: string) => {
    const [one = '', other = ''] = pair.split(' ')
    return destinationsOverlap(external('a', one), external('b', other))
  }
  for (const pair of [
    '*.a.test x.y.A.test',
    '*.x.a.test *.a.test',
    '10.0.0.0/9 10.127.0.1',
    '::ffff:10.0.0.1 10.0.0.0/8',
  ])
    assert.ok(overlap(pair), pair)
  for (const pair of [
    '*.a.test a.test',
    '*.a.test x.aa.test',
    'a.test x.a.test',
    '10.0.0.0/9 10.128.0.1',
    '::/0 10.0.0.1',
  ])
    assert.ok(!overlap(pair), pair)
})

test('the overlap of long address lists is found without comparing every pair', () => {
  const hosts = (zone: string) => Array.from({ length: 4_095 }, (_, at) => `h${at}.${zone}.test`).join(' ')
  const one = external('a', `${hosts('a')} *.x.b.test`)
  const others = Array.from({ length: 10 }, () => external('b', hosts('b')))
  const before = process.cpuUsage()
  assert.ok(!others.some((other) => destinationsOverlap(one, other)))
  assert.ok(process.cpuUsage(before).user < 2_000_000)
  for (const address of ['y.x.b.test', '*.a.test', 'h999.a.test']) {
    const other = external('b', `${hosts('b')} ${address}`)
    assert.ok(destinationsOverlap(one, other) && destinationsOverlap(other, one), address)
  }
})

test("a local Destination cannot cover one that the federation's intentions restrict", () => {
  const deny = decodeEntryValue({ Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'web', Action: 'deny' }] })
  const applied = (Entry: ServiceDefaults, ...federation: readonly ConfigEntry[]) => {
    const records = [LocalEntry.of({ Entry })]
    const get = (kind: string, name: string) => (kind === Entry.Kind && name === Entry.Name ? records : [])
    const replicas = new ConfigEntrySet([deny, ...federation])
    const layers = { replicas, local: { get, ofKind: () => records }, mayPublish: () => false, podsOf: () => [] }
    const entry = resolveEntry(layers, Entry.Kind, Entry.Name)?.entry
    return entry?.Kind === Entry.Kind && `${destinationNamespaceOf(entry)}/${entry.Destination?.Addresses ?? ''}`
  }
  assert.equal(applied(external('a', '10.0.0.0/8'), external('db', '10.0.0.1')), '/')
  assert.equal(applied(external('shop/a', 'db.test'), external('bank/db', 'db.test')), 'shop/db.test')
  const confined = external('shop/a', 'db.test')
  assert.equal(applied(external('a', 'db.test'), confined, external('bank/db', 'db.test')), 'shop/db.test')
})

test('a rejected edit leaves the Destination confined', () => {
  const rejected = decodeEntryValue({ Kind: 'service-defaults', Name: 'a', Meta: { edited: 'yes' } })
  assert.equal(destinationNamespaceOf(failClosedVersion(rejected, external('shop/a', 'a.test'))), 'shop')
})
