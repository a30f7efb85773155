/**
 * The token commands of the reference on ACLs, rotation and leaks, with a primary, a member that
 * joined with the federation secret (dc2) and an invited one (dc3).
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { TrafficSummary } from '#codec'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { localManagementToken, startInvited } from '../support/invited.ts'
import { Page } from '../support/pages.ts'
import { LOGINS } from '../support/rights-world.ts'

interface Token {
  readonly AccessorID: string
  readonly SecretID: string
}

const MANAGEMENT = randomUUID()
const LOCAL = localManagementToken('dc3')
const READS = 'service_prefix "" { policy = "read" intentions = "read" } node_prefix "" { policy = "read" }'
const GATEWAY = `${READS} mesh = "write" agent_prefix "" { policy = "read" } service "mesh-gateway" { policy = "write" }`
const ACL = { enabled: true, default_policy: 'deny' }
const bed = new TestBed()
const tokensPage = new Page('docs/reference/acls.md')
const rotationPage = new Page('docs/reference/rotation.md')
const leaksPage = new Page('docs/reference/leaked-credentials.md')
let dc1: Datacenter
let dc2: Datacenter
let dc3: Datacenter
let shared: Token
let management: string = MANAGEMENT

async function request(at: Datacenter, token: string, method: string, path: string, body?: object) {
  const client = at.as(token)
  try {
    const { status, body: text } = await client.request(method, path, { ...(body && { body }) })
    return { status, text: text.toString() }
  } finally {
    client.close()
  }
}

async function json<T>(...args: Parameters<typeof request>): Promise<T> {
  const { status, text } = await request(...args)
  assert.equal(status, 200, text)
  return JSON.parse(text)
}

const newToken = (at: Datacenter, token: string, body: object) => json<Token>(at, token, 'PUT', '/v1/acl/token', body)
const isValid = async (at: Datacenter, token: string) =>
  (await request(at, token, 'GET', '/v1/acl/token/self')).status === 200
const rotatedToken = async (at: Datacenter) =>
  (await json<Token>(at, management, 'GET', '/v1/federation/replication-token')).SecretID
const problemsOf = async (at: Datacenter) => {
  const path = '/v1/internal/federation-status'
  return (await json<{ Problems: { Code: string }[] }>(at, management, 'GET', path)).Problems.map(({ Code }) => Code)
}

/** Runs commands of the manual at a datacenter. @returns their outputs */
async function run(commands: readonly string[], at: Datacenter, token: string): Promise<string[]> {
  const outputs: string[] = []
  for (const command of commands) {
    const words = [...command.matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) => quoted ?? word).slice(1)
    const inBed = words.map((word) => (word.endsWith('.token') ? join(bed.root, word) : word))
    const env = { CONSUL_HTTP_ADDR: `${at.host}:${at.ports.http}`, CONSUL_HTTP_TOKEN: token }
    const { code, output } = await bed.programs.hanse(inBed, env)
    assert.equal(code, 0, `${command}\n${output}`)
    outputs.push(output)
  }
  return outputs
}

async function assertReplicates(): Promise<void> {
  const { AccessorID } = await newToken(dc1, management, { Description: 'replicated' })
  for (const { name } of [dc2, dc3]) {
    await eventually(`${name} replicates`, () => json(dc1, management, 'GET', `/v1/acl/token/${AccessorID}?dc=${name}`))
  }
}

before(async () => {
  // The gateways have an unprivileged token, so that they keep working after a compromise.
  const programToken = randomUUID()
  const settings = { acl: { ...ACL, tokens: { initial_management: MANAGEMENT } } }
  dc1 = await bed.make({ name: 'dc1', token: MANAGEMENT, programToken, settings })
  dc1.startServer()
  await dc1.ready()
  const withPolicy = async (Name: string, Rules: string, more: object = {}) => {
    await eventually(`policy ${Name}`, () => json(dc1, MANAGEMENT, 'PUT', '/v1/acl/policy', { Name, Rules }))
    return newToken(dc1, MANAGEMENT, { Policies: [{ Name }], ...more })
  }
  await withPolicy('gateway', GATEWAY, { SecretID: programToken })
  shared = await withPolicy('replication', `acl = "write" operator = "write" ${READS}`)
  const gateway = await bed.address()
  dc1.startGateway(gateway)
  const acl = { ...ACL, enable_token_replication: true, tokens: { replication: shared.SecretID } }
  dc2 = await bed.make({ name: 'dc2', token: MANAGEMENT, programToken, primaryGateways: [gateway], settings: { acl } })
  dc2.startServer()
  dc3 = await startInvited(bed, dc1, { name: 'dc3', programToken })
  await eventually('dc2 reads dc1', () => dc2.reads('dc1'))
  dc2.startGateway(await bed.address())
  await eventually('dc1 reads dc2', () => dc1.reads('dc2'))
})

after(() => bed.stop())

test('an invited member is administered without showing it a global token', async () => {
  const [created = ''] = await run(tokensPage.commands('forwarded-token'), dc1, MANAGEMENT)
  const secret = /^SecretID: +(\S+)/m.exec(created)?.[1] ?? assert.fail(created)
  assert.deepEqual([await isValid(dc3, secret), await isValid(dc1, secret)], [true, false])
  await run(tokensPage.commands('member-policy'), dc3, LOCAL)
  const { text } = await request(dc3, LOCAL, 'GET', '/v1/acl/tokens')
  assert.match(text, /Initial Management Token/)
  assert.ok(!text.includes(MANAGEMENT) && !text.includes(shared.SecretID))
  assert.ok(!(await request(dc3, LOCAL, 'GET', '/v1/snapshot?dc=dc1')).text.includes(MANAGEMENT))
  const snapshot = await request(dc3, shared.SecretID, 'GET', '/v1/snapshot?dc=dc1')
  assert.deepEqual([snapshot.status, /joined by invitation/.test(snapshot.text)], [403, true])
})

test('every member answers a traffic query for all members, unless the token is local', async () => {
  const statuses = async (at: Datacenter, token: string) => {
    const { Datacenters } = await json<TrafficSummary>(at, token, 'GET', '/v1/internal/traffic')
    return Datacenters?.map(({ Status, Detail }) => (Status === 'unreachable' ? Detail : Status))
  }
  for (const at of [dc1, dc2, dc3]) {
    await eventually(`${at.name} reaches all`, async () =>
      assert.deepEqual(await statuses(at, MANAGEMENT), ['ok', 'ok', 'ok']),
    )
  }
  assert.deepEqual(await statuses(dc3, LOCAL), ['forbidden', 'forbidden', 'ok'])
})

test('rotate replication gives each member its own secret, and revokes the shared token', async () => {
  assert.equal(await rotatedToken(dc2), '')
  await run(rotationPage.commands('replication'), dc1, MANAGEMENT)
  const [own, next] = [await rotatedToken(dc2), await rotatedToken(dc1)]
  assert.equal(new Set([own, next, shared.SecretID]).size, 3)
  assert.deepEqual(await Promise.all([own, next, shared.SecretID].map((each) => isValid(dc1, each))), [
    true,
    true,
    false,
  ])
  await assertReplicates()
})

test('rotate -compromised revokes privileged tokens everywhere, and lists the rest', async () => {
  const stolen = await rotatedToken(dc2)
  const Policies = [{ Name: 'global-management' }]
  const planted: [Datacenter, string][] = [
    [dc1, MANAGEMENT],
    [dc2, MANAGEMENT],
    [dc1, stolen],
    [dc2, stolen],
    [dc3, LOCAL],
    [dc1, (await newToken(dc1, stolen, { Policies })).SecretID],
    [dc2, (await newToken(dc2, stolen, { Policies, Local: true })).SecretID],
  ]
  await json(dc1, stolen, 'PUT', '/v1/acl/token/00000000-0000-0000-0000-000000000002', { Policies })
  const ordinary = await newToken(dc2, stolen, { Local: true, Description: 'ordinary' })
  await json(dc2, stolen, 'PUT', '/v1/acl/auth-method', { Name: 'planted', Type: 'jwt', Config: LOGINS })

  await run(leaksPage.commands('replication-compromised'), dc1, MANAGEMENT)
  management = readFileSync(join(bed.root, 'management.token'), 'utf8').trim()
  for (const [at, token] of planted) assert.equal(await isValid(at, token), false, at.name)
  for (const at of [dc1, dc2, dc3]) assert.equal((await request(at, '', 'GET', '/v1/acl/tokens')).status, 403, at.name)
  await assertReplicates()

  assert.ok((await problemsOf(dc2)).includes('TOKENS_EXPOSED'))
  const [listed = '', decided = ''] = await run(leaksPage.commands('exposed'), dc1, management)
  assert.match(listed, new RegExp(`${ordinary.AccessorID} +ordinary\nauth method +planted`))
  assert.match(decided, /No token or auth method in "dc2" is exposed/)
  assert.deepEqual(await json(dc2, management, 'GET', '/v1/acl/auth-methods'), [])
  assert.ok((await isValid(dc2, ordinary.SecretID)) && !(await problemsOf(dc2)).includes('TOKENS_EXPOSED'))

  const inDc3 = '/v1/federation/exposed?dc=dc3'
  const later = await json<Token>(dc1, management, 'PUT', '/v1/acl/token?dc=dc3', { Local: true })
  assert.equal((await json<{ Tokens: Token[] }>(dc1, management, 'GET', inDc3)).Tokens.length, 2)
  assert.deepEqual((await json<{ Tokens: Token[] }>(dc1, management, 'PUT', inDc3, { DeleteTokens: true })).Tokens, [])
  assert.ok(await isValid(dc3, later.SecretID))
})

test('a converted datacenter replaces the secrets that it has stored with hashes', async () => {
  const secrets = async () => {
    const tokens = await json<(Token & { Local: boolean })[]>(dc1, management, 'GET', '/v1/acl/tokens?dc=dc2')
    return new Set(tokens.filter(({ Local }) => !Local).map(({ SecretID }) => SecretID))
  }
  assert.ok((await secrets()).has(management))
  const { Invitation } = await json<{ Invitation: string }>(dc1, management, 'PUT', '/v1/federation/invitation', {
    Datacenter: 'dc2',
  })
  assert.equal((await request(dc2, management, 'PUT', '/v1/federation/join', { Invitation })).status, 200)
  await eventually('dc2 has only hashes', async () =>
    assert.deepEqual(await secrets(), new Set(['<hidden>', 'anonymous'])),
  )
  assert.equal(await rotatedToken(dc2), '')
  await assertReplicates()
})

test('a revoked initial management token does not come back after a restart', async () => {
  await dc1.server?.stop()
  const server = dc1.startServer()
  await eventually('the server warns', () => server.output.includes('acl.tokens.initial_management'))
  await dc1.ready()
  assert.deepEqual([await isValid(dc1, MANAGEMENT), await isValid(dc1, management)], [false, true])
})
