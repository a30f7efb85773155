/**
 * A reload with one invalid setting is rejected and changes nothing, even if all other changes are valid.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type Agent, loadConfig, startServer } from '#agent'
import { LogSink, systemClock, systemRandom } from '#base'
import { dnsAnswers } from '../support/dns.ts'

const root = mkdtempSync(join(tmpdir(), 'hanse-reload-'))
const args = ['-config-file', join(root, 'server.json')]
const logSink = new LogSink({ level: 'error', json: false, write: () => {} })
const SETTINGS = {
  server: true,
  node_name: 's1',
  data_dir: join(root, 'data'),
  bind_addr: '127.0.0.1',
  client_addr: '127.0.0.1',
  ports: { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: -1, grpc_tls: -1 },
}
/** All reloadable settings: variant 1 is the initial state, and variant 2 accompanies each invalid setting. */
const settingsOf = (n: number) => ({
  log_level: n === 1 ? 'error' : 'warn',
  dns_config: { node_ttl: `${n}s` },
  acl: { tokens: { default: `token-${n}` } },
  service: { name: 'web', port: n },
  config_entries: { bootstrap: [{ kind: 'service-defaults', name: `web-${n}`, protocol: 'http' }] },
})
let agent: Agent

const write = (settings: object) =>
  writeFileSync(join(root, 'server.json'), JSON.stringify({ ...SETTINGS, ...settings }))

/** The settings in effect, observed from outside where possible. */
async function inEffect(): Promise<object> {
  const port = Number(agent.ports.dns[0]?.split(':').at(-1))
  const [answer] = await dnsAnswers(port, 's1.node.consul', 'A')
  const { state, tokens } = agent.core
  return {
    level: logSink.level,
    ttl: answer?.ttl,
    token: tokens.get('default'),
    port: state.read((tx) => tx.services.get('s1', 'web')?.Port).value,
    entries: [1, 2].filter((n) => state.read((tx) => tx.federationEntries.get('service-defaults', `web-${n}`)).value),
  }
}

before(async () => {
  write(settingsOf(1))
  agent = await startServer(
    { config: loadConfig({ args }).config, reloadConfig: () => loadConfig({ args }) },
    { logSink, clock: systemClock, random: systemRandom },
  )
})

after(async () => {
  await agent.shutdown()
  rmSync(root, { recursive: true, force: true })
})

const BAD_PARTS: Readonly<Record<string, { readonly settings: object; readonly code: string }>> = {
  'an unknown setting': { settings: { datacentre: 'dc1' }, code: 'CONFIG_UNKNOWN_KEY' },
  'a missing certificate': {
    settings: { tls: { https: { cert_file: join(root, 'none'), key_file: join(root, 'none') } } },
    code: 'TLS_FILE_UNREADABLE',
  },
  'a script check that requires a restart': {
    settings: {
      enable_local_script_checks: true,
      services: [{ name: 'program', port: 1, check: { args: ['true'], interval: '1s' } }],
    },
    code: 'PROGRAMS_NEED_RESTART',
  },
}

for (const [part, { settings, code }] of Object.entries(BAD_PARTS)) {
  test(`a reload with ${part} changes nothing at all`, async () => {
    const earlier = await inEffect()
    assert.deepEqual(earlier, { level: 'error', ttl: 1, token: 'token-1', port: 1, entries: [1] })
    write({ ...settingsOf(2), ...settings })
    await assert.rejects(agent.reload(), { code })
    assert.deepEqual(await inEffect(), earlier)
  })
}

test('a valid reload applies every change', async () => {
  write(settingsOf(2))
  await agent.reload()
  assert.deepEqual(await inEffect(), { level: 'warn', ttl: 2, token: 'token-2', port: 2, entries: [1, 2] })
})

test('of two concurrent reloads, the later configuration wins even if the earlier reload is slower', async () => {
  const withoutService = (n: number) => ({ ...settingsOf(n), service: undefined })
  write(withoutService(1))
  // This reload waits for the catalog to remove the service; the next one has nothing to wait for.
  const first = agent.reload()
  write(withoutService(2))
  await Promise.all([agent.reload(), first])
  const expected = { level: 'warn', ttl: 2, token: 'token-2', port: undefined, entries: [1, 2] }
  assert.deepEqual(await inEffect(), expected)
})
