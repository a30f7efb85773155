/**
 * Tests `-local`, `config diff` and `-wait` with a datacenter's own entries, in a primary and an invited datacenter.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { after, before, test } from 'node:test'
import type { Datacenter } from '../../../test/support/datacenter.ts'
import { eventually } from '../../../test/support/eventually.ts'
import { TestBed } from '../../../test/support/federation.ts'
import { GLOBAL_MANAGEMENT, localManagementToken, startInvitedPair } from '../../../test/support/invited.ts'
import { AMBIGUOUS_INTENTIONS } from '../namespaces.ts'
import { type CliRunResult, runCommand } from '../testing/run-command.ts'

const bed = new TestBed()
let dc1: Datacenter
let dc2: Datacenter

function run(at: Datacenter, token: string, line: string, entry?: object): Promise<CliRunResult> {
  const env = { CONSUL_HTTP_ADDR: `${at.host}:${at.ports.http}`, CONSUL_HTTP_TOKEN: token }
  return runCommand(line.split(' '), { env, stdin: Readable.from([JSON.stringify(entry ?? {})]) })
}
const inDc1 = (line: string, entry?: object) => run(dc1, GLOBAL_MANAGEMENT, line, entry)
const inDc2 = (line: string, entry?: object) => run(dc2, localManagementToken('dc2'), line, entry)

async function expect(running: Promise<CliRunResult>, status: number, output: RegExp): Promise<CliRunResult> {
  const result = await running
  assert.match(result.both, output)
  assert.equal(result.status, status, result.both)
  return result
}

const resolver = (ConnectTimeout: string) => ({ Kind: 'service-resolver', Name: 'pay', ConnectTimeout })

before(async () => {
  ;({ dc1, dc2 } = await startInvitedPair(bed))
  for (const each of ['web db', 'web api', 'job api', '-deny bad api'])
    await expect(inDc1(`intention create ${each}`), 0, /Created/)
  await eventually('dc2 has the entries', () => expect(inDc1('config write -wait -', resolver('3s')), 0, /in dc2/))
})
after(() => bed.stop())

test('config diff finds no difference only if it could read every datacenter', async () => {
  await eventually('dc2 knows the token', () => expect(inDc1('config diff'), 0, /^No differences in dc1, dc2\.\n$/))
  await expect(inDc2('config diff'), 0, /^No differences in dc1, dc2\.\n$/)
  await expect(inDc2('config diff -kind service-resolver -name pay'), 0, /^No differences/)
  await expect(run(dc1, '', 'config diff'), 2, /Unknown in dc1: the token may not read all entries/)
  await expect(inDc1('config diff -kind nope'), 2, /not a config entry kind/)
})

test("a local intention starts from the federation's sources, and cannot lift its deny", async () => {
  await expect(inDc2('intention create -local -wait new api'), 0, /now has its own.*\n.*config delete -local -kind/)
  for (const caller of ['new', 'web']) await expect(inDc2(`intention check ${caller} api`), 0, /Allowed/)
  await expect(inDc1('intention check new api'), 1, /Denied/)
  await expect(inDc2('intention create -local new api'), 1, /already applies\nhint: add -replace/)
  await expect(inDc2('intention delete -local -wait bad api'), 2, /"bad" stays denied/)
  await expect(inDc2('intention create -local -wait bad api'), 2, /not wholly in effect: "bad" stays denied/)
  await expect(inDc2('intention delete -local bad api'), 0, /^Intention deleted\.\n$/)
})

test("a datacenter's own entries are listed without the federation's", async () => {
  const namesOf = async (query: Record<string, true>) => {
    const listed = await dc2.client.json('GET', '/v1/effective-config/service-intentions', { query })
    return (listed as { Entry: { Name: string } }[]).map(({ Entry }) => Entry.Name).sort()
  }
  assert.deepEqual(await namesOf({}), ['api', 'db'])
  assert.deepEqual(await namesOf({ own: true }), ['api'])
})

test('an argument with a namespace is resolved from only the intentions that can change its meaning', async () => {
  const Sources = ['team/job', 'default_*', 'web', 'shop_web'].map((Name) => ({ Name, Action: 'allow' }))
  await expect(inDc1('config write -', { Kind: 'service-intentions', Name: 'queue', Sources }), 0, /written/)
  const read = await dc1.client.json('GET', '/v1/connect/intentions', { query: { filter: AMBIGUOUS_INTENTIONS } })
  assert.deepEqual((read as { SourceName: string }[]).map(({ SourceName }) => SourceName).sort(), [
    'default_*',
    'team/job',
  ])
  await expect(inDc1('intention get team/job queue'), 0, /team\/job/)
  await expect(inDc1('intention get shop/web queue'), 0, /shop_web/)
  await expect(inDc1('config delete -kind service-intentions -name queue'), 0, /deleted/)
})

test('concurrent local intentions are all kept', async () => {
  await Promise.all(['a', 'b', 'c'].map((each) => expect(inDc2(`intention create -local ${each} cache`), 0, /Created/)))
  const { stdout } = await inDc2('config read -local -kind service-intentions -name cache')
  assert.equal(JSON.parse(stdout).Sources.length, 3)
  await expect(inDc2('config delete -local -kind service-intentions -name cache'), 0, /deleted/)
})

test("deleting the last local source does not bring the federation's allow back", async () => {
  await expect(inDc2('intention delete -local web db'), 0, /now has its own service-intentions\/db/)
  await expect(inDc2('intention check web db'), 1, /Denied/)
  await expect(inDc2('config delete -local -kind service-intentions -name db'), 0, /is now the federation's entry/)
  await expect(inDc2('intention check web db'), 0, /Allowed/)
})

test('-wait names the datacenter whose own entry hides a change, but not for a deny', async () => {
  const hidden = /dc2: its own service-intentions\/api \(written with -local\).* still allows "job"\n/
  await expect(inDc1('intention delete -wait -timeout 0s job api'), 2, hidden)
  await expect(inDc1('connect status -wait -timeout 0s'), 2, /dc2: its own .* still allows "job", "new"/)
  await expect(inDc1('connect status -wait -local'), 0, /proxies of this datacenter: \d+ prox\w+ in dc1\./)
  await expect(inDc1('intention create -wait -timeout 0s late api'), 2, /dc2: its own .* restricts "late"/)
  const denied = await expect(inDc1('intention create -deny -wait -timeout 0s job api'), 2, /No connected proxy serves/)
  assert.doesNotMatch(denied.both, /its own/)
  await expect(inDc2('intention check job api'), 1, /Denied/)

  await expect(inDc2('config write -local -wait -', resolver('7s')), 0, /Acknowledged/)
  await expect(inDc1('config write -wait -timeout 0s -', resolver('4s')), 2, /dc2: its own service-resolver\/pay/)
  await expect(inDc1('config write -datacenter dc2 -', resolver('4s')), 0, /Warning: dc2 has its own service-resolver/)
})

test('-wait confirms a deny that holds, whatever an own entry says about other callers', async () => {
  const own = { Kind: 'service-intentions', Name: 'shop', Sources: [{ Name: 'web', Action: 'allow' }] }
  await expect(inDc2('config write -local -', own), 0, /written/)
  await expect(inDc1('intention create job shop'), 0, /Created/)
  const ofDc1 = await inDc1('intention create -deny -source-datacenter dc1 -wait -timeout 0s web shop')
  assert.match(ofDc1.both, /^Created: .*\nTimed out.*\nNo connected proxy serves/)
  const all = await inDc1('intention create -deny -wait -timeout 0s * shop')
  assert.match(all.both, /dc2: its own .* restricts "job"/)
  const path = '/v1/internal/proxies/acknowledgements'
  const query = { kind: 'service-intentions', name: 'shop', source: '*' }
  const { body } = await dc2.client.expect('GET', path, { query })
  assert.deepEqual(JSON.parse(body.toString()).HiddenBy[0].IsObstacle, false)
})

test('-wait does not blame a stricter own entry for a new L7 deny, which holds there', async () => {
  const rule = (Action: string, PathPrefix: string) => ({ Action, HTTP: { PathPrefix } })
  const entry = (web: object) => ({ Kind: 'service-intentions', Name: 'wiki', Sources: [{ Name: 'web', ...web }] })
  await expect(inDc1('config write -wait -', { Kind: 'service-defaults', Name: 'wiki', Protocol: 'http' }), 0, /in dc2/)
  await expect(inDc1('config write -', entry({ Action: 'allow' })), 0, /written/)
  await expect(inDc2('config write -local -', entry({ Permissions: [rule('allow', '/pages')] })), 0, /written/)
  const denying = entry({ Permissions: [rule('deny', '/pages/admin'), rule('allow', '/')] })
  const { both } = await inDc1('config write -wait -timeout 0s -', denying)
  assert.match(both, /dc2: its own .* restricts "web"/)
  const query = { kind: 'service-intentions', name: 'wiki', source: 'web' }
  const { body } = await dc2.client.expect('GET', '/v1/internal/proxies/acknowledgements', { query })
  assert.equal(JSON.parse(body.toString()).HiddenBy[0].IsObstacle, false)
  await expect(inDc2('config delete -local -kind service-intentions -name wiki'), 0, /deleted/)
})

test("a datacenter whose own entry lacks an intention can delete the federation's", async () => {
  await expect(inDc1('intention create -source-datacenter dc2 web cart'), 0, /Created/)
  await expect(inDc1('config write -local -', { Kind: 'service-intentions', Name: 'cart' }), 0, /written/)
  await expect(inDc1('intention delete -source-datacenter dc2 web cart'), 0, /deleted/)
  await expect(inDc1('config read -kind service-intentions -name cart'), 1, /not found/)
  await expect(inDc1('config delete -local -kind service-intentions -name cart'), 0, /deleted/)
})

test('-wait for a wildcard destination names the own entries that still allow the caller', async () => {
  await expect(inDc1('intention create new *'), 0, /Created/)
  await expect(inDc1('intention delete -wait -timeout 0s new *'), 2, /dc2: its own .*\/api .* still allows "new"\n/)
})

test('-wait does not confirm the deletion of a resource before it is published', async () => {
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1' }
  const body = { Kind: 'service-intentions', Name: 'gone', Meta, Sources: [{ Name: 'web', Action: 'allow' }] }
  await expect(inDc1('config write -', body), 0, /written/)
  for (const query of [{ published: true }, { withdraw: true }])
    await dc1.client.expect('PUT', '/v1/internal/local-entries', { body, query })
  const pending = /dc1: it has deleted its service-intentions\/gone \(a resource\), but the federation's entry remains/
  await expect(inDc1('connect status -wait -timeout 0s'), 2, pending)
  await expect(inDc1('connect status -wait -local'), 0, /Acknowledged/)
  await expect(inDc1('config delete -kind service-intentions -name gone'), 0, /deleted/)
  assert.doesNotMatch((await inDc1('connect status -wait -timeout 0s')).both, pending)
})

test('a stored overlay fails -wait only if it hides a revocation', async () => {
  const Sources = [
    { Name: 'web', Action: 'allow' },
    { Name: 'job', Action: 'deny' },
  ]
  const body = { Kind: 'service-intentions', Name: 'mail', Sources }
  await dc2.client.expect('PUT', '/v1/internal/local-intentions', { body })
  await expect(inDc1('intention create -wait job mail'), 0, /Note: dc2: its own .* restricts "job"/)
  await expect(inDc1('intention create -wait web mail'), 0, /Acknowledged/)
  await expect(inDc1('intention delete -wait -timeout 0s web mail'), 2, /dc2: its own .* still allows "web"/)
})

test("-replace changes the federation's intention, also if the primary has its own entry", async () => {
  await expect(inDc1('intention delete -local web db'), 0, /deleted/)
  await expect(inDc1('intention create -replace -deny web db'), 0, /Warning: this datacenter has its own/)
  await expect(inDc1('config delete -local -kind service-intentions -name db'), 0, /deleted/)
  await expect(inDc1('intention get web db'), 0, /Action: +deny/)
})

test('config diff and explain show origins and differing fields', async () => {
  const { stdout } = await expect(inDc1('config diff -name pay'), 1, /./)
  const lines = ["  dc1: the federation's entry", '  dc2: written with -local', '  ConnectTimeout']
  assert.equal(stdout, ['service-resolver/pay', ...lines, '    dc1: "4s"', '    dc2: "7s"', ''].join('\n'))
  const json = JSON.parse((await inDc1('config diff -name api -format json')).stdout)
  assert.deepEqual(
    json.Entries[0].Fields.map(({ Path }: { Path: string }) => Path),
    ['Sources.late', 'Sources.new'],
  )
  await expect(
    inDc2('config explain pay'),
    0,
    /timeout 7s {2}\[service-resolver\/pay\]\n\n.*\n {2}service-resolver\/pay: written with -local\n$/,
  )
})

test('explain and troubleshoot name the entries of other clusters, and how to override them', async () => {
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1' }
  const redirect = { Kind: 'service-resolver', Name: 'bank', Redirect: { Service: 'db' }, Meta }
  await expect(inDc1('config write -wait -', redirect), 0, /in dc2/)
  await expect(
    inDc2('config explain bank'),
    0,
    /bank: the federation's entry, from a Kubernetes resource in dc1\n +to override it: .* ServiceResolver resource in dc2/,
  )
  const { stdout } = await inDc2('troubleshoot call web bank')
  assert.deepEqual(stdout.match(/dc2 applies .*/g), [
    'dc2 applies service-intentions/db, from a write to the primary datacenter dc1',
    'dc2 applies service-resolver/bank, from a Kubernetes resource in dc1',
  ])
  for (const line of ['config explain bank', 'troubleshoot call web bank'])
    assert.doesNotMatch((await inDc1(line)).stdout, /override/)

  await expect(inDc2('config write -local -', { ...redirect, Meta }), 0, /written/)
  assert.doesNotMatch((await inDc2('config explain bank')).stdout, /override/)
  await expect(inDc2('config delete -local -kind service-resolver -name bank'), 0, /deleted/)
})

test("troubleshoot omits another cluster's mesh gateway mode from a call that stays in the datacenter", async () => {
  const defaults = { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } }
  const lists = async (flags: string) =>
    /dc2 applies proxy-defaults/.test((await inDc2(`troubleshoot call ${flags}web mill`)).stdout)
  await expect(inDc1('config write -wait -', defaults), 0, /in dc2/)
  assert.deepEqual([await lists(''), await lists('-datacenter dc1 ')], [false, true])
  await expect(inDc1('config write -wait -', { ...defaults, Config: { local_connect_timeout_ms: 9 } }), 0, /in dc2/)
  assert.equal(await lists(''), true)
})

test('local commands work without the primary, and the others suggest them', async () => {
  await dc1.server?.stop()
  await eventually('the write fails', () => expect(inDc2('config write -', resolver('1s')), 1, /hint: .*add -local/))
  await expect(inDc2('intention create -replace web api'), 1, /hint: .*add -local/)
  await expect(inDc2('config write -local -cas -modify-index 0 -', resolver('1s')), 1, /not updated/)
  const { ModifyIndex } = JSON.parse((await inDc2('config read -local -kind service-resolver -name pay')).stdout)
  await expect(
    inDc2(`config write -local -wait -cas -modify-index ${ModifyIndex} -`, resolver('1s')),
    0,
    /Acknowledged/,
  )
  await expect(inDc2('config list -local -kind service-resolver'), 0, /^pay\n$/)
  await expect(inDc2('config read -local -kind service-resolver -name nope'), 1, /Config entry not found/)
  await expect(inDc2('intention delete -local web api'), 0, /deleted/)
  await expect(inDc2('intention check web api'), 1, /Denied/)
  await expect(inDc2('connect status -wait -local'), 0, /Acknowledged/)
  await expect(inDc2('config diff'), 2, /^Unknown in dc1: failed to list/)
})

test('-local changes nothing in Consul', async () => {
  const missing = { status: 404, body: 'Invalid URL path' }
  const answers = { 'PUT /v1/local-config': missing, 'GET /v1/local-config/service-intentions/api': missing }
  for (const line of ['config write -local -', 'intention create -local web api', 'intention delete -local web api']) {
    const stdin = Readable.from([JSON.stringify(resolver('1s'))])
    const { asked } = await expect(runCommand(line.split(' '), { answers, stdin }), 1, /-local needs Hanse, but/)
    assert.ok(asked.every(({ line }) => line.startsWith('GET') || line === 'PUT /v1/local-config'))
  }
})

test("config diff reads an older datacenter's /v1/config, and escapes another datacenter's text", async () => {
  const forged = { Kind: 'service-resolver', Name: 'x\nNo differences\u001b[2J' }
  const answers = {
    'GET /v1/internal/proxies/acknowledgements?name=&local&at=1': { body: { Datacenters: ['dc1', 'gone', 'old'] } },
    'GET /v1/catalog/datacenters': { body: ['dc1', 'old'] },
    'GET /v1/effective-config/service-resolver?dc=dc1': { body: [{ Entry: resolver('3s'), Origin: 'resource' }] },
    'GET /v1/effective-config/service-resolver?dc=old': {
      status: 500,
      body: "rpc: can't find service Hanse.Effective",
    },
    'GET /v1/config/service-resolver?dc=old': { body: [{ ...resolver('3s'), ModifyIndex: 9 }, forged] },
  }
  const { stdout } = await expect(
    runCommand(['config', 'diff', '-kind=service-resolver'], { answers }),
    2,
    /Unknown in gone/,
  )
  assert.deepEqual(stdout.split('\n').slice(0, 5), [
    'service-resolver/x\\nNo differences\\u001b[2J',
    '  dc1: no entry',
    '  gone: unknown',
    "  old: the federation's entry",
    '',
  ])
})

test("config diff calls own entries unknown that Consul's agent cannot report", async () => {
  const diff = (effective: object) => {
    const answers = {
      'GET /v1/internal/proxies/acknowledgements?name=&local&at=1': { body: {} },
      'GET /v1/catalog/datacenters': { body: ['old'] },
      'GET /v1/effective-config/service-intentions?dc=old': effective,
      'GET /v1/config/service-intentions?dc=old': { body: [] },
    }
    return runCommand(['config', 'diff', '-kind=service-intentions'], { answers })
  }
  const unknownMethod = { status: 500, body: "rpc: can't find service Hanse.Any" }
  await expect(diff(unknownMethod), 0, /^No differences/)
  await expect(diff({ status: 404, body: '' }), 2, /^Unknown in old: the agent runs/)
})
