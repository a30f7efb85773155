/**
 * CIDR parsing and matching of addresses against networks.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createCidrMatcher, isCidr } from './networks.ts'

test('isCidr() accepts only an address with a prefix length', () => {
  for (const text of ['10.0.0.0/8', '0.0.0.0/0', 'fd00::/8', '::/0', '1.2.3.4/32']) assert.ok(isCidr(text), text)
  for (const text of ['', '10.0.0.0', '10.0.0.0/33', 'fd00::/129', '10.0.0/8', 'a/8', '10.0.0.0/8/8', '10.0.0.0/-1']) {
    assert.ok(!isCidr(text), text)
  }
})

test('createCidrMatcher() matches addresses of both families, including IPv4-mapped IPv6', () => {
  assert.equal(createCidrMatcher([]), undefined)
  const has = createCidrMatcher(['10.0.0.0/8', 'fd00::/8', '192.0.2.7'])
  for (const address of ['10.1.2.3', '::ffff:10.1.2.3', 'fd12::1', '192.0.2.7'])
    assert.equal(has?.(address), true, address)
  for (const address of ['11.0.0.1', '::ffff:11.0.0.1', 'fe80::1', '192.0.2.8', '', 'x']) {
    assert.equal(has?.(address), false, address)
  }
})
