/**
 * Tests a service-defaults without `Protocol` under a proxy-defaults with `http`: in chains, at both ends of a call, and
 * in the validation of writes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configEntryName, PeeredServiceName } from '#codec'
import {
  ConfigEntrySet,
  type ConfigEntrySource,
  compileDiscoveryChain,
  decodeEntryValue,
  findDrainWarnings,
  resolveServiceConfig,
  validateConfigEntryDelete,
  validateConfigEntryWrite,
} from '../index.ts'

const ALL_HTTP = { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }
const API = { Kind: 'service-defaults', Name: 'api', RateLimits: { InstanceLevel: { RequestsPerSecond: 10 } } }
const DB = { Kind: 'service-defaults', Name: 'db', Protocol: 'tcp' }
const DESTINATION = { Kind: 'service-defaults', Name: 'api', Destination: { Addresses: ['api.test'], Port: 443 } }
const ROUTER = { Kind: 'service-router', Name: 'api', Routes: [{ Match: { HTTP: { PathPrefix: '/a' } } }] }
const L7 = {
  Kind: 'service-intentions',
  Name: 'api',
  Sources: [{ Name: 'web', Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/' } }] }],
}
const linking = (Name: string) => ({ Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name }] })
const redirect = (Name: string, Service: string) => ({ Kind: 'service-resolver', Name, Redirect: { Service } })
const ingress = (Protocol: string) => ({
  Kind: 'ingress-gateway',
  Name: 'in',
  Listeners: [{ Port: 80, Protocol, Services: [{ Name: 'api' }] }],
})

const write = (source: ConfigEntrySource, body: object) =>
  validateConfigEntryWrite(source, decodeEntryValue(body), 'dc1')

const written = (...bodies: object[]): ConfigEntrySet =>
  [ALL_HTTP, ...bodies].reduce<ConfigEntrySet>((entries, body) => {
    const entry = write(entries, body)
    return entries.with({ kind: entry.Kind, name: configEntryName(entry), entry })
  }, new ConfigEntrySet())

const chainOf = (source: ConfigEntrySource, service = 'api') =>
  compileDiscoveryChain(source, { service, datacenter: 'dc1', trustDomain: 't' })

const configOf = (source: ConfigEntrySource, service: string) => {
  const upstreams = [PeeredServiceName.of({ ServiceName: { Name: 'api' } })]
  return resolveServiceConfig(source, { service, mode: '', meshGatewayMode: '', upstreams })
}

test('an entry without Protocol leaves both ends of a call as they were', () => {
  assert.deepEqual(chainOf(written(API)), chainOf(written()))
  assert.equal(chainOf(written(API, linking('other'))).Protocol, 'http')
  assert.equal(configOf(written(API), 'api').ProxyConfig?.['protocol'], 'http')
  for (const needsHttp of [ROUTER, L7, ingress('http')]) {
    assert.equal(chainOf(written(API, needsHttp)).Protocol, 'http')
    assert.equal(chainOf(written(needsHttp, API)).Protocol, 'http')
  }
})

test('the entry of an external service inherits no protocol', () => {
  const external = [[DESTINATION], [{ ...API, ExternalSNI: 'api.test' }], [API, linking('API')], [API, linking('*')]]
  for (const bodies of external) assert.equal(chainOf(written(...bodies)).Protocol, 'tcp')
  assert.equal(chainOf(written({ ...API, Protocol: 'grpc' }, linking('api'))).Protocol, 'grpc')
  assert.equal(chainOf(written(linking('api'))).Protocol, 'http')
  const [before, after] = [DESTINATION, { ...DESTINATION, Protocol: 'tcp' }].map((body) => decodeEntryValue(body))
  assert.deepEqual(findDrainWarnings(before, after, decodeEntryValue(ALL_HTTP)), [])
})

test('a link is rejected if other entries need the inherited protocol, and can always be removed', () => {
  const routed = { ...ROUTER, Name: 'web', Routes: [{ Destination: { Service: 'api' } }] }
  for (const needsHttp of [ROUTER, routed, L7, ingress('http')])
    assert.throws(() => written(API, needsHttp, linking('api')), /"tcp"/)
  const linked = written(API, DB, linking('api'), ingress('tcp'), redirect('db', 'api'))
  validateConfigEntryDelete(linked, 'terminating-gateway', 'egress', 'dc1')
})

test('a chain that joins such an entry with a TCP service is TCP, and shares no cluster with HTTP calls', () => {
  const toDb = written(API, DB, redirect('api', 'db'))
  assert.deepEqual([chainOf(toDb).Protocol, chainOf(toDb).CustomizationHash], ['tcp', ''])
  assert.equal(configOf(toDb, 'web').UpstreamConfigs, null, 'an explicit upstream must not override that')
  assert.throws(() => write(toDb, ROUTER), /inconsistent protocols/)

  const toApi = written(API, DB, redirect('db', 'api'))
  assert.deepEqual([chainOf(toApi, 'db').Protocol, chainOf(toApi).Protocol], ['tcp', 'http'])
  assert.notEqual(chainOf(toApi, 'db').CustomizationHash, chainOf(toApi).CustomizationHash)
  assert.throws(() => written(DB, redirect('db', 'api')), /inconsistent protocols/)
})

test('a TCP ingress listener fits such an entry, but not together with a router', () => {
  assert.throws(() => write(written(API, ingress('tcp')), ROUTER), /does not match defined listener protocol/)
  assert.throws(() => written(ingress('tcp')), /does not match defined listener protocol/)
})

test('a write that needs the inherited protocol is rejected while a server would read tcp', () => {
  const beside = (entries: ConfigEntrySet): ConfigEntrySource => ({
    get: (kind, name) => entries.get(kind, name),
    all: (kind) => entries.all(kind),
    serversWithoutInheritance: ['"c1" in "dc2"'],
  })
  const message = /"tcp".*: "c1" in "dc2" may read a service-defaults without Protocol as "tcp"/
  for (const needsHttp of [ROUTER, L7, ingress('http')]) {
    assert.throws(() => write(beside(written(API)), needsHttp), { message })
    assert.throws(() => write(beside(written(needsHttp)), API), { message })
    write(beside(written(API, needsHttp)), { ...API, Protocol: 'http' })
  }
  for (const body of [API, ingress('tcp'), redirect('api', 'db')]) write(beside(written(API, DB)), body)
})
