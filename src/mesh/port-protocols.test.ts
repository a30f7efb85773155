/**
 * Tests config entries that rely on the protocol of a Kubernetes Service's port, and the reasons for a protocol.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KubernetesService, KubernetesServicePort } from '#codec'
import { validateConfigEntryDelete, validateConfigEntryWrite } from './entries/check-write.ts'
import { decodeEntryValue } from './entries/decode.ts'
import { ConfigEntrySet, type ConfigEntrySource } from './entries/entry-source.ts'
import { effectivePortProtocol, effectivePortProtocols } from './port-protocols.ts'
import { compileUpstreamChain } from './proxy-config/upstream-chain.ts'

const port = KubernetesServicePort.of
const [HTTP, TCP] = [port({ Default: true, Protocol: 'http' }), port({ Default: true })]
const ROUTER = { Kind: 'service-router', Name: 'api', Routes: [{ Destination: { Service: 'next' } }] }
const SPLITTER = { Kind: 'service-splitter', Name: 'api', Splits: [{ Weight: 100, Service: 'next' }] }
const Sources = [{ Name: 'web', Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/' } }] }]
const L7 = { Kind: 'service-intentions', Name: 'api', Sources }
const FORCED_TCP = { Kind: 'service-defaults', Name: 'api', Protocol: 'tcp' }

function mesh(ports: readonly KubernetesServicePort[], entries: object[] = [], readsNames = false): ConfigEntrySource {
  const portsOf = (service: string) => (service === 'api' ? ports : [])
  const kubernetes = { portsOf, readsPortNames: () => readsNames }
  return Object.assign(new ConfigEntrySet(entries.map((each) => decodeEntryValue(each))), { kubernetes })
}
const write = (source: ConfigEntrySource, body: object) => () =>
  validateConfigEntryWrite(source, decodeEntryValue(body), 'dc1')

test('any L7 port is enough for routers, splitters and L7 intentions, unless service-defaults say tcp', () => {
  for (const entry of [ROUTER, SPLITTER, L7]) {
    assert.doesNotThrow(write(mesh([HTTP]), entry))
    assert.doesNotThrow(write(mesh([TCP, port({ Protocol: 'grpc' })]), entry))
    assert.throws(write(mesh([TCP]), entry), /"tcp"/)
    assert.throws(write(mesh([HTTP], [FORCED_TCP], true), entry), /"tcp"/)
  }
})

test('where port names count, L7 intentions may precede their Service', () => {
  assert.doesNotThrow(write(mesh([], [], true), L7))
})

test('a port that has lost its protocol keeps working, and blocks no deny and no deletion', () => {
  const source = mesh([TCP], [ROUTER, SPLITTER, L7])
  assert.doesNotThrow(write(source, { ...L7, Sources: [...Sources, { Name: 'other', Action: 'deny' }] }))
  assert.doesNotThrow(() => validateConfigEntryDelete(source, 'service-router', 'api', 'dc1'))
  const chain = { service: 'api', datacenter: 'dc1', trustDomain: 't' }
  const servicePort = { protocol: '', isMain: true, hasAffinity: false }
  assert.equal(compileUpstreamChain(source, { chain, port: '', servicePort }).Protocol, 'tcp')
})

test('an ingress listener for an HTTP port may be http or tcp', () => {
  const ingress = (Protocol: string) => ({
    Kind: 'ingress-gateway',
    Name: 'edge',
    Listeners: [{ Port: 80, Protocol, Services: [{ Name: 'api' }] }],
  })
  for (const entries of [[], [ROUTER]]) {
    for (const protocol of ['http', 'tcp']) assert.doesNotThrow(write(mesh([HTTP], entries), ingress(protocol)))
    assert.throws(write(mesh([HTTP], entries), ingress('grpc')), /does not match/)
  }
})

test('effectivePortProtocols() names what decided each protocol, and has a fix for TCP ports', () => {
  const Ports = [HTTP, port({ Protocol: 'grpc', ProtocolSource: 'name' }), port({ ProtocolSource: 'none' }), port()]
  const record = KubernetesService.of({ Service: 'api', AppliesToVirtualIPs: true, Ports })
  assert.deepEqual(
    effectivePortProtocols(mesh([], [FORCED_TCP]), record).map((each) => [each.Protocol, each.Source, each.Fix !== '']),
    [
      ['tcp', 'service-defaults', true],
      ['grpc', 'name', false],
      ['tcp', 'none', true],
      ['tcp', 'older-defaults', true],
    ],
  )
})

test('effectivePortProtocol() ranks the service above the port, and the port above the mesh', () => {
  for (const [isMain, ofService, ofPort, ofMesh, protocol, decidedBy] of [
    [true, 'tcp', 'grpc', 'http', 'tcp', 'service'],
    [true, '', 'grpc', 'http', 'grpc', 'port'],
    [true, '', 'tcp', 'http', 'tcp', 'port'],
    [true, '', '', 'http', 'http', 'mesh'],
    [true, '', '', '', 'tcp', 'mesh'],
    [false, 'http2', 'grpc', 'http', 'grpc', 'port'],
    [false, 'http2', '', 'http', 'tcp', 'port'],
  ] as const)
    assert.deepEqual(effectivePortProtocol({ isMain, ofService, ofPort, ofMesh }), { protocol, decidedBy })
})
