/**
 * The instance SNIs of direct calls. test/compat/envoy-resumption.test.ts tests that their TLS sessions resume.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CheckServiceNode } from '#codec'
import { ANY_INSTANCE, directInstanceSni } from './instance-routing.ts'
import { sniForEndpointSelector } from './names.ts'
import { buildInboundSniRules, inboundPorts } from './proxy-config/inbound-ports.ts'
import { BuiltInSidecarConfig } from './proxy-config/schema.ts'

const TrustDomain = 'example.consul'
const instance = (Service: object) => CheckServiceNode.fromJson({ Service }, '', { unknownKeys: 'refuse' })
const SIDECAR = instance({ Kind: 'connect-proxy' })

function target({ subset = '', host = '', port = '' } = {}) {
  const SNI = sniForEndpointSelector(TrustDomain, { service: 'db', datacenter: 'dc1', subset, host, port })
  return { SNI, Service: 'db', ServiceSubset: subset, Datacenter: 'dc1' }
}

test("an instance SNI selects the same port as its target's SNI", () => {
  for (const Shared of [false, true]) {
    const Public = { Shared, LocalApp: { Port: 5432 }, Ports: [{ Name: 'admin', Port: 9000 }] }
    const json = { Service: 'db', Datacenter: 'dc1', TrustDomain, Public }
    const sidecar = BuiltInSidecarConfig.fromJson(json, '', { unknownKeys: 'refuse' })
    const rules = buildInboundSniRules({ ...sidecar, Services: [sidecar] }, inboundPorts(sidecar))
    for (const subset of ['', 'v1']) {
      const selected = ['', 'admin', 'unknown'].map((port) => {
        const sni = directInstanceSni(target({ subset, port }), [SIDECAR])?.replace(ANY_INSTANCE, '0123456789ab')
        assert.ok(sni)
        return rules.find(({ pattern }) => new RegExp(`^(?:${pattern})$`).test(sni))?.port?.port
      })
      assert.deepEqual(selected, [5432, 9000, undefined])
    }
  }
})

test('a target keeps its own SNI if an instance may depend on it, or if no session would resume', () => {
  const others = [
    { Kind: 'terminating-gateway' },
    { Connect: { Native: true } },
    { Kind: 'connect-proxy', Proxy: { Config: { envoy_public_listener_json: '{}' } } },
  ]
  for (const other of others) assert.equal(directInstanceSni(target(), [SIDECAR, instance(other)]), undefined)
  for (const named of [
    target({ host: 'db-0' }),
    target({ subset: 'v'.repeat(63) }),
    { ...target(), SNI: 'db.example' },
  ])
    assert.equal(directInstanceSni(named, [SIDECAR]), undefined)
  assert.ok(directInstanceSni(target(), Array(64).fill(SIDECAR)))
  assert.equal(directInstanceSni(target(), Array(65).fill(SIDECAR)), undefined)
})
