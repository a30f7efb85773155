/**
 * Tests validation of the etcd executable, and the environment and configuration that it is started with.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { HanseError } from '#base'
import { buildEtcdEnvironment, inspectEtcdBinary } from './member-binary.ts'
import { buildEtcdConfig, type EtcdMemberOptions } from './member-config.ts'

const root = mkdtempSync(join(tmpdir(), 'hanse-etcd-binary-'))
after(() => rmSync(root, { recursive: true }))

function program(name: string, text: string, mode = 0o755): string {
  const path = join(root, name)
  writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode })
  return path
}

const version = (text: string) => `[ "$1" = --version ] && echo "etcd Version: ${text}" || echo "  --name x"`

const REFUSED = [
  { what: 'that does not exist', path: join(root, 'none'), code: 'ETCD_NOT_FOUND', says: /executable not found/ },
  {
    what: 'that is not executable',
    path: program('rights', 'true', 0o644),
    code: 'ETCD_NOT_FOUND',
    says: /is not executable/,
  },
  {
    what: 'that prints something else',
    path: program('other', 'echo hello'),
    code: 'ETCD_NOT_FOUND',
    says: /--version output is not etcd's/,
  },
  {
    what: 'that exits at once',
    path: program('dies', 'echo secret >&2; exit 3'),
    code: 'ETCD_NOT_FOUND',
    says: /running it with --version failed/,
  },
  {
    what: 'that hangs',
    path: program('hangs', 'trap "" TERM; while :; do sleep 0.1; done'),
    code: 'ETCD_NOT_FOUND',
    says: /did not respond to --version within 0.5 s/,
  },
  {
    what: 'that is too old',
    path: program('old', version('3.3.27')),
    code: 'ETCD_TOO_OLD',
    says: /it is version 3\.3\.27, but at least 3\.4 is needed/,
  },
  { what: 'that is far too old', path: program('older', version('2.9.1')), code: 'ETCD_TOO_OLD', says: /2\.9\.1/ },
]
for (const { what, path, code, says } of REFUSED) {
  test(`inspectEtcdBinary() rejects a program ${what}`, async () => {
    await assert.rejects(inspectEtcdBinary(path, { timeoutMs: 500 }), (error) => {
      assert.ok(error instanceof HanseError)
      assert.equal(error.code, code)
      assert.match(error.message, says)
      assert.ok(error.message.includes(path))
      return true
    })
  })
}

test('inspectEtcdBinary() accepts 3.4 and newer', async () => {
  for (const found of ['3.4.0', '3.6.1', '4.0.0']) {
    const binary = await inspectEtcdBinary(program(`etcd-${found}`, version(found)))
    assert.equal(binary.version, found)
    assert.match(binary.help, /--name x/)
  }
})

test('inspectEtcdBinary() is cancelled by its abort signal', async () => {
  const stop = new AbortController()
  const reason = new Error('stopped')
  const asked = inspectEtcdBinary(program('slow', 'sleep 30'), { signal: stop.signal })
  stop.abort(reason)
  await assert.rejects(asked, (error) => error === reason)
})

test('buildEtcdEnvironment() drops etcd settings, tokens and proxies, and passes on Go runtime settings', () => {
  const env = {
    PATH: '/bin',
    ETCD_NAME: 'x',
    HTTPS_PROXY: 'proxy.test',
    http_proxy: 'proxy.test',
    ETCD_PORT: 'tcp://1.2.3.4:2379',
    CONSUL_HTTP_TOKEN: 'secret',
    GOMAXPROCS: '2',
  }
  assert.deepEqual(buildEtcdEnvironment(env), { PATH: '/bin', GOMAXPROCS: '2', GOGC: '25' })
})

const OPTIONS: EtcdMemberOptions = {
  binary: 'etcd',
  name: 's1',
  dataDir: '/var/lib/hanse/etcd',
  bindAddress: '::',
  clientPort: 2379,
  peerPort: 2380,
  clientUrl: 'https://s1:2379',
  peerUrl: 'https://s1:2380',
  tls: { ca: '/ca', cert: '/c', key: '/k', allowedName: 'server.dc1.consul' },
  cluster: [
    { name: 's1', peerUrl: 'https://s1:2380' },
    { name: 's2', peerUrl: 'https://s2:2380' },
  ],
  isNew: true,
  electionTimeoutMs: 1_000,
  token: 'hanse-1',
}
const helpOf = (text: string) => `  --peer-cert-allowed-hostname ''\n    ${text}\n`
const OLD = { version: '3.5.14', help: helpOf('Allowed TLS hostname for inter peer authentication.') }

test('buildEtcdConfig() requires the server name on both ports, in the form that the binary reads', () => {
  const name = 'server.dc1.consul'
  const security = { 'trusted-ca-file': '/ca', 'cert-file': '/c', 'key-file': '/k', 'client-cert-auth': true }
  assert.partialDeepStrictEqual(buildEtcdConfig(OPTIONS, OLD), {
    'listen-peer-urls': 'https://[::]:2380',
    'client-transport-security': { ...security, 'allowed-hostname': name },
    'peer-transport-security': { ...security, 'allowed-hostname': name },
    ClientTLSInfo: { AllowedHostname: name },
    PeerTLSInfo: { AllowedHostname: name, ServerName: name },
  })
  for (const binary of [
    { version: '3.5.15', help: helpOf('Comma-separated list of allowed SAN hostnames') },
    { version: '3.9.0', help: '' },
  ]) {
    const config = buildEtcdConfig(OPTIONS, binary)
    assert.partialDeepStrictEqual(config, {
      'client-transport-security': { ...security, 'allowed-hostname': [name] },
      'peer-transport-security': { ...security, 'allowed-hostname': [name] },
      ClientTLSInfo: { AllowedHostnames: [name] },
      PeerTLSInfo: { AllowedHostnames: [name], ServerName: name },
    })
    assert.doesNotMatch(JSON.stringify(config), /"AllowedHostname"/)
  }
})

test('buildEtcdConfig() raises the quota for a member whose database is already full', () => {
  const quota = (fileBytes: number) => buildEtcdConfig({ ...OPTIONS, fileBytes }, OLD)['quota-backend-bytes']
  assert.equal(quota(0), 8 * 2 ** 30)
  assert.equal(quota(8 * 2 ** 30), 8.5 * 2 ** 30)
})

test('buildEtcdConfig() sends the fewest heartbeats that etcd accepts, and enough for a peer with any timeout', () => {
  const interval = (electionTimeoutMs: number) =>
    buildEtcdConfig({ ...OPTIONS, electionTimeoutMs }, OLD)['heartbeat-interval']
  assert.deepEqual([500, 600, 1_000, 2_000].map(interval), [100, 120, 200, 200])
})

test('buildEtcdConfig() has no TLS settings without TLS', () => {
  const config = buildEtcdConfig({ ...OPTIONS, tls: undefined, isNew: false }, OLD)
  assert.partialDeepStrictEqual(config, {
    'listen-client-urls': 'http://[::]:2379',
    'initial-cluster': 's1=https://s1:2380,s2=https://s2:2380',
    'initial-cluster-state': 'existing',
  })
  assert.doesNotMatch(Object.keys(config).join(), /security|TLS/)
})
