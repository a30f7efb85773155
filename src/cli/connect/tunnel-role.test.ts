/**
 * Tests the tunnel role with which `hanse connect envoy` registers a mesh gateway.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCommand } from '../testing/run-command.ts'

const server = (tags: object, Status = 1) => ({ body: [{ Name: 's1', Status, Tags: { role: 'consul', ...tags } }] })
const MEMBERS = {
  Consul: server({}),
  reachable: server({ ft_tn: '1' }),
  'outbound-only': server({ ft_tn: '1', ft_oo: '1' }),
  'failed outbound-only': server({ ft_tn: '1', ft_oo: '1' }, 4),
  hidden: { body: [] },
  'late outbound-only': [server({ role: 'node' }), server({ ft_tn: '1', ft_oo: '1' })],
}

for (const [servers, flags, expected] of [
  ['Consul', [], undefined],
  ['reachable', [], undefined],
  ['reachable', ['-accept-tunnels'], 'accept'],
  ['outbound-only', [], 'outbound'],
  ['late outbound-only', [], 'outbound'],
  ['failed outbound-only', [], 'outbound'],
  ['hidden', ['-outbound-only'], 'outbound'],
  ['Consul', ['-accept-tunnels'], /server "s1" runs Consul/],
  ['outbound-only', ['-accept-tunnels'], /cannot accept tunnels/],
  ['reachable', ['-outbound-only'], /needs servers with federation.outbound_only/],
  ['reachable', ['-accept-tunnels', '-outbound-only'], /cannot be used together/],
  ['reachable', ['-accept-tunnels', '-gateway=ingress'], /requires -gateway=mesh and -register/],
] as const) {
  test(`${servers} servers and ${flags.join(' ') || 'no flag'}: ${expected ?? 'no role'}`, async () => {
    const answers = { 'GET /v1/agent/members': MEMBERS[servers], 'PUT /v1/agent/service/register': {} }
    const words = 'connect envoy -bootstrap -gateway=mesh -register -no-central-config -grpc-addr 127.0.0.1:8502'
    const { status, stderr, asked } = await runCommand([...words.split(' '), ...flags], { answers })
    const roles = asked.flatMap(({ body }) => (body ? [JSON.parse(body).Meta['hanse-tunnel']] : []))
    assert.deepEqual([status, roles], expected instanceof RegExp ? [1, []] : [0, [expected]], stderr)
    if (expected instanceof RegExp) assert.match(stderr, expected)
  })
}
