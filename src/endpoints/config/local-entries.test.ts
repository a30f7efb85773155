/**
 * Tests what a datacenter applies when it has local entries. test/autonomy/ compares whole federations with a model.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import {
  type ConfigEntry,
  ConnectProxyConfig,
  ControllerRenewal,
  ControllerRenewalRequest,
  EntryOwnership,
  EntryResourcesRequest,
  FederationState,
  LocalEntryQuery,
  LocalEntryRequest,
  Node,
  NodeService,
} from '#codec'
import {
  API_WRITER,
  checkIntention,
  compileServiceChain,
  decodeEntryValue,
  findUndoneEdit,
  normalizeAndHashEntry,
  POD_MANAGED_BY_META_VALUE,
} from '#mesh'
import { renewControllerLease } from '../catalog/controller-leases.ts'
import { ControllerTracker } from '../catalog/controller-tracker.ts'
import { federation } from '../testing/fixture.ts'
import { summarizeLocalAllows } from './callable-destinations.ts'
import { compileWithFallback } from './chain-fallback.ts'
import { listEntryResources } from './entry-resources.ts'
import { configEntrySourceForReads } from './entry-source.ts'
import { applyLocalEntry, listLocalEntries } from './local-entries.ts'

const entry = (Kind: string, fields: object, owner = 'dc2'): ConfigEntry =>
  normalizeAndHashEntry(
    decodeEntryValue({
      Kind,
      Name: 'api',
      Meta: { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': owner },
      ...fields,
    }),
  )
const intentions = (sources: Record<string, string>, owner?: string, more = {}) =>
  entry(
    'service-intentions',
    { Sources: Object.entries(sources).map(([Name, Action]) => ({ Name, Action })), ...more },
    owner,
  )
const LUA = { Name: 'builtin/lua', Required: true, Arguments: { Listener: 'inbound', Script: 'return' } }

async function datacenter(t: TestContext) {
  const clock = new ManualClock()
  const tracker = new ControllerTracker(clock, 'leader')
  const all = await federation(['dc2'], { clock, ports: () => ({ controllers: () => tracker }) })
  t.after(() => all.close())
  const { state, endpoints } = all.of('dc2')
  const apply = (Op: string, Entry: ConfigEntry, more: Partial<LocalEntryRequest> = {}) =>
    endpoints.call(applyLocalEntry, LocalEntryRequest.of({ Op, Entry, ...more }))
  const read = <T>(query: Parameters<typeof state.read<T>>[0]) => state.read(query).value
  return {
    all,
    clock,
    state,
    apply,
    read,
    put: (Entry: ConfigEntry, more?: Partial<LocalEntryRequest>) => apply('upsert', Entry, more),
    replicate: (Entry: ConfigEntry) => state.write((tx) => tx.putConfigEntry(Entry)),
    renew: (Name: string, StoresResources = false) => {
      const { Cluster } = ControllerRenewal.of()
      const Renewal = ControllerRenewal.of({
        Cluster: { ...Cluster, Name },
        Pod: Name,
        StoresResources,
        Terms: [{ ID: Name, RenewedMs: 0 }],
      })
      return endpoints.call(renewControllerLease, ControllerRenewalRequest.of({ Renewal }))
    },
    problems: async () =>
      (await endpoints.call(listLocalEntries, LocalEntryQuery.of({ Cluster: '*' }))).Entries?.flatMap(
        ({ Problems }) => Problems ?? [],
      ).join(),
    allowed: () =>
      ['web', 'batch'].filter((source) => {
        const query = { source, datacenter: 'dc2', destination: 'api', defaultAllow: false }
        return read((tx) => checkIntention(configEntrySourceForReads(tx), query)).allowed
      }),
    defaults: () => read((tx) => configEntrySourceForReads(tx).get('service-defaults', 'api')),
    targets: () => {
      const request = { service: 'api', datacenter: 'dc2', trustDomain: 'consul' }
      const chain = read((tx) => compileWithFallback(tx, 'api', (source) => compileServiceChain(source, request)))
      return Object.values(chain.Targets ?? {}).map((each) => `${each?.ServiceSubset}@${each?.Datacenter}`)
    },
  }
}

test("an omitted caller loses the federation's allow, and the federation's deny holds", async (t) => {
  const { put, replicate, allowed, problems } = await datacenter(t)
  await replicate(intentions({ web: 'allow', batch: 'allow' }, 'dc1'))
  await put(intentions({ web: 'allow' }))
  assert.deepEqual([allowed(), await problems()], [['web'], ''])
  await replicate(intentions({ '*': 'deny', batch: 'allow' }, 'dc1'))
  assert.deepEqual(allowed(), [])
  assert.match(String(await problems()), /"web" stays denied by the federation's intention from "\*" to "api"/)
})

test("a cluster's own published version binds it no longer, unless somebody else has changed it", async (t) => {
  const { put, apply, replicate, allowed } = await datacenter(t)
  const published = intentions({ web: 'deny', batch: 'allow' })
  await put(published, { IsPublished: true })
  await replicate(published)
  await put(intentions({ web: 'allow' }), { IsPublished: true })
  assert.deepEqual(allowed(), ['web'])
  await apply('withdraw', published)
  assert.deepEqual(allowed(), [])
  await replicate({ ...published, Meta: { ...published.Meta, 'hanse/copies': 'dc1' } })
  assert.deepEqual(allowed(), ['batch'])
  await put(intentions({ web: 'allow' }), { IsPublished: true })
  await replicate(intentions({ web: 'deny' }))
  assert.deepEqual(allowed(), [])
})

test("an identical copy leaves the federation's own object in effect, and widens no upstream list", async (t) => {
  const { put, replicate, defaults, read } = await datacenter(t)
  await replicate(entry('service-defaults', { Protocol: 'http', EnvoyExtensions: [LUA] }, 'dc1'))
  const before = defaults()
  await put(entry('service-defaults', { Protocol: 'http', EnvoyExtensions: [LUA] }))
  assert.equal(defaults(), before)
  const many = Object.fromEntries(Array.from({ length: 2_000 }, (_, at) => [`caller-${at}`, 'allow']))
  await replicate(intentions(many, 'dc1'))
  await put(intentions(many))
  assert.deepEqual(read(summarizeLocalAllows), [])
})

test("defaults cannot get around the federation's deny, and keep their guards", async (t) => {
  const { put, replicate, defaults, problems } = await datacenter(t)
  await replicate(normalizeAndHashEntry(decodeEntryValue({ Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })))
  const Expose = { Paths: [{ Path: '/', LocalPathPort: 80, ListenerPort: 81 }] }
  await put(entry('service-defaults', { MutualTLSMode: 'permissive', Expose, EnvoyExtensions: [LUA] }))
  assert.deepEqual([defaults()?.MutualTLSMode, await problems()], ['permissive', ''])
  await replicate(intentions({ web: 'deny' }, 'dc1'))
  const { MutualTLSMode, Expose: exposed, EnvoyExtensions } = defaults() ?? assert.fail()
  assert.deepEqual(
    [MutualTLSMode, exposed.Paths, EnvoyExtensions?.[0]?.Arguments?.['Script']],
    ['strict', [], 'return'],
  )
  assert.match(String(await problems()), /^MutualTLSMode could bypass .*Expose could bypass/)
})

test("defaults under another name of a pod are limited as far as they reach a restricted name's port", async (t) => {
  const { put, replicate, read, state, problems } = await datacenter(t)
  const register = (name: string, LocalServicePort: number, Config = {}, pod = 'one') =>
    state.write((tx) => {
      tx.putNode(Node.of({ Node: 'node' }))
      const proxy = ConnectProxyConfig.of({ DestinationServiceName: name, LocalServicePort, Config })
      const ID = `${pod}-${name}`
      tx.putService(
        'node',
        NodeService.of({ Kind: 'connect-proxy', ID, Service: ID, Meta: { 'pod-uid': pod }, Proxy: proxy }),
      )
    })
  const applied = (name: string) =>
    read((tx) => configEntrySourceForReads(tx).get('service-defaults', name)) ?? assert.fail()
  const modes = () => ['canary', 'metrics'].map((name) => applied(name).MutualTLSMode).join()
  await replicate(normalizeAndHashEntry(decodeEntryValue({ Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })))
  await replicate(intentions({ web: 'deny' }, 'dc1'))
  for (const Name of ['canary', 'metrics']) await put(entry('service-defaults', { Name, MutualTLSMode: 'permissive' }))
  const EnvoyListenerJSON = JSON.stringify({ '@type': 'type.googleapis.com/envoy.config.listener.v3.Listener' })
  await put(entry('service-defaults', { Name: 'runner', UpstreamConfig: { Defaults: { EnvoyListenerJSON } } }))
  await register('runner', 0, { fixed_identity: true, identity_scope: 'account' })
  await register('canary', 80)
  await register('metrics', 90)
  await register('api', 80, {}, 'two')
  assert.deepEqual([modes(), await problems()], ['permissive,permissive', ''])

  await register('api', 80)
  assert.deepEqual([modes(), applied('runner').UpstreamConfig?.Defaults?.EnvoyListenerJSON], ['strict,permissive', ''])
  assert.match(String(await problems()), /^MutualTLSMode .* "api", which shares pods with "canary".*UpstreamConfig/)
  const before = applied('canary')
  for (const name of ['api', 'canary']) await register(name, 80, {}, 'three')
  assert.equal(applied('canary'), before, 'a further replica changes nothing for proxies')

  await replicate(entry('service-defaults', { MutualTLSMode: 'permissive' }, 'dc1'))
  assert.equal(modes(), 'permissive,permissive', "the federation's entry opens the port anyway")
  await replicate(intentions({ web: 'deny' }, 'dc1', { Name: 'runner' }))
  assert.equal(modes(), 'strict,strict', "the identity's intentions apply on every port")
  await register('runner', 0, { fixed_identity: true })
  await register('metrics', 90, { earlier_destinations: ['runner'] })
  assert.equal(modes(), 'permissive,strict', "an earlier name's restrictions still apply")
})

test("a registration that only repeats a pod's UID does not limit that pod's defaults", async (t) => {
  const { put, replicate, state, defaults } = await datacenter(t)
  const register = (ID: string, meta: Record<string, string>) =>
    state.write((tx) => {
      tx.putNode(Node.of({ Node: 'node-virtual' }))
      const proxy = ConnectProxyConfig.of({ DestinationServiceName: ID, LocalServicePort: 80 })
      const Meta = { 'pod-uid': 'one', ...meta }
      tx.putService('node-virtual', NodeService.of({ Kind: 'connect-proxy', ID, Service: ID, Meta, Proxy: proxy }))
    })
  const managed = { 'managed-by': POD_MANAGED_BY_META_VALUE }
  await replicate(normalizeAndHashEntry(decodeEntryValue({ Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })))
  await replicate(intentions({ web: 'deny' }, 'dc1', { Name: 'other' }))
  await put(entry('service-defaults', { MutualTLSMode: 'permissive' }))
  await register('api', managed)
  await register('other', {})
  assert.equal(defaults()?.MutualTLSMode, 'permissive')
  await register('other', managed)
  assert.equal(defaults()?.MutualTLSMode, 'strict')
  await register('api', {})
  assert.equal(defaults()?.MutualTLSMode, 'strict', 'dropping the meta lifts no limit')
})

test('a destination that the federation restricts cannot be claimed under another name', async (t) => {
  const { put, replicate, defaults } = await datacenter(t)
  const Destination = { Addresses: ['db.example'], Port: 443 }
  await replicate(entry('service-defaults', { Name: 'db', Destination }, 'dc1'))
  await replicate(intentions({ web: 'deny' }, 'dc1', { Name: 'db' }))
  await put(entry('service-defaults', { Destination }))
  assert.equal(defaults()?.Destination, null)
})

test('a rejected resource fails closed, and a rejected write of a user changes nothing', async (t) => {
  const { put, replicate, allowed, defaults } = await datacenter(t)
  await replicate(intentions({ web: 'allow' }, 'dc1'))
  const guarded = intentions({ web: 'allow' }, 'dc2', { JWT: { Providers: [{ Name: 'unknown' }] } })
  await assert.rejects(put(guarded, { Cluster: API_WRITER }), /JWT provider "unknown"/)
  assert.deepEqual(allowed(), ['web'])
  await assert.rejects(put(guarded), /JWT provider "unknown"/)
  assert.deepEqual(allowed(), [])
  await assert.rejects(put(entry('service-defaults', { MutualTLSMode: 'permissive', EnvoyExtensions: [LUA] })))
  assert.deepEqual(
    defaults()?.EnvoyExtensions?.map(({ Required, Arguments }) => [Required, Arguments]),
    [[true, { ...LUA.Arguments, DisabledByHanse: true }]],
  )
})

test('a rejected edit keeps the accepted denies, and ends the plaintext that it removes', async (t) => {
  const { put, replicate, allowed, defaults } = await datacenter(t)
  await put(intentions({ web: 'deny', '*': 'allow' }))
  await assert.rejects(put(intentions({ 'we*': 'deny', '*': 'allow' })), /partial values/)
  assert.deepEqual(allowed(), ['batch'])
  await replicate(normalizeAndHashEntry(decodeEntryValue({ Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })))
  await put(entry('service-defaults', { MutualTLSMode: 'permissive', EnvoyExtensions: [LUA] }))
  const edited = entry('service-defaults', { EnvoyExtensions: [LUA, { ...LUA, Arguments: { Listener: 'inbound' } }] })
  for (const _ of ['first', 'retry']) {
    await assert.rejects(put(edited), /invalid EnvoyExtensions/)
    assert.deepEqual([defaults()?.MutualTLSMode, defaults()?.EnvoyExtensions?.length], ['strict', 2])
  }
})

test("a rejected edit's namespace deny ends an earlier allow, although the edit also allows a wildcard", async (t) => {
  const { put, read } = await datacenter(t)
  await put(intentions({ bad_web: 'allow' }))
  await assert.rejects(put(intentions({ '*': 'allow', 'bad_*': 'deny', 'we*': 'deny' })), /partial values/)
  const stored = read((tx) => tx.localEntries.get('service-intentions', 'api'))[0]?.Entry
  assert.ok(stored?.Kind === 'service-intentions')
  assert.deepEqual(stored.Sources?.map((each) => `${each?.Name} ${each?.Action}`).sort(), ['* deny', 'bad_* deny'])
})

test("omitting the federation's strict mode does not let proxy-defaults open a restricted service", async (t) => {
  const { put, replicate, defaults, problems } = await datacenter(t)
  await replicate(entry('service-defaults', { MutualTLSMode: 'strict' }, 'dc1'))
  await replicate(intentions({ web: 'deny' }, 'dc1'))
  await put(entry('service-defaults', { Protocol: 'http' }))
  assert.deepEqual([defaults()?.MutualTLSMode, await problems()], ['strict', ''])
})

test("the federation's new router does not replace a TCP service's own resolver", async (t) => {
  const { put, replicate, targets, problems } = await datacenter(t)
  await put(entry('service-defaults', { Protocol: 'tcp' }))
  await put(entry('service-resolver', { Subsets: { v1: {} }, DefaultSubset: 'v1' }))
  await replicate(entry('service-defaults', { Protocol: 'http' }, 'dc1'))
  await replicate(entry('service-router', {}, 'dc1'))
  assert.deepEqual([targets(), await problems()], [['v1@dc2'], ''])
})

test("only the datacenter's own entries can hold up a deletion", async (t) => {
  const { put, apply, replicate } = await datacenter(t)
  const [http, router] = [entry('service-defaults', { Protocol: 'http' }), entry('service-router', {})]
  for (const each of [http, router]) await put(each, { IsPublished: true })
  await replicate(http)
  await replicate(entry('service-router', {}, 'dc1'))
  await assert.rejects(apply('withdraw', http), /does not permit advanced routing/)
  for (const each of [router, http]) assert.equal(await apply('withdraw', each), true)
})

test("another cluster's router keeps working after this one has deleted the defaults that it needs", async (t) => {
  const { put, apply, replicate, targets } = await datacenter(t)
  const http = entry('service-defaults', { Protocol: 'http' })
  await put(http, { IsPublished: true })
  await replicate(http)
  await replicate(entry('service-router', {}, 'dc1'))
  await apply('withdraw', http)
  assert.deepEqual(targets(), ['@dc2'])
})

test('a misspelled source does not leave its restricted caller to a wildcard', async (t) => {
  const { put, allowed } = await datacenter(t)
  await put(entry('service-defaults', { Protocol: 'http' }))
  const Permissions = [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }]
  const version = (Name: string) =>
    entry('service-intentions', {
      Sources: [
        { Name, Permissions },
        { Name: '*', Action: 'allow' },
      ],
    })
  await put(version('web'))
  await assert.rejects(put(version('we*')))
  assert.deepEqual(allowed(), ['batch'])
})

test("the federation's routing still compiles if it leads to a service with another local protocol", async (t) => {
  const { put, replicate, targets } = await datacenter(t)
  await put(entry('service-defaults', { Name: 'next', Protocol: 'tcp' }))
  for (const Name of ['api', 'next']) await replicate(entry('service-defaults', { Name, Protocol: 'http' }, 'dc1'))
  await replicate(entry('service-splitter', { Splits: [{ Weight: 100, Service: 'next' }] }, 'dc1'))
  assert.deepEqual(targets(), ['@dc2'])
})

test('a local subset is used only in the datacenters whose gateways know it', async (t) => {
  const { put, state, targets } = await datacenter(t)
  const knows = (...Subsets: string[]) =>
    state.write((tx) => {
      const gateway = { Node: null, Service: null, Checks: null }
      tx.putFederationState(
        FederationState.of({ Datacenter: 'dc3', MeshGateways: [gateway], GatewayRoutes: { Subsets } }),
      )
    })
  await knows()
  const Subsets = { v1: { Filter: 'Service.Meta.v == 1' } }
  const redirect = entry('service-resolver', {
    Subsets,
    Redirect: { Datacenter: 'dc3', ServiceSubset: 'v1', Service: 'api' },
  })
  await assert.rejects(put(redirect), /datacenter "dc3" do not know the subset "v1" of "api"/)
  await put(entry('service-resolver', { Subsets, DefaultSubset: 'v1', Failover: { '*': { Datacenters: ['dc3'] } } }))
  assert.deepEqual(targets(), ['v1@dc2', '@dc3'])
  await knows('v1.api')
  assert.deepEqual(targets(), ['v1@dc2', 'v1@dc3'])
})

test("a local chain that replication makes invalid falls back to the federation's, and reports it", async (t) => {
  const { put, replicate, targets, problems } = await datacenter(t)
  await replicate(entry('service-defaults', { Protocol: 'http' }, 'dc1'))
  await replicate(entry('service-resolver', { Subsets: { v1: {} } }, 'dc1'))
  await put(entry('service-splitter', { Splits: [{ Weight: 100, ServiceSubset: 'v1' }] }))
  assert.deepEqual(targets(), ['v1@dc2'])
  await replicate(entry('service-resolver', {}, 'dc1'))
  assert.deepEqual(targets(), ['@dc2'])
  assert.match(String(await problems()), /proxies use the federation's: .*subset named "v1"/)
})

test('a silent cluster blocks an edit and keeps an allow only until its lease expires', async (t) => {
  const { put, apply, renew, clock, allowed } = await datacenter(t)
  const [east, west] = [{ Cluster: 'east' }, { Cluster: 'west' }]
  const both = (owner: string) => intentions({ web: 'allow', batch: 'allow' }, `dc2/${owner}`)
  const eastExpires = async () => {
    await clock.advance(46_000)
    await renew('west')
  }
  for (const writer of [east, west]) {
    await renew(writer.Cluster)
    await put(both(writer.Cluster), writer)
  }
  const edit = () => put(intentions({ web: 'allow' }, 'dc2/west'), west)
  await edit()
  assert.deepEqual(allowed(), ['web', 'batch'])
  await eastExpires()
  await edit()
  assert.deepEqual(allowed(), ['web'])

  await renew('east')
  await put(both('east'), east)
  await clock.advance(1_000)
  await apply('withdraw', both('west'), west)
  assert.deepEqual([await apply('delete', both('west'), west), allowed()], [false, ['web', 'batch']])
  await eastExpires()
  assert.deepEqual([await apply('delete', both('west'), west), allowed()], [true, []])
})

test('a lease and a record decide which edits a controller would undo', async (t) => {
  const { all, put, apply, renew, clock } = await datacenter(t)
  const [Entry, east] = [intentions({ web: 'allow' }, 'dc2/east'), { Cluster: 'east', IsPublished: true }]
  const undone = async () => {
    const { Resources } = await all.of('dc2').endpoints.call(listEntryResources, EntryResourcesRequest.of({ Entry }))
    const ownership = EntryOwnership.of({ Entry, Resources, PrimaryDatacenter: 'dc2' })
    const edits = { edit: 'changed', deletion: undefined } as const
    return Object.entries(edits).flatMap(([name, edited]) => (findUndoneEdit(ownership, edited) ? name : []))
  }
  assert.deepEqual(await undone(), [])
  await renew('east')
  assert.deepEqual(await undone(), ['edit', 'deletion'])
  await renew('east', true)
  assert.deepEqual(await undone(), [])
  await put(Entry, east)
  assert.deepEqual(await undone(), ['edit', 'deletion'])
  await clock.advance(46_000)
  assert.deepEqual(await undone(), ['edit'])
  await renew('east', true)
  await apply('withdraw', Entry, east)
  assert.deepEqual(await undone(), ['edit'])
})
