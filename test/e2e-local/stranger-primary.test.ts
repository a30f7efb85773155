/**
 * A primary with ACLs starts empty with its old configuration, which contains a management token that was deleted long
 * ago. That token has no access in the secondaries, with or without token replication. Their operators decide how to
 * continue, using their own credentials.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { Page } from '../support/pages.ts'

const id = (digit: number) => `aaaaaaaa-0000-4000-8000-00000000000${digit}`
/** The token in the primary's configuration, which has since leaked. */
const OLD = id(1)
const [REPLICATION, OPERATOR, SERVICE] = [id(2), id(3), id(4)]
/** Has agent:write, but no operator permissions. */
const OF_AGENTS = id(7)
/** The recovery token in the secondaries' configuration. */
const CONFIGURED = id(8)
const MANAGEMENT = [{ Name: 'global-management' }]

const bed = new TestBed()
const acl = { enabled: true, default_policy: 'deny' }
const settings = { acl: { ...acl, tokens: { initial_management: OLD } } }
let dc1: Datacenter
let copying: Datacenter
let asking: Datacenter
let primaryGateway: string
let restore: () => Promise<unknown>
/** The primary after it was reinitialized. */
let empty: Datacenter

const make = ({ client }: Datacenter, SecretID: string, Policies: object[]) =>
  client.json('PUT', '/v1/acl/token', { body: { SecretID, Policies } })
const statusOf = async (where: Datacenter, token: string, path: string) =>
  (await where.as(token).request('GET', path)).status
async function copied({ client }: Datacenter): Promise<readonly string[]> {
  const entries = (await client.json('GET', '/v1/config/service-defaults')) as { Name: string }[]
  return entries.map(({ Name }) => Name)
}
/** Runs an operator's command. Tokens are passed in files. */
async function hanse({ ports }: Datacenter, ...words: string[]) {
  return bed.programs.hanse(words, { CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}` })
}
/**
 * Runs a command from the manual on the server's machine.
 * @param cluster - the ID that `hanse federation status` shows
 */
const asPrinted = (where: Datacenter, command: string, cluster = '') => {
  const filled = command.replace('/var/lib/hanse', join(bed.root, where.name, 'data')).replace('CLUSTER-ID', cluster)
  return hanse(where, ...filled.split(' ').slice(1))
}
const fileWith = (name: string, secret: string) => {
  const path = join(bed.root, name)
  writeFileSync(path, `${secret}\n`, { mode: 0o600 })
  return path
}

/** Starts the primary in another directory, without data. */
async function startEmptyPrimary(label: string): Promise<void> {
  empty = await bed.make({ name: 'dc1', label, ports: dc1.ports, token: OLD, settings })
  empty.startServer()
  await empty.ready()
  empty.startGateway(primaryGateway)
}

before(async () => {
  primaryGateway = await bed.address()
  dc1 = await bed.make({ name: 'dc1', token: OLD, settings })
  dc1.startServer()
  await dc1.ready()
  await make(dc1, REPLICATION, MANAGEMENT)
  await make(dc1, OPERATOR, MANAGEMENT)
  await dc1.client.json('PUT', '/v1/acl/policy', { body: { Name: 'keys', Rules: 'key_prefix "" { policy = "read" }' } })
  await make(dc1, SERVICE, [{ Name: 'keys' }])
  const agents = { Name: 'agents', Rules: 'agent_prefix "" { policy = "write" }' }
  await dc1.client.json('PUT', '/v1/acl/policy', { body: agents })
  await make(dc1, OF_AGENTS, [{ Name: 'agents' }])
  await dc1.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'web', Protocol: 'http' } })
  const gateway = dc1.startGateway(primaryGateway)
  const { AccessorID } = (await dc1.client.json('GET', '/v1/acl/token/self')) as { AccessorID: string }
  const tokens = { replication: REPLICATION, agent_recovery: CONFIGURED }
  const joining = { primaryGateways: [primaryGateway], token: OPERATOR }
  copying = await bed.make({
    name: 'dc2',
    ...joining,
    settings: { acl: { ...acl, enable_token_replication: true, tokens } },
  })
  asking = await bed.make({ name: 'dc3', ...joining, settings: { acl: { ...acl, tokens } } })
  for (const each of [copying, asking]) {
    each.startServer()
    await each.ready()
    await eventually("the secondary accepts the operator's token", async () => {
      assert.equal(await statusOf(each, OPERATOR, '/v1/operator/raft/configuration'), 200)
    })
    assert.equal(await statusOf(each, SERVICE, '/v1/kv/none'), 404)
    await eventually('the secondary replicates', async () => assert.deepEqual(await copied(each), ['web']))
  }
  await dc1.as(OPERATOR).expect('DELETE', `/v1/acl/token/${AccessorID}`)
  const { body: snapshot } = await dc1.as(OPERATOR).expect('GET', '/v1/snapshot')
  restore = () => empty.client.expect('PUT', '/v1/snapshot', { body: snapshot })
  await gateway.stop()
  await dc1.server?.stop()
  await startEmptyPrimary('emptied')
})
after(() => bed.stop())

/** Waits for the PRIMARY_REPLACED problem, and returns the cluster ID in its hint. */
async function offered(where: Datacenter): Promise<string> {
  let cluster = ''
  await eventually('the secondary reports the problem', async () => {
    const problem = (await where.problems()).find(({ Code }) => Code === 'PRIMARY_REPLACED')
    cluster = /follow-primary (\S+)/.exec(problem?.Hint ?? '')?.[1] ?? ''
    assert.notEqual(cluster, '')
  })
  return cluster
}

test("the empty primary's initial token has no access in the secondaries, and service tokens keep working", async () => {
  assert.equal(await statusOf(empty, OLD, '/v1/operator/raft/configuration'), 200)
  for (const each of [copying, asking]) {
    const cluster = await offered(each)
    assert.equal(await statusOf(each, OLD, '/v1/operator/raft/configuration'), 403)
    const token = fileWith('old.token', OLD)
    const { code, output } = await hanse(each, 'federation', 'follow-primary', '-token-file', token, cluster)
    assert.equal(code, 1)
    assert.match(output, /"dc1" is not the cluster that this datacenter replicates from .*: ACL not found/)
    assert.equal(await statusOf(each, SERVICE, '/v1/kv/none'), 404)
  }
})

test('a token with agent:write cannot gain operator access by setting a recovery token', async () => {
  const cluster = await offered(copying)
  const follow = (token: string, cluster: string) =>
    copying.as(token).request('PUT', '/v1/internal/federation-primary', { query: { cluster } })
  assert.match(
    `${(await follow(CONFIGURED, 'another')).body}`,
    /the primary belongs to cluster/,
    'the configured recovery token is accepted',
  )
  assert.equal((await follow(OF_AGENTS, cluster)).status, 403)

  const Token = id(9)
  await copying.as(OF_AGENTS).expect('PUT', '/v1/agent/token/agent_recovery', { body: { Token } })
  assert.equal(await statusOf(copying, Token, '/v1/internal/federation-status'), 200)
  assert.equal((await follow(Token, cluster)).status, 403)
  assert.equal((await follow(CONFIGURED, cluster)).status, 403, 'it was replaced')
  assert.deepEqual(await copied(copying), ['web'])
})

test('no operator action is needed once the primary is restored', async () => {
  await restore()
  const made = id(5)
  await empty.as(OPERATOR).json('PUT', '/v1/acl/token', { body: { SecretID: made, Policies: MANAGEMENT } })
  for (const each of [copying, asking]) {
    assert.equal(await statusOf(each, made, '/v1/operator/raft/configuration'), 200)
    await eventually('the problem has cleared', async () => {
      assert.ok((await each.problems()).every(({ Code }) => Code !== 'PRIMARY_REPLACED'))
    })
  }
})

test("an operator confirms the new primary with a token of the secondary, or with its server's recovery token", async () => {
  await empty.gateway?.stop()
  await empty.server?.stop()
  await startEmptyPrimary('again')
  const byOperator = ['federation', 'follow-primary', '-keep', '-token-file', fileWith('operator.token', OPERATOR)]
  const cluster = await offered(copying)
  const refused = await hanse(copying, ...byOperator, cluster)
  assert.match(refused.output, /denied the token \(.*ACL not found.*-primary-token-file/)
  const kept = await hanse(copying, ...byOperator, '-primary-token-file', fileWith('old.token', OLD), cluster)
  assert.deepEqual(kept, { code: 0, output: `Now replicating from the primary with cluster ID "${cluster}".\n` })

  const [look = '', follow = ''] = new Page('docs/reference/recovery.md').commands('follow-primary')
  await offered(asking)
  const status = await asPrinted(asking, look)
  const [, shown = ''] = /follow-primary (\S+)/.exec(status.output) ?? []
  const followed = await asPrinted(asking, follow, shown)
  assert.equal(followed.code, 0, followed.output)
  const replaced = join(bed.root, asking.name, 'data', 'replaced.snap')
  assert.match((await bed.programs.hanse(['snapshot', 'decode', replaced])).output, /"web"/)
  assert.deepEqual([await copied(empty), await copied(copying)], [['web'], ['web']], 'the local data was preserved')
  for (const each of [copying, asking]) {
    await eventually("the new primary's token is accepted", async () => {
      assert.equal(await statusOf(each, OLD, '/v1/operator/raft/configuration'), 200)
    })
  }
})

test('a datacenter with its own ACLs joins once its operator confirms with a token of the primary', async () => {
  const own = id(6)
  const tokens = { initial_management: own }
  const alone = await bed.make({ name: 'dc4', primary: 'dc4', token: own, settings: { acl: { ...acl, tokens } } })
  alone.startServer()
  await alone.ready()
  await alone.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'own', Protocol: 'http' } })
  await alone.server?.stop()
  const joined = await bed.make({
    ...{ name: 'dc4', token: own, ports: alone.ports, primaryGateways: [primaryGateway] },
    settings: { acl: { ...acl, enable_token_replication: true, tokens: { replication: OLD } } },
  })
  joined.startServer()
  await joined.ready()
  let cluster = ''
  await eventually('the datacenter reports OWN_DATA', async () => {
    const problem = (await joined.problems()).find(({ Code }) => Code === 'OWN_DATA')
    cluster = /-keep (\S+);/.exec(problem?.Hint ?? '')?.[1] ?? ''
    assert.notEqual(cluster, '')
  })
  assert.equal(await statusOf(joined, OLD, '/v1/operator/raft/configuration'), 403)
  const follow = new Page('docs/reference/federation-secret.md').command('follow-primary')
  const kept = await asPrinted(joined, follow.replace('management.token', fileWith('old.token', OLD)), cluster)
  assert.equal(kept.code, 0, kept.output)
  assert.ok((await copied(empty)).includes('own'))
  await eventually("the primary's token is accepted", async () => {
    assert.equal(await statusOf(joined, OLD, '/v1/operator/raft/configuration'), 200)
  })
})
