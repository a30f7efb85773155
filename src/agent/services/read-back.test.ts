/**
 * Property tests: an agent that restarts without servers reads back whatever it wrote to its data directory.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, ManualClock, type Random, seededRandom, silentLogger } from '#base'
import { HealthCheck, NodeService, ServiceConfigResponse } from '#codec'
import { AGENT_TOKEN_KINDS, AgentTokens } from '../agent-tokens.ts'
import { loadOrCreateNodeId } from '../node-id.ts'
import { ConsulRegistrationStore } from './consul-files/store.ts'
import { buildStandaloneCheckSpec } from './definitions.ts'
import type { RegisteredServices } from './registered-services.ts'
import { openServerRegistrationStore } from './server-store.ts'
import { clientFixture } from './testing/client-fixture.ts'
import { allowAll, checkOf, fixture, NODE, pumped, serviceOf } from './testing/fixture.ts'

const SEEDS = [1, 2, 3]
const TEXTS = ['', 'a', 'A', 'web', '../b', 'ä "\\\n\u2028😀', '__proto__', 'Config', '0', 'x'.repeat(250)]
const NUMBERS = [0, 1, 80, 65_535, 2 ** 31, Number.MAX_SAFE_INTEGER]
const TIMES = ['1.5s', '1h', '2501h', '2503h', '87600h1ns', '2562047h47m16.854775807s', 1e10, 10n ** 18n]
const VALUES = [0, -1.5, 1e300, 2n ** 63n - 1n, false, '', null, [], {}, [{ a: 0 }]]

function generators(random: Random) {
  const one = <T>(of: readonly T[]) => of[random.int(of.length)] as T
  const some = (fields: object) => Object.fromEntries(Object.entries(fields).filter(() => random.int(2) === 0))
  const [text, number, time] = [() => one(TEXTS), () => one(NUMBERS), () => one(TIMES)]
  const config = () => ({ [text()]: one(VALUES), b: { c: one(VALUES) } })
  const ttl = () => ({ TTL: time(), ...some({ Name: text(), Notes: text(), DeregisterCriticalServiceAfter: time() }) })
  const proxy = () =>
    some({
      Config: config(),
      MeshGateway: { Mode: one(['', 'local']) },
      Upstreams: [{ DestinationName: 'db', LocalBindPort: 1, ...some({ Datacenter: 'dc2', Config: config() }) }],
      Expose: { Paths: [some({ Path: '/a', ListenerPort: 2 })] },
    })
  const service = () => ({
    Name: text(),
    ...some({
      ID: text(),
      Tags: [text(), text()],
      Port: number(),
      Address: one(['127.0.0.1', '::1']),
      Meta: { [text()]: text() },
      TaggedAddresses: { [text()]: { Address: text(), Port: number() } },
      Weights: { Passing: number(), Warning: number() },
      EnableTagOverride: true,
      Locality: { Region: text(), Zone: 'a' },
      Checks: Array.from({ length: random.int(3) }, ttl),
      Connect: { SidecarService: { Check: ttl(), Proxy: proxy() } },
    }),
  })
  const probed = () => ({
    Interval: time(),
    ...one([
      { HTTP: 'a' },
      { TCP: 'a' },
      { UDP: 'a' },
      { GRPC: 'a' },
      { OSService: 'a' },
      { ScriptArgs: [text(), ''] },
      { H2PING: 'a', H2PINGUseTLS: one([true, false]) },
    ]),
    ...some({
      Timeout: one([time(), '-87600h']),
      Header: { [text()]: [text(), text()] },
      Body: text(),
      Status: 'warning',
      TLSServerName: text(),
      TLSSkipVerify: true,
      OutputMaxSize: number(),
      SuccessBeforePassing: number(),
      FailuresBeforeCritical: number(),
    }),
  })
  return { one, text, config, ttl, service, probed }
}

async function changeRandomly(local: RegisteredServices, random: Random, isServer: boolean): Promise<void> {
  const { one, text, ttl, service } = generators(random)
  const serviceId = one(local.services())?.ID ?? ''
  const checkId = one(local.checks())?.CheckID ?? ''
  // A server derives a sidecar that a registration left out from the new definition (health-checks.md).
  const always = isServer ? { Connect: { SidecarService: { Check: ttl() } } } : {}
  const register = () =>
    local.registerService(serviceOf({ ...always, ...service() }), {
      replaceExistingChecks: one([true, false]),
      authorize: allowAll,
      token: text(),
    })
  try {
    await one([
      register,
      register,
      register,
      () => local.registerCheck(checkOf({ ...ttl(), Name: text(), ServiceID: one([serviceId, '']) }), allowAll, text()),
      () => local.updateTtl(checkId, one(['passing', 'warning', 'critical']), text()),
      () => local.serviceMaintenance(serviceId, one([true, false]), text()),
      () => local.nodeMaintenance(one([true, false]), text()),
      () => local.deregisterCheck(checkId),
      () => local.deregisterService(serviceId),
    ])()
  } catch (error) {
    if (!(error instanceof HanseError) || error.code === 'LOCAL_FILE_UNWRITABLE') throw error
  }
}

/** A server stores no tokens, and resumes outputs from the catalog, which gets a changed output only later. */
function stateOf(local: RegisteredServices, isClient: boolean) {
  return Object.fromEntries([
    ...local
      .services()
      .map((each) => [`service ${each.ID}`, [NodeService.toJson(each), isClient && local.tokenOf(each.ID)]]),
    ...local
      .checks()
      .map((each) => [`check ${each.CheckID}`, HealthCheck.toJson(isClient ? each : { ...each, Output: '' })]),
  ])
}

for (const seed of SEEDS) {
  for (const role of ['client', 'server']) {
    test(`a ${role} has the same services, checks and TTL states after a restart (seed ${seed})`, async (context) => {
      const random = seededRandom(seed)
      const client = role === 'client' ? await clientFixture(context) : undefined
      const clock = client?.clock ?? new ManualClock()
      const at = client?.at ?? (await fixture(context, { clock }))
      if (client) client.link.isUp = false
      const start = async () => client?.start().local ?? at.start()
      let local = await start()
      for (let restarts = 0; restarts < 4; restarts++) {
        for (let step = 0; step < 20; step++) await pumped(changeRandomly(local, random, !client), clock)
        const before = stateOf(local, role === 'client')
        await pumped(local.stop(), clock)
        local = await start()
        assert.deepEqual(stateOf(local, role === 'client'), before)
      }
      assert.ok(local.services().length > 0)
    })
  }

  test(`check definitions, central defaults, tokens and the node ID are read back (seed ${seed})`, async (context) => {
    const random = seededRandom(seed)
    const { one, text, config, probed } = generators(random)
    const { dataDir } = await fixture(context)
    const client = () => new ConsulRegistrationStore({ dataDir, nodeName: NODE }, silentLogger)
    const tokens = () =>
      new AgentTokens({ dataDir, persist: true, configured: { dns: 'a' }, isClient: true }, silentLogger)
    const nodeId = loadOrCreateNodeId(dataDir, undefined, random)
    for (let round = 0; round < 15; round++) {
      const id = text() || 'a'
      const spec = buildStandaloneCheckSpec(checkOf({ ...probed(), ID: id, Name: id }))
      for (const open of [client, () => openServerRegistrationStore(dataDir, silentLogger)]) {
        const loaded: unknown[] = []
        open().saveCheck(id, { kind: 'check', spec })
        open().loadChecks({ scripts: true }, (check) => loaded.push(check.kind === 'check' ? check.spec.type : check))
        assert.deepEqual(loaded, [spec.type])
        open().removeCheck(id)
      }
      const UpstreamConfigs = [{ Upstream: { ServiceName: { Name: text() } }, Config: config() }]
      const defaults = ServiceConfigResponse.fromJson({ ProxyConfig: config(), UpstreamConfigs }, '', {
        unknownKeys: 'refuse',
      })
      client().saveDefaults(id, defaults)
      assert.deepEqual(client().loadDefaults(id), defaults)
      const ports = new Map([[id, random.int(65_536)]])
      client().saveSidecarPorts(ports)
      client().noteAlive(round + 1)
      assert.deepEqual([client().sidecarPorts(), client().lastAliveMs()], [ports, round + 1])
      const before = tokens()
      before.set(one(AGENT_TOKEN_KINDS), text())
      for (const kind of AGENT_TOKEN_KINDS) assert.equal(tokens().get(kind), before.get(kind))
    }
    assert.equal(loadOrCreateNodeId(dataDir, undefined, random), nodeId)
  })
}
