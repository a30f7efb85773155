/**
 * `hanse traffic` and `hanse intention suggest` against a real server: from allow-all to default-deny.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { parseGoJson, TrafficSample } from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { runCommand } from '../testing/run-command.ts'
import { IntentionSuggestCommandInputs } from './suggest-inputs.ts'

const ROOT = '7c4f1a52-0d8e-4b6a-9c33-5e2f8a1b7d90'

test('the suggested intentions allow the observed calls after the switch to default-deny', async (context) => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT } }
  const { agent } = await (await testServers(context, { bootstrap_expect: 1, acl })).start('s1')
  const hanse = (line: string, { input = '', token = ROOT } = {}) =>
    runCommand(line.split(' '), {
      env: { CONSUL_HTTP_ADDR: agent.ports.http[0], CONSUL_HTTP_TOKEN: token },
      stdin: Readable.from([Buffer.from(input)]),
    })
  const succeed = async (line: string, input = '') => {
    const result = await hanse(line, { input })
    assert.equal(result.status, 0, `${line}: ${result.both}`)
    return result
  }
  await eventually('the ACL system is ready', async () => (await hanse('intention create * *')).status === 0)
  await succeed('intention create old shop_api')
  await succeed('intention create -deny bad shop_api')
  const redirect = { Kind: 'service-resolver', Name: 'alias', Redirect: { Service: 'db' } }
  await succeed('config write -', JSON.stringify(redirect))

  const report = (service: string, sample: Partial<TrafficSample>) =>
    agent.core.traffic?.report({ service, proxy: service }, [TrafficSample.of(sample)])
  report('web', { Peer: 'shop_api', Requests: 50, Errors: 5 })
  report('bad', { Peer: 'shop_api', Requests: 3, Denied: 3 })
  report('shop_api', { Peer: 'db', OpenConnections: 1 })
  const edges = async () => (await succeed('traffic -edges -service=shop/api')).stdout
  await eventually('the edges are shown', async () => /^web +dc1 +shop\/api +dc1 +[\d.]+ +90% /m.test(await edges()))
  // A query ends at the last full second, which may lie between two reports.
  await eventually('the last report is shown', async () => /^shop\/api +dc1 +db /m.test(await edges()))

  const { stdout, stderr } = await succeed('intention suggest')
  const destinations = parseAllDocuments(stdout).map((each) => each.getIn(['spec', 'destination', 'name']))
  assert.deepEqual(destinations, ['alias', 'db', 'shop_api'])
  assert.match(stderr, /^Observed 20\d\d-\S+ to /)
  assert.match(stderr, /get no intention:\n.*\n +bad in dc1 +shop\/api\n/)
  assert.match(stderr, /no observed call used:\n.*\n +old +shop\/api\n/)
  assert.match(stderr, /close the open connections of these TCP services.*\n.*\n +db\n\n/)
  assert.match(stderr, /afterwards, delete the intention from \* to \*\.\n/)

  // With -context, earlier releases parse the -dump-inputs output of a server pod, including the entries' 64-bit hashes.
  const dumped = IntentionSuggestCommandInputs.fromJson(
    parseGoJson((await succeed('intention suggest -dump-inputs')).stdout),
    '',
    {
      unknownKeys: 'refuse',
    },
  )
  assert.deepEqual(dumped.Intentions.map(({ Name }) => Name).sort(), ['*', 'shop_api'])

  const rules = 'service "shop_api" { policy = "read" } mesh = "read"'
  await succeed('acl policy create -name=team -rules=-', rules)
  const token = JSON.parse((await succeed('acl token create -policy-name=team -format=json')).stdout).SecretID
  const limited = await hanse('intention suggest', { token })
  assert.equal(limited.status, 2)
  assert.match(limited.stderr, /^WARNING: the token lacks permission to read some callers of shop\/api/m)
  assert.match(limited.stderr, /^WARNING: the token lacks permission to read some services/m)
  assert.doesNotMatch(limited.stdout, /web/)
  assert.match(
    (await hanse('traffic', { token: '' })).stdout,
    /^No calls .*\n\nthe token lacks permission to read some services/,
  )

  const folder = mkdtempSync(join(tmpdir(), 'hanse-suggest-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const [saved, broken] = [join(folder, 'night.json'), join(folder, 'broken.json')]
  const night = (await succeed('traffic -format=json')).stdout.replaceAll('"web"', '"nightly"')
  writeFileSync(saved, night.repeat(2))
  writeFileSync(broken, '{}')
  assert.match((await hanse(`intention suggest -include=${broken}`)).stderr, /broken\.json": it is not the output of/)
  const entries = await succeed(`intention suggest -format=entries -include=${saved}`)
  for (const line of entries.stdout.trim().split('\n')) await succeed('config write -', line)
  await succeed('intention delete * *')

  for (const call of ['web shop_api', 'nightly shop_api', 'old shop_api', 'shop_api db', 'shop_api alias'])
    await succeed(`intention check ${call}`)
  for (const call of ['bad shop_api', 'web db'])
    assert.equal((await hanse(`intention check ${call}`)).stdout, 'Denied\n')
  const after = JSON.parse((await succeed('intention suggest -format=json')).stdout)
  assert.deepEqual([after.Entries, after.Warnings], [[], []])

  await context.test("a namespace's suggestions keep the local denies beside the replicated allows", async () => {
    const local = { Kind: 'service-intentions', Name: 'shop_api', Sources: [{ Name: 'spy', Action: 'deny' }] }
    const { status } = await fetch(`http://${agent.ports.http[0]}/v1/internal/local-intentions`, {
      method: 'PUT',
      headers: { 'X-Consul-Token': ROOT },
      body: JSON.stringify(local),
    })
    assert.equal(status, 200)
    await succeed('intention create * *')
    report('cart', { Peer: 'shop_api', Requests: 1 })
    await eventually('the new edge is shown', async () => /^cart /m.test(await edges()))
    const { stdout, both } = await hanse('intention suggest -namespace=shop -format=entries')
    for (const source of [/"cart","Action":"allow"/, /"old","Action":"allow"/, /"spy","Action":"deny"/])
      assert.match(stdout, source, both)
  })

  await context.test("a suggestion starts from the datacenter's own entry, as it was written", async () => {
    const own = { Kind: 'service-intentions', Name: 'shop_api', Sources: [{ Name: 'own', Action: 'allow' }] }
    await succeed('config write -local -', JSON.stringify(own))
    const { stdout, stderr } = await hanse('intention suggest -format=entries')
    const { Sources } = JSON.parse(stdout.split('\n').find((line) => line.includes('"shop_api","Sources"')) ?? '')
    assert.deepEqual(Sources.map(({ Name }: { Name: string }) => Name).sort(), ['cart', 'own', 'web'])
    assert.match(stderr, /written with -local/)
  })
})
