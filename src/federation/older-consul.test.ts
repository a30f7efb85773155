/**
 * Consul members of older versions: what they receive, which writes are rejected, and what the status reports.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, silentLogger } from '#base'
import {
  ACLReplicationStatus,
  ACLRoleSetRequest,
  CONFIG_ENTRY_KINDS,
  CONSUL_ENTRY_HISTORY,
  ConfigEntryListAllRequest,
  ConfigEntryQuery,
  ConfigEntryRequest,
  ConfigEntryResponse,
  configEntryFields,
  decode,
  encode,
  IndexedConfigEntries,
  IndexedGenericConfigEntries,
  IndexedIntentionMatches,
  IntentionQueryRequest,
  type Kind,
  ObservedReplicationRounds,
} from '#codec'
import { configEntry } from '#endpoints'
import type { Member } from '#gossip'
import { decodeEntryValue } from '#mesh'
import { federation } from '../endpoints/testing/fixture.ts'
import { findOlderConsulProblems } from './status/callers.ts'
import { ConsulReplicationMonitor } from './status/consul-replication.ts'
import { ConsulMembers } from './wan/consul-members.ts'

const member = (name: string, address: string, tags: object, status = 'alive') =>
  ({ name, address, status, tags }) as Member
const server = (dc: string, build: string, status?: string) =>
  member(`s.${dc}`, '10.1.0.1', { role: 'consul', dc, build, port: '8300', vsn: '2' }, status)
const client = (address: string, build: string) => member('agent', address, { role: 'node', dc: 'dc1', build })
const pool = (members: readonly Member[]) => ({ members: () => members, on: () => () => {} })

async function setUp(t: TestContext) {
  const [lan, wan]: [Member[], Member[]] = [[], []]
  const members = () => new ConsulMembers({ lan: pool(lan), wan: pool(wan) })
  const rounds: string[] = []
  const all = await federation(['dc1', 'dc2'], {
    ports: () => ({
      consulMembers: {
        list: () => members().list(),
        datacentersAt: (remote) => members().datacentersAt(remote),
        versionOf: (datacenter, remote) => members().versionOf(datacenter, remote),
        recordRound: (datacenter) => void rounds.push(datacenter),
      },
    }),
  })
  t.after(() => all.close())
  const { endpoints, state } = all.of('dc1')
  const write = (body: object, where = 'dc1') => {
    const Entry = decodeEntryValue(body)
    return all.of(where).endpoints.call(configEntry.apply, { ...ConfigEntryRequest.zero(), Kind: Entry.Kind, Entry })
  }
  const replicate = async (callerDatacenter: string | undefined, Kinds = CONFIG_ENTRY_KINDS) => {
    const body = encode(ConfigEntryListAllRequest, ConfigEntryListAllRequest.of({ Kinds }))
    const reply = await endpoints.handle('ConfigEntry.ListAll', body, { remote: '10.1.0.1', callerDatacenter })
    return decode(IndexedGenericConfigEntries, reply).Entries
  }
  await write({ Kind: 'service-defaults', Name: 'db', Protocol: 'http' })
  const problems = () => findOlderConsulProblems(state, members().list()).map(({ Message }) => Message)
  return { all, lan, wan, rounds, endpoints, write, replicate, problems }
}

const admin = (Name: string) => ({
  Name,
  Permissions: [{ Action: 'allow', HTTP: { Header: [{ Name: 'x-role', Contains: 'admin' }] } }],
})
const intentions = (...Sources: object[]) => ({ Kind: 'service-intentions', Name: 'db', Sources })

test('every path in the version table is a field of its kind', () => {
  const fieldsOf = (inside: Kind<unknown>['inside']): ReturnType<typeof configEntryFields> =>
    !inside ? {} : 'fields' in inside ? inside.fields : fieldsOf(('list' in inside ? inside.list : inside.map).inside)
  for (const kind of CONFIG_ENTRY_KINDS) {
    const { restrictions = {}, others = {} } = CONSUL_ENTRY_HISTORY[kind]
    for (const path of [...Object.values(restrictions), ...Object.values(others)].flat()) {
      let fields = configEntryFields(kind)
      for (const name of path.split('.')) fields = fieldsOf((fields[name] ?? assert.fail(`${kind}: ${path}`)).inside)
    }
  }
})

test('an older Consul receives a bound API gateway without the map that it cannot skip', async (t) => {
  const { lan, wan, rounds, endpoints, write, replicate } = await setUp(t)
  await write({ Kind: 'api-gateway', Name: 'edge', Listeners: [{ Name: 'l', Port: 5432, Protocol: 'tcp' }] })
  await write({
    Kind: 'tcp-route',
    Name: 'sql',
    Parents: [{ Kind: 'api-gateway', Name: 'edge' }],
    Services: [{ Name: 'sql' }],
  })
  wan.push(server('old', '1.19.0:abc'), server('new', '1.21.4:abc'))
  wan.push(server('migrated', '1.21.0:hanse'), server('migrated', '1.15.0:abc', 'failed'))
  const bound = async (...from: Parameters<typeof replicate>) =>
    (await replicate(...from)).find((each) => each.Kind === 'bound-api-gateway')
  assert.partialDeepStrictEqual(await bound('old'), { Services: null, Hash: 0 })
  for (const name of ['new', 'migrated']) assert.ok((await bound(name))?.Services?.['sql'], name)
  assert.deepEqual(rounds, ['old', 'new', 'migrated'])
  assert.equal((await bound('unseen', ['bound-api-gateway']))?.Services, null)
  await assert.rejects(bound('unseen'), { code: 'CALLER_VERSION_UNKNOWN' })

  lan.push(client('10.0.0.2', '1.17.0-dev:abc'))
  const query = encode(ConfigEntryQuery, ConfigEntryQuery.of({ Kind: 'bound-api-gateway', Name: 'edge' }))
  const read = (method: string) => endpoints.handle(`ConfigEntry.${method}`, query, { remote: '10.0.0.2' })
  assert.partialDeepStrictEqual(decode(ConfigEntryResponse, await read('Get')).Entry, { Services: null })
  assert.partialDeepStrictEqual(decode(IndexedConfigEntries, await read('List')).Entries, [{ Services: null }])
})

test('an intention that an older member would widen reaches it as a deny, and a new one is rejected', async (t) => {
  const { lan, wan, endpoints, write, replicate, problems } = await setUp(t)
  await write(intentions(admin('web'), { Name: 'shop', Action: 'allow' }, { Name: 'x', Peer: 'p', Action: 'allow' }))
  wan.push(server('new', '1.20.1:abc'))
  assert.deepEqual(problems(), [])
  wan.push(server('old', '1.20.0:abc'), server('oldest', '1.12.9:abc'))
  const actions = async (name: string) =>
    (await replicate(name)).find((each) => each.Kind === 'service-intentions')?.Sources?.map((each) => each?.Action)
  assert.deepEqual(await actions('new'), ['', 'allow', 'allow'])
  assert.deepEqual(await actions('old'), ['deny', 'allow', 'allow'])
  assert.deepEqual(await actions('oldest'), ['deny', 'allow'])
  assert.match(problems().join(), /"db" sets .*Contains, .* 1\.20\.1.*deny.*: "s" in "oldest", "s" in "old"$/)

  await write(intentions(admin('web')))
  await assert.rejects(write(intentions(admin('web'), admin('shop'))), /Contains .*"s" in "old" \(Consul 1\.20\.0\)$/)

  lan.push(client('10.0.0.2', '1.17.0:abc'), client('10.0.0.3', '1.21.0:abc'))
  const Match = {
    Type: 'destination',
    Entries: [{ Name: 'db', Namespace: '', Partition: '' }],
    WithSamenessGroups: false,
  }
  const body = encode(IntentionQueryRequest, IntentionQueryRequest.of({ Match }))
  const matched = async (remote: string) =>
    decode(IndexedIntentionMatches, await endpoints.handle('Intention.Match', body, { remote })).Matches?.[0]?.[0]
      ?.Action
  assert.deepEqual(await Promise.all(['10.0.0.2', '10.0.0.3', '10.9.9.9'].map(matched)), ['deny', '', 'deny'])
})

test('a secondary without a certificate is identified by its address', async (t) => {
  const { lan, wan, rounds, write, replicate } = await setUp(t)
  await write(intentions(admin('web')))
  const action = async () =>
    (await replicate(undefined)).find((each) => each.Kind === 'service-intentions')?.Sources?.[0]?.Action
  await assert.rejects(action(), { code: 'CALLER_VERSION_UNKNOWN' })
  wan.push({ ...server('old', '1.19.0:abc'), address: '10.2.0.1' })
  assert.equal(await action(), 'deny')
  lan.push(client('10.0.0.2', '1.17.0:abc'))
  wan.push(server('new', '1.21.0:abc'), server('dc1', '1.21.0:hanse'))
  assert.equal(await action(), '')
  assert.deepEqual(rounds, ['old', 'new'])
})

test('a caller that gossip does not know yet is refused only what it could misread', async (t) => {
  const { endpoints, write } = await setUp(t)
  await write({ Kind: 'service-defaults', Name: 'db', Protocol: 'http', LocalRequestTimeoutMs: 5 })
  await write(intentions(admin('web')))
  for (const callerDatacenter of [undefined, 'dc2']) {
    const read = (Kind: string) => {
      const query = encode(ConfigEntryQuery, ConfigEntryQuery.of({ Kind, Name: 'db' }))
      return endpoints.handle('ConfigEntry.Get', query, { remote: '10.0.0.2', callerDatacenter })
    }
    await read('service-defaults')
    await assert.rejects(read('service-intentions'), { code: 'CALLER_VERSION_UNKNOWN' })
  }
})

test('each extension requires its own Consul version', async (t) => {
  const { wan, write } = await setUp(t)
  const extend = (Name: string, Arguments: object) =>
    write({ Kind: 'service-defaults', Name: 'db', EnvoyExtensions: [{ Name, Arguments }] })
  const lua = { Listener: 'inbound', Script: 'a' }
  wan.push(server('old', '1.15.4:abc'))
  await extend('builtin/lua', lua)
  await assert.rejects(extend('builtin/lua', { ...lua, ProxyType: 'api-gateway' }), /\(api-gateway\).*"old"/)
  const Config = { GrpcService: { Target: { URI: '127.0.0.1:9191' } } }
  await assert.rejects(extend('builtin/ext-authz', { Config }), /ext-authz\).*"old"/)
})

test('a secondary does not receive an extension that it does not know, and a required one fails closed', async (t) => {
  const { wan, write, replicate, problems } = await setUp(t)
  const lua = { Name: 'builtin/lua', Arguments: { Listener: 'inbound', Script: 'a' } }
  const gateway = { ...lua, Arguments: { ...lua.Arguments, proxyType: 'api-gateway' } }
  const authz = {
    Name: 'builtin/ext-authz',
    Arguments: { Config: { GrpcService: { Target: { URI: '127.0.0.1:1' } } } },
  }
  const optional = { ...authz, Arguments: { Config: { ...authz.Arguments.Config, StatusOnError: '200' } } }
  const required = (extension: object) => ({ ...extension, Required: true })
  const stored = {
    db: [lua, optional],
    edge: [required(gateway)],
    open: [gateway],
    tcp: [required(authz)],
    web: [authz],
  }
  for (const [Name, EnvoyExtensions] of Object.entries(stored))
    await write({ Kind: 'service-defaults', Name, Protocol: Name === 'tcp' ? 'tcp' : 'http', EnvoyExtensions })
  for (const Name of ['edge', 'open'])
    await write({ Kind: 'api-gateway', Name, Listeners: [{ Name: 'l', Port: 80, Protocol: 'http' }] })
  wan.push(server('old', '1.15.4:abc'), server('new', '1.21.0:abc'))
  const [old, current] = [await replicate('old'), await replicate('new')]
  const defaults = (all: typeof old) => all.filter((each) => each.Kind === 'service-defaults')
  const gateways = (all: typeof old) => all.flatMap((each) => (each.Kind === 'api-gateway' ? each.Name : []))
  const names = defaults(old).map((each) => each.EnvoyExtensions?.map(({ Name }) => Name) ?? [])
  assert.deepEqual(names, [[lua.Name], [], [], [authz.Name], [lua.Name]])
  assert.match(JSON.stringify(defaults(old).at(-1)?.EnvoyExtensions), /"Required":true.*inbound.*503/)
  assert.deepEqual([gateways(old), gateways(current)], [['open'], ['edge', 'open']])
  assert.partialDeepStrictEqual(
    defaults(current).map((each) => each.EnvoyExtensions),
    Object.values({ ...stored, web: [required(authz)] }),
  )
  assert.match(problems().join(), /"edge" sets EnvoyExtensions \(api-gateway\)/)
})

test('an authorization check without Required does not stop the replication of Consul 1.15', async (t) => {
  const { wan, write, replicate, problems } = await setUp(t)
  const Config = { GrpcService: { Target: { URI: '127.0.0.1:1' } } }
  const EnvoyExtensions = [{ Name: 'builtin/ext-authz', Arguments: { Config } }]
  await write({ Kind: 'proxy-defaults', Name: 'global', EnvoyExtensions })
  await write({ Kind: 'service-defaults', Name: 'db', Protocol: 'tcp', EnvoyExtensions })
  wan.push(server('old', '1.15.4:abc'), server('new', '1.16.0:abc'))
  const required = async (datacenter: string) =>
    (await replicate(datacenter)).flatMap((each) =>
      'EnvoyExtensions' in each ? [(each.EnvoyExtensions ?? []).map(({ Required }) => Required)] : [],
    )
  assert.deepEqual(await required('old'), [[], []])
  assert.deepEqual(await required('new'), [[true], [true]])
  assert.match(problems().join(), /"db" sets EnvoyExtensions \(builtin\/ext-authz\).*do not enforce it/)
})

test('a secondary compares its downgraded replicas again after its last server is upgraded', async (t) => {
  const { wan, write, replicate } = await setUp(t)
  await write(intentions(admin('web')))
  const Arguments = { ProxyType: 'api-gateway', Listener: 'inbound', Script: 'a' }
  await write({ Kind: 'proxy-defaults', Name: 'global', EnvoyExtensions: [{ Name: 'builtin/lua', Arguments }] })
  wan.push(server('new', '1.21.0:abc'))
  const compared = (await replicate('new')).filter(({ ModifyIndex }) => ModifyIndex === Number.MAX_SAFE_INTEGER)
  assert.deepEqual(
    compared.map(({ Kind }) => Kind),
    ['proxy-defaults', 'service-intentions'],
  )
})

test('a write is not forwarded to a Consul primary that would drop one of its fields', async (t) => {
  const { all, wan, write } = await setUp(t)
  wan.push(server('dc1', '1.16.0:abc'))
  const rejected = { code: 'FIELD_UNKNOWN_TO_CONSUL' }
  for (const body of [
    { Kind: 'service-defaults', RateLimits: { InstanceLevel: { RequestsPerSecond: 1 } } },
    { Kind: 'service-router', Routes: [{ Match: { HTTP: { PathPrefix: '/a', CaseInsensitive: true } } }] },
    { Kind: 'terminating-gateway', Services: [{ Name: 'a', DisableAutoHostRewrite: true }] },
    { Kind: 'file-system-certificate' },
  ]) {
    await assert.rejects(write({ ...body, Name: 'db' }, 'dc2'), rejected)
  }
  const Role = { Name: 'r', TemplatedPolicies: [{ TemplateName: 'builtin/dns' }] }
  const body = encode(ACLRoleSetRequest, ACLRoleSetRequest.fromJson({ Role }, '', { unknownKeys: 'refuse' }))
  await assert.rejects(all.of('dc2').endpoints.handle('ACL.RoleSet', body, { remote: '10.0.0.2' }), rejected)
  assert.equal(await write({ Kind: 'terminating-gateway', Name: 'db', Services: [{ Name: 'a' }] }, 'dc2'), true)
})

test('a secondary that fails or is silent is reported, whichever server it calls', async () => {
  const clock = new ManualClock()
  let acl = ACLReplicationStatus.of()
  let isPeerSilent = false
  const monitor = (peer: () => ConsulReplicationMonitor): ConsulReplicationMonitor =>
    new ConsulReplicationMonitor(
      { datacenter: 'dc1', primaryDatacenter: 'dc1', nodeName: 'own', acls: true },
      {
        members: new ConsulMembers({ lan: pool([]), wan: pool([server('dc2', '1.17.0:abc')]) }),
        lan: pool([server('dc1', '1.21.0:hanse')]),
        calls: {
          call: async () => (isPeerSilent ? assert.fail('no response') : encode(ObservedReplicationRounds, peer().own)),
        },
        router: { forward: async () => encode(ACLReplicationStatus, acl) },
        clock,
        log: silentLogger,
      },
    )
  const one: ConsulReplicationMonitor = monitor(() => other)
  const other = monitor(() => one)
  other.refresh()
  const reported = async () =>
    (await one.problems())
      .get('dc2')
      ?.map(({ Message }) => Message)
      .join() ?? ''
  for (const each of [one, other, other, one]) {
    assert.equal(await reported(), '')
    each.record('dc2', 0)
    clock.advance(1_000)
  }
  assert.match(await reported(), /"dc2" does not replicate config entries .* keep failing/)
  other.record('dc2', 7)
  clock.advance(11 * 60_000)
  assert.equal(await reported(), '')
  clock.advance(60_000)
  assert.match(await reported(), /no round for 12 minutes/)
  for (let round = 0; round < 4; round++) one.record('dc2', 0)
  clock.advance(1_000)
  other.record('dc2', 7)
  isPeerSilent = true
  assert.equal(await reported(), '', 'the secondary may have recovered with the server that does not respond')
  acl = ACLReplicationStatus.of({ LastError: '2026-01-01T00:00:00Z', LastErrorMessage: 'ACL not found' })
  assert.match(await reported(), /^[^,]+ACLs: its last round failed with "ACL not found"$/)
})

test("Hanse's client agents do not count as Consul members", () => {
  const lan = pool([client('10.0.0.1', '1.21.0:hanse'), client('10.0.0.2', '1.7.3:abc')])
  const members = new ConsulMembers({ lan, wan: undefined })
  assert.deepEqual(
    members.list().map(({ build }) => build),
    ['1.7.3'],
  )
  assert.equal(members.versionOf(undefined, '10.0.0.1'), '1.21.0')
})
