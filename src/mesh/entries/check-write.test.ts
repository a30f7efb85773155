/**
 * Tests that a write that would break another config entry is rejected, names that entry and changes nothing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configEntryName, Intention } from '#codec'
import {
  ConfigEntrySet,
  createLegacyIntention,
  decodeEntryValue,
  normalizeAndHashEntry,
  removeLegacyIntention,
  updateLegacyIntention,
  upsertIntention,
  validateConfigEntryDelete,
  validateConfigEntryWrite,
} from '../index.ts'

/** Writes entries one after the other, as a server does. */
function written(...bodies: object[]): ConfigEntrySet {
  let entries = new ConfigEntrySet()
  for (const body of bodies) {
    const entry = validateConfigEntryWrite(entries, decodeEntryValue(body), 'dc1')
    entries = entries.with({ kind: entry.Kind, name: configEntryName(entry), entry })
  }
  return entries
}

const refusal = (entries: ConfigEntrySet, body: object) => () =>
  validateConfigEntryWrite(entries, decodeEntryValue(body), 'dc1')

const HTTP = { Kind: 'service-defaults', Name: 'web', Protocol: 'http' }
const L7 = {
  Kind: 'service-intentions',
  Name: 'web',
  Sources: [{ Name: 'a', Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/' } }] }],
}

test('validateConfigEntryWrite() rejects a protocol change that would break L7 intentions', () => {
  const entries = written(HTTP, L7)
  const message = 'service "web" has protocol "tcp", which is incompatible with L7 intentions permissions'
  assert.throws(refusal(entries, { ...HTTP, Protocol: 'tcp' }), { message })
  assert.throws(() => validateConfigEntryDelete(entries, 'service-defaults', 'web', 'dc1'), { message })
  validateConfigEntryWrite(entries, decodeEntryValue({ ...HTTP, Protocol: 'grpc' }), 'dc1')
})

test('validateConfigEntryWrite() rejects a protocol change that would break an ingress listener, including through proxy-defaults', () => {
  const entries = written(
    { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } },
    {
      Kind: 'ingress-gateway',
      Name: 'ig',
      Listeners: [{ Port: 80, Protocol: 'http', Services: [{ Name: 'api' }, { Name: 'x' }] }],
    },
  )
  assert.throws(refusal(entries, { Kind: 'service-defaults', Name: 'api', Protocol: 'grpc' }), {
    message: 'service "api" has protocol "grpc", which does not match defined listener protocol "http"',
  })
  assert.throws(() => validateConfigEntryDelete(entries, 'proxy-defaults', 'global', 'dc1'), { code: 'ENTRY_INVALID' })
})

test('validateConfigEntryWrite() rejects entries that Consul secondaries would not replicate, unless they are already stored', () => {
  const external = { Kind: 'service-defaults', Name: 'c', ExternalSNI: 'c.example.com' }
  const redirect = { Kind: 'service-resolver', Name: 'c', Redirect: { Service: 'd' } }
  const message = 'service "c" has an external SNI set; cannot define redirects for external services'
  assert.throws(refusal(written(external), redirect), { message })
  assert.throws(refusal(written(redirect), external), { message })
  const stored = new ConfigEntrySet([external, redirect].map((body) => normalizeAndHashEntry(decodeEntryValue(body))))
  validateConfigEntryWrite(stored, decodeEntryValue({ ...external, Meta: { owner: 'x' } }), 'dc1')
  assert.throws(refusal(stored, { ...redirect, Subsets: { v1: {} } }), { message: /cannot define subsets/ })

  const listener = (Protocol: string, Services: object[]) => ({ Listeners: [{ Port: 80, Protocol, Services }] })
  const ingress = { Kind: 'ingress-gateway', Name: 'g' }
  const jwt = { Providers: [{ Name: 'okta' }] }
  const destination = (Addresses: string[]) => ({
    Kind: 'service-defaults',
    Name: 'x',
    Destination: { Addresses, Port: 1 },
  })
  const route = { Kind: 'http-route', Name: 'r', Rules: [{ Matches: [{ Path: { Match: 'prefix', Value: 'a' } }] }] }
  const cases: [body: object, problem: RegExp, ...before: object[]][] = [
    [
      { ...ingress, ...listener('tcp', [{ Name: 'a' }]) },
      /there is a terminating-gateway with that name/,
      { Kind: 'terminating-gateway', Name: 'g' },
    ],
    [{ ...ingress, ...listener('tcp', [{ Name: 'a', Hosts: ['a'] }]) }, /protocol 'tcp'/],
    [
      {
        ...ingress,
        ...listener('http', [
          { Name: 'a', Hosts: ['h'] },
          { Name: 'b', Hosts: ['h'] },
        ]),
      },
      /unique within a listener: "h"/,
      { Kind: 'proxy-defaults', Config: { protocol: 'HTTP' } },
    ],
    [
      { Kind: 'service-intentions', Name: 'w', JWT: jwt, Sources: [{ Name: 'a', Action: 'allow' }] },
      /"okta" is not defined/,
    ],
    [{ Kind: 'jwt-provider', Name: 'okta', JSONWebKeySet: {} }, /exactly one of Local and Remote/],
    [destination(['a', 'a']), /duplicate address "a"/],
    [destination(['*.a']), /wildcard/],
    [{ ...destination(['a']), UpstreamConfig: { Defaults: {} } }, /mutually exclusive/],
    [{ Kind: 'api-gateway', Name: 'a', Listeners: [{ Name: 'l', Port: 0, Protocol: 'tcp' }] }, /has port 0/],
    [
      { Kind: 'api-gateway', Name: 'a', Listeners: [1, 2].map((Port) => ({ Name: 'l', Port, Protocol: 'tcp' })) },
      /multiple listeners with the name "l"/,
    ],
    [route, /doesn't start with/],
  ]
  for (const [body, problem, ...before] of cases) {
    assert.throws(refusal(written(...before), body), { code: 'ENTRY_INVALID', message: problem })
    const entries = new ConfigEntrySet([...before, body].map((each) => normalizeAndHashEntry(decodeEntryValue(each))))
    validateConfigEntryWrite(entries, decodeEntryValue(body), 'dc1')
  }
})

test('validateConfigEntryWrite() allows changes to the other parts of a stored invalid entry', () => {
  const rule = (Value: string) => ({ Matches: [{ Path: { Match: 'prefix', Value } }] })
  const route = (...paths: string[]) => ({ Kind: 'http-route', Name: 'r', Rules: paths.map(rule) })
  const ingress = (Port: number, ...Hosts: string[]) => {
    const Listeners = [{ Port, Protocol: 'tcp', Services: [{ Name: 'a', Hosts }] }]
    return { Kind: 'ingress-gateway', Name: 'g', Listeners }
  }
  const stored = new ConfigEntrySet(
    [route('a'), ingress(80, 'h')].map((body) => normalizeAndHashEntry(decodeEntryValue(body))),
  )
  validateConfigEntryWrite(stored, decodeEntryValue(route('/new', 'a')), 'dc1')
  validateConfigEntryWrite(stored, decodeEntryValue(ingress(8080, 'h')), 'dc1')
  assert.throws(refusal(stored, route('a', 'b')), { message: /Rules\[1\].*"b"/ })
  assert.throws(refusal(stored, ingress(80, 'h', 'h')), { message: /must be unique within a listener: "h"/ })
})

test('validateConfigEntryWrite() accepts proxy-defaults without a name, and an upper-case protocol', () => {
  const entries = written({ Kind: 'proxy-defaults', Config: { protocol: 'HTTP' } })
  assert.equal(entries.get('proxy-defaults', 'global')?.Name, 'global')
  const routes = { Kind: 'service-router', Name: 'web', Routes: [] }
  validateConfigEntryWrite(entries, decodeEntryValue(routes), 'dc1')
})

test('validateConfigEntryWrite() checks transitive dependents of a service and names the affected service', () => {
  const entries = written(
    HTTP,
    { ...HTTP, Name: 'a' },
    { ...HTTP, Name: 'b' },
    { Kind: 'service-resolver', Name: 'b', Subsets: { v1: {} } },
    { Kind: 'service-resolver', Name: 'a', Redirect: { Service: 'b', ServiceSubset: 'v1' } },
    { Kind: 'service-splitter', Name: 'web', Splits: [{ Weight: 100, Service: 'a' }] },
  )
  assert.throws(() => validateConfigEntryDelete(entries, 'service-resolver', 'b', 'dc1'), {
    message: 'service "b" does not have a subset named "v1"',
  })
  assert.throws(refusal(entries, { ...HTTP, Name: 'b', Protocol: 'tcp' }), { code: 'CHAIN_INVALID' })
  validateConfigEntryDelete(entries, 'service-splitter', 'web', 'dc1')
  validateConfigEntryDelete(entries, 'service-router', 'there-is-none', 'dc1')
})

test('validateConfigEntryWrite() accepts permissive mTLS only if the mesh entry allows it', () => {
  const permissive = { Kind: 'service-defaults', Name: 'web', MutualTLSMode: 'permissive' }
  assert.throws(refusal(new ConfigEntrySet(), permissive), {
    message: /AllowEnablingPermissiveMutualTLS is not enabled/,
  })
  written({ Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true }, permissive)
})

test('validateConfigEntryWrite() returns the normalized entry, frozen, and does not mutate its input', () => {
  const body = decodeEntryValue({
    ...L7,
    Sources: [
      { Name: '*', Action: 'deny' },
      { Name: 'a', Action: 'allow' },
    ],
  })
  const stored = validateConfigEntryWrite(new ConfigEntrySet(), body, 'dc1')
  assert.ok(stored.Kind === 'service-intentions' && body.Kind === 'service-intentions')
  assert.deepEqual(
    stored.Sources?.map((source) => [source?.Name, source?.Precedence, source?.Type]),
    [
      ['a', 9, 'consul'],
      ['*', 8, 'consul'],
    ],
  )
  assert.equal(body.Sources?.[0]?.Precedence, 0)
  assert.ok(Object.isFrozen(stored) && Object.isFrozen(stored.Sources))
})

test('legacy intentions cannot be added to a name-based entry or moved to another destination', () => {
  const issue = { id: '76258aaf-ed8c-44aa-becb-a9cb96df5acd', now: '2026-11-23T10:20:13Z' }
  const old = Intention.of({ SourceName: 'a', DestinationName: 'db', Action: 'allow' })
  const entry = createLegacyIntention(new ConfigEntrySet(), old, issue)
  const entries = new ConfigEntrySet([entry])
  assert.throws(() => updateLegacyIntention(entries, { ...old, DestinationName: 'other' }, issue), {
    code: 'INTENTION_INVALID',
  })
  assert.throws(() => updateLegacyIntention(entries, old, { ...issue, id: 'x' }), { code: 'INTENTION_NOT_FOUND' })
  assert.deepEqual(removeLegacyIntention(entries, issue.id), { destination: 'db', entry: null })
  assert.equal(removeLegacyIntention(entries, 'x'), undefined)
  const mixed = upsertIntention(entries, { source: 'b', destination: 'db', intention: old })
  assert.throws(() => createLegacyIntention(new ConfigEntrySet([mixed]), old, issue), { code: 'INTENTION_INVALID' })
})

/** A resolver and L7 intentions for each of `count` services. */
function many(count: number): ConfigEntrySet {
  const everyone = decodeEntryValue({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  const resolvers = Array.from({ length: count }, (_, i) =>
    decodeEntryValue({ Kind: 'service-resolver', Name: `s${i}`, Failover: { '*': { Datacenters: ['dc2', 'dc3'] } } }),
  )
  const intentions = Array.from({ length: count }, (_, i) => decodeEntryValue({ ...L7, Name: `s${i}` }))
  return new ConfigEntrySet([everyone, ...resolvers, ...intentions])
}

test('a change to proxy-defaults is checked against every chain', () => {
  const entries = many(500)
  assert.throws(() => validateConfigEntryDelete(entries, 'proxy-defaults', 'global', 'dc1'), {
    code: 'ENTRY_INVALID',
    message: /^service "s0" /,
  })
})

test("a gateway's limit counts the extensions of each listener, whichever entry is written last", () => {
  const gateway = (length: number) => ({
    ...{ Kind: 'api-gateway', Name: 'gw' },
    Listeners: Array.from({ length }, (_, at) => ({ Name: `l${at}`, Port: 1_000 + at, Protocol: 'http' })),
  })
  const lua = (ProxyType: string) => ({
    EnvoyExtensions: [
      { Name: 'builtin/lua', Arguments: { ProxyType, Listener: 'inbound', Script: '-'.repeat(100_000) } },
    ],
  })
  const [own, everyone] = [
    { Kind: 'service-defaults', Name: 'gw' },
    { Kind: 'proxy-defaults', Name: 'global' },
  ]
  const tooLarge = /api-gateway "gw" would take more than 32 MiB/
  for (const defaults of [own, everyone]) {
    assert.throws(refusal(written(gateway(500)), { ...defaults, ...lua('api-gateway') }), tooLarge)
    written(gateway(500), { ...defaults, ...lua('connect-proxy') })
  }
  const entries = written(gateway(100), { ...own, ...lua('api-gateway') })
  assert.throws(refusal(entries, gateway(500)), tooLarge)
  assert.doesNotThrow(refusal(entries, { ...gateway(500), Meta: { 'hanse/gateway-api': 'Gateway/ns/gw' } }))
})

test("a gateway's limit counts the headers of each service of a wildcard", () => {
  const ingress = (length: number) => ({
    ...{ Kind: 'ingress-gateway', Name: 'gw' },
    Listeners: Array.from({ length }, (_, at) => ({
      ...{ Port: 1_000 + at, Protocol: 'http' },
      Services: [{ Name: '*', RequestHeaders: { Set: { x: 'x'.repeat(10_000) } } }],
    })),
  })
  assert.throws(refusal(written(ingress(5)), ingress(20)), /"gw" would take more than 32 MiB/)
})
