/**
 * Real agents neither begin without protection by accident, nor lose it because a setting has gone missing.
 */
import assert from 'node:assert/strict'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { SHORTHAND } from '#base'
import { makeCa, makeCertificate } from '../support/etcd-datacenter.ts'
import { runProgram, ServerProcess, type Settings, serverSettings, temporaryDirectory } from './server-process.ts'

const CLIENT = { server: false, ports: { http: 0, dns: 0, serf_lan: 0 } }
const ACLS = { acl: { enabled: true, default_policy: 'deny' } }
/** Counts as listening beyond loopback, although the HTTPS port stays closed without a certificate. */
const EXPOSED = { addresses: { https: '0.0.0.0' }, ports: { ...Object(serverSettings('')['ports']), https: 0 } }
const UNPROTECTED = /Cannot create datacenter "dc1".*hanse init.*acl \{ enabled = false \}/s

function machine(t: TestContext) {
  const root = temporaryDirectory()
  t.after(() => rmSync(root, { recursive: true }))
  const data = join(root, 'data')
  const command = (words: readonly string[], settings: Settings) => {
    const file = join(root, 'agent.json')
    writeFileSync(file, JSON.stringify(serverSettings(root, settings)))
    return runProgram([...words, file])
  }
  return {
    root,
    data,
    validate: (settings: Settings) => command(['validate'], settings),
    async run(settings: Settings, signal?: 'SIGKILL') {
      const agent = await ServerProcess.start({ data_dir: data, ...settings })
      if (signal) process.kill(agent.pid, signal)
      await agent.stop()
      return agent.output
    },
    async assertRefused(settings: Settings, reason: RegExp) {
      for (const words of [['validate'], ['agent', '-config-file']]) {
        const { code, stderr } = await command(words, settings)
        assert.match(stderr, reason)
        assert.equal(code, 1)
      }
    },
  }
}

test('a new server beyond loopback that mentions no protection is refused, and leaves nothing', async (t) => {
  const { data, validate, assertRefused } = machine(t)
  await assertRefused(EXPOSED, UNPROTECTED)
  for (const settings of [{ client_addr: '0.0.0.0' }, { bind_addr: '0.0.0.0', advertise_addr: '127.0.0.1' }])
    assert.match((await validate(settings)).stderr, UNPROTECTED)
  assert.ok(!existsSync(data))
})

test('the opt-out, any protection, -dev, a client agent and a used data directory are accepted', async (t) => {
  const { validate, run } = machine(t)
  const open = { client_addr: '0.0.0.0' }
  const assertValid = async (settings: Settings) => {
    const { code, stderr } = await validate({ ...open, ...settings })
    assert.deepEqual([code, stderr], [0, ''])
  }
  for (const settings of [{ acl: { enabled: false } }, ACLS, { encrypt: 'A'.repeat(32) }, CLIENT])
    await assertValid(settings)
  assert.equal((await runProgram(['validate', '-dev', '-client=0.0.0.0'])).code, 0)
  await run({})
  await assertValid({})
})

test('validate only warns of a server that may find a running datacenter', async (t) => {
  const { code, stderr } = await machine(t).validate({
    client_addr: '0.0.0.0',
    store: { etcd: { endpoints: ['http://127.0.0.1:1'] } },
  })
  assert.match(stderr, /can only join a running datacenter.*hanse init/)
  assert.equal(code, 0)
})

test('deleting the shorthand is refused until every switch is explicit', async (t) => {
  const { root, run, assertRefused } = machine(t)
  const { ca, cert, key } = makeCertificate(root, makeCa(), 'server.dc1.consul')
  const files = { ca_file: ca, cert_file: cert, key_file: key }
  await run({ ...files, defaults: SHORTHAND, encrypt: 'A'.repeat(32) })
  // The stored keyring still encrypts gossip.
  await assertRefused(
    files,
    /verify_incoming, .*verify_outgoing, .*verify_server_hostname, acl.enabled, acl.default_policy\n.*acl.enabled = true.*acl.enabled = false/,
  )
  const tls = { ...files, verify_incoming_rpc: true, verify_server_hostname: true }
  await assertRefused({ ...tls, acl: { enabled: true } }, /": acl.default_policy\n/)
  await assertRefused({ ...tls, ...ACLS, disable_keyring_file: true }, /": encrypt\n/)
  await run({ ...tls, ...ACLS })
  await run({ verify_incoming: false, verify_outgoing: false, acl: { enabled: false } })
  await run({})
})

test('a client agent keeps its ACLs too, also after it was killed', async (t) => {
  const { run, assertRefused } = machine(t)
  await run({ ...CLIENT, ...ACLS })
  await assertRefused(CLIENT, /acl.enabled/)
  await run({ ...CLIENT, ...ACLS }, 'SIGKILL')
  await assertRefused(CLIENT, /acl.enabled/)
})

test('a failed start records nothing, and a damaged record counts as all on', async (t) => {
  const { data, run, assertRefused } = machine(t)
  const holder = await ServerProcess.start()
  t.after(() => holder.stop())
  await run({})
  const ports = { http: holder.httpPort, dns: 0, server: 0, serf_lan: 0, serf_wan: -1, grpc_tls: -1 }
  await assert.rejects(run({ ...ACLS, ports }), /in use/)
  await run({})
  writeFileSync(join(data, 'switches.json'), '{')
  await assertRefused({}, /verify_incoming.*encrypt\n/)
})
