/**
 * A running local federation: starts each datacenter's processes, waits for what must be true, stops all.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { messageOf, sleep, systemClock } from '#base'
import { HttpClient, healthOf, INTENTIONS, MEMBERS, SERVICES } from '#client'
import { string } from '#codec'
import { exportFederationSecret, parseFederationSecret, renderFederationSecret } from '#federation'
import {
  answerDns,
  bootstrap,
  lossOf,
  makeToken,
  ownersIn,
  readToken,
  revocationOf,
  type TokenOwner,
} from './access.ts'
import {
  type DatacenterMaterial,
  etcdBinary,
  filesOf,
  isSetUp,
  newPrimaryMaterial,
  readCa,
  renewCertificate,
  replaceReplicationToken,
  secondaryMaterial,
  setUp,
} from './datacenter-files.ts'
import { localError } from './errors.ts'
import {
  calledFrom,
  type DatacenterPlan,
  gatewayServersOf,
  type LocalPlan,
  type ServerPlan,
  serversOf,
} from './plan.ts'
import { HANSE, type LocalProcess, startProcess, withToken } from './processes.ts'
import { isEmptied, markSeeded, seededAmong } from './seeding.ts'

/** The pause before one of several servers that has ended is started again. */
const RESTART_MS = 1_000
/** How long each step may take before it is given up. */
const STEP_TIMEOUT_MS = 60_000
const POLL_MS = 25
const DEMO = fileURLToPath(new URL('./demo-service.ts', import.meta.url))

/** All datacenters stop together: there are no callers for whom connections would have to end well. */
const BUILT_IN = ['proxy', '-drain-timeout=0s']
const sidecarOf = (datacenter: string) => `hello-${datacenter}-sidecar-proxy`

export interface RunOptions {
  readonly plan: LocalPlan
  /** What children inherit. */
  readonly env: Readonly<Record<string, string | undefined>>
  readonly progress: (line: string) => void
}

export class FederationRun {
  readonly #options: RunOptions
  readonly #processes: LocalProcess[] = []
  readonly #clients = new Map<string, HttpClient>()
  #managementToken: string | undefined
  /** Processes that may end without ending everything. */
  readonly #spared = new Set<LocalProcess>()
  /** The datacenters whose first start was complete before this one. */
  readonly #seeded: ReadonlySet<DatacenterPlan>
  readonly #emptied: ReadonlySet<DatacenterPlan>
  #stopping = false

  constructor(options: RunOptions) {
    this.#options = options
    const { datacenters } = options.plan
    this.#emptied = new Set(datacenters.filter(isEmptied))
    this.#seeded = new Set(seededAmong(datacenters))
  }

  get processes(): readonly LocalProcess[] {
    return this.#processes
  }

  client(plan: DatacenterPlan): HttpClient {
    const known = this.#clients.get(plan.name)
    if (known) return known
    const made = this.#clientAs(plan, this.#managementToken)
    this.#clients.set(plan.name, made)
    return made
  }

  #clientAs({ ports }: ServerPlan, token: string | undefined): HttpClient {
    return new HttpClient({
      address: `127.0.0.1:${ports.http}`,
      ...(token === undefined ? {} : { token }),
    })
  }

  async #as<T>(server: ServerPlan, token: string | undefined, task: (client: HttpClient) => Promise<T>): Promise<T> {
    const client = this.#clientAs(server, token)
    try {
      return await task(client)
    } finally {
      client.close()
    }
  }

  /** Starts everything; resolves when every datacenter reads every other. @throws UP_PROCESS_ENDED, UP_REVOKED, UP_TIMEOUT */
  async start(): Promise<void> {
    const [primary, ...secondaries] = this.#options.plan.datacenters
    if (!primary) return
    const resumed = isSetUp(primary)
    const etcd = etcdBinary(this.#options.env)
    for (const plan of this.#options.plan.datacenters.filter(isSetUp)) renewCertificate(plan)
    if (!resumed) setUp(primary, newPrimaryMaterial(primary.name, this.#options.plan), etcd)
    this.#options.progress(`${primary.name}: ${resumed ? 'resuming' : 'starting'} the primary datacenter`)
    await this.#startDatacenter(primary)
    if (!this.#seeded.has(primary)) {
      await this.#callThroughGateways(primary)
      if (this.#options.plan.acls) await this.#allowCalls(primary)
    }
    markSeeded(primary)
    const secret = await this.#exportSecret(primary)
    await Promise.all(
      secondaries.map(async (plan) => {
        if (isSetUp(plan)) this.#followReplicationToken(plan, primary, secret)
        else setUp(plan, this.#importSecret(plan, secret), etcd)
        this.#options.progress(`${plan.name}: starting, with the federation secret of ${primary.name}`)
        await this.#startDatacenter(plan)
      }),
    )
    this.#options.progress('waiting until every datacenter reads every other through the mesh gateways')
    await Promise.all(this.#options.plan.datacenters.map((plan) => this.#readsAll(plan)))
  }

  async stop(): Promise<void> {
    this.#stopping = true
    for (const client of this.#clients.values()) client.close()
    await Promise.all(this.#processes.map((each) => each.stop()))
  }

  /** Rejects when any process ends by itself, but for one of several servers: that is started again. */
  anyFailed(): Promise<never> {
    return Promise.race(this.#processes.filter((each) => !this.#spared.has(each)).map((each) => each.failed))
  }

  /** Starts one of several servers again when it ends; the others do its work meanwhile. */
  #startOneOf(plan: DatacenterPlan, position: number): void {
    const { name, config } = filesOf(plan).server(position)
    const process = this.#start(plan, name, ['agent', '-config-file', config])
    this.#spared.add(process)
    process.failed.catch(async (error: unknown) => {
      if (this.#stopping) return
      this.#options.progress(`${messageOf(error).split('\n')[0]}; starting it again`)
      await sleep(systemClock, RESTART_MS)
      this.#processes.splice(this.#processes.indexOf(process), 1)
      this.#spared.delete(process)
      if (!this.#stopping) this.#startOneOf(plan, position)
    })
  }

  async #startServer(plan: DatacenterPlan): Promise<void> {
    for (const [position] of serversOf(plan).entries()) {
      const { name, config, data } = filesOf(plan).server(position)
      mkdirSync(data, { recursive: true, mode: 0o700 })
      if (plan.others.length > 0) this.#startOneOf(plan, position)
      else this.#start(plan, name, ['agent', '-config-file', config])
    }
    await Promise.all(serversOf(plan).map((server) => this.#answers(plan, server)))
    if (this.#options.plan.acls) await this.#giveTokens(plan)
    if (!plan.primary) markSeeded(plan)
  }

  /** Waits until a server knows of a leader. */
  #answers(plan: DatacenterPlan, server: ServerPlan): Promise<void> {
    return this.#as(server, undefined, (client) =>
      this.#until(`${server.node} of ${plan.name}`, async () => {
        const leader = await client.get({ path: '/v1/status/leader', kind: string })
        if (leader === '') throw new Error('no leader yet')
      }),
    )
  }

  /** Makes the tokens: in the primary from nothing, in a secondary with no more than the federation secret. */
  async #giveTokens(plan: DatacenterPlan): Promise<void> {
    const { name, primary } = plan
    const isDue = (owner: TokenOwner) => !this.#seeded.has(plan) || !readToken(plan, owner)
    if (primary) {
      if (this.#seeded.has(plan) && isDue('bootstrap')) {
        const { effect, remedy } = lossOf('bootstrap')
        throw localError('UP_REVOKED', {
          path: filesOf(plan).token('bootstrap'),
          reason: `there is none, and ${effect}`,
          remedy,
        })
      }
      if (isDue('bootstrap')) {
        await this.#as(plan, undefined, (client) =>
          this.#until(`the bootstrap of access control in ${name}`, () => bootstrap(client, plan)),
        )
      }
      this.#managementToken = readToken(plan, 'bootstrap')
      for (const seeded of this.#seeded) await this.#nameRevoked(plan, seeded)
    }
    const due = ownersIn(plan).filter(isDue)
    // The replication token of the federation secret may have been revoked since the first start.
    const token = primary || this.#seeded.has(plan) ? this.#managementToken : this.#replicationToken(plan)
    await this.#as(plan, token, (client) =>
      this.#until(`the tokens of ${name}`, () => Promise.all(due.map((owner) => makeToken(client, plan, owner)))),
    )
    if (due.includes('dns') || this.#emptied.has(plan))
      await this.#until(`the token of DNS in ${name}`, () => answerDns(this.client(plan), plan))
    this.#options.progress(`${name}: access denied by default, each program has a token of its own`)
  }

  /**
   * Says which tokens of a datacenter were revoked. The primary is asked, because the copy of a secondary may be old.
   *
   * @throws UP_REVOKED for one that the start needs
   */
  async #nameRevoked(primary: DatacenterPlan, plan: DatacenterPlan): Promise<void> {
    for (const owner of ['bootstrap', ...ownersIn(plan)] as const) {
      const token = readToken(plan, owner)
      if (!token) continue
      const how = await this.#as(primary, token, (client) =>
        this.#until(`the ${owner} token of ${plan.name}`, () => revocationOf(client)),
      )
      if (how === undefined) continue
      const { effect, remedy } = lossOf(owner)
      const path = filesOf(plan).token(owner)
      const reason = `${how}, and ${effect}`
      // Servers keep these two themselves, and may have been given others.
      if (owner !== 'replication' && owner !== 'dns') throw localError('UP_REVOKED', { path, reason, remedy })
      this.#options.progress(`WARNING: the token in "${path}": ${reason}\nhint: ${remedy}`)
    }
  }

  /** Hands the federation secret over again where the primary has a new replication token. */
  #followReplicationToken(plan: DatacenterPlan, primary: DatacenterPlan, manifest: string): void {
    if (!this.#options.plan.acls) return
    const [former, token] = [this.#replicationToken(plan), this.#replicationToken(primary)]
    if (former === undefined || token === undefined || former === token) return
    replaceReplicationToken(plan, former, token)
    this.#importSecret(plan, manifest)
  }

  #replicationToken(plan: DatacenterPlan): string | undefined {
    const { secret } = filesOf(plan)
    return parseFederationSecret(readFileSync(secret, 'utf8'), secret).replicationToken
  }

  async #startDatacenter(plan: DatacenterPlan): Promise<void> {
    const { ports, name } = plan
    // Before its registration: a check that fails is repeated only after ten seconds.
    this.#startDemo(plan)
    await this.#startServer(plan)
    for (const [position, server] of gatewayServersOf(plan).entries()) this.#startGateway(plan, server, position)
    const http = `127.0.0.1:${ports.http}`
    const sidecar = [...this.#proxy(plan, 0, 0), '-proxy-id', sidecarOf(name), '-http-addr', http]
    // The built-in one waits for its registration; Envoy is started for what is registered.
    if (!plan.envoy) this.#start(plan, 'sidecar', sidecar, 'demo-service')
    await this.#as(plan, readToken(plan, 'demo-service'), (client) =>
      this.#until(`the registration of hello-${name}`, () =>
        client.expect('PUT', '/v1/agent/service/register', { body: this.#demoService(plan) }),
      ),
    )
    if (plan.envoy) this.#start(plan, 'sidecar', sidecar, 'demo-service')
    await this.#until(`the demo service of ${name}`, () => this.#passing(plan, `hello-${name}`))
    const gateways = gatewayServersOf(plan).length
    await this.#until(`the mesh gateway of ${name}`, () => this.#passing(plan, 'mesh-gateway', gateways))
    const servers = serversOf(plan).length
    const what = servers === 1 ? 'server' : `${servers} servers`
    this.#options.progress(`${name}: ${what}, mesh gateway and demo service are up`)
  }

  #startGateway(plan: DatacenterPlan, { ports }: ServerPlan, position: number): void {
    const address = `127.0.0.1:${ports.gateway}`
    const args = [...this.#proxy(plan, position, position + 1), '-gateway=mesh', '-register', '-expose-servers']
    const name = position === 0 ? 'mesh-gateway' : `mesh-gateway-${position}`
    const at = ['-address', address, '-wan-address', address, '-http-addr', `127.0.0.1:${ports.http}`]
    this.#start(plan, name, [...args, ...at], 'mesh-gateway')
  }

  /**
   * The command that starts a proxy, by the data plane that was chosen.
   *
   * @param server - the position of the server that it follows
   * @param admin - the place of its admin port, where it is an Envoy
   */
  #proxy({ envoy }: DatacenterPlan, server: number, admin: number): readonly string[] {
    if (!envoy) return ['connect', ...BUILT_IN]
    const binary = this.#options.env['HANSE_ENVOY']
    const at = ['-admin-bind', `127.0.0.1:${envoy.admin[admin]}`, '-grpc-addr', `127.0.0.1:${envoy.grpc[server]}`]
    return ['connect', 'envoy', ...at, ...(binary ? ['-envoy-binary', binary] : [])]
  }

  /** A service as its users would register it: with a sidecar, through which it calls that of the next datacenter. */
  #demoService(plan: DatacenterPlan): object {
    const { name, ports } = plan
    const { name: next } = calledFrom(this.#options.plan, plan)
    const upstream = { DestinationName: `hello-${next}`, Datacenter: next, LocalBindPort: ports.upstream }
    return {
      ID: `hello-${name}`,
      Name: `hello-${name}`,
      Address: '127.0.0.1',
      Port: ports.demo,
      Meta: { demo: 'true' },
      Check: { HTTP: `http://127.0.0.1:${ports.demo}/health`, Interval: '10s', Timeout: '2s' },
      Connect: {
        SidecarService: {
          Port: ports.sidecar,
          Proxy: { Upstreams: [upstream] },
          // The default is a look every ten seconds: too slow for somebody who waits for the first call.
          Checks: [
            { Name: 'Connect Sidecar Listening', TCP: `127.0.0.1:${ports.sidecar}`, Interval: '1s' },
            { Name: `Connect Sidecar Aliasing hello-${name}`, AliasService: `hello-${name}` },
          ],
        },
      },
    }
  }

  async #passing(plan: DatacenterPlan, service: string, instances = 1): Promise<void> {
    const found = await this.client(plan).get(healthOf(service), { query: { passing: true } })
    if (found.length < instances) throw new Error(`no passing instance of "${service}" yet`)
  }

  /** A process of Hanse, with the token of `owner` where there is access control. */
  #start(plan: DatacenterPlan, name: string, args: readonly string[], owner?: TokenOwner): LocalProcess {
    const file = owner === undefined || !this.#options.plan.acls ? undefined : filesOf(plan).token(owner)
    const env = withToken(this.#options.env, file)
    const process = this.#process(plan, name, HANSE, args, env)
    this.#processes.push(process)
    return process
  }

  #startDemo(plan: DatacenterPlan): void {
    const { ports, name } = plan
    const args = ['--disable-warning=ExperimentalWarning', DEMO, String(ports.demo), `hello-${name}`, name]
    this.#processes.push(this.#process(plan, 'demo-service', process.execPath, args, this.#options.env))
  }

  #process(
    plan: DatacenterPlan,
    name: string,
    command: string,
    args: readonly string[],
    env: Readonly<Record<string, string | undefined>>,
  ): LocalProcess {
    // A start that was interrupted goes on in the background for a moment: nobody would stop what it starts.
    if (this.#stopping) throw new Error('the federation is being stopped')
    return startProcess({ name: `${name} of ${plan.name}`, command, args, logFile: filesOf(plan).log(name), env })
  }

  /** The secret as a secondary's operator gets it: a manifest in a file. */
  async #exportSecret(primary: DatacenterPlan): Promise<string> {
    const { secret } = filesOf(primary)
    const ca = readCa(primary)
    let manifest = ''
    await this.#until(`the federation secret of ${primary.name}`, async () => {
      const replicationToken = this.#options.plan.acls ? readToken(primary, 'replication') : undefined
      const exported = await exportFederationSecret(this.client(primary), {
        caCert: ca.certPem,
        caKey: ca.keyPem,
        ...(replicationToken === undefined ? {} : { replicationToken }),
      })
      manifest = renderFederationSecret(exported)
    })
    writeFileSync(secret, manifest, { mode: 0o600 })
    this.#options.progress(`${primary.name}: federation secret exported (${secret})`)
    return manifest
  }

  #importSecret(plan: DatacenterPlan, manifest: string): DatacenterMaterial {
    const { secret } = filesOf(plan)
    writeFileSync(secret, manifest, { mode: 0o600 })
    return secondaryMaterial(parseFederationSecret(manifest, secret))
  }

  /** Sends calls between datacenters through the mesh gateway of the caller's datacenter, unless somebody set it otherwise. */
  async #callThroughGateways(primary: DatacenterPlan): Promise<void> {
    await this.client(primary).expect('PUT', '/v1/config', {
      query: { cas: 0 },
      body: { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } },
    })
  }

  /**
   * With access control nobody may call anybody: the demo services let everyone in, unless somebody has already said
   * otherwise. An intention that names the caller goes before these.
   */
  async #allowCalls(primary: DatacenterPlan): Promise<void> {
    for (const { name } of this.#options.plan.datacenters) {
      const to = `hello-${name}`
      const all = await this.client(primary).get(INTENTIONS)
      if (all.some(({ DestinationName }) => DestinationName === to)) continue
      // As the command makes it: one that is written as a config entry could not be followed by `intention create`.
      await this.client(primary).expect('POST', INTENTIONS.path, {
        body: { SourceName: '*', DestinationName: to, Action: 'allow' },
      })
    }
  }

  async #readsAll(plan: DatacenterPlan): Promise<void> {
    const client = this.client(plan)
    for (const other of this.#options.plan.datacenters) {
      if (other.name === plan.name) continue
      await this.#until(`${plan.name} to read the services of ${other.name}`, async () => {
        const services = await client.get(SERVICES, { query: { dc: other.name } })
        if (!(`hello-${other.name}` in services)) throw new Error('its demo service is not there yet')
      })
    }
    await this.#until(`the sidecar of ${plan.name}`, () => this.#passing(plan, sidecarOf(plan.name)))
    await this.#until(`${plan.name} to see all servers alive`, async () => {
      const members = await client.get(MEMBERS, { query: { wan: 1 } })
      const alive = members.filter(({ Status }) => Status === 1)
      const servers = this.#options.plan.datacenters.flatMap(serversOf)
      const missing = servers.length - alive.length
      if (missing > 0) throw new Error(`${missing} not alive yet`)
    })
  }

  async #until<T>(what: string, attempt: () => Promise<T>): Promise<T> {
    const deadline = systemClock.nowMs() + STEP_TIMEOUT_MS
    const failed = this.anyFailed()
    for (;;) {
      try {
        return await Promise.race([attempt(), failed])
      } catch (error) {
        if (localError.is(error, 'UP_PROCESS_ENDED')) throw error
        if (systemClock.nowMs() > deadline) {
          throw localError('UP_TIMEOUT', { what, seconds: STEP_TIMEOUT_MS / 1000, reason: messageOf(error) }, error)
        }
      }
      await sleep(systemClock, POLL_MS)
    }
  }
}
