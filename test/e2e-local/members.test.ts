/**
 * Runs the commands of docs/operations/members.md in three datacenters that have joined with the federation secret.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { FederationMembers } from '#codec'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { Page, withoutContext } from '../support/pages.ts'
import { HANSE } from '../support/programs.ts'

/** Generous enough for a slow machine. */
const SOON = { timeoutMs: 60_000 }
const MANAGEMENT = 'aaaaaaaa-1111-4000-8000-00000000000a'
const REPLICATION = { dc2: 'bbbbbbbb-2222-4000-8000-000000000002', dc3: 'bbbbbbbb-2222-4000-8000-000000000003' }
const REPLICATION_RULES = `acl = "write"\noperator = "write"\nservice_prefix "" { policy = "read" intentions = "read" }`
const METHOD = 'consul-k8s-component-auth-method-dc3'

const page = new Page('docs/operations/members.md')
const reference = new Page('docs/reference/members.md')
const MEMBERS = withoutContext(page.example('members').command)
const EVICT = withoutContext(page.example('evict').command)

const bed = new TestBed()
const snapshot = join(bed.root, 'before.snap')
let dc1: Datacenter
let dc2: Datacenter
let dc3: Datacenter

async function run(
  at: Datacenter,
  command: string,
  token = MANAGEMENT,
): Promise<{ code: number | null; output: string }> {
  const env = { CONSUL_HTTP_ADDR: `${at.host}:${at.ports.http}`, CONSUL_HTTP_TOKEN: token }
  const program = bed.programs.start(command, [HANSE, ...command.split(' ').slice(1)], { env })
  return { code: (await program.ended).code, output: program.output }
}

async function succeeds(at: Datacenter, command: string): Promise<string> {
  const { code, output } = await run(at, command)
  assert.equal(code, 0, output)
  return output
}

const list = (at: Datacenter) => at.client.get({ path: '/v1/federation/members', kind: FederationMembers })
const put = (path: string, body: object) => dc1.client.json('PUT', path, { body }) as Promise<{ SecretID: string }>

async function namesAt(at: Datacenter, path: string, field: string): Promise<readonly string[]> {
  const objects = (await at.client.json('GET', path)) as readonly Record<string, string>[]
  return objects.map((each) => each[field] ?? '').sort()
}

const routed = (at: Datacenter) => namesAt(at, '/v1/internal/federation-states', 'Datacenter')
const allCurrent = () =>
  eventually(
    'all members have reported',
    async () => {
      const states = (await list(dc1)).Members?.filter(({ Status }) => Status === 'active').map(
        ({ Report }) => Report.State,
      )
      assert.deepEqual([...new Set(states)], ['current'])
    },
    SOON,
  )

/** Asserts that `at` has cut `other` off in both directions. */
async function assertCutOff(at: Datacenter, other: Datacenter): Promise<void> {
  assert.deepEqual(
    [...(await at.wanMembers()).keys()].filter((name) => name.endsWith(other.name)),
    [],
  )
  assert.ok(!(await routed(at)).includes(other.name))
  assert.match(await at.readError(other.name), /No path to datacenter/)
  assert.match(await other.readError(at.name), /no server currently reachable|No path/)
}

before(async () => {
  const gateway = await bed.address()
  const acl = { enabled: true, default_policy: 'deny' }
  const shared = {
    performance: { leave_drain_time: '1s' },
    gossip_lan: { gossip_interval: '50ms' },
    gossip_wan: { gossip_interval: '100ms', probe_interval: '2s', probe_timeout: '1s' },
  }
  const primary = { ...shared, acl: { ...acl, tokens: { initial_management: MANAGEMENT } } }
  dc1 = await bed.make({ name: 'dc1', token: MANAGEMENT, settings: primary })
  const secondary = (name: 'dc2' | 'dc3') => {
    const settings = {
      ...shared,
      acl: { ...acl, enable_token_replication: true, tokens: { replication: REPLICATION[name] } },
    }
    return bed.make({ name, token: MANAGEMENT, primaryGateways: [gateway], settings })
  }
  dc2 = await secondary('dc2')
  dc3 = await secondary('dc3')
  for (const each of [dc1, dc2, dc3]) each.startServer()
  await eventually(
    'dc1 has a leader',
    () => put('/v1/acl/policy', { Name: 'replication', Rules: REPLICATION_RULES }),
    SOON,
  )
  for (const [Description, SecretID] of Object.entries(REPLICATION)) {
    await put('/v1/acl/token', { Description, SecretID, Policies: [{ Name: 'replication' }] })
  }
  dc1.startGateway(gateway)
  for (const each of [dc2, dc3]) {
    await eventually(`${each.name} resolves tokens`, () => each.client.expect('GET', '/v1/acl/token/self'), SOON)
    each.startGateway(await bed.address())
  }
  await readEachOther([dc1, dc2, dc3], SOON)
  await allCurrent()
})
after(() => bed.stop())

test('a secondary lists the members with their reports, and the status names what prevents a protection', async () => {
  const members = await succeeds(dc2, MEMBERS)
  assert.match(members, /^dc1 +primary +founder .* (current|behind.*)$/m)
  assert.match(members, /^dc3 +secondary +secret .* (current|behind.*)$/m)
  const { output } = await run(dc2, reference.command('status'))
  assert.match(output, /^ {2}eviction: in effect/m)
  assert.match(output, /least-privilege: not in effect.*\n(.*\n)? +prevented by dc3: it has not joined by invitation/)
})

test('a refused removal changes nothing', async () => {
  const rights = [{ Name: 'replication' }]
  const local = await put('/v1/acl/token', { Description: 'local', Local: true, Policies: rights })
  const cases = [
    [dc2, MANAGEMENT, 'evict', 'dc1', 400, /"dc1": it is the primary/],
    [dc1, MANAGEMENT, 'leave', '', 400, /"dc1": it is the primary/],
    [dc1, MANAGEMENT, 'evict', 'dc9', 404, /"dc9": the federation has no such member/],
    [dc1, MANAGEMENT, 'evict', '', 400, /Missing Datacenter/],
    [dc3, MANAGEMENT, 'evict', 'dc3', 400, /through one of its own servers/],
    [dc1, local.SecretID, 'evict', 'dc3', 403, /needs a global token/],
  ] as const
  for (const [at, token, verb, Datacenter, status, text] of cases) {
    const client = at.as(token)
    const response = await client.request('PUT', `/v1/federation/${verb}`, { body: { Datacenter } })
    client.close()
    assert.match(response.body.toString(), text)
    // An error from another datacenter keeps only its text.
    if (at !== dc2) assert.equal(response.status, status)
  }
  assert.deepEqual(
    (await list(dc1)).Members?.map(({ Status }) => Status),
    ['active', 'active', 'active'],
  )
})

test('a datacenter that shuts down loses its routes, blocks no intention, and can return', async () => {
  await succeeds(dc3, reference.command('shut-down'))
  await dc3.server?.ended
  await eventually('dc2 drops the routes', async () => assert.deepEqual(await routed(dc2), ['dc1', 'dc2']), SOON)
  await dc1.client.expect('PUT', '/v1/agent/force-leave/server-dc3.dc3', { query: { wan: true, prune: true } })
  const Sources = [{ Name: 'web', Datacenter: 'dc1', Action: 'allow' }]
  await put('/v1/config', { Kind: 'service-intentions', Name: 'api', Sources })
  assert.equal((await list(dc1)).Members?.find(({ Datacenter }) => Datacenter === 'dc3')?.Absent, true)
  dc3.startServer()
  await readEachOther([dc1, dc2, dc3], SOON)
  await allCurrent()
})

test('an eviction cuts the datacenter off, deletes its ACL objects, and reaches a member that was away', async () => {
  await put('/v1/acl/policy', { Name: 'only-dc3', Rules: 'operator = "read"', Datacenters: ['dc3'] })
  await put('/v1/acl/policy', { Name: 'both', Rules: 'operator = "read"', Datacenters: ['dc2', 'dc3'] })
  await put('/v1/acl/role', { Name: 'only-dc3', Policies: [{ Name: 'only-dc3' }] })
  await put('/v1/acl/token', { Description: 'only-dc3', Roles: [{ Name: 'only-dc3' }] })
  await put('/v1/acl/token', { Description: 'mixed', Policies: [{ Name: 'only-dc3' }, { Name: 'both' }] })
  const Config = { Host: `https://${await bed.address()}`, CACert: bed.ca.certPem, ServiceAccountJWT: 'e30.e30.e30' }
  await put('/v1/acl/auth-method', { Name: METHOD, Type: 'kubernetes', TokenLocality: 'global', Config })
  await succeeds(dc1, `hanse snapshot save ${snapshot}`)
  await dc2.server?.stop('SIGKILL')

  const output = await succeeds(dc1, EVICT)
  await assertCutOff(dc1, dc3)
  assert.match(output, /^Datacenter "dc3" is evicted\./)
  assert.match(output, /Not applied yet in:\n {2}- dc2: .*\n\n/)
  assert.match(output, /rotate all -compromised/)
  assert.match(
    output,
    new RegExp(`replication token .*\\n.*auth method ${METHOD}\\n.*token .*\\n.*role only-dc3\\n.*policy only-dc3\\n`),
  )
  const tokens = await namesAt(dc1, '/v1/acl/tokens', 'Description')
  assert.deepEqual(
    ['dc2', 'dc3', 'mixed', 'only-dc3'].filter((name) => tokens.includes(name)),
    ['dc2', 'mixed'],
  )
  assert.ok((await namesAt(dc1, '/v1/acl/policies', 'Name')).includes('both'))
  const { IssuerBinding, Rotation } = await list(dc1)
  assert.notEqual(IssuerBinding, '')
  assert.deepEqual(Rotation?.Targets, ['gossip'])

  dc2.startServer()
  await allCurrent()
  await eventually('dc2 has cut dc3 off', () => assertCutOff(dc2, dc3), SOON)
  await readEachOther([dc1, dc2], SOON)
  const again = await succeeds(dc2, EVICT)
  assert.match(again, /was already evicted.*All members have applied the change/s)
  assert.equal((await list(dc1)).Rotation?.ID, Rotation?.ID)
})

test('a restore of the primary keeps an eviction', async () => {
  assert.match(await succeeds(dc1, `hanse snapshot restore ${snapshot}`), /members: dc3 \(evicted\)/)
  await assertCutOff(dc1, dc3)
  await readEachOther([dc1, dc2], SOON)
})

test('a secondary keeps an eviction that a restore of the primary has undone, until a newer one is restored', async () => {
  const isOutdated = async (at: Datacenter) => (await at.problems()).some(({ Code }) => Code === 'PRIMARY_OUTDATED')
  const newer = `${snapshot}.newer`
  await succeeds(dc1, `hanse snapshot save ${newer}`)
  await succeeds(dc1, `hanse snapshot restore -rollback-trust ${snapshot}`)
  for (const each of [dc1, dc2]) await eventually(`${each.name} reports it`, () => isOutdated(each), SOON)
  await assertCutOff(dc2, dc3)
  await succeeds(dc1, `hanse snapshot restore ${newer}`)
  for (const each of [dc1, dc2])
    await eventually(`${each.name} has recovered`, async () => !(await isOutdated(each)), SOON)
  await assertCutOff(dc1, dc3)
  await readEachOther([dc1, dc2], SOON)
})

test('a secondary that leaves gets the response, and is then cut off', async () => {
  const leave = page.example('leave')
  leave.assertPrinted(await succeeds(dc2, withoutContext(leave.command)))
  await eventually('dc1 has cut dc2 off', () => assertCutOff(dc1, dc2), SOON)
  assert.match(await succeeds(dc1, MEMBERS), /^dc3 +evicted .*\ndc2 +left /m)
})
