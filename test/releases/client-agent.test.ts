/**
 * The upgrade of a client agent keeps everything in its data directory: node ID, certificate, gossip keys, known members,
 * tokens, services and checks. One of the previous release also works with an upgraded server, and can be rolled back.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { HttpClient } from '#client'
import { findFreePorts } from '#local'
import { newGossipKey } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { aclSettings } from '../support/peered-meshes.ts'
import { HANSE } from '../support/programs.ts'
import { installationsOf } from './installations.ts'
import { releasedProgram, SINCE_0_3 } from './released.ts'
import { TOKEN } from './server.ts'
import { missing } from './whole.ts'

const NODE = 'web-1'
const WEB = { Name: 'web', Port: 80, Tags: ['v1'], Meta: { team: 'shop' }, Check: { TTL: '1h' } }
const PATHS = ['/v1/agent/services', '/v1/agent/checks', `/v1/catalog/node/${NODE}`, '/v1/health/checks/web']

const shown = async (client: HttpClient) =>
  new Map(await Promise.all(PATHS.map(async (path) => [path, await client.json('GET', path)] as const)))

for (const installation of installationsOf(SINCE_0_3)) {
  const { release, defaults, name, isRolling } = installation
  test(`a client agent of ${name} keeps its data through an upgrade${isRolling ? ' and a rollback' : ''}`, async (context) => {
    const bed = new TestBed({ defaults: installation.defaults })
    context.after(() => bed.stop())
    const [earlier, agentToken] = [releasedProgram(release), randomUUID()]
    const settings = { auto_encrypt: { allow_tls: true }, acl: aclSettings(TOKEN) }
    const datacenter = await bed.make({ name: 'dc1', token: TOKEN, settings })
    const server = datacenter.startServer(earlier)
    await datacenter.ready()
    const token = { SecretID: agentToken, NodeIdentities: [{ NodeName: NODE, Datacenter: 'dc1' }] }
    await eventually('ACLs work', () => datacenter.client.expect('PUT', '/v1/acl/token', { body: token }))

    const at = (file: string) => join(bed.root, 'dc1', file)
    const [http, serf_lan] = await findFreePorts(2)
    const config = {
      ...(defaults && { defaults }),
      node_name: NODE,
      data_dir: at(NODE),
      bind_addr: '127.0.0.1',
      ports: { http, serf_lan, dns: -1 },
      encrypt: bed.gossipKey,
      leave_on_terminate: false,
      check_update_interval: '0s',
      tls: { defaults: { ca_file: at('ca.pem'), verify_outgoing: true } },
      auto_encrypt: { tls: true },
      acl: { enabled: true, default_policy: 'deny', enable_token_persistence: true, tokens: { agent: agentToken } },
    }
    writeFileSync(at('client.json'), JSON.stringify(config), { mode: 0o600 })
    const start = (program: string, ...flags: string[]) =>
      bed.programs.start('client agent', [program, 'agent', '-config-file', at('client.json'), ...flags])
    const client = new HttpClient({ address: `127.0.0.1:${http}`, token: TOKEN })
    const anonymous = new HttpClient({ address: client.address })
    const certificate = () => readFileSync(join(config.data_dir, 'auto-encrypt.json'), 'utf8')
    /** Shows that the agent still syncs with the catalog. */
    const passCheck = async (note: string) => {
      await eventually('the agent serves', () => client.expect('PUT', `/v1/agent/check/pass/service:web?note=${note}`))
      await eventually('the catalog has the check', async () =>
        (await client.expect('GET', '/v1/health/checks/web')).body.includes(note),
      )
    }

    // Later starts find the server in the data directory.
    let agent = start(earlier, `-retry-join=127.0.0.1:${datacenter.ports.serf_lan}`)
    await eventually('the agent forwards a write', () => client.expect('PUT', '/v1/kv/secret', { body: 'kept' }))
    await client.expect('PUT', '/v1/agent/service/register', { body: WEB })
    await client.expect('PUT', '/v1/agent/token/default', { body: { Token: TOKEN } })
    const Key = newGossipKey()
    await datacenter.client.expect('POST', '/v1/operator/keyring', { body: { Key } })
    const upgradeServer = async () => {
      await server.stop()
      datacenter.startServer(HANSE)
      await datacenter.ready()
    }
    if (isRolling) await upgradeServer()
    await passCheck('before-the-upgrade')

    for (const [step, program] of Object.entries({ upgrade: HANSE, ...(isRolling && { rollback: earlier }) })) {
      const [before, issued] = [await shown(client), certificate()]
      await agent.stop()
      if (!isRolling) await upgradeServer()
      agent = start(program)
      await eventually(`all data is present after the ${step}`, async () =>
        assert.deepEqual(missing(before, await shown(client)), []),
      )
      assert.equal(certificate(), issued)
      assert.equal((await anonymous.request('GET', '/v1/kv/secret')).status, 200, 'the default token applies')
      await eventually('both members have the second gossip key', async () => {
        const [lan] = Object(await client.json('GET', '/v1/operator/keyring?local-only=true'))
        assert.equal(lan.Keys[Key], 2)
      })
      await passCheck(`after-the-${step}`)
    }
  })
}
