/**
 * Real Envoys beside Hanse client agents, with ACLs, TLS, `auto_encrypt` and default timings: calls and an open
 * connection survive restarts and outages, and changes take effect afterwards.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { connect } from 'node:net'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { HttpClient } from '#client'
import { AgentMesh } from '../support/agent-mesh.ts'
import type { DatacenterNode } from '../support/consul.ts'
import { startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { HeldConnection, worksOnce } from '../support/held-connection.ts'

const LOOPBACK = '127.0.0.1'
const CALL_PAUSE_MS = 20
/** Longer than the time after which an agent warns about a sidecar that it has not heard from. */
const OUTAGE_MS = 20_000

/** Makes calls until it is stopped. Each call needs a handshake. */
class Load {
  readonly #failures: string[] = []
  #calls = 0

  constructor(context: TestContext, open: () => HeldConnection) {
    void (async () => {
      while (!context.signal.aborted) {
        if (!(await worksOnce(open()).catch(() => false))) this.#failures.push(new Date().toISOString())
        this.#calls++
        await delay(CALL_PAUSE_MS)
      }
    })()
  }

  /** Waits for more calls. @returns the times of the calls that failed since the last time */
  async failures(): Promise<readonly string[]> {
    const enough = this.#calls + 50
    await eventually('more calls are made', () => this.#calls >= enough)
    return this.#failures.splice(0)
  }
}

test('Envoys beside client agents', { timeout: 600_000 }, async (t) => {
  const mesh = await AgentMesh.start(t, 3)
  const { dc, servers, first } = mesh
  await mesh.intention('web', 'api', 'allow')
  const [grpc, upstream] = [mesh.freePort(), mesh.freePort()]
  const { http, dns, server, serf_lan } = dc.ports
  const [webAgent, apiAgent, otherAgent] = await Promise.all([
    // This agent leaves when it stops, so its running Envoy is missing from the catalog for a while.
    mesh.startAgent('machine-web', {
      leave_on_terminate: true,
      addresses: { grpc: LOOPBACK },
      ports: { http, dns, server, serf_lan, grpc },
    }),
    // An instance gets no calls once its agent is declared failed, so a rolling restart needs two.
    mesh.startAgent('machine-api-1'),
    mesh.startAgent('machine-api-2'),
  ])
  const agents = [webAgent, apiAgent, otherAgent]

  const admins: HttpClient[] = []
  const addInstance = async (agent: DatacenterNode, ID: string) => {
    const app = await mesh.application()
    const Connect = { SidecarService: { Port: mesh.freePort() } }
    await mesh.register(agent, { ID, Name: 'api', Port: app.port, Connect })
    admins.push(await mesh.connectEnvoy(agent, await mesh.identity('api'), '-sidecar-for', ID))
    return app
  }
  await Promise.all([addInstance(apiAgent, 'api-1'), addInstance(otherAgent, 'api-2')])
  const Upstreams = [{ DestinationName: 'api', LocalBindPort: upstream }]
  await mesh.register(webAgent, {
    Name: 'web',
    Port: 1,
    Connect: { SidecarService: { Port: mesh.freePort(), Proxy: { Upstreams } } },
  })
  // This Envoy has a bootstrap like Consul's, and a token that may not read its upstream.
  const token = await mesh.token('service "web" { policy = "write" }')
  const datacenter = { name: dc.name, ports: { grpc }, client: undefined }
  const caller = await startEnvoy(dc.programs, {
    folder: dc.root,
    datacenter,
    id: 'web-sidecar-proxy',
    token,
    startedByConsul: true,
  })
  t.after(() => caller.admin.close())
  admins.push(caller.admin)

  const open = () => new HeldConnection(connect(upstream, LOOPBACK), 'tcp')
  await eventually('web reaches api', () => worksOnce(open()))
  const held = open()
  assert.ok(await held.works())
  const load = new Load(t, open)

  const get = async (admin: HttpClient, path: string) => String((await admin.request('GET', path)).body)
  const listenerChanges = () =>
    Promise.all(admins.map((admin) => get(admin, '/stats?filter=listener_(modified|removed|in_place_updated)$')))
  const unchanged = await listenerChanges()
  const proxies = async (via: DatacenterNode) =>
    (await via.api<{ Proxies: { Node: string; Server: string }[] }>('GET', 'internal/proxies')).Proxies
  const reconnected = (via: DatacenterNode, without = '') =>
    eventually('all Envoys have a server', async () => {
      const all = (await proxies(via)).filter(({ Server }) => Server !== without)
      assert.deepEqual(all.map(({ Node }) => Node).sort(), agents.map(({ name }) => name).sort())
    })
  const hasBothInstances = () =>
    eventually('the caller has both instances', async () => {
      assert.equal((await first.api<unknown[]>('GET', 'health/connect/api?passing')).length, 2)
      assert.match(await get(caller.admin, '/stats?filter=^cluster.api.*membership_healthy'), /: 2\n/)
    })
  const assertUndisturbed = async () => {
    const logs = () => agents.map(({ program }) => program.output.slice(-1_500)).join('\n')
    assert.deepEqual(await load.failures(), [], logs())
    assert.ok(await held.works(), 'the open connection works')
    assert.deepEqual(await listenerChanges(), unchanged)
  }

  await t.test('the servers list them', async () => {
    await reconnected(webAgent)
    await hasBothInstances()
    await assertUndisturbed()
  })

  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await t.test(`the agents restart after ${signal}`, async () => {
      for (const agent of agents) {
        await agent.stop(signal)
        await agent.start('hanse').serves()
        await reconnected(first)
        await hasBothInstances()
      }
      await assertUndisturbed()
    })
  }

  await t.test("the caller's server is lost", async () => {
    const name = (await proxies(first)).find(({ Node }) => Node === webAgent.name)?.Server
    const lost = servers.find((server) => server.name === name)
    assert.ok(lost)
    await lost.stop('SIGKILL')
    await reconnected(webAgent, name)
    await assertUndisturbed()
    await lost.start('hanse').serves()
  })

  await t.test('all servers are down', async () => {
    await Promise.all(servers.map((server) => server.stop('SIGKILL')))
    await delay(OUTAGE_MS)
    await assertUndisturbed()
    for (const agent of agents) assert.doesNotMatch((await agent.request('GET', 'agent/checks')).text, /Sidecar Rules/)
    await Promise.all(servers.map((server) => server.start('hanse').serves()))
    await reconnected(first)
    await assertUndisturbed()
  })

  await t.test('a root rotation takes effect', async () => {
    const serials = async (admin: HttpClient) => {
      const { certificates } = JSON.parse(await get(admin, '/certs')) as {
        certificates: { cert_chain: { serial_number: string }[] }[]
      }
      return certificates.flatMap(({ cert_chain }) => cert_chain.map(({ serial_number }) => serial_number))
    }
    const before = (await Promise.all(admins.map(serials))).flat()
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const Config = { PrivateKey: privateKey.export({ type: 'sec1', format: 'pem' }) }
    await webAgent.api('PUT', 'connect/ca/configuration', { Provider: 'consul', Config })
    const isRenewed = async (admin: HttpClient) => (await serials(admin)).some((serial) => !before.includes(serial))
    for (const admin of admins) await eventually('Envoy has a new leaf', () => isRenewed(admin), { timeoutMs: 120_000 })
    await assertUndisturbed()
  })

  await t.test('a new instance gets calls', async () => {
    const app = await addInstance(apiAgent, 'api-3')
    await eventually('the instance is called', () => app.connections > 0)
    assert.deepEqual(await load.failures(), [])
  })

  await t.test('a deny closes the open connection', async () => {
    assert.ok(await held.works())
    await mesh.intention('web', 'api', 'deny')
    await eventually('the connection is closed', () => held.isClosed)
    await eventually('a new call fails', async () => !(await worksOnce(open())))
  })
})
