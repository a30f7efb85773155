/**
 * Tests how a gateway's bind addresses follow from its registration and configuration.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeService } from '#codec'
import { FREEBIND_WAN_CONFIG_KEY, gatewayBindAddresses } from './gateway-binds.ts'

const lan = { Address: '10.0.0.1', Port: 443 }
const wan = { Address: '192.0.2.1', Port: 8443 }
const proxy = NodeService.of({
  ...{ Kind: 'mesh-gateway', ...lan },
  TaggedAddresses: { wan, lan, name: { Address: 'gw.example.com', Port: 443 }, 'consul-virtual': wan },
})
const binds = (config: Readonly<Record<string, unknown>>, of = proxy, node = '10.0.0.9') =>
  gatewayBindAddresses(of, node, config).map(({ Name, Address, Port }) => `${Name} ${Address} ${Port}`)

test('a gateway binds its registered address, or the wildcard address', () => {
  assert.deepEqual(binds({}), ['default 10.0.0.1 443'])
  const anywhere = NodeService.of({ Port: 443 })
  assert.deepEqual(binds({}, anywhere), ['default 0.0.0.0 443'])
  assert.deepEqual(binds({}, anywhere, '2001:db8::1'), ['default :: 443'])
  assert.deepEqual(binds({}, NodeService.of()), [], 'a gateway that is not registered yet')
})

test('a gateway binds each configured address once, and never a hostname', () => {
  assert.deepEqual(binds({ envoy_gateway_bind_tagged_addresses: true }), ['default 10.0.0.1 443', 'wan 192.0.2.1 8443'])
  assert.deepEqual(binds({ [FREEBIND_WAN_CONFIG_KEY]: true }), ['default 10.0.0.1 443', 'wan 192.0.2.1 8443'])
  const named = { inside: { address: '127.0.0.1', port: 9443 }, again: { Address: '10.0.0.1', Port: 443 }, none: 5 }
  assert.deepEqual(binds({ envoy_gateway_bind_addresses: named }), ['default 10.0.0.1 443', 'inside 127.0.0.1 9443'])
  const alone = { envoy_gateway_no_default_bind: true, envoy_gateway_bind_addresses: named }
  assert.deepEqual(binds(alone), ['inside 127.0.0.1 9443', 'again 10.0.0.1 443'])
})
