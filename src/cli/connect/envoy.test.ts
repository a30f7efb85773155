/**
 * Tests `hanse connect envoy` up to starting Envoy: its API requests, registrations and errors.
 */
import assert from 'node:assert/strict'
import { chmodSync, closeSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { test } from 'node:test'
import { type CannedResponses, runCommand } from '../testing/run-command.ts'

const SELF = {
  Config: {},
  Stats: {},
  xDS: { SupportedProxies: { envoy: [] }, Port: 8502, Ports: { Plaintext: 8502, TLS: -1 } },
}
const proxy = (service: string) => ({
  Kind: 'connect-proxy',
  ID: `${service}-sidecar-proxy`,
  Service: `${service}-sidecar-proxy`,
  Datacenter: 'dc1',
  Proxy: { DestinationServiceID: service, DestinationServiceName: service, Config: { envoy_stats_tags: ['a=b'] } },
})
const ANSWERS: CannedResponses = {
  'GET /v1/agent/self': { body: SELF },
  'GET /v1/agent/services': { body: { 'web-sidecar-proxy': proxy('web') } },
  'GET /v1/agent/service/web-sidecar-proxy': { body: proxy('web') },
}
const bootstrap = (words: readonly string[], answers: CannedResponses = {}, env = {}) =>
  runCommand(['connect', 'envoy', '-bootstrap', ...words], { answers: { ...ANSWERS, ...answers }, env })

interface Printed {
  readonly node: { readonly id: string; readonly cluster: string; readonly metadata: object }
  readonly static_resources: { readonly clusters: readonly { readonly transport_socket?: object }[] }
}
const printed = ({ stdout }: { readonly stdout: string }): Printed => JSON.parse(stdout)

const HANSE_METADATA = {
  hanse_reports: 'true',
  hanse_stable_listeners: 'true',
  hanse_long_polls: 'true',
  hanse_retries: 'true',
  hanse_server_names: 'true',
  ...(process.platform === 'linux' && { hanse_linux: '3.0' }),
}

test('-bootstrap prints the settings of the registered sidecar, with the xDS port that the agent reports', async () => {
  const ran = await bootstrap(['-sidecar-for', 'web', '-token', 'secret'])
  assert.equal(ran.stderr, '')
  const { node } = printed(ran)
  assert.deepEqual(node, {
    cluster: 'web',
    id: 'web-sidecar-proxy',
    metadata: { namespace: 'default', partition: 'default', ...HANSE_METADATA },
  })
  for (const part of ['"port_value": 8502', '"inline_string": "secret"', '"tag_name": "a"', 'overload.premature_reset'])
    assert.ok(ran.stdout.includes(part))
})

test('Envoy follows the file that the token comes from by its absolute path, but no file descriptor', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-token-'))
  const file = join(folder, 'web.token')
  writeFileSync(file, 'secret\n')
  const descriptor = openSync(file, 'r')
  context.after(() => {
    closeSync(descriptor)
    rmSync(folder, { recursive: true })
  })
  const followed = async (words: readonly string[], env = {}) => {
    const { stdout } = await bootstrap(['-sidecar-for', 'web', ...words], {}, env)
    assert.match(stdout, /"inline_string": "secret"/)
    const bytes = /io\.open\((.*?),/.exec(stdout)?.[1]?.match(/\d{3}/g)
    return bytes && Buffer.from(bytes.map(Number)).toString()
  }
  assert.equal(await followed(['-token-file', relative('.', file)]), file)
  assert.equal(await followed([], { CONSUL_HTTP_TOKEN_FILE: file }), file)
  assert.equal(await followed(['-token', 'secret'], { CONSUL_HTTP_TOKEN_FILE: file }), undefined)
  assert.equal(await followed(['-token-file', `/dev/fd/${descriptor}`]), undefined)
})

test('a memory limit adds the overload manager, which refuses requests only in a gateway', async () => {
  const env = { HANSE_ENVOY_MEMORY_LIMIT: '524288000' }
  const { stdout } = await bootstrap(['-sidecar-for', 'web'], {}, env)
  for (const part of [/"max_heap_size_bytes": 524288000/, /"hanse_memory_limit"/]) assert.match(stdout, part)
  assert.doesNotMatch(stdout, /load_shed_points/)
  const body = { Kind: 'api-gateway', ID: 'in', Service: 'in', Address: '10.0.0.7', Port: 8888, Proxy: {} }
  const gateway = await bootstrap(['-proxy-id', 'in'], { 'GET /v1/agent/service/in': { body } }, env)
  for (const part of [/load_shed_points/, /"bypass_overload_manager": true/]) assert.match(gateway.stdout, part)
  const invalid = await bootstrap(['-sidecar-for', 'web'], {}, { HANSE_ENVOY_MEMORY_LIMIT: '500Mi' })
  assert.match(invalid.stderr, /HANSE_ENVOY_MEMORY_LIMIT.*a number of bytes/)
})

test('a proxy on another node is read from the catalog', async () => {
  const line = 'GET /v1/catalog/node-services/k8s-1?merge-central-config'
  const answers = { [line]: { body: { Node: { Datacenter: 'dc2' }, Services: [proxy('api'), proxy('web')] } } }
  const ran = await bootstrap(['-sidecar-for', 'web', '-node-name', 'k8s-1'], answers)
  const { node } = printed(ran)
  assert.equal(node.id, 'web-sidecar-proxy')
  assert.deepEqual(node.metadata, {
    node_name: 'k8s-1',
    namespace: 'default',
    partition: 'default',
    ...HANSE_METADATA,
  })
  assert.match(ran.stdout, /"dc2"/)
  const none = await bootstrap(['-proxy-id', 'other', '-node-name', 'k8s-1'], answers)
  assert.match(none.stderr, /^No proxy "other" is registered on node "k8s-1"/)
})

test('no API request is made if the flags specify everything', async () => {
  const ran = await bootstrap(['-proxy-id', 'p', '-no-central-config', '-grpc-addr', '10.0.0.1:9'])
  assert.deepEqual(ran.asked, [])
  assert.equal(printed(ran).node.id, 'p')
})

test('a token without agent:read falls back to the default port, with a warning', async () => {
  const ran = await bootstrap(['-sidecar-for', 'web'], { 'GET /v1/agent/self': { status: 403, body: 'no' } })
  assert.match(ran.stderr, /agent:read.*Using port 8502/)
  assert.ok(ran.stdout.includes('"port_value": 8502'))
})

test('TLS is used if only the TLS port is open, and requires a CA', async () => {
  const Ports = { Plaintext: -1, TLS: 8503 }
  const answers = { 'GET /v1/agent/self': { body: { ...SELF, xDS: { Ports } } } }
  const refused = await bootstrap(['-sidecar-for', 'web'], answers)
  assert.match(refused.stderr, /^Cannot start Envoy: the gRPC port uses TLS, but no CA certificate is configured/)
  const folder = mkdtempSync(join(tmpdir(), 'hanse-grpc-'))
  try {
    const ca = join(folder, 'ca.pem')
    writeFileSync(ca, 'a certificate')
    const ran = await bootstrap(['-sidecar-for', 'web'], answers, { CONSUL_GRPC_CACERT: ca })
    const text = JSON.stringify(printed(ran).static_resources.clusters[0]?.transport_socket)
    for (const part of ['a certificate', 'server.dc1.consul', '127.0.0.1']) assert.ok(text.includes(part), text)
  } finally {
    rmSync(folder, { recursive: true })
  }
  const closed = { 'GET /v1/agent/self': { body: { ...SELF, xDS: { Ports: { Plaintext: -1, TLS: -1 } } } } }
  assert.match((await bootstrap(['-sidecar-for', 'web'], closed)).stderr, /has no open gRPC port.*\nhint: .*ports.grpc/)
})

test('a gateway is registered with its addresses, and gets a readiness listener', async () => {
  const gateway = {
    Kind: 'ingress-gateway',
    ID: 'in',
    Service: 'in',
    Address: '10.0.0.7',
    Port: 8888,
    Datacenter: 'dc1',
  }
  const answers = {
    'PUT /v1/agent/service/register': { body: '' },
    'GET /v1/agent/service/in': { body: { ...gateway, Proxy: {} } },
  }
  const words = ['-gateway=ingress', '-register', '-service', 'in', '-address', '10.0.0.7:8888']
  const more = ['-deregister-after-critical', '1h', '-bind-address', 'public=0.0.0.0:80']
  const ran = await bootstrap([...words, ...more], answers)
  assert.doesNotMatch(ran.stdout, /premature_reset/, 'it keeps the protection against rapid resets')
  const body = JSON.parse(ran.asked[0]?.body ?? '')
  assert.deepEqual([body.Kind, body.Name, body.Address, body.Port], ['ingress-gateway', 'in', '10.0.0.7', 8888])
  assert.deepEqual(body.Check, {
    Name: 'Ingress Gateway Listening',
    TCP: '10.0.0.7:8888',
    Interval: '2s',
    Timeout: '1s',
    DeregisterCriticalServiceAfter: '1h',
  })
  assert.deepEqual(body.Proxy.Config, {
    envoy_gateway_no_default_bind: true,
    envoy_gateway_bind_addresses: { public: { address: '0.0.0.0', port: 80 } },
  })
  assert.match(
    ran.stdout,
    /"name": "envoy_ready_listener",\s+"address": \{\s+"socket_address": \{\s+"address": "10.0.0.7"/,
  )
})

for (const [words, problem] of [
  [[], /One of -sidecar-for, -proxy-id or -gateway is required/],
  [['-gateway=other'], /"other" is not mesh or ingress or terminating or api/],
  [['-sidecar-for', 'web', '-register'], /-register requires -gateway/],
  [['-sidecar-for', 'api'], /^No sidecar proxy registered for api/],
  [['-gateway=mesh'], /^No mesh-gateway is registered with this agent/],
  [['-sidecar-for', 'web', '-envoy-ready-bind-port', '1'], /must be used together/],
  [['-sidecar-for', 'web', '-grpc-addr', 'a:b:c'], /"a:b:c" is not host:port/],
] as const) {
  test(`rejects ${words.join(' ') || 'no proxy'}`, async () => {
    const { status, stderr, stdout } = await bootstrap(words)
    assert.equal(status, 1)
    assert.equal(stdout, '')
    assert.match(stderr, problem)
  })
}

test('a missing or outdated Envoy is reported with the supported versions, before any API request', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-envoy-'))
  const run = (...words: string[]) =>
    runCommand(['connect', 'envoy', '-sidecar-for', 'web', ...words], { answers: ANSWERS, env: { PATH: folder } })
  try {
    const missing = await run()
    assert.match(missing.stderr, /^Cannot start Envoy: executable "envoy" not found \(supported versions: .*1\.40\./)
    const old = join(folder, 'envoy')
    writeFileSync(old, '#!/bin/sh\necho "envoy  version: 0123abc/1.37.0/Clean/RELEASE/BoringSSL"\n')
    chmodSync(old, 0o755)
    const refused = await run()
    assert.match(
      refused.stderr,
      /Envoy version 1\.37\.0 is not supported \(supported versions: 1\.38\..*1\.40\..*\nhint: .*-ignore-envoy-compatibility/,
    )
    assert.deepEqual([missing.asked, refused.asked], [[], []])
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test('Envoy 1.41 is accepted, with a warning about the bytes before a TCP reset', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-envoy-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const stderrWith = async (version: string) => {
    const script = `#!/bin/sh\necho "envoy  version: 0123abc/${version}/Clean/RELEASE/BoringSSL"\n`
    writeFileSync(join(folder, 'envoy'), script, { mode: 0o755 })
    // The unknown service ends the command before it becomes Envoy.
    const words = ['connect', 'envoy', '-sidecar-for', 'unknown']
    const { stderr, asked } = await runCommand(words, { answers: ANSWERS, env: { PATH: folder } })
    assert.notDeepEqual(asked, [])
    return stderr
  }
  assert.match(await stderrWith('1.41.0'), /Envoy 1\.41\.0 discards the bytes just before a TCP reset.*1\.40\./)
  assert.doesNotMatch(await stderrWith('1.40.9'), /TCP reset/)
})
