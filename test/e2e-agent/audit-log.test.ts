/**
 * The audit log of two federated datacenters: who did what, in both datacenters of a forwarded request, and no secrets.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type Datacenter, newGossipKey } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { invite } from '../support/invited.ts'

interface Line {
  readonly type: string
  readonly operation?: string
  readonly access?: string
  readonly outcome?: string
  readonly error?: string
  readonly accessor?: string
  readonly member?: string
  readonly client?: string
  readonly via?: string
  readonly forwardedTo?: string
  readonly suppressed?: number
  readonly target?: Readonly<Record<string, unknown>>
}
interface Token {
  readonly AccessorID: string
  readonly SecretID: string
}

const MANAGEMENT = randomUUID()
const secrets: string[] = [MANAGEMENT]
const bed = new TestBed()
const file = join(bed.root, 'dc1', 'data', 'audit.log')
let dc1: Datacenter
let dc2: Datacenter
let operator = ''

const parse = (text: string): Line[] => (text.match(/^\{"time".*$/gm) ?? []).map((line) => JSON.parse(line))
const lines = (text = readFileSync(file, 'utf8')) => parse(text)
/** Waits until the primary has logged a line with these fields. */
const logged = (wanted: Partial<Line>, read: () => Line[] = lines) =>
  eventually(`the log has ${JSON.stringify(wanted)}`, () => {
    const candidates = read().filter(({ operation }) => operation === wanted.operation)
    const matches = (line: Line) => {
      try {
        assert.partialDeepStrictEqual(line, wanted)
        return true
      } catch {
        return false
      }
    }
    assert.ok(candidates.some(matches), JSON.stringify(candidates.slice(-3)))
  })

async function newToken(body: object): Promise<Token> {
  const token = (await dc1.client.json('PUT', '/v1/acl/token', { body: JSON.stringify(body) })) as Token
  secrets.push(token.SecretID)
  return token
}

before(async () => {
  const gateway = await bed.address()
  const acl = (tokens: object) => ({ enabled: true, default_policy: 'deny', enable_token_replication: true, tokens })
  dc1 = await bed.make({
    name: 'dc1',
    token: MANAGEMENT,
    settings: { acl: acl({ initial_management: MANAGEMENT }), audit_log: { enabled: true } },
  })
  dc1.startServer()
  await eventually('the management token works', async () => {
    operator = ((await dc1.client.json('GET', '/v1/acl/token/self')) as Token).AccessorID
  })
  const replication = await newToken({ Policies: [{ Name: 'global-management' }] })
  dc2 = await bed.make({
    name: 'dc2',
    token: MANAGEMENT,
    primaryGateways: [gateway],
    settings: { acl: acl({ replication: replication.SecretID }), audit_log: { enabled: true, file: '-' } },
  })
  dc1.startGateway(gateway)
  dc2.startServer()
  await dc2.ready()
  dc2.startGateway(await bed.address())
  await eventually('dc2 reaches dc1', () => dc2.reads('dc1'))
})
after(() => bed.stop())

test('names the token that creates, reads and deletes tokens and policies', async () => {
  await dc1.client.json('PUT', '/v1/acl/policy', { body: JSON.stringify({ Name: 'web', Rules: 'acl = "write"' }) })
  const { AccessorID: token, SecretID } = await newToken({ Policies: [{ Name: 'web' }] })
  const by = { accessor: operator, outcome: 'ok', client: '127.0.0.1' }
  await logged({ operation: 'ACL.PolicySet', access: 'write', target: { name: 'web' }, ...by })
  await logged({ operation: 'ACL.TokenSet', target: { token, policies: ['web'] }, ...by })

  const holder = dc1.as(SecretID)
  for (let n = 0; n < 5; n++) await holder.json('GET', '/v1/acl/tokens')
  const lists = lines().filter(({ operation, accessor }) => operation === 'ACL.TokenList' && accessor === token)
  assert.equal(lists.length, 5, 'no cache serves a repeated read unseen')
  await holder.json('GET', `/v1/acl/token/${operator}`)
  await logged({ operation: 'ACL.TokenRead', access: 'read', accessor: token, target: { token: operator } })
  await dc1.client.json('DELETE', `/v1/acl/token/${token}`)
  await logged({ operation: 'ACL.TokenDelete', target: { token }, ...by })
  await holder.request('GET', '/v1/acl/tokens')
  await logged({ operation: 'ACL.TokenList', outcome: 'denied', error: 'ACL_NOT_FOUND' })
  holder.close()
})

test('names the token that fetches a private key or changes the agent, and the token that tries to', async () => {
  await dc1.client.expect('PUT', '/v1/agent/service/register', {
    body: { Name: 'pay', Port: 1, Connect: { SidecarService: {} } },
  })
  await logged({ operation: 'Agent.ServiceRegister', accessor: operator, target: { name: 'pay' } })
  for (const [ServiceName, outcome] of [
    ['pay', 'ok'],
    ['other', 'denied'],
  ] as const) {
    const { AccessorID: accessor, SecretID } = await newToken({ ServiceIdentities: [{ ServiceName }] })
    const holder = dc1.as(SecretID)
    const by = { accessor, outcome, client: '127.0.0.1' }
    for (let n = 0; n < 3; n++) await holder.request('GET', '/v1/agent/connect/ca/leaf/pay')
    await logged({ operation: 'Agent.ConnectCaLeaf', target: { name: 'pay' }, ...by })
    assert.equal(lines().filter((line) => line.accessor === accessor).length, 3)
    await holder.request('GET', '/v1/internal/proxy-snapshot/pay-sidecar-proxy')
    await logged({ operation: 'Proxy.Config', target: { proxy: 'pay-sidecar-proxy' }, ...by })
    await holder.json('GET', '/v1/acl/token/self')
    await logged({ operation: 'ACL.TokenRead', accessor })
    await holder.request('PUT', `/v1/agent/token/${SecretID}`, { body: {} })
    await logged({ operation: 'Agent.Token', accessor, outcome: 'denied' })
    holder.close()
  }
  await dc1.client.expect('PUT', '/v1/agent/token/dns', { body: { Token: MANAGEMENT } })
  await logged({ operation: 'Agent.Token', access: 'write', accessor: operator, target: { kind: 'dns' } })
  await dc1.client.expect('PUT', '/v1/agent/service/deregister/pay')
  await logged({ operation: 'Agent.ServiceDeregister', accessor: operator, target: { name: 'pay' } })
})

test('records intentions, the CA, gossip keys and snapshots, and a forwarded request in both datacenters', async () => {
  const entry = { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Action: 'allow' }] }
  await dc2.client.json('PUT', '/v1/config', { body: JSON.stringify(entry) })
  const write = { operation: 'ConfigEntry.Apply', accessor: operator, target: { kind: entry.Kind, name: 'api' } }
  await logged({ ...write, via: 'dc2' })
  await logged({ ...write, forwardedTo: 'dc1' }, () => lines(dc2.server?.output))

  const query = { source: 'web', destination: 'db' }
  await dc1.client.json('PUT', '/v1/connect/intentions/exact', { query, body: '{"Action":"deny"}' })
  await logged({ operation: 'Intention.Apply', target: { ...query, action: 'deny' } })
  await dc1.client.json('PUT', '/v1/connect/intentions/blocks', { query })
  await logged({ operation: 'Hanse.IntentionBlockApply', accessor: operator, target: { op: 'block', ...query } })
  await dc1.client.json('GET', '/v1/connect/ca/configuration')
  await logged({ operation: 'ConnectCA.ConfigurationGet', access: 'read', accessor: operator })
  await logged({ operation: 'ConnectCA.SignIntermediate', access: 'write', via: 'dc2' })
  const Key = newGossipKey()
  secrets.push(Key)
  await dc1.client.request('POST', '/v1/operator/keyring', { body: JSON.stringify({ Key }) })
  await logged({ operation: 'Internal.KeyringOperation', access: 'write', target: { op: 'install' } })
  await dc2.client.expect('GET', '/v1/snapshot', { query: { dc: 'dc1' } })
  await logged({ operation: 'Snapshot.Save', accessor: operator, via: 'dc2' })
})

test("records federation commands and a member's requests, but not the servers' routine calls", async () => {
  const by = { accessor: operator, outcome: 'ok', access: 'write' }
  const inDc2 = () => lines(dc2.server?.output)
  const target = { member: 'dc2' }
  const Invitation = await invite(dc1, 'dc2')
  secrets.push(Invitation)
  await logged({ operation: 'Federation.Invite', target, ...by })
  await dc2.client.json('PUT', '/v1/federation/join', { body: { Invitation } })
  await logged({ operation: 'Federation.Join', target: { ...target, primary: 'dc1' }, ...by }, inDc2)
  await logged({ operation: 'Federation.Redeem', target, outcome: 'ok' })
  assert.equal(lines().find(({ operation }) => operation === 'Federation.Redeem')?.accessor, undefined)
  await dc1.client.expect('PUT', '/v1/federation/grant', { body: { Datacenter: 'dc2', ConfigWritePrefixes: ['a-'] } })
  await logged({ operation: 'Federation.Grant', target: { ...target, configWrite: ['a-'] }, ...by })
  await eventually('dc2 replicates with its credential', async () => {
    await dc1.client.json('PUT', '/v1/acl/policy', { body: { Name: randomUUID() } })
    assert.ok(lines().some(({ member, via }) => member === 'dc2' && via === 'dc2'))
  })
  const reads = { 'server-ca': 'ExportServerCA', 'replication-token': 'ReplicationToken', exposed: 'Exposed' }
  for (const [path, name] of Object.entries(reads)) {
    await dc1.client.json('GET', `/v1/federation/${path}`)
    await logged({ operation: `Federation.${name}`, ...by, access: 'read' })
  }
  await dc1.client.json('PUT', '/v1/federation/evict', { body: { Datacenter: 'dc2' } })
  await logged({ operation: 'Federation.Evict', target, ...by })
  const routine = /^Federation\.(TrustRecord|Report|Members|ExchangePromotion)/
  assert.deepEqual(
    [...lines(), ...inDc2()].filter(({ operation = '' }) => routine.test(operation)),
    [],
  )
})

test('a flood of failures is summarized, hides no write, and no line has a secret', async () => {
  await dc1.client.request('DELETE', `/v1/acl/token/${MANAGEMENT}`)
  await dc1.client.request('GET', `/v1/acl/token/${MANAGEMENT}`)
  await dc1.client.request('PUT', '/v1/acl/token', { body: JSON.stringify({ SecretID: MANAGEMENT }) })
  const stranger = dc1.as(randomUUID())
  for (let n = 0; n < 300; n++) await stranger.request('GET', '/v1/acl/policies')
  stranger.close()
  await dc1.client.json('PUT', '/v1/acl/policy', { body: '{"Name":"after-the-flood"}' })
  await dc1.server?.stop('SIGTERM')

  await logged({ operation: 'ACL.PolicySet', target: { name: 'after-the-flood' } })
  const flood = lines().filter(({ operation, outcome }) => operation === 'ACL.PolicyList' && outcome === 'denied')
  const suppressed = lines().reduce((sum, line) => sum + (line.suppressed ?? 0), 0)
  assert.ok(suppressed > 0 && flood.length + suppressed >= 300, `${flood.length} logged, ${suppressed} suppressed`)
  const text = `${readFileSync(file, 'utf8')}${dc2.server?.output}`
  assert.deepEqual(
    secrets.filter((secret) => text.includes(secret)),
    [],
  )
  assert.doesNotMatch(text, /PRIVATE KEY/)
  assert.equal(statSync(file).mode & 0o777, 0o600)
})
