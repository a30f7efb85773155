/** Tests the IPv6 form of virtual IPs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { canonicalHost } from '#base'
import { isReservedForVirtualIps, virtualIpv6Of } from './virtual-ipv6.ts'

test('the IPv6 form of a virtual IP is canonical, as Envoy matches it as text, and no service can claim it', () => {
  for (const address of ['240.0.0.1', '240.0.1.0', '240.1.0.0', '240.15.255.255']) {
    const ipv6 = canonicalHost(`fd68:616e:7365::${address}`)
    assert.equal(virtualIpv6Of(address), ipv6)
    assert.ok(isReservedForVirtualIps(ipv6))
  }
  for (const address of ['', '10.0.0.1', '240.16.0.1', 'fd00::1']) assert.equal(virtualIpv6Of(address), undefined)
})
