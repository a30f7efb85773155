/**
 * Tests API gateway routes that could admit too much traffic or make Envoy reject the whole configuration.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Node, NodeService, ServiceConfigResponse } from '#codec'
import { compileDiscoveryChain } from '../chains/compile.ts'
import { decodeEntryValue } from '../entries/decode.ts'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { planApiGateway, readApiGatewayListeners } from './api-gateway.ts'
import { buildUpstream } from './build-upstream.ts'

/** Returns the gateway's plan for these entries, with its listeners and the upstream of each host. */
function planned(...entries: readonly object[]) {
  const source = new ConfigEntrySet(entries.map((entry) => decodeEntryValue(entry as never)))
  const plan = planApiGateway({
    ...{ datacenter: 'dc1', trustDomain: 'one.consul', node: Node.of({ Address: '10.0.0.1' }) },
    ...{ proxy: NodeService.of({ Service: 'gw' }), defaults: ServiceConfigResponse.of() },
    listeners: readApiGatewayListeners(source, 'gw'),
  })
  const sources = { datacenter: 'dc1', instances: () => [], gateways: () => [] }
  const built = plan.queries.map(
    (asked) => buildUpstream(asked, compileDiscoveryChain(source, asked.chain), sources).upstream,
  )
  return { ...plan, upstreams: plan.compose?.(built) ?? [] }
}

const listener = (more: object = {}) => ({ Name: 'web', Port: 8080, Protocol: 'http', ...more })
const gateway = (...Listeners: readonly object[]) => ({ Kind: 'api-gateway', Name: 'gw', Listeners })
const route = (Name: string, more: object = {}) => ({
  ...{ Kind: 'http-route', Name, Parents: [{ Kind: 'api-gateway', Name: 'gw' }] },
  ...{ Rules: [{ Services: [{ Name: 'api' }] }], ...more },
})

test('split weights of several services always sum to 100%', () => {
  const Services = ['a', 'b', 'c'].map((Name) => ({ Name, Weight: 1 }))
  const { upstreams } = planned(gateway(listener()), route('r', { Rules: [{ Services }] }))
  const splits = Object.values(upstreams[0]?.Chain.Nodes ?? {}).flatMap((node) => node?.Splits ?? [])
  assert.deepEqual(
    splits.map((split) => Math.round((split?.Weight ?? 0) * 100)),
    [3333, 3334, 3333],
  )
})

test('a port gets one listener, and a TLS port only if it has a certificate', () => {
  const TLS = { Certificates: [{ Kind: 'file-system-certificate', Name: 'shop' }] }
  const entries = [gateway(listener({ TLS }), listener({ Name: 'more', Hostname: '*.example.com', TLS })), route('r')]
  assert.deepEqual(planned(...entries).listeners, [])
  const shop = { Kind: 'file-system-certificate', Name: 'shop', Certificate: '/shop.crt', PrivateKey: '/shop.key' }
  const { listeners, certificates } = planned(...entries, shop)
  assert.deepEqual(
    listeners.map(({ Name, TLS: { Certificates }, Hosts }) => [
      Name,
      Certificates,
      Hosts.map((each) => each.Domains[0]),
    ]),
    [['http:0.0.0.0:8080', ['file-system-certificate/shop'], ['*', '*.example.com']]],
  )
  assert.deepEqual(
    certificates.map(({ Certificate }) => Certificate),
    ['/shop.crt'],
  )
})

test('the most specific listener owns a host, with or without a route for it', () => {
  const at = (SectionName: string, service: string, ...Hostnames: readonly string[]) =>
    route(`${SectionName}-${service}`, {
      ...{ Parents: [{ Kind: 'api-gateway', Name: 'gw', SectionName }], Hostnames },
      Rules: [{ Services: [{ Name: service }] }],
    })
  const { listeners, upstreams } = planned(
    gateway(
      listener({ Name: 'teams', Hostname: '*.example.com' }),
      listener({ Name: 'pay', Hostname: 'pay.example.com' }),
      listener({ Name: 'bank', Hostname: '*.bank.example.com' }),
    ),
    at('teams', 'blog', '*.example.com', 'pay.example.com', 'a.bank.example.com'),
    at('pay', 'payments'),
  )
  const servicesOf = (id: string) =>
    Object.values(upstreams.find(({ ID }) => ID === id)?.Chain.Nodes ?? {}).flatMap((node) =>
      (node?.Routes ?? []).map((each) => /:(\w+)/.exec(each?.NextNode ?? '')?.[1]),
    )
  assert.deepEqual(
    listeners[0]?.Hosts.map(({ Domains, Upstream }) => [Domains[0], ...servicesOf(Upstream)]),
    [['*.example.com', 'blog'], ['pay.example.com', 'payments'], ['*.bank.example.com']],
  )
})

test('routes whose hosts differ only in case are merged, and hosts with the same checksum stay separate', () => {
  const to = (service: string, host: string) =>
    route(service, { Hostnames: [host], Rules: [{ Services: [{ Name: service }] }] })
  const { listeners, upstreams } = planned(
    gateway(listener()),
    // These two words have the same CRC-32.
    ...[to('a', 'plumless'), to('b', 'buckeroo'), to('c', 'Plumless')],
  )
  const servicesAt = (id: string) => Object.values(upstreams.find(({ ID }) => ID === id)?.ClusterOfNode ?? {})
  assert.deepEqual(
    listeners[0]?.Hosts.map(({ Domains, Upstream }) => [Domains[0], servicesAt(Upstream).map((name) => name[0])]),
    [
      ['plumless', ['a', 'c']],
      ['buckeroo', ['b']],
    ],
  )
})

test('a stored listener whose JWT requirement or TLS settings cannot be applied closes its port', () => {
  const tcp = { Kind: 'tcp-route', Name: 'db', Parents: [{ Name: 'gw' }], Services: [{ Name: 'db' }] }
  const Override = { JWT: { Providers: [{ Name: 'login' }] } }
  assert.equal(planned(gateway(listener({ Protocol: 'tcp' })), tcp).listeners.length, 1)
  for (const fields of [{ Protocol: 'tcp', Override }, { TLS: { MinVersion: 'TLSv1_2' } }]) {
    const { listeners, unsupported } = planned(gateway(listener(fields)), tcp, route('r'))
    assert.deepEqual(listeners, [])
    assert.match(unsupported.join(), /^port 8080 is closed/)
  }
})

test('listeners that share a port get the strictest of their TLS settings', () => {
  const shop = { Kind: 'file-system-certificate', Name: 'shop', Certificate: '/shop.crt', PrivateKey: '/shop.key' }
  const tls = (Name: string, MinVersion: string, ...CipherSuites: string[]) =>
    listener({ Name, TLS: { Certificates: [{ Kind: shop.Kind, Name: 'shop' }], MinVersion, CipherSuites } })
  const { listeners } = planned(gateway(tls('a', 'TLSv1_1', 'x', 'y'), tls('b', 'TLSv1_2', 'y')), shop)
  assert.partialDeepStrictEqual(listeners[0]?.TLS, { MinVersion: 'TLSv1_2' })
  assert.deepEqual(listeners[0]?.TLS.CipherSuites, ['y'])
  assert.deepEqual(planned(gateway(tls('a', '', 'x'), tls('b', '', 'y')), shop).listeners, [])
})

test('a port is closed if its stored listeners and routes have too many hosts to plan', () => {
  const listeners = Array.from({ length: 100 }, (_, at) => listener({ Name: `l${at}` }))
  const Hostnames = Array.from({ length: 4_000 }, (_, at) => `${at}.test`)
  const plan = planned(gateway(...listeners), route('r', { Hostnames }))
  assert.deepEqual(plan.listeners, [])
  assert.match(plan.unsupported.join(), /port 8080 is closed: .*64 MiB/)
})
