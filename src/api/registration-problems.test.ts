/**
 * Registrations that Consul rejects are rejected when new, but accepted if the registered service already has the same
 * problem.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AgentServiceDefinition } from '#codec'
import { validateServiceChange } from './registration-problems.ts'

const of = (body: object) =>
  AgentServiceDefinition.fromJson({ Name: 'web', Port: 80, ...body }, '', { unknownKeys: 'refuse' })
const proxy = (...upstreams: object[]) => ({
  Kind: 'connect-proxy',
  Proxy: { DestinationServiceName: 'x', Upstreams: upstreams.map((each) => ({ DestinationName: 'a', ...each })) },
})

test('validateServiceChange() rejects a broken definition unless the problem is already registered', () => {
  const cases: [body: object, message: RegExp][] = [
    [{ Weights: { Passing: 70_000, Warning: 1 } }, /between 0 and 65535$/],
    [{ TaggedAddresses: { lan_ipv4: { Address: 'x.example', Port: 1 } } }, /"lan_ipv4" must be a valid ipv4 address$/],
    [{ TaggedAddresses: { wan_ipv6: { Address: '10.0.0.1', Port: 1 } } }, /"wan_ipv6" must be a valid ipv6 address$/],
    [
      proxy({ LocalBindPort: 5 }, { LocalBindPort: 5, LocalBindAddress: '127.0.0.1' }),
      /"127.0.0.1:5" is specified twice$/,
    ],
  ]
  for (const [body, message] of cases) {
    assert.throws(() => validateServiceChange(of(body), undefined), { code: 'INVALID_DEFINITION', message })
    assert.throws(() => validateServiceChange(of(body), of({})), { message })
    validateServiceChange(of({ ...body, Tags: ['new'] }), of(body))
  }
})

test('validateServiceChange() accepts valid definitions', () => {
  for (const body of [
    {},
    { Weights: { Passing: 65_535, Warning: 1 } },
    { TaggedAddresses: { lan_ipv4: { Address: '10.0.0.1', Port: 1 }, lan: { Address: 'x.example', Port: 1 } } },
    proxy({ LocalBindPort: 5 }, { LocalBindPort: 5, LocalBindAddress: '127.0.0.2' }),
    proxy({ LocalBindSocketPath: '/a' }, { LocalBindSocketPath: '/b' }),
  ]) {
    validateServiceChange(of(body), undefined)
  }
})
