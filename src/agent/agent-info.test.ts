/**
 * Tests the agent's self-description and the redaction of secrets from it.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import { buildDebugConfig, hostInfo, toAgentMember } from './agent-info.ts'
import { loadConfig } from './config/load.ts'
import type { RuntimeConfig } from './config/runtime.ts'

const OPEN = { grpc: ['127.0.0.1:8502'], grpcTls: [] }
const KEY = 'I8pGpYyHEpzLyYLkqHXoM97qQ4ySsT3LIGJkg/8eHxM='

function config(context: TestContext, text: string): RuntimeConfig {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-facts-'))
  context.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(
    join(folder, 'c.hcl'),
    `server = true\nbootstrap = true\ndata_dir = "/d"\nbind_addr = "127.0.0.1"\n${text}`,
  )
  const machine = { hostname: () => 'host-1', addresses: () => [] }
  return loadConfig({ args: ['-config-file', join(folder, 'c.hcl')], machine }).config
}

test('buildDebugConfig() redacts secrets anywhere in the configuration', (context) => {
  const shown = buildDebugConfig(
    config(
      context,
      `encrypt = "${KEY}"
      acl { tokens { initial_management = "S-1" agent = "S-2" } }
      service {
        name = "web"
        token = "S-5"
        check {
          http = "http://me:S-6@127.0.0.1/health?token=S-3&x=1"
          interval = "10s"
          header { Authorization = ["Basic S-7"] "X-Consul-Token" = ["S-8"] Cookie = ["S-9"] }
        }
      }`,
    ),
    OPEN,
  )
  const text = JSON.stringify(shown)
  assert.ok(!text.includes(KEY) && !/S-\d/.test(text), text)
  assert.equal(shown['Datacenter'], 'dc1')
  assert.equal(shown['NodeName'], 'host-1')
  assert.match(text, /http:\/\/me:hidden@127\.0\.0\.1\/health\?token=hidden&x=1/)
})

test('buildDebugConfig() leaves non-secret values unchanged', (context) => {
  const shown = JSON.stringify(
    buildDebugConfig(config(context, 'node_meta { rack = "7" }\nretry_join = ["10.0.0.1:8301"]'), OPEN),
  )
  assert.match(shown, /"rack":"7"/)
  assert.match(shown, /10\.0\.0\.1:8301/)
})

test("buildDebugConfig() includes the fields that Nomad reads, under Consul's names", (context) => {
  const { ConnectEnabled, DNSAddrs, DNSPort, GRPCPort, GRPCTLSPort } = buildDebugConfig(
    config(context, 'ports { dns = 8600 }\naddresses { dns = "10.0.0.1 ::1" }'),
    OPEN,
  )
  const addresses = ['tcp://10.0.0.1:8600', 'tcp://[::1]:8600', 'udp://10.0.0.1:8600', 'udp://[::1]:8600']
  assert.deepEqual([ConnectEnabled, DNSAddrs, DNSPort, GRPCPort, GRPCTLSPort], [true, addresses, 8600, 8502, -1])
  assert.deepEqual(buildDebugConfig(config(context, 'ports { dns = -1 }'), OPEN)['DNSAddrs'], [])
})

test('toAgentMember() reports the status as the number that clients expect', () => {
  const versions = { protocolMin: 1, protocolMax: 5, protocolCur: 2, delegateMin: 2, delegateMax: 5, delegateCur: 4 }
  const of = (status: 'alive' | 'leaving' | 'left' | 'failed' | 'none') =>
    toAgentMember({ name: 'a', address: '10.0.0.1', port: 8301, tags: {}, status, ...versions })
  assert.deepEqual(
    (['none', 'alive', 'leaving', 'left', 'failed'] as const).map((status) => of(status).Status),
    [0, 1, 2, 3, 4],
  )
  assert.equal(of('alive').ProtocolCur, 2)
})

test('hostInfo() reports memory, CPUs and the collection time', () => {
  const { Memory, CPU, CollectionTime } = hostInfo(new ManualClock(0, 5))
  assert.ok(typeof Memory === 'object' && Array.isArray(CPU))
  assert.equal(CollectionTime, 5_000_000)
})
