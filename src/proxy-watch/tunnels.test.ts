/**
 * Tests the configs of mesh gateways, sidecars and tunnel agents in a federation with outbound-only members.
 */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import {
  ACLPolicy,
  ACLToken,
  FederationMember,
  FederationState,
  FederationTrust,
  HealthCheck,
  Node,
  NodeService,
} from '#codec'
import {
  decodeEntryValue,
  normalizeAndHashEntry,
  type ProxyConfig,
  type ResolvedEndpoint,
  TunnelConfigSchema,
  tunnelMeta,
} from '#mesh'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { KEY, NODE, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

/** The roles of each datacenter's gateways. A trailing `!` marks an unhealthy one. */
type Layout = Record<string, readonly `${'plain' | 'accept' | 'outbound'}${'' | '!'}`[]>

const LAYOUT: Layout = { main: ['accept', 'plain'], backup: ['accept'], cloud: ['plain'], shop: ['outbound'] }
const TOKENS = { read: 'aaaaaaaa-0000-4000-8000-00000000000a', write: 'bbbbbbbb-0000-4000-8000-00000000000b' }
const SIDECAR = 'web-sidecar-proxy'
const AGENT = '127.0.0.1'
const at = (Address: string) => ({ Address, Port: 443 })
const hosts = (all: readonly ResolvedEndpoint[]) => all.map(({ Address, Healthy }) => Address + (Healthy ? '' : '!'))

function gateway(ID: string, spec: string) {
  const role = (['accept', 'outbound'] as const).find((each) => spec.startsWith(each))
  return {
    Node: Node.of({ Node: NODE, Address: '10.0.0.1' }),
    Service: NodeService.of({
      Kind: 'mesh-gateway',
      ID,
      Service: 'gateway',
      Port: 443,
      Meta: { 'consul-wan-federation': '1', ...(role && tunnelMeta(role)) },
      TaggedAddresses: { lan: at(`${ID}.lan`), wan: at(`${ID}.wan`) },
    }),
    Checks: [
      HealthCheck.of({ Node: NODE, CheckID: ID, ServiceID: ID, Status: spec.endsWith('!') ? 'critical' : 'passing' }),
    ],
  }
}

async function start(context: TestContext, here: string) {
  const datacenters = await federation([here], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const datacenter = datacenters.of(here)
  const { state } = datacenter
  const { proxies, beforeLeaf } = proxyWatcherFor(datacenter)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const publish = (layout: Layout) =>
    state.write((tx) => {
      for (const [Datacenter, specs] of Object.entries(layout)) {
        const MeshGateways = specs.map((spec, index) => gateway(Datacenter + index, spec))
        tx.putFederationState(FederationState.of({ Datacenter, MeshGateways }))
        for (const { Service, Checks } of Datacenter === here ? MeshGateways : []) {
          tx.putService(NODE, Service)
          tx.putCheck(Checks[0]!)
        }
      }
    })
  const trust = (record: Partial<FederationTrust>) =>
    state.write((tx) => tx.putFederationTrust(FederationTrust.of(record)))
  await registerSidecar(datacenter, 'web', { upstreams: [here === 'shop' ? 'api.cloud' : 'api.shop'] })
  await state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    const defaults = {
      Kind: 'proxy-defaults',
      Name: 'global',
      MeshGateway: { Mode: 'remote' },
      Config: { protocol: 'http' },
    }
    tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(defaults)))
    for (const [Name, ID] of Object.entries(TOKENS)) {
      const Rules = `service_prefix "" { policy = "${Name}" } node_prefix "" { policy = "read" }`
      tx.putAclPolicy(ACLPolicy.of({ ID, Name, Rules }))
      tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name }] }))
    }
  })
  await trust({ Primary: 'main' })
  await publish(LAYOUT)

  /** Waits until `read` returns the expected value for a proxy's config. */
  async function until<T>(id: string, expected: T, read: (config: ProxyConfig) => T): Promise<ProxyConfig> {
    const { proxyConfig } = await proxies.get(
      { id },
      {
        ...watchOptions(TOKENS.write),
        waitMs: 20_000,
        isKnown: (snapshot) => !isDeepStrictEqual(read(snapshot.proxyConfig), expected),
      },
    )
    assert.deepEqual(read(proxyConfig), expected)
    return proxyConfig
  }
  const gatewayDials = (id: string, to: string, expected: string[]) =>
    until(id, [expected, expected], (config) => {
      assert.ok(config.Kind === 'mesh-gateway')
      const { Gateways, ServerGateways } = config.OtherDatacenters.find(({ Name }) => Name === to)!
      return [Gateways, ServerGateways].map(hosts)
    })
  const sidecarDials = (expected: string[]) => until(SIDECAR, expected, (config) => hosts(targetOf(config).Endpoints))
  const agentRef = { meshGateway: 'gateway', address: `${here}0.lan:443`, isTunnelAgent: true }
  const agent = async (known = '') => {
    const { json, hash } = await proxies.get(agentRef, watchOptions(TOKENS.write, known))
    return { hash, ...TunnelConfigSchema.fromJson(json, '', { unknownKeys: 'refuse' }) }
  }
  return { proxies, beforeLeaf, publish, trust, until, gatewayDials, sidecarDials, agentRef, agent }
}

function targetOf(config: ProxyConfig) {
  assert.ok(config.Kind === 'connect-proxy')
  return config.Clusters[0]!.Targets[0]!
}

test("an outbound-only datacenter sends everything to its gateways' agents", async (context) => {
  const { gatewayDials, sidecarDials } = await start(context, 'shop')
  for (const to of ['main', 'cloud']) await gatewayDials('shop0', to, [AGENT])
  await sidecarDials(['shop0.lan'])
})

test('a hub reaches an outbound-only member through its own agents, and others directly', async (context) => {
  const { gatewayDials, sidecarDials } = await start(context, 'main')
  await gatewayDials('main0', 'shop', [AGENT])
  await gatewayDials('main0', 'cloud', ['cloud0.wan'])
  await gatewayDials('main1', 'shop', ['main0.lan'])
  await sidecarDials(['main0.lan'])
})

test('a secondary hub relays only while the primary cannot, or once it is promoted', async (context) => {
  const { gatewayDials, sidecarDials, publish, trust } = await start(context, 'cloud')
  const dial = (...expected: string[]) =>
    Promise.all([gatewayDials('cloud0', 'shop', expected), sidecarDials(expected)])
  await dial('main0.wan')
  await publish({ main: ['accept!', 'plain'] })
  await dial('backup0.wan')
  await publish({ main: ['plain'], backup: ['plain'] })
  await dial()
  await publish(LAYOUT)
  await dial('main0.wan')
  await trust({ Primary: 'backup' })
  await dial('backup0.wan')
  await publish({ backup: ['accept!', ...Array(70).fill('accept')] })
  await dial(...Array.from({ length: 64 }, (_, index) => `backup${index + 1}.wan`))
})

test('a converting datacenter is reached through tunnels while it has a healthy outbound gateway', async (context) => {
  const { gatewayDials, sidecarDials, publish } = await start(context, 'cloud')
  await publish({ shop: ['plain', 'outbound!'] })
  await gatewayDials('cloud0', 'shop', ['shop0.wan'])
  await publish({ shop: ['plain', 'outbound'] })
  await gatewayDials('cloud0', 'shop', ['main0.wan'])
  await publish({ shop: ['plain!', 'outbound!'] })
  await sidecarDials(['main0.wan!'])
})

test("sidecars renew their connections when the hub's gateways change", async (context) => {
  for (const [here, first] of [
    ['cloud', 'main0.wan'],
    ['shop', 'shop0.lan'],
  ] as const) {
    const { sidecarDials, publish, until } = await start(context, here)
    const before = targetOf(await sidecarDials([first])).Remote?.PathID
    await publish({ main: ['accept!', 'accept'] })
    await until(SIDECAR, true, (config) => targetOf(config).Remote?.PathID !== before)
  }
})

test("an agent's config follows the gateways, and omits evicted datacenters", async (context) => {
  const { agent, publish, trust } = await start(context, 'backup')
  const first = await agent()
  assert.deepEqual(
    first.Datacenters.toSorted((a, b) => a.Name.localeCompare(b.Name)),
    [
      { Name: 'cloud', GatewayServices: [], Addresses: [at('cloud0.wan')] },
      { Name: 'main', GatewayServices: ['gateway'], Addresses: [at('main0.wan')] },
      { Name: 'shop', GatewayServices: ['gateway'], Addresses: [] },
    ],
  )
  await publish({ backup: ['accept!', 'accept', 'plain'], a: ['accept'], b: ['accept'], c: ['accept'] })
  const second = await agent(first.hash)
  assert.deepEqual([first.Gateway.Healthy, second.Gateway.Healthy], [true, false])
  assert.deepEqual(second.Siblings, [{ Lan: at('backup1.lan'), Wan: at('backup1.wan'), Healthy: true }])
  assert.deepEqual(second.Hubs, ['main', 'a', 'b', 'backup'])
  const Members = [FederationMember.of({ Datacenter: 'a', Status: 'evicted' })]
  await trust({ Primary: 'main', IssuerBinding: 'enforced', Members })
  const third = await agent(second.hash)
  assert.deepEqual([third.Hubs, third.IssuerPolicy?.RevokedDatacenters], [['main', 'b', 'backup', 'c'], ['a']])
})

test("an agent's key needs service:write, and a gateway with a tunnel role", async (context) => {
  const { proxies, agent, agentRef } = await start(context, 'main')
  assert.equal((await agent()).Leaf?.PrivateKeyPEM, KEY)
  await assert.rejects(proxies.get(agentRef, watchOptions(TOKENS.read)), /'service:write' on "gateway"/)
  const plain = { ...agentRef, address: 'main1.lan:443' }
  await assert.rejects(proxies.get(plain, watchOptions(TOKENS.write)), { code: 'UNKNOWN_TUNNEL_GATEWAY' })
  const { json } = await proxies.get({ id: 'main0' }, watchOptions(TOKENS.read))
  assert.ok(!JSON.stringify(json).includes(KEY))
})

test('an agent gets routes before the CA can sign, and a rotation sees what it has applied', async (context) => {
  const { proxies, agent, agentRef, beforeLeaf } = await start(context, 'shop')
  const signed = Promise.withResolvers<void>()
  beforeLeaf.set('gateway', () => signed.promise)
  const first = await agent()
  assert.deepEqual([first.Role, first.Hubs, first.Leaf], ['outbound', ['main', 'backup'], null])
  const next = agent(first.hash)
  signed.resolve()
  const { hash, Leaf } = await next
  const applied = () => proxies.trust.proxies(false).flatMap(({ trust }) => (trust.checksIssuers ? trust.leafs : []))
  assert.deepEqual(applied(), [])
  await proxies.get(agentRef, { ...watchOptions(TOKENS.write, hash), waitMs: 0 })
  assert.deepEqual(applied(), [Leaf])
})
