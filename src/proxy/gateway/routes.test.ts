/**
 * Tests route tables built from a mesh gateway's config, and SNI matching.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MeshGatewayProxyConfig } from '#mesh'
import { buildSniRoutes, MAX_SNI_ROUTES, SniRouteTable } from './routes.ts'

const at = (port: number) => [{ host: '10.0.0.1', port }]
const endpoint = (Port: number, Healthy = true) => ({ Address: '10.0.0.1', Port, Healthy, Weight: 1 })
const gateways = (Name: string, port: number) => ({
  Name,
  Gateways: [endpoint(port), endpoint(99, false)],
  ServerGateways: [endpoint(port + 10)],
})
const trust = '11111111-2222-3333-4444-555555555555.consul'
const proxyConfig = MeshGatewayProxyConfig.of({
  Datacenter: 'dc1',
  Domain: 'consul.',
  TrustDomain: trust,
  Servers: [
    { Node: 's1', Address: '10.0.0.1', Port: 8300 },
    { Node: 'S2', Address: '10.0.0.2', Port: 8300 },
  ],
  Services: [{ SNI: `web.default.dc1.internal.${trust}`, Endpoints: [endpoint(9001), endpoint(99, false)] }],
  OtherDatacenters: [gateways('dc2', 2), gateways('dc3', 3)],
})

test('buildSniRoutes() routes local names to servers and services, and names in other datacenters to their gateways', () => {
  const routes = new SniRouteTable(buildSniRoutes(proxyConfig))
  const found = (sni: string) => {
    const route = routes.match(sni)
    return route && `${route.name} ${route.endpoints.map(({ host, port }) => `${host}:${port}`).join(' ')}`
  }
  assert.equal(found('server.dc1.consul'), 'server.dc1.consul 10.0.0.1:8300 10.0.0.2:8300')
  assert.equal(found('s1.server.dc1.consul'), 's1.server.dc1.consul 10.0.0.1:8300')
  assert.equal(found('s2.server.dc1.consul'), 's2.server.dc1.consul 10.0.0.2:8300')
  assert.equal(found(`web.default.dc1.internal.${trust}`), `web.default.dc1.internal.${trust} 10.0.0.1:9001`)
  assert.equal(found('server.dc2.consul'), 'server.dc2.consul 10.0.0.1:12')
  assert.equal(found('any.server.dc2.consul'), '*.server.dc2.consul 10.0.0.1:12')
  assert.equal(found(`v1.api.default.dc3.internal.${trust}`), `*.dc3.internal.${trust} 10.0.0.1:3`)
  for (const unknown of [
    's9.server.dc1.consul',
    `dc2.internal.${trust}`,
    'dc2.consul',
    'consul',
    '',
    '.',
    'server.dc4.consul',
  ]) {
    assert.equal(found(unknown), undefined, unknown)
  }
})

test('Routes.match() prefers the exact name, then the longest suffix', () => {
  const routes = new SniRouteTable({
    exact: new Map([['a.b.c', at(1)]]),
    wildcards: [
      { suffix: '.c', endpoints: at(2) },
      { suffix: '.b.c', endpoints: at(3) },
    ],
  })
  assert.equal(routes.match('a.b.c')?.endpoints[0]?.port, 1)
  assert.equal(routes.match('x.y.b.c')?.endpoints[0]?.port, 3)
  assert.equal(routes.match('b.c')?.endpoints[0]?.port, 2)
  assert.equal(routes.match('c'), undefined)
})

test('Routes rejects a table above the size limit', () => {
  const exact = new Map(Array.from({ length: MAX_SNI_ROUTES + 1 }, (_, n) => [`s${n}`, at(1)]))
  assert.throws(() => new SniRouteTable({ exact, wildcards: [] }), { code: 'GATEWAY_TOO_MANY_ROUTES' })
})
