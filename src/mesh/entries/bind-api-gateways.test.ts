/**
 * Tests how routes bind to API gateway listeners.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ConfigEntry, type ConfigEntryKind, configEntryFromJson } from '#codec'
import { bindApiGateway } from './bind-api-gateways.ts'
import { ConfigEntrySet } from './entry-source.ts'

const entry = (kind: ConfigEntryKind, given: object): ConfigEntry => {
  const { entry: made, problems } = configEntryFromJson(kind, { Kind: kind, ...given })
  assert.deepEqual(problems, { unknown: [], errors: [], conflicts: [], fractions: [] })
  return made
}

const gateway = entry('api-gateway', {
  Name: 'edge',
  Listeners: [
    { Name: 'shop', Port: 443, Protocol: 'http', Hostname: '*.shop.example', TLS: { Certificates: certificates() } },
    { Name: 'any', Port: 80, Protocol: 'http' },
    { Name: 'raw', Port: 9000, Protocol: 'tcp' },
  ],
})

function certificates() {
  return ['here', 'gone'].map((Name) => ({ Kind: 'inline-certificate', Name }))
}

const http = (Name: string, SectionName: string, Hostnames: readonly string[] = []) =>
  entry('http-route', {
    ...{ Name, Hostnames, Parents: [{ Kind: 'api-gateway', Name: 'edge', SectionName }] },
    Rules: [{ Services: [{ Name: 'web' }] }],
  })

test('bindApiGateway() binds a route to the referenced listeners whose protocol and hostname match', () => {
  const source = new ConfigEntrySet([
    gateway,
    entry('inline-certificate', { Name: 'here' }),
    http('everywhere', ''),
    http('of-shop', '', ['eu.shop.example']),
    http('of-other', '', ['other.example']),
    http('one-listener', 'any'),
    http('wrong-protocol', 'raw'),
    entry('tcp-route', { Name: 'db', Parents: [{ Name: 'edge' }], Services: [{ Name: 'db' }] }),
    entry('tcp-route', { Name: 'elsewhere', Parents: [{ Name: 'other' }], Services: [{ Name: 'db' }] }),
  ])
  const stored = source.get('api-gateway', 'edge')
  assert.ok(stored)
  const { Listeners, Services } = bindApiGateway(source, stored)
  const names = (references: readonly { readonly Name: string }[] | null) => references?.map(({ Name }) => Name)
  assert.deepEqual(
    Listeners?.map(({ Name, Routes, Certificates }) => [Name, names(Routes), names(Certificates)]),
    [
      ['shop', ['everywhere', 'of-shop'], ['here']],
      ['any', ['everywhere', 'of-other', 'of-shop', 'one-listener'], []],
      ['raw', ['db'], []],
    ],
  )
  assert.deepEqual(
    Object.entries(Services ?? {}).map(([service, routes]) => [service, names(routes)]),
    [
      ['web', ['everywhere', 'of-shop', 'of-other', 'one-listener']],
      ['db', ['db']],
    ],
  )
})
