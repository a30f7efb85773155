/**
 * A write that grants access never loses a value silently, through the HTTP API or the CLI.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { seedAcls } from '#endpoints'
import { httpRequest, serveApi, twoDatacenters } from '../api/testing/fixture.ts'
import { runCommand } from './testing/run-command.ts'

const ROOT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const ENTRY =
  '{"Kind":"service-intentions","Name":"a","Sources":[{"Name":"b","Action":"deny"}],"Sources":[{"Name":"*","Action":"allow"}]}'
const REQUESTS = [
  ['config', ENTRY, 'Sources'],
  ['connect/intentions/exact?source=a&destination=b', '{"Action":"deny","action":"allow"}', 'action'],
  ['acl/token', '{"Local":true,"Local":false}', 'Local'],
  ['acl/policy', '{"Name":"p","Datacenters":["dc2"],"datacenters":null}', 'datacenters'],
  [
    'acl/token',
    `{${'"Local":true,'.repeat(70_000)}"Local":true}`,
    '(unknown: cannot check a body with more than 65536 values)',
  ],
] as const
const COMMANDS = [
  [
    'config write ',
    'Kind="service-intentions" Name="c" Sources { Name="a" Action="deny" Action="allow" }',
    'Sources.Action',
  ],
  ['intention create -file ', 'SourceName="a" DestinationName="d" Action="deny" action="allow"', 'action'],
  ['acl policy create -name q -rules @', '{"key":{"s":{"policy":"denny"}},"key":{}}', 'Rules.key.s'],
  ['acl policy create -name r -rules @', 'operator="deny" operator="write"', 'Rules.operator'],
] as const

async function serve(t: TestContext) {
  const federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
  const { state, endpoints } = federation.dc1
  await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: ROOT })
  const api = await serveApi(endpoints)
  const directory = mkdtempSync(join(tmpdir(), 'hanse-repeated-'))
  t.after(() => rmSync(directory, { recursive: true }))
  t.after(() => api.close().then(() => federation.close()))
  const put = (path: string, body: string) =>
    httpRequest(api.port, 'PUT', `/v1/${path}`, { headers: { 'X-Consul-Token': ROOT }, body })
  const run = (line: string, text: string) => {
    const file = join(directory, 'input.hcl')
    writeFileSync(file, text)
    return runCommand(`${line}${file}`.split(' '), {
      env: { CONSUL_HTTP_ADDR: `127.0.0.1:${api.port}`, CONSUL_HTTP_TOKEN: ROOT },
    })
  }
  return { state, put, run }
}

test('a write with a repeated key changes nothing', async (t) => {
  const { state, put, run } = await serve(t)
  const { index } = state
  for (const [path, text, key] of [
    ...REQUESTS,
    ['internal/local-intentions', ENTRY, 'Sources'],
    ['acl/auth-method', '{"Name":"m","Config":{"BoundIssuer":"x","boundissuer":""}}', 'Config.boundissuer'],
    ['connect/ca/configuration', '{"Config":{"LeafCertTTL":"1h","leaf_cert_ttl":"9h"}}', 'Config.leaf_cert_ttl'],
    [
      'config',
      JSON.stringify({
        Kind: 'proxy-defaults',
        Name: 'global',
        Config: { envoy_public_listener_json: '{"filter_chains":[{}],"filter_chains":[]}' },
      }),
      'Config.envoy_public_listener_json.filter_chains',
    ],
    ['federation/grant', '{"Datacenter":"a","Datacenter":"b"}', 'Datacenter'],
    ['federation/invitation', '{"Datacenter":"a","Datacenter":"b"}', 'Datacenter'],
  ] as const) {
    const { status, body } = await put(path, text)
    assert.deepEqual([status, body.includes(`would lose a value: ${key}`)], [400, true], `${path}: ${body}`)
  }
  for (const [line, text, key] of [
    ...COMMANDS,
    [
      'acl auth-method create -name m -type jwt -config @',
      '{"BoundIssuer":"a","BoundIssuer":""}',
      'Config.BoundIssuer',
    ],
    ['connect ca set-config -config-file ', 'Config { LeafCertTTL="1h" LeafCertTTL="9h" }', 'Config.LeafCertTTL'],
    ['services register ', 'service { name="a" name="b" }', 'service.name'],
  ] as const) {
    const { status, stderr } = await run(line, text)
    assert.deepEqual([status, stderr.includes(`would lose a value: ${key}`)], [1, true], `${line}: ${stderr}`)
  }
  assert.equal(state.index, index)
})

test('an intention file for another peer, namespace or partition does not allow the local service', async (t) => {
  const { run } = await serve(t)
  const { stdout } = await run(
    'intention create -file ',
    'SourceName="a" SourcePeer="p" DestinationName="b" Action="allow"',
  )
  assert.match(stdout, /^Created: peer:p\/a => b /)
  for (const field of ['SourceNS', 'DestinationNS', 'SourcePartition', 'DestinationPartition']) {
    const create = (value: string) =>
      run('intention create -replace -file ', `SourceName="a" DestinationName="b" Action="allow" ${field}="${value}"`)
    assert.match((await create('shop')).stderr, new RegExp(`${field} must be "default"`))
    assert.equal((await create('default')).status, 0)
  }
})
