/**
 * Routing, failures and operations with outbound-only datacenters. Here the hub has two gateways, dc4 is a reachable
 * secondary, and dc3 has two instances of the HTTP service `api`. outbound-only-operations.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { IndexedMultiClusterServices, TrafficSummary } from '#codec'
import { seconds } from '../../support/eventually.ts'
import { callContinuously } from '../../support/invited.ts'
import { entryNames, primaryOf, untilFollowing } from '../../support/promotion.ts'
import type { Gateway, Site } from '../wan/site.ts'
import { MANAGEMENT } from '../wan/world.ts'
import { dropOutgoing } from './middleboxes.ts'
import {
  appOf,
  assertCall,
  balancer,
  call,
  directions,
  hanse,
  LINK,
  proxy,
  startApp,
  startHub,
  startMembers,
  until,
  untilConnected,
  untilHealthy,
  untilTunnels,
  world,
} from './world.ts'

const API = 'api in dc3'
const INSTANCES = ['api-1 in dc3', 'api-2 in dc3']
const EXPORTS = '/v1/internal/multi-cluster-services'
/** Each attempt starts a process. */
const COMMAND_POLL_MS = 3_000

let dc1: Site
let dc2: Site
let dc3: Site
let dc4: Site
let sites: readonly Site[]
/** The hub, another member and a reachable secondary each have their own path to dc3. */
let callers: readonly Site[]

async function addHubGateway(): Promise<void> {
  const { wan } = await dc1.startGateway({ wan: balancer.address })
  balancer.backends = [...balancer.backends, wan]
}

async function removeGateway(site: Site, { program, lan, wan }: Gateway): Promise<void> {
  balancer.backends = balancer.backends.filter((each) => each !== wan)
  await program.stop()
  await site.write('PUT', `/v1/agent/service/deregister/gateway-${lan.split(':')[0]}`)
}

/** Waits until exactly these instances respond to consecutive requests, which one pooled connection could carry. */
function untilServedBy(instances: readonly string[], request: () => Promise<string>): Promise<number> {
  return until(`${instances} respond`, async () => {
    const found = new Set<string>()
    for (let count = 0; count < 4 * instances.length; count++) found.add(await request())
    assert.deepEqual([...found].sort(), instances)
  })
}

const apiCalls = () => callers.map((from) => () => call(from, API))
const untilApiIs = (instances: readonly string[]) =>
  Promise.all(apiCalls().map((each) => untilServedBy(instances, each)))

/** Asserts that none of the calls fails during a change, or right after it. */
async function whileCalling(calls: readonly (() => Promise<unknown>)[], change: () => Promise<unknown>): Promise<void> {
  const stop = callContinuously(calls.map((each) => () => each().then(() => delay(200))))
  await change().finally(stop)
  assert.deepEqual(await stop(), [])
  await Promise.all(calls.map((each) => each()))
}

/** Writes a config entry through dc2, and waits until the datacenters have it. */
async function untilReplicated(Name: string, to: readonly Site[]): Promise<void> {
  const [client, body] = [dc2.datacenter.as(MANAGEMENT), { Kind: 'service-defaults', Name }]
  await until('dc2 forwards a write', () => client.expect('PUT', '/v1/config', { body })).finally(() => client.close())
  for (const { name, datacenter } of to)
    await until(`${name} has the entry`, async () => (await entryNames(datacenter)).includes(Name))
}

before(async () => {
  dc1 = await startHub()
  await Promise.all([
    world.config({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' }),
    world.allow('app', 'api'),
  ])
  ;[[dc2, dc3], dc4] = await Promise.all([startMembers(), world.startSecondary('dc4', { link: LINK }), addHubGateway()])
  sites = [dc1, dc2, dc3, dc4]
  callers = [dc1, dc2, dc4]
  await Promise.all([
    ...sites.map((site) => startApp(site, sites, [API])),
    ...['api-1', 'api-2'].map((id) => dc3.startService('api', { id })),
    dc2.startService('api'),
  ])
})
beforeEach(() => Promise.all([untilConnected(sites), ...apiCalls().map((each) => until('api responds', each))]))
after(() => world.stop())

test('each member has a tunnel to each gateway behind the load balancer', async () => {
  await Promise.all([dc2, dc3].flatMap((member) => [untilTunnels(dc1, member, 2), untilTunnels(member, dc1, 2)]))
  await untilHealthy(sites)
})

test("requests are balanced over a member's instances, and leave an unhealthy one", async (context) => {
  const maintenance = (isOn: boolean) =>
    dc3.write('PUT', `/v1/agent/service/maintenance/api-2-sidecar-proxy?enable=${isOn}`)
  await untilApiIs(INSTANCES)
  context.after(() => maintenance(false))
  await maintenance(true)
  await untilApiIs(['api-1 in dc3'])
})

test('a write through one member replicates to the other', () => untilReplicated('first', sites))

test('the traffic figures have the calls between the members', async () => {
  await until('dc1 has both edges', async () => {
    const { Edges } = await dc1.datacenter.client.get({ path: '/v1/internal/traffic?window=5m', kind: TrafficSummary })
    const edge = (name: string) =>
      Edges?.find((each) => `${each.SourceDatacenter} to ${each.Destination} in ${each.DestinationDatacenter}` === name)
    assert.ok(edge(`dc2 to ${API}`)?.Figures.RequestsPerSecond && edge('dc3 to app in dc2'), JSON.stringify(Edges))
  })
})

test('a ServiceImport reaches the exports of both members', async () => {
  const service = { Namespace: 'default', Name: 'api' }
  const record = {
    ...service,
    ID: 'api',
    Service: 'api',
    AppliesToVirtualIPs: true,
    Ports: [{ Port: 80, Default: true, Protocol: 'http' }],
  }
  const exported = { ...service, CreatedAt: 1, Ports: [{ Protocol: 'TCP', Port: 80 }], IPFamilies: ['IPv4'] }
  // These are the writes of a cluster's controller.
  for (const member of [dc2, dc3]) {
    await hanse(dc1, `federation grant -dc ${member.name} -add api`)
    await member.write('PUT', '/v1/internal/kubernetes-services', { Put: [record] })
    await member.write('PUT', EXPORTS, { Settings: { Enabled: true }, Put: [exported] })
  }
  await world.allow('importer', 'api')
  await dc2.startService('importer', { proxy: { Mode: 'transparent' } })
  const redirect = 'ip daddr 240.0.0.0/4 tcp dport 80 redirect to :15001'
  dc2.link.run('nft', `table ip mesh { chain out { type nat hook output priority -100; ${redirect}; }; }`)
  await untilServedBy(['api in dc2', ...INSTANCES], async () => {
    const { Imports } = await dc2.datacenter.client.get({ path: EXPORTS, kind: IndexedMultiClusterServices })
    const address = Imports?.[0]?.Address || assert.fail('dc2 has no import')
    const curl = world.bed.programs.start('curl', [...dc2.link.prefix, 'curl', '-sS', '-m5', '--noproxy', '*', address])
    await curl.ended
    return curl.output
  })
})

test('all directions work in the mesh gateway mode remote', async (context) => {
  const setMode = async (Mode: string) => {
    await world.config({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode } })
    await hanse(dc1, 'connect status -wait')
  }
  context.after(() => setMode('local'))
  await setMode('remote')
  await until("dc4's sidecar dials the hub", async () => {
    const clusters = await fetch(`http://${appOf(dc4).service.admin}/clusters`)
    assert.match(await clusters.text(), new RegExp(`app\\.default\\.dc3\\.\\S+::${balancer.address}::`))
  })
  await Promise.all([untilConnected(sites), untilApiIs(INSTANCES)])
})

test('a member calls a reachable secondary directly, and through the hub while that is blocked', async (context) => {
  const { wan } = dc4.gateways[0]!
  const untilRelayed = (isRelayed: boolean) =>
    until(
      `the status has IsRelayed=${isRelayed}`,
      async () => {
        await assertCall(dc2, dc4)
        assert.equal((await dc2.datacenter.statusOf('dc4')).Tunnel?.IsRelayed ?? false, isRelayed)
      },
      1_000,
    )
  assert.ok(proxy.targets.has(wan))
  await untilRelayed(false)
  const repair = dropOutgoing(dc2.link, `ip daddr ${wan.split(':')[0]}`)
  await assertCall(dc2, dc4)
    .then(() => untilRelayed(true))
    .finally(repair)
  context.diagnostic(`direct again after ${seconds(await untilRelayed(false))}`)
})

test('replacing a gateway of the hub fails no HTTP call', async () => {
  await whileCalling(apiCalls(), async () => {
    await addHubGateway()
    await untilTunnels(dc1, dc3, 3)
    await removeGateway(dc1, dc1.gateways[0]!)
  })
})

test("replacing a member's gateway fails no HTTP call", async () => {
  await whileCalling(apiCalls(), async () => {
    const { lan } = await dc3.startGateway()
    await until('the new gateway is healthy', async () => {
      const { body } = await dc3.datacenter.client.expect('GET', '/v1/health/service/mesh-gateway?passing')
      return body.includes(`"${lan.split(':')[0]}"`)
    })
    await removeGateway(dc3, dc3.gateways[0]!)
  })
})

test('rotating all keys and certificates fails no call', async () => {
  await whileCalling([...directions([dc1, dc2, dc3]), ...apiCalls()], () => hanse(dc1, 'federation rotate all'))
  await untilHealthy(sites)
})

test('calls and RPC recover after the NATs forget all flows', async (context) => {
  await Promise.all([dc2, dc3].map(({ link }) => link.forgetFlows()))
  const startedMs = performance.now()
  const recoveries = {
    'new connections': untilConnected(sites),
    'pooled HTTP connections': untilApiIs(INSTANCES),
    RPC: Promise.all([dc2, dc3].map(({ name }) => until(`dc1 reads ${name}`, () => dc1.datacenter.reads(name)))),
    replication: untilReplicated('second', sites),
  }
  await Promise.all(
    Object.entries(recoveries).map(async ([name, recovery]) => {
      await recovery
      context.diagnostic(`${name} recovered after ${seconds(performance.now() - startedMs)}`)
    }),
  )
  assert.ok((await dc2.link.counters()).refused > 0)
})

test('while a proxy blocks the tunnel, calls fail over, and status and troubleshoot name the tunnel', async (context) => {
  const names = (site: Site, line: string, cause: RegExp) =>
    until(`${line} names the cause`, async () => assert.match(await hanse(site, line, 1), cause), COMMAND_POLL_MS)
  await world.config({ Kind: 'service-resolver', Name: 'api', Failover: { '*': { Datacenters: ['dc2'] } } })
  await hanse(dc1, 'connect status -wait')
  const repair = proxy.block()
  try {
    context.diagnostic(`failed over after ${seconds(Math.max(...(await untilApiIs(['api in dc2']))))}`)
    await names(dc1, 'federation status', /"dc3" has no tunnel to hub "dc1"/)
    await names(dc3, 'federation status', /through the proxy "198\.18\.0\.1:3128": status 403/)
    for (const site of [dc1, dc2]) await names(site, 'troubleshoot call -datacenter dc3 app app', /^.*tunnel/)
  } finally {
    repair()
  }
  await Promise.all([untilApiIs(INSTANCES), untilHealthy(sites)])
  for (const { name, output } of world.bed.programs.started) assert.ok(!output.includes(proxy.password), name)
})

test('calls recover after a gateway of the hub is killed', async (context) => {
  const killed = dc1.gateways[1]!
  context.after(() => removeGateway(dc1, killed))
  await killed.program.stop('SIGKILL')
  const startedMs = performance.now()
  balancer.backends = balancer.backends.filter((each) => each !== killed.wan)
  await Promise.all([untilConnected(sites), untilApiIs(INSTANCES)])
  context.diagnostic(`recovered after ${seconds(performance.now() - startedMs)}`)
})

test('the member behind the proxy returns after a power failure, with a new gateway', async (context) => {
  const [{ datacenter }, gateway] = [dc3, dc3.gateways.at(-1)!]
  await Promise.all([datacenter.server?.stop('SIGKILL'), gateway.program.stop('SIGKILL')])
  const startedMs = performance.now()
  datacenter.startServer()
  await removeGateway(dc3, gateway)
  await dc3.startGateway()
  await Promise.all([untilConnected(sites), untilReplicated('restarted', sites)])
  context.diagnostic(`returned after ${seconds(performance.now() - startedMs)}`)
})

test('neither a member nor a secondary that accepts no tunnels can be promoted', async () => {
  assert.match(await hanse(dc1, 'federation promote dc2', 1), /outbound-only/)
  assert.match(await hanse(dc1, 'federation promote dc4', 1), /tunnels/)
  for (const { datacenter } of sites) assert.equal(await primaryOf(datacenter), 'dc1')
})

test('members follow the promotion of a standby hub, and then outlast the first hub', async (context) => {
  await dc4.startGateway({ flags: ['-accept-tunnels'] })
  await Promise.all([dc2, dc3].map((member) => untilTunnels(dc4, member, 1)))
  await removeGateway(dc4, dc4.gateways[0]!)
  await untilHealthy(sites)
  await whileCalling(directions([dc1, dc2, dc3]), async () => {
    await hanse(dc1, 'federation promote dc4')
    await untilFollowing(
      'dc4',
      sites.map(({ datacenter }) => datacenter),
    )
  })
  context.after(() => dc1.link.shape({ loss: 0 }))
  await dc1.link.shape({ loss: 1 })
  const [startedMs, remaining] = [performance.now(), [dc2, dc3, dc4]]
  await Promise.all([untilConnected(remaining), untilReplicated('third', remaining)])
  context.diagnostic(`calls and replication work without dc1 after ${seconds(performance.now() - startedMs)}`)
})

test('after the loss of the primary, members call each other through the standby hub, and follow it', async (context) => {
  const [keyFile, tokenFile] = [join(world.bed.root, 'old.token'), join(world.bed.root, 'new.token')]
  writeFileSync(keyFile, MANAGEMENT, { mode: 0o600 })
  await untilHealthy(sites)
  await untilReplicated('before-loss', sites)
  await dc4.link.shape({ loss: 1 })
  const [startedMs, remaining] = [performance.now(), [dc1, dc2, dc3]]
  await untilConnected(remaining)
  context.diagnostic(`calls work without dc4 after ${seconds(performance.now() - startedMs)}`)
  // The promotion's own rotations may have been running, so a member may have replicated more than dc1.
  await hanse(dc1, `federation promote -primary-lost -force -key-file ${keyFile} -new-token-file ${tokenFile} dc1`)
  await untilFollowing(
    'dc1',
    remaining.map(({ datacenter }) => datacenter),
  )
  await Promise.all([untilConnected(remaining), untilReplicated('after-loss', remaining)])
  context.diagnostic(`members replicate from dc1 after ${seconds(performance.now() - startedMs)}`)
})
