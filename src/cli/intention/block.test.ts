/**
 * Tests blocks, and what `-wait` says about a caller that is still allowed, in a primary and an invited datacenter.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { after, before, test } from 'node:test'
import type { Datacenter } from '../../../test/support/datacenter.ts'
import { eventually } from '../../../test/support/eventually.ts'
import { TestBed } from '../../../test/support/federation.ts'
import { GLOBAL_MANAGEMENT, localManagementToken, startInvitedPair } from '../../../test/support/invited.ts'
import { CallingServices } from '../../../test/support/promotion.ts'
import { type CliRunResult, runCommand } from '../testing/run-command.ts'

const bed = new TestBed()
const services = new CallingServices()
let dc1: Datacenter
let dc2: Datacenter

function run(at: Datacenter, token: string, line: string, entry?: object): Promise<CliRunResult> {
  const env = { CONSUL_HTTP_ADDR: `${at.host}:${at.ports.http}`, CONSUL_HTTP_TOKEN: token }
  return runCommand(line.split(' '), { env, stdin: Readable.from([JSON.stringify(entry ?? {})]) })
}
const inDc1 = (line: string, entry?: object) => run(dc1, GLOBAL_MANAGEMENT, line, entry)
const inDc2 = (line: string, entry?: object) => run(dc2, localManagementToken('dc2'), line, entry)

async function expect(running: Promise<CliRunResult>, status: number, output: RegExp): Promise<void> {
  const result = await running
  assert.match(result.both, output)
  assert.equal(result.status, status, result.both)
}

const intentions = (Name: string, ...Sources: readonly object[]) => ({ Kind: 'service-intentions', Name, Sources })
const ALLOW_APP = intentions('app', { Name: 'app', Action: 'allow' })
const passing = async () => [
  (await services.call('dc2', 'dc1')) === 'dc1' && 'into dc1',
  (await services.call('dc1', 'dc2')) === 'dc2' && 'into dc2',
]
const assertPassing = async (...expected: readonly string[]) =>
  assert.deepEqual((await passing()).filter(Boolean), expected)

async function tokenWith(Name: string, Rules: string): Promise<string> {
  await dc1.client.expect('PUT', '/v1/acl/policy', { body: { Name, Rules } })
  const token = await dc1.client.json('PUT', '/v1/acl/token', { body: { Policies: [{ Name }] } })
  return (token as { SecretID: string }).SecretID
}

before(async () => {
  ;({ dc1, dc2 } = await startInvitedPair(bed))
  await expect(inDc1('config write -', ALLOW_APP), 0, /written/)
  await services.start([dc1, dc2], async (each) => (each === dc1 ? GLOBAL_MANAGEMENT : localManagementToken('dc2')))
  await eventually('dc2 knows the token', () => expect(inDc1('connect status -wait'), 0, /in dc2/))
})
after(async () => {
  services.stop()
  await bed.stop()
})

test('a deny that an allow outranks is not confirmed, and names the allow', async () => {
  const open = /dc1: "app" may still call "app": the intention from "app" to "app" allows it/
  await expect(inDc1('intention create -deny app *'), 0, new RegExp(`Warning: .*\n.*${open.source}\n.*intention block`))
  await expect(inDc1('intention create -deny -replace -wait app *'), 2, new RegExp(`${open.source}\n  dc2: "app"`))
  await expect(inDc1('intention delete app *'), 0, /deleted/)
  const denyInDc2 = intentions('*', { Name: '*', Datacenter: 'dc2', Action: 'deny' })
  await expect(inDc1('config write -wait -', denyInDc2), 2, /"app" in "dc2" may still call "app"/)
  await expect(
    inDc1('config write -wait -', intentions('*', { Name: '*', Action: 'deny' })),
    0,
    /^[^\n]*\nAck[^\n]*\n$/,
  )
  await expect(inDc1('config write -wait -', intentions('*', { Name: 'job', Action: 'deny' })), 0, /Acknowledged/)
  await expect(inDc1('config delete -kind service-intentions -name *'), 0, /deleted/)
  await assertPassing('into dc1', 'into dc2')
})

test('an exception in the same entry is confirmed, and a removed allow that another replaces is noted', async () => {
  const allow = (Name: string) => ({ Name, Action: 'allow' })
  const excepted = intentions('app', allow('app'), allow('shop_web'), { Name: 'shop_*', Action: 'deny' })
  await expect(inDc1('config write -wait -', excepted), 0, /Acknowledged/)
  await expect(inDc1('intention create -deny -replace -wait shop/* app'), 2, /"shop_web" may still call "app"/)
  await expect(inDc1('config write -', intentions('app', allow('app'), allow('*'))), 0, /written/)
  await expect(inDc1('intention delete -wait app app'), 0, /Note: dc1: "app" may still call "app": .* from "\*"/)
  await expect(inDc1('config write -wait -', ALLOW_APP), 0, /Acknowledged/)
})

test("a block outranks the federation's allow and a datacenter's own, until it is lifted", async () => {
  await expect(inDc2('config write -local -', intentions('app', { Name: '*', Action: 'allow' })), 0, /written/)
  const confirmed = /^Blocked: app => \*\nAcknowledged by all affected proxies: 1 proxy in dc1, 1 proxy in dc2\.\n$/
  await expect(inDc1('intention block -wait -description stolen app'), 0, confirmed)
  await assertPassing()
  await expect(inDc1('intention block app'), 0, /^Already blocked/)
  await expect(inDc2('intention list'), 0, /app +block +\* +first +since 2.*: stolen\n.*allow/)
  await expect(inDc2('intention check app app'), 1, /Denied\nBlocked: app => \*/)
  await expect(inDc2('intention check web app'), 0, /^Allowed\n$/)
  await expect(inDc2('intention match app'), 0, /^app => \* \(deny\)\n\* => app \(allow\)/)
  await expect(inDc2('troubleshoot call app app'), 1, /a block denies.*hanse intention unblock app '\*'/s)
  const { TrustDomain } = (await dc2.client.json('GET', '/v1/connect/ca/roots')) as { TrustDomain: string }
  const body = { Target: 'app', ClientCertURI: `spiffe://${TrustDomain}/ns/default/dc/dc1/svc/APP` }
  assert.deepEqual(await dc2.client.json('POST', '/v1/agent/connect/authorize', { body }), {
    Authorized: false,
    Reason: 'Blocked: app => *',
  })

  await expect(inDc1('config write -', ALLOW_APP), 0, /written/)
  await expect(inDc2('config delete -local -kind service-intentions -name app'), 0, /deleted/)
  await expect(
    inDc2('intention unblock -local app'),
    1,
    /no block app => \* \(local\)\nhint: similar blocks: app => \*/,
  )
  await assertPassing()
  await expect(inDc1('intention unblock -wait app'), 0, /^Unblocked: app => \*\nAcknowledged/)
  await assertPassing('into dc1', 'into dc2')
})

test('a block can name a destination, and the datacenter of its source', async () => {
  await expect(inDc1('intention block app db'), 0, /^Blocked: app => db\n$/)
  await expect(inDc1('intention block -wait -source-datacenter DC2 app app'), 0, /^Blocked: app of dc2 => app\nAck/)
  await assertPassing('into dc2')
  await expect(inDc1('intention unblock -wait -source-datacenter dc2 app app'), 0, /^Unblocked/)
  await expect(inDc1('intention unblock app db'), 0, /^Unblocked/)
  await expect(inDc1('intention block -source-datacenter dc3 app'), 0, /Warning: No datacenter is named "dc3"/)
  await expect(inDc1('intention unblock -source-datacenter dc3 app'), 0, /^Unblocked/)
  await assertPassing('into dc1', 'into dc2')
})

test('only a token for all intentions changes a block, and an invited datacenter only its own', async () => {
  const rules = (name: string) => `${name} { policy = "read" intentions = "write" }`
  const [owner, operator] = [
    await tokenWith('owner', rules('service "app"')),
    await tokenWith('operator', rules('service_prefix ""')),
  ]
  await expect(run(dc1, owner, 'intention block web app'), 1, /Permission denied/)
  await expect(run(dc1, operator, 'intention block web app'), 0, /Blocked/)
  await expect(run(dc1, owner, 'intention unblock web app'), 1, /Permission denied/)
  for (const token of [GLOBAL_MANAGEMENT, localManagementToken('dc2')])
    for (const verb of ['block', 'unblock'])
      await expect(run(dc2, token, `intention ${verb} web app`), 1, /hint: run the command in the primary.*-local/)
  await expect(run(dc1, operator, 'intention unblock web app'), 0, /Unblocked/)
})

test('bad input is rejected with its cause', async () => {
  await expect(inDc1('intention block *'), 1, /would stop every call/)
  await expect(inDc1('intention block we*'), 1, /source must be a service/)
  await expect(inDc1('intention block web a\u0007'), 1, /destination must have 1 to 256 printable/)
  await expect(inDc1('intention block -source-datacenter a.b web'), 1, /source datacenter may only contain/)
  await expect(inDc1(`intention block -description ${'x'.repeat(513)} web`), 1, /more than 512/)
})

test('-wait names a plaintext port, and a name that no certificate has', async () => {
  await expect(inDc1('intention block -wait shop/app'), 2, /no service is named "shop_app", and "app" is not blocked/)
  await expect(inDc1('intention unblock shop/app'), 0, /Unblocked/)
  await expect(inDc1('config write -', { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true }), 0, /written/)
  await expect(
    inDc1('config write -', {
      Kind: 'service-defaults',
      Name: 'app',
      Mode: 'transparent',
      MutualTLSMode: 'permissive',
    }),
    0,
    /wri/,
  )
  const permissive = /dc2: "app" accepts plaintext on its ports: it is in permissive mode/
  await expect(inDc1('intention block -wait -timeout 5s web'), 2, permissive)
  await expect(inDc1('intention block web'), 0, /Warning: No datacenter .* named "web".*dc1: "app" accepts plaintext/s)
  await expect(inDc1('intention unblock web'), 0, /Unblocked/)
  await expect(inDc1('config delete -kind service-defaults -name app'), 0, /deleted/)
})

test('a local block needs no primary, and outlasts a restart and the return of replication', async () => {
  await dc1.server?.stop()
  await expect(inDc2('intention block -local -wait app'), 0, /^Blocked: app => \* \(local\)\nAck.* of this datacenter/)
  await dc2.server?.stop()
  for (const each of [dc1, dc2]) each.startServer()
  await eventually('both are back', () => expect(inDc1('connect status -wait -timeout 5s'), 0, /in dc2/))
  await eventually('only the block stops a call', () => assertPassing('into dc1'))
  await expect(inDc2('intention unblock -local -wait app'), 0, /Unblocked/)
  await assertPassing('into dc1', 'into dc2')
})
