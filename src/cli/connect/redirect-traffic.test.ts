/**
 * Tests `hanse connect redirect-traffic` with a fake nft script that records the rules. The effect of the rules is
 * tested in network namespaces (test/netns/).
 */

import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { runCommand } from '../testing/run-command.ts'
import { callerIpObstacle } from './pod-rules.ts'

const SIDECAR = {
  Kind: 'connect-proxy',
  ID: 'web-sidecar-proxy',
  Port: 21_000,
  Proxy: {
    Mode: 'transparent',
    DestinationServiceID: 'web',
    Config: { envoy_prometheus_bind_addr: '0.0.0.0:9102' },
    TransparentProxy: { OutboundListenerPort: 15_002 },
    Expose: { Checks: true, Paths: [{ Path: '/health', ListenerPort: 21_500, LocalPathPort: 80 }] },
  },
}

const CHECKS = {
  alive: { ServiceID: 'web', ExposedPort: 21_501 },
  ttl: { ServiceID: 'web', ExposedPort: 0 },
  other: { ServiceID: 'api', ExposedPort: 21_502 },
}

/**
 * Runs the command with a fake nft.
 *
 * @returns the command's result and the recorded rules, if any
 */
async function redirect(
  words: readonly string[],
  { sidecar = SIDECAR as object, script = '/bin/cat > "$0.rules"', agentAddress = '203.0.113.9' } = {},
) {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-redirect-'))
  const nft = join(folder, 'nft')
  try {
    if (script !== '') writeFileSync(nft, `#!/bin/sh\n${script}\n`)
    if (script !== '') chmodSync(nft, 0o755)
    const answers = {
      'GET /v1/agent/service/web-sidecar-proxy': { body: sidecar },
      'GET /v1/agent/checks': { body: CHECKS },
      'GET /v1/agent/members': {
        body: [
          { Addr: '203.0.113.1', Port: 9301, Tags: { role: 'consul', port: '8300' } },
          { Addr: '203.0.113.2', Port: 443, Tags: { role: 'node' } },
          { Addr: agentAddress, Port: 8301, Tags: { role: 'node' } },
        ],
      },
    }
    const ran = await runCommand(['connect', 'redirect-traffic', ...words], { answers, env: { PATH: folder } })
    return { ...ran, rules: existsSync(`${nft}.rules`) ? readFileSync(`${nft}.rules`, 'utf8') : '' }
  } finally {
    rmSync(folder, { recursive: true })
  }
}

test("the rules use a registered sidecar's ports, and exclude its exposed ports", async () => {
  const { stderr, rules } = await redirect(['-proxy-id', 'web-sidecar-proxy', '-proxy-uid', 'envoy'])
  assert.equal(stderr, '')
  const parts = [
    'skuid { envoy } accept',
    'tcp dport { 9102, 21501, 21500 } accept',
    'redirect to :15002',
    'redirect to :21000',
    'table ip6 hanse_redirect {',
  ]
  for (const part of parts) assert.ok(rules.includes(part), rules)
})

test('the ports of a client agent on the same host are not redirected', async () => {
  const words = ['-proxy-id', 'web-sidecar-proxy', '-proxy-uid', 'envoy']
  const { rules } = await redirect(words, { agentAddress: '127.0.0.1' })
  for (const ports of ['9102, 21501, 21500, 8301', '8301, 9301, 8300'])
    assert.ok(rules.includes(`tcp dport { ${ports} } accept`), rules)
  assert.doesNotMatch((await redirect(words)).rules, /830/)
})

const USER = ['-proxy-uid', '5995']
const OWN = [...USER, '-proxy-inbound-port', '20000']
for (const [words, problem] of [
  [['-proxy-inbound-port', '20000'], /-proxy-uid is required/],
  [USER, /either -proxy-id or -proxy-inbound-port/],
  [['-proxy-uid', '1 } accept', '-proxy-inbound-port', '1'], /is not a user name or UID/],
  [[...OWN, '-exclude-outbound-port', '0'], /is not a port/],
  [[...OWN, '-exclude-outbound-cidr', '10.0.0.0/33'], /is not an IPv4 or IPv6 CIDR/],
  [[...OWN, '-consul-dns-ip', '::1'], /is not an IPv4 address/],
] as const) {
  test(`rejects ${words.join(' ')}`, async () => {
    const { status, stderr, rules } = await redirect(words)
    assert.deepEqual([status, rules], [1, ''])
    assert.match(stderr, problem)
  })
}

test('traffic is not redirected to a non-transparent sidecar, and packet filter errors are shown', async () => {
  const sidecar = { ...SIDECAR, Proxy: { Mode: 'direct' } }
  const direct = await redirect([...USER, '-proxy-id', 'web-sidecar-proxy'], { sidecar })
  assert.match(direct.stderr, /is not in transparent mode/)
  assert.equal(direct.rules, '')
  assert.match(
    (await redirect(OWN, { script: 'echo "not permitted"; exit 1' })).stderr,
    /^Failed to redirect traffic: not permitted/,
  )
  assert.match((await redirect(OWN, { script: '' })).stderr, /neither nft nor iptables is in PATH/)
})

test('a kernel that rejects the SYN filter causes only a warning', async () => {
  const script = 'if /bin/grep -q hanse_syn_filter; then echo "not supported"; exit 1; fi'
  const { status, stderr } = await redirect([...OWN, '-syn-filter'], { script })
  assert.equal(status, 0)
  assert.match(stderr, /^Failed to install the SYN filter.*: not supported/)
  assert.equal((await redirect(OWN, { script })).stderr, '')
})

test("the rules for callers' addresses need Linux 5.7 and the pod's addresses", () => {
  assert.equal(callerIpObstacle(['10.0.0.1'], '5.4.0-100-generic'), 'Linux 5.4 is older than 5.7')
  for (const kernel of ['5.10.0', '6.1.0']) assert.equal(callerIpObstacle(['10.0.0.1', 'fd00::1'], kernel), undefined)
  for (const text of ['', '$(POD_IPS)', '10.0.0.1; accept']) assert.match(callerIpObstacle([text]) ?? '', /unknown/)
})
