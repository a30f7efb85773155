/**
 * Invited datacenters with ACLs, Envoy and default timings, whose services keep calling each other.
 */
import assert from 'node:assert/strict'
import { createPublicKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import type { TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf, MINUTE_MS } from '#base'
import type { CARoot } from '#codec'
import { findFreePorts } from '#local'
import { readArchive } from '#snapshot'
import { Site, type SiteOptions } from '../compat/pairs/site.ts'
import type { Row } from '../compat/pairs/table.ts'
import { until } from '../compat/pairs/until.ts'
import { newCa, newGossipKey } from '../support/datacenter.ts'
import { killAll } from '../support/etcd-datacenter.ts'
import { eventually, seconds } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { echoApplication, HeldConnection, worksOnce } from '../support/held-connection.ts'
import { GLOBAL_MANAGEMENT, invite, localManagementToken } from '../support/invited.ts'
import { HANSE } from '../support/programs.ts'
import { commandEnv, connectEnvoy } from '../support/tunnel-gateways.ts'

const ROW: Row = {
  ...{ ca: 'generated', member: 'reachable', join: 'invitation' },
  ...{ servers: 1, agents: 'none', ip: 'IPv4', names: 'flat' },
  ...{ jwt: false, limits: false, slowStart: false, externalAuth: false },
}
const PAUSE_MS = 200
const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [A-Z ]*PRIVATE KEY-----/g

/** Calls from one sidecar to a service. */
interface Route {
  readonly title: string
  readonly sites: readonly Site[]
  /** Stays open throughout. */
  readonly held: HeldConnection
  readonly open: () => HeldConnection
}

export class VaultFederation {
  readonly bed = new TestBed()
  /** The members. */
  sites: Site[] = []
  readonly #context: TestContext
  readonly #application = echoApplication()
  readonly #failures: string[] = []
  #routes: Route[] = []
  #calls = 0
  #rounds = 0
  #isRunning = true

  constructor(context: TestContext) {
    this.#context = context
    const calling = this.#keepCalling()
    context.after(async () => {
      this.#isRunning = false
      await calling
      for (const { held } of this.#routes) held.socket.destroy()
      this.#application.close()
      // Envoy outlives a parent that is killed.
      await until('all processes have exited', async () => {
        killAll(this.bed.programs)
        assert.deepEqual(this.bed.programs.running(), [])
      })
      await this.bed.stop()
    })
  }

  async startPrimary(name: string): Promise<Site> {
    await once(this.#application.listen(0, '127.0.0.1'), 'listening')
    const token = GLOBAL_MANAGEMENT
    const site = await this.#start({
      name,
      token,
      settings: { acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: token } } },
    })
    for (const body of [
      { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } },
      { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'allow' }] },
    ])
      await site.server.client.expect('PUT', '/v1/config', { body })
    return site
  }

  async invite(primary: Site, name: string, more: object = {}): Promise<Site> {
    const invitation_file = join(this.bed.root, `${name}.invitation`)
    writeFileSync(invitation_file, await invite(primary.server, name), { mode: 0o600 })
    const token = localManagementToken(name)
    const acl = { enabled: true, default_policy: 'deny', tokens: { local_management: token } }
    const settings = { primary_datacenter: undefined, federation: { invitation_file }, acl, ...more }
    return this.#start({ name, token, settings })
  }

  async #start(options: Pick<SiteOptions, 'name' | 'token' | 'settings'>): Promise<Site> {
    const site = new Site(this.bed, ROW, { ca: newCa(), gossipKey: newGossipKey(), ...options })
    await site.start([])
    this.sites.push(site)
    return site
  }

  /** Starts a service with its sidecar, which from then on calls each target. */
  async startService(site: Site, Name: string, targets: readonly (readonly [string, Site])[]): Promise<void> {
    const { host } = site
    const [Port = 0, ...ports] = await findFreePorts(targets.length + 1)
    const Upstreams = targets.map(([DestinationName, { name }], at) => {
      return { DestinationName, Datacenter: name, LocalBindPort: ports[at] ?? 0 }
    })
    const Connect = { SidecarService: { Port, Proxy: { Upstreams } } }
    const body = { Name, Address: host, Port: (this.#application.address() as AddressInfo).port, Connect }
    await site.server.client.expect('PUT', '/v1/agent/service/register', { body })
    await connectEnvoy(this.bed, `${Name} in ${site.name}`, await site.proxyEnv(Name), ['-sidecar-for', Name])
    for (const [at, [service, target]] of targets.entries()) {
      const title = `${Name} in ${site.name} to ${service} in ${target.name}`
      const open = () => new HeldConnection(connect({ host, port: ports[at] ?? 0 }), 'tcp')
      await until(`the first call of ${title}`, async () => assert.ok(await worksOnce(open())))
      this.#routes.push({ title, sites: [site, target], held: open(), open })
    }
  }

  /** Ends the calls from and to a datacenter that is about to be removed. */
  async forget(site: Site): Promise<void> {
    const ended = this.#routes.filter(({ sites }) => sites.includes(site))
    this.#routes = this.#routes.filter((route) => !ended.includes(route))
    this.sites = this.sites.filter((each) => each !== site)
    await this.#nextRound()
    for (const { held } of ended) held.socket.destroy()
  }

  /** Each new connection needs a handshake with the present certificates. */
  async #keepCalling(): Promise<void> {
    for (; this.#isRunning; this.#rounds++) {
      const calls = this.#routes.map(async ({ title, open }) => {
        const result = await worksOnce(open()).catch(errorMessageOf)
        if (result !== true) this.#failures.push(`${new Date().toISOString()} ${title}: ${result || 'closed'}`)
        this.#calls++
      })
      await Promise.all([...calls, delay(PAUSE_MS)])
    }
  }

  #nextRound(): Promise<void> {
    const wanted = this.#rounds + 2
    return until('a round of calls ends', async () => assert.ok(this.#rounds >= wanted))
  }

  /** Runs a part of the test, in which no call may fail and no connection may close. */
  async step(name: string, run: () => Promise<unknown>): Promise<void> {
    const [startedMs, calls] = [performance.now(), this.#calls]
    try {
      await run()
      await this.#nextRound()
      assert.deepEqual(this.#failures.slice(0, 20), [], `${this.#failures.length} calls failed`)
      for (const { title, held } of this.#routes) assert.ok(await held.works(), `the connection of ${title} was closed`)
    } catch (cause) {
      for (const { name, output } of this.bed.programs.started)
        this.#context.diagnostic(`── ${name}\n${output.slice(-3_000)}`)
      throw new Error(`step "${name}" failed`, { cause })
    }
    this.#context.diagnostic(`${name}: ${seconds(performance.now() - startedMs)}, ${this.#calls - calls} calls`)
  }

  /** Runs a command against a datacenter, with the global management token. @returns its output */
  async hanse({ server }: Site, line: string, status = 0): Promise<string> {
    const inRoot = ['env', '-C', this.bed.root, HANSE]
    const program = this.bed.programs.start(line, [...inRoot, ...line.split(' ')], { env: commandEnv(server) })
    await eventually(`"${line}" ends`, () => assert.ok(!program.running, program.output), { timeoutMs: 4 * MINUTE_MS })
    assert.equal((await program.ended).code, status, program.output)
    return program.output
  }
}

/** Returns the roots that a datacenter trusts. */
export async function rootsOf({ server }: Site): Promise<readonly CARoot[]> {
  return ((await server.client.json('GET', '/v1/connect/ca/roots')) as { Roots: CARoot[] }).Roots
}

/** Takes a snapshot. @returns its records as text, and whether one of its private keys belongs to one of `rootPems` */
export async function searchSnapshot({ server }: Site, rootPems: readonly string[]) {
  let text = ''
  await readArchive(Readable.from([(await server.client.expect('GET', '/v1/snapshot')).body]), {
    onState(_, records) {
      for (const { value } of records) text += Buffer.from(value).toString('latin1').replaceAll('\\n', '\n')
    },
  })
  const keys = (text.match(PRIVATE_KEY) ?? []).map((pem) => createPublicKey(pem))
  assert.ok(keys.length > 0, 'the search finds no key at all')
  return { text, hasRootKey: rootPems.some((pem) => keys.some((key) => new X509Certificate(pem).verify(key))) }
}
