/**
 * Tests the discovery chains of Kubernetes Service ports: protocols, timeouts, SNIs and cluster names.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeEntryValue } from '../entries/decode.ts'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { clusterNamesByResolverNode } from './clusters.ts'
import { compileUpstreamChain, hasSessionAffinity } from './upstream-chain.ts'

interface Call {
  readonly port?: string
  readonly host?: string
  /** The port's appProtocol; undefined for a service outside Kubernetes. */
  readonly protocol?: string
  readonly isMain?: boolean
  readonly hasAffinity?: boolean
  readonly overrides?: object
}

function chainOf(call: Call, ...entries: readonly object[]) {
  const { port = '', host, protocol, isMain = port === '', hasAffinity = false, overrides } = call
  const chain = { service: 'api', datacenter: 'dc1', trustDomain: 't', ...overrides }
  const servicePort = protocol === undefined ? undefined : { protocol, isMain, hasAffinity }
  return compileUpstreamChain(new ConfigEntrySet(entries.map((each) => decodeEntryValue(each))), {
    chain,
    port,
    host,
    servicePort,
  })
}

const short = (name: string) => name.replace('.default.', '.').replace('.internal.t', '')
const namesOf = (...args: Parameters<typeof chainOf>) =>
  [...clusterNamesByResolverNode(chainOf(...args)).values()].map(short)
const snisOf = (...args: Parameters<typeof chainOf>) =>
  Object.values(chainOf(...args).Targets ?? {}).map((target) => short(target?.SNI ?? ''))

const ALL_HTTP = { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }
const defaults = (Protocol: string) => ({ Kind: 'service-defaults', Name: 'api', Protocol })
const resolver = (body: object) => ({ Kind: 'service-resolver', Name: 'api', ...body })
const SPLITTER = { Kind: 'service-splitter', Name: 'api', Splits: [{ Weight: 100, Service: 'next' }] }

test('the main port takes its protocol from service-defaults, then appProtocol, then proxy-defaults', () => {
  assert.equal(chainOf({ protocol: 'grpc' }, defaults('http2'), ALL_HTTP).Protocol, 'http2')
  assert.equal(chainOf({ protocol: 'grpc' }, defaults(''), ALL_HTTP).Protocol, 'grpc')
  assert.equal(chainOf({ protocol: '' }, ALL_HTTP).Protocol, 'http')
  assert.equal(chainOf({ protocol: 'grpc', overrides: { overrideProtocol: 'http' } }, ALL_HTTP).Protocol, 'grpc')
  assert.equal(chainOf({ protocol: 'grpc', overrides: { overrideProtocol: 'tcp' } }).Protocol, 'tcp')
  assert.equal(chainOf({ protocol: '', port: 'admin' }, defaults('http')).Protocol, 'tcp')
})

test('splitters apply only to L7 ports, and the main port leads to the default port of other targets', () => {
  assert.deepEqual(snisOf({ protocol: 'http', port: 'admin' }, ALL_HTTP, SPLITTER), ['admin.port.next.dc1'])
  assert.deepEqual(snisOf({ protocol: '', port: 'admin' }, ALL_HTTP, SPLITTER), ['admin.port.api.dc1'])
  const failover = resolver({ Failover: { '*': { Datacenters: ['dc2'] } } })
  assert.deepEqual(snisOf({ protocol: '', port: 'prod', isMain: true }, failover), ['prod.port.api.dc1', 'api.dc2'])
  assert.deepEqual(snisOf({ host: 'api-0', port: 'admin' }, failover), ['admin.port.api-0.pod.api.dc1'])
})

test('appProtocol disables only the timeouts that are not configured', () => {
  const timeoutsOf = (...entries: readonly object[]) => {
    const { Nodes, StartNode } = chainOf({ protocol: 'http' }, ...entries)
    const resolved = Object.values(Nodes ?? {}).find((node) => node?.Resolver)?.Resolver
    const idle = Nodes?.[StartNode]?.Routes?.[0]?.Definition?.Destination?.IdleTimeout ?? 0
    return [resolved?.RequestTimeout, idle].map((ns) => (Number(ns) < 0 ? 'none' : Number(ns) / 1e9))
  }
  const router = { Kind: 'service-router', Name: 'api', Routes: [{ Destination: { IdleTimeout: '7s' } }] }
  assert.deepEqual(timeoutsOf(), ['none', 'none'])
  assert.deepEqual(timeoutsOf(resolver({ RequestTimeout: '3s' })), [3, 'none'])
  assert.deepEqual(timeoutsOf(ALL_HTTP, router), ['none', 7])
  assert.deepEqual(timeoutsOf(defaults('http')), ['none', 'none'])
  assert.deepEqual(timeoutsOf(ALL_HTTP, defaults('http'), SPLITTER), ['none', 'none'])
  assert.deepEqual(timeoutsOf(defaults('grpc'), resolver({ RequestTimeout: '3s' }), router), [3, 7])
})

test('a port keeps the default timeouts without an L7 appProtocol, and gets no routes at L4', () => {
  const startOf = (protocol: string, ofDefaults: string) => {
    const { Nodes, StartNode } = chainOf({ protocol }, defaults(ofDefaults))
    return [Nodes?.[StartNode]?.Type, Number(Nodes?.[StartNode]?.Resolver?.RequestTimeout)]
  }
  assert.deepEqual(startOf('', 'http'), ['resolver', 0])
  assert.deepEqual(startOf('tcp', 'http'), ['resolver', 0])
  assert.deepEqual(startOf('grpc', 'tcp'), ['resolver', 0])
})

test("a resolver's load balancer takes precedence over session affinity", () => {
  const policyOf = (...entries: readonly object[]) =>
    Object.values(chainOf({ protocol: '', hasAffinity: true }, ...entries).Nodes ?? {})[0]?.LoadBalancer?.Policy
  assert.equal(policyOf(), 'ring_hash')
  assert.equal(policyOf(resolver({ LoadBalancer: { Policy: 'random' } })), 'random')
})

test('the plain main port keeps the name of its cluster, and clusters with other settings get other names', () => {
  for (const protocol of ['', 'tcp', 'http']) assert.deepEqual(namesOf({ protocol }), ['api.dc1'])
  const calls: readonly Call[] = [
    {},
    { protocol: 'grpc' },
    { protocol: '', hasAffinity: true },
    { port: 'admin' },
    { port: 'admin', protocol: '' },
    { port: 'admin', protocol: 'grpc' },
    { port: 'admin', protocol: '', isMain: true },
    { host: 'admin' },
    { host: 'admin', port: 'admin' },
  ]
  assert.equal(new Set(calls.flatMap((call) => namesOf(call))).size, calls.length)
  assert.notDeepEqual(namesOf({ protocol: 'http' }, { ...ALL_HTTP, Config: { protocol: 'grpc' } }), ['api.dc1'])
})

test('a named port outside Kubernetes keeps its cluster name, whatever the overrides', () => {
  const overrides = { overrideConnectTimeoutNs: 1e9, overrideMeshGatewayMode: 'local', datacenter: 'dc2' }
  assert.deepEqual(namesOf({ port: 'admin', overrides }), ['admin.port.api.dc2'])
})

test("a redirected main port does not share a cluster with the target's own main port of that name", () => {
  const main = { protocol: '', port: 'prod', isMain: true }
  const redirect = resolver({ Redirect: { Service: 'next' } })
  const ofNext = { ...main, overrides: { service: 'next' } }
  assert.deepEqual([snisOf(main, redirect), snisOf(ofNext, redirect)], [['next.dc1'], ['prod.port.next.dc1']])
  assert.notDeepEqual(namesOf(main, redirect), namesOf(ofNext, redirect))
})

test("a resolver's source IP policy is not session affinity", () => {
  const hashing = resolver({ LoadBalancer: { Policy: 'ring_hash', HashPolicies: [{ SourceIP: true }] } })
  assert.equal(hasSessionAffinity(chainOf({}, hashing)), false)
  assert.equal(hasSessionAffinity(chainOf({ protocol: '', port: 'affinity' }, hashing)), false)
  assert.equal(hasSessionAffinity(chainOf({ protocol: '', hasAffinity: true })), true)
})
