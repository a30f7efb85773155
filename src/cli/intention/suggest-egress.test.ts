/**
 * `hanse intention suggest` for calls that leave the mesh, against a real server. The printed resources become entries as
 * they would in the controller, and are written in their order.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { NAMING_MODES } from '#base'
import { configEntryToJson, EgressCall, encodeGoJson } from '#codec'
import type { CustomResourceObject } from '#kubernetes'
import { contextCluster } from '../../../test/support/context-cluster.ts'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { entryOfResource } from '../../kubernetes/testing/definitions-fixture.ts'
import { runCommand } from '../testing/run-command.ts'

const NAMING = {
  ...NAMING_MODES.qualified,
  releaseNamespace: 'consul',
  reservedNames: ['terminating-gateway'],
  confinesDestinations: true,
}
const HOSTS = '-host=*.example.com -host=db1.example.net=10.0.0.5'

test('the suggested resources allow the observed egress, and only for its callers', async (context) => {
  const servers = await testServers(context, { bootstrap_expect: 1, default_intention_policy: 'deny' })
  const { agent } = await servers.start('s1')
  const hanse = (line: string, input = '') =>
    runCommand(line.split(' '), {
      env: { CONSUL_HTTP_ADDR: agent.ports.http[0] },
      stdin: Readable.from([Buffer.from(input)]),
    })
  const write = async (entry: object | string) => {
    const { status, both } = await hanse('config write -', typeof entry === 'string' ? entry : JSON.stringify(entry))
    assert.equal(status, 0, both)
  }
  const register = async (Service: object) => {
    const body = JSON.stringify({ Node: 'n1', Address: '10.0.0.1', Service })
    assert.ok((await fetch(`http://${agent.ports.http[0]}/v1/catalog/register`, { method: 'PUT', body })).ok)
  }
  const report = async (Service: string, ...calls: Partial<EgressCall>[]) => {
    const count = async () => JSON.parse((await hanse('traffic -format=json -window=1h')).stdout).Egress?.length ?? 0
    const wanted = (await count()) + calls.length
    const own = { Service, Namespace: Service.split('_')[0] ?? '', Address: '192.0.2.1', Port: 443, Connections: 1 }
    for (const call of calls) agent.core.traffic?.egress.report(EgressCall.of({ ...own, ...call }))
    await eventually('the calls are shown', async () => (await count()) === wanted)
  }
  const legacy = { Name: 'legacy', CAFile: '/ca.pem', SNI: 'legacy.example.org', DisableAutoHostRewrite: true }
  await eventually(
    'the server has a leader',
    async () => (await hanse('intention create -deny shop_bad legacy')).status === 0,
  )
  await write({ Kind: 'service-defaults', Name: 'legacy', Destination: { Addresses: ['10.0.0.7'], Port: 25 } })
  // It covers the guarded address below, but cannot reach it.
  await write({
    Kind: 'service-defaults',
    Name: 'web',
    Protocol: 'tcp',
    Destination: { Addresses: ['0.0.0.0/0'], Port: 80 },
  })
  await write({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services: [legacy, { Name: '*' }] })
  await register({ Service: 'shop_ip-10-0-0-6-5432' })
  const [smtp, postgres] = [{ Address: '10.0.0.7', Port: 25 }, (Address: string) => ({ Address, Port: 5432 })]
  await report('shop_web', { ServerName: 'a.example.com' }, { ServerName: 'b.example.com', IsBlocked: true }, smtp)
  await report('shop_job', postgres('10.0.0.5'), postgres('10.0.0.6'))
  await report('shop_bad', smtp)

  const early = await hanse('intention suggest')
  assert.deepEqual([early.status, early.stdout], [2, ''])
  assert.match(early.stderr, /^WARNING: .* because no terminating gateway is registered in dc1/m)

  await register({ Service: 'terminating-gateway', Kind: 'terminating-gateway', Port: 8443 })
  await report('hr_portal', { ServerName: 'a.example.com' }, { Address: '127.0.0.2', Port: 80 })
  const grouped = await hanse(`intention suggest -namespace=shop ${HOSTS}`)
  assert.equal(grouped.status, 0, grouped.both)
  assert.deepEqual(
    parseAllDocuments(grouped.stdout).flatMap((each) => each.toJS().spec.destination?.addresses ?? []),
    ['db1.example.net', '10.0.0.6', '*.example.com'],
  )
  assert.match(grouped.stdout, /^# The calls had no full TLS server name.*-host NAME=10\.0\.0\.6/m)
  assert.match(grouped.stderr, /^ +shop\/bad +10\.0\.0\.7:25 +passed +denied by an intention/m)

  const { stdout, status } = await hanse('intention suggest -blocked')
  assert.equal(status, 2)
  assert.match(stdout, /^# hr\/portal calls 127\.0\.0\.2:80, .*exclude-outbound-cidrs: 127\.0\.0\.2\/32\n/)
  const objects: CustomResourceObject[] = parseAllDocuments(stdout).map((each) => each.toJS())
  assert.deepEqual(
    objects
      .slice(0, 7)
      .map(({ kind, metadata }) => `${kind} ${metadata.namespace}/${metadata.name}`.replace(/-\w{8}$/, '-hash')),
    [
      'ServiceDefaults hr/a-example-com-443',
      'ServiceDefaults shop/ip-10-0-0-5-5432',
      'ServiceDefaults shop/ip-10-0-0-6-5432-hash',
      'ServiceDefaults shop/a-example-com-443',
      'ServiceDefaults shop/b-example-com-443',
      'TerminatingGateway consul/terminating-gateway',
      'ServiceIntentions hr/a-example-com-443',
    ],
  )

  const asEntries = (await hanse('intention suggest -blocked -format=entries')).stdout.trim().split('\n')
  for (const line of asEntries) await write(line)
  const linksOf = async () =>
    JSON.parse((await hanse('config read -kind=terminating-gateway -name=terminating-gateway')).stdout).Services
  const links = await linksOf()
  assert.deepEqual([links.length, links[0]], [7, legacy])
  assert.equal((await hanse('intention suggest -namespace=shop')).stdout, '')

  for (const object of objects) await write(encodeGoJson(configEntryToJson(entryOfResource(object, NAMING))))
  assert.deepEqual([objects.length, await linksOf()], [asEntries.length, links])
  const allowed = ['shop_web shop_b-example-com-443', 'shop_web legacy', 'shop_job shop_ip-10-0-0-5-5432']
  const denied = ['shop_bad legacy', 'shop_job shop_a-example-com-443', 'hr_portal shop_a-example-com-443']
  for (const call of [...allowed, ...denied])
    assert.equal(
      (await hanse(`intention check ${call}`)).stdout,
      allowed.includes(call) ? 'Allowed\n' : 'Denied\n',
      call,
    )

  await report('shop_web', { ServerName: 'c.example.com' })
  const managed = await hanse('intention suggest')
  assert.match(managed.stderr, /^WARNING: the output omits the TerminatingGateway resource .* pass -context/m)
  assert.doesNotMatch(managed.stdout, /kind: TerminatingGateway/)
})

/** Runs the command on saved traffic, against a server that has a terminating gateway. */
async function suggestFor(context: TestContext) {
  const servers = await testServers(context, { bootstrap_expect: 1, default_intention_policy: 'deny' })
  const { agent } = await servers.start('s1')
  const address = agent.ports.http[0]
  const put = async (path: string, body: object) =>
    (await fetch(`http://${address}/v1/${path}`, { method: 'PUT', body: JSON.stringify(body) })).ok
  const Service = { Service: 'terminating-gateway', Kind: 'terminating-gateway', Port: 8443 }
  await eventually('the server has a leader', () =>
    put('catalog/register', { Node: 'n', Address: '10.0.0.1', Service }),
  )
  const folder = await mkdtemp(join(tmpdir(), 'hanse-suggest-'))
  context.after(() => rm(folder, { recursive: true }))
  const own = { Service: 'shop_web', Namespace: 'shop', Datacenter: 'dc1', Address: '192.0.2.1', Port: 443 }
  const suggest = async (flags: string[], calls: Partial<EgressCall>[], IsEgressTruncated = false) => {
    const file = join(folder, 'traffic.json')
    const Datacenters = [{ Datacenter: 'dc1', Status: 'ok', IsEgressTruncated }]
    await writeFile(file, JSON.stringify({ EndMs: 1, Datacenters, Egress: calls.map((each) => ({ ...own, ...each })) }))
    return runCommand(['intention', 'suggest', `-include=${file}`, ...flags], { env: { CONSUL_HTTP_ADDR: address } })
  }
  return { put, suggest }
}

test('blocked calls cause no suggestion and no warning without -blocked', async (context) => {
  const { suggest } = await suggestFor(context)
  const calls = [{}, { Address: '' }, { Address: '127.0.0.2' }, { Datacenter: 'dc2' }].map((each) => ({
    ...each,
    IsBlocked: true,
  }))
  const [none, plain] = [await suggest([], []), await suggest([], calls, true)]
  assert.deepEqual([plain.status, plain.stdout], [none.status, ''])
  assert.deepEqual(plain.stderr.match(/^WARNING.*/gm), none.stderr.match(/^WARNING.*/gm))
  const mixed = await suggest([], [...calls, { ServerName: 'a.example.com' }])
  assert.deepEqual([mixed.status, mixed.stdout.includes('192.0.2.1')], [0, false], mixed.both)
  assert.match(plain.stderr, /blocked from leaving the mesh: 4\. .* -blocked/)
  const { stdout, stderr } = await suggest(['-blocked'], calls, true)
  assert.match(stdout, /name: ip-192-0-2-1-443/)
  assert.match(stderr, /^WARNING: dc1: a limit was reached/m)
})

test('lost records cause a warning only for a namespace that can have lost some', async (context) => {
  const { put, suggest } = await suggestFor(context)
  // `hanse k8s status` reads this field, and takes null for unknown.
  assert.deepEqual(JSON.parse((await suggest(['-dump-inputs'], [])).stdout).Egress.Policies, [])
  assert.ok(await put('internal/namespace-policies', { Namespace: 'hr', Egress: 'audit' }))
  assert.ok(await put('internal/namespace-policies', { Namespace: 'bank', Egress: 'enforce' }))
  for (const [flags, warns] of Object.entries({
    '-namespace=other': false,
    // The mesh-wide switch can block its calls.
    '-namespace=other -blocked': true,
    '-namespace=bank': false,
    '-namespace=bank -blocked': true,
    '-namespace=hr': true,
    '-namespace=shop': true,
  }))
    assert.equal(/a limit was reached/.test((await suggest(flags.split(' '), [{}], true)).stderr), warns, flags)
  assert.match((await suggest([], [], true)).stderr, /a limit was reached/)
})

test("a server name that needs the pod's search domains is replaced by its address", async (context) => {
  const { suggest } = await suggestFor(context)
  const names = ['mongo', 'mongo.shop.svc', 'example.shop']
  const calls = names.map((ServerName, at) => ({ ServerName, Address: `10.0.0.${at + 1}`, Port: 27_017 }))
  const addresses = async (...flags: string[]) =>
    parseAllDocuments((await suggest(flags, calls)).stdout).flatMap(
      (each) => each.toJS().spec.destination?.addresses ?? [],
    )
  assert.deepEqual(await addresses(), ['example.shop', '10.0.0.1', '10.0.0.2'])
  assert.deepEqual(await addresses('-host=db.example.net=10.0.0.1,10.0.0.2'), ['example.shop', 'db.example.net'])
})

test("a Service's short name is no public name", async (context) => {
  const { put, suggest } = await suggestFor(context)
  const record = { ID: 'shop/mongo', Namespace: 'shop', Name: 'mongo', Service: 'shop_mongo' }
  assert.ok(await put('internal/kubernetes-services', { Put: [record] }))
  const names = ['mongo.shop', 'mongo-0.mongo.shop', 'mongo-1.mongo', 'other.shop']
  const calls = names.map((ServerName, at) => ({ ServerName, Address: `10.0.0.${at + 1}`, Port: 27_017 }))
  const documents = parseAllDocuments((await suggest([], calls)).stdout)
  assert.deepEqual(documents.flatMap((each) => each.toJS().spec.destination?.addresses ?? []).sort(), [
    '10.0.0.1',
    '10.0.0.2',
    '10.0.0.3',
    'other.shop',
  ])
})

test("a route's backend without sidecars gets a warning, and no Destination", async (context) => {
  const { suggest } = await suggestFor(context)
  const { status, stdout, stderr } = await suggest([], [{ RouteBackend: 'shop_old', Address: '', Port: 0 }])
  assert.deepEqual([status, stdout], [2, ''])
  assert.match(stderr, /^WARNING: a route sends calls of shop\/web to shop\/old, which has no sidecar/m)
})

test('with -context, a ClusterIP comes with the name of its Service', async (context) => {
  const services = [{ metadata: { namespace: 'data', name: 'db' }, spec: { clusterIPs: ['10.96.0.7'] } }]
  const lists = { serviceintentions: [], terminatinggateways: [], services }
  const { root, folder } = await contextCluster(context, undefined, lists)
  const Service = { Service: 'terminating-gateway', Kind: 'terminating-gateway', Port: 8443 }
  await root.expect('PUT', '/v1/catalog/register', { body: { Node: 'n', Address: '10.0.0.1', Service } })
  const call = { Service: 'shop_web', Namespace: 'shop', Datacenter: 'dc1', Address: '10.96.0.7', Port: 5432 }
  const file = join(folder, 'traffic.json')
  await writeFile(file, JSON.stringify({ EndMs: 1, Egress: [call, { ...call, ServerName: 'db.data', Port: 443 }] }))
  const { stdout, stderr } = await runCommand(['intention', 'suggest', '-context=root', `-include=${file}`], {
    env: { CONSUL_HTTP_ADDR: undefined },
  })
  for (const port of [443, 5432]) assert.ok(stderr.includes(`10.96.0.7:${port} (Service data/db)`), stderr)
  assert.match(stdout, /^# 10\.96\.0\.7 is the ClusterIP of the Service data\/db/m)
})

test('an invalid -host fails before any request', async () => {
  for (const value of ['10.0.0.5', 'db=x', '*.example.com=10.0.0.5', '*', 'a.*.com']) {
    const { status, stderr, asked } = await runCommand(['intention', 'suggest', `-host=${value}`], { answers: {} })
    assert.deepEqual([status, asked], [1, []])
    assert.match(stderr, /is not of the form db\.example\.com/)
  }
})
