/**
 * Runs a local federation: starts each datacenter's processes, waits until they are ready, and stops them.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { errorMessageOf, sleep, systemClock } from '#base'
import {
  AGENT_MEMBERS_RESOURCE,
  CATALOG_SERVICES_RESOURCE,
  HttpClient,
  INTENTIONS_RESOURCE,
  serviceHealthResource,
} from '#client'
import { string } from '#codec'
import { exportFederationSecret, parseFederationSecret, renderFederationSecret } from '#federation'
import {
  bootstrapAcls,
  createTokenWithPolicy,
  describeTokenLoss,
  processesNeedingTokens,
  readTokenFile,
  setDnsToken,
  type TokenOwner,
  tokenRevocationReason,
} from './access.ts'
import {
  type DatacenterSetupData,
  datacenterFilePaths,
  etcdBinary,
  isDatacenterSetUp,
  newPrimarySetupData,
  readCa,
  renewCertificateIfExpiring,
  replaceReplicationToken,
  secondarySetupData,
  writeDatacenterFiles,
} from './datacenter-files.ts'
import { localError } from './errors.ts'
import {
  type DatacenterPlan,
  datacenterServers,
  demoUpstreamDatacenter,
  type LocalFederationPlan,
  type ServerPlan,
  serversWithMeshGateway,
} from './plan.ts'
import { envWithTokenFile, HANSE_EXECUTABLE, type LocalProcess, startProcess } from './processes.ts'
import { isAllServerDataDeleted, markDatacenterSeeded, seededDatacenters } from './seeding.ts'

/** Delay before restarting a server that exited, in a datacenter with several servers. */
const RESTART_MS = 1_000
/** Timeout of each startup step. */
const STEP_TIMEOUT_MS = 60_000
const POLL_MS = 25
const DEMO = fileURLToPath(new URL('./demo-service.ts', import.meta.url))

/**
 * Arguments that start a built-in proxy. Draining is disabled because all datacenters stop together, so no downstream
 * connections remain.
 */
const BUILT_IN_PROXY_ARGS = ['proxy', '-drain-timeout=0s']
const sidecarOf = (datacenter: string) => `hello-${datacenter}-sidecar-proxy`

export interface LocalFederationRunnerOptions {
  readonly plan: LocalFederationPlan
  /** The environment that child processes inherit. */
  readonly env: Readonly<Record<string, string | undefined>>
  readonly progress: (line: string) => void
}

export class LocalFederationRunner {
  readonly #options: LocalFederationRunnerOptions
  readonly #processes: LocalProcess[] = []
  readonly #clients = new Map<string, HttpClient>()
  #managementToken: string | undefined
  /** Processes that are restarted when they exit. If any other process exits, the federation stops. */
  readonly #restartable = new Set<LocalProcess>()
  /** The datacenters that completed their first start in an earlier run. */
  readonly #seeded: ReadonlySet<DatacenterPlan>
  readonly #emptied: ReadonlySet<DatacenterPlan>
  #stopping = false

  constructor(options: LocalFederationRunnerOptions) {
    this.#options = options
    const { datacenters } = options.plan
    this.#emptied = new Set(datacenters.filter(isAllServerDataDeleted))
    this.#seeded = new Set(seededDatacenters(datacenters))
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

  async #withClient<T>(
    server: ServerPlan,
    token: string | undefined,
    task: (client: HttpClient) => Promise<T>,
  ): Promise<T> {
    const client = this.#clientAs(server, token)
    try {
      return await task(client)
    } finally {
      client.close()
    }
  }

  /**
   * Starts all processes and resolves once every datacenter can query every other datacenter. @throws UP_PROCESS_ENDED,
   * UP_REVOKED, UP_TIMEOUT
   */
  async start(): Promise<void> {
    const [primary, ...secondaries] = this.#options.plan.datacenters
    if (!primary) return
    const resumed = isDatacenterSetUp(primary)
    const etcd = etcdBinary(this.#options.env)
    for (const plan of this.#options.plan.datacenters.filter(isDatacenterSetUp)) renewCertificateIfExpiring(plan)
    if (!resumed) writeDatacenterFiles(primary, newPrimarySetupData(primary.name, this.#options.plan), etcd)
    this.#options.progress(`${primary.name}: ${resumed ? 'resuming' : 'starting'} the primary datacenter`)
    await this.#startDatacenter(primary)
    if (!this.#seeded.has(primary)) {
      await this.#callThroughGateways(primary)
      if (this.#options.plan.acls) await this.#allowCalls(primary)
    }
    markDatacenterSeeded(primary)
    const secret = await this.#exportSecret(primary)
    await Promise.all(
      secondaries.map(async (plan) => {
        if (isDatacenterSetUp(plan)) this.#updateReplicationToken(plan, primary, secret)
        else writeDatacenterFiles(plan, this.#importSecret(plan, secret), etcd)
        this.#options.progress(`${plan.name}: starting, with the federation secret of ${primary.name}`)
        await this.#startDatacenter(plan)
      }),
    )
    this.#options.progress('waiting until every datacenter can query every other through the mesh gateways')
    await Promise.all(this.#options.plan.datacenters.map((plan) => this.#waitForFederation(plan)))
  }

  async stop(): Promise<void> {
    this.#stopping = true
    for (const client of this.#clients.values()) client.close()
    await Promise.all(this.#processes.map((each) => each.stop()))
  }

  /**
   * Rejects when a child process exits unexpectedly. In a datacenter with several servers, a server that exits is
   * restarted instead.
   */
  anyFailed(): Promise<never> {
    return Promise.race(this.#processes.filter((each) => !this.#restartable.has(each)).map((each) => each.failed))
  }

  /**
   * Starts a server in a datacenter with several servers, and restarts the server whenever it exits. The other servers
   * keep serving meanwhile.
   */
  #startRestartableServer(plan: DatacenterPlan, position: number): void {
    const { name, config } = datacenterFilePaths(plan).server(position)
    const process = this.#start(plan, name, ['agent', '-config-file', config])
    this.#restartable.add(process)
    process.failed.catch(async (error: unknown) => {
      if (this.#stopping) return
      this.#options.progress(`${errorMessageOf(error).split('\n')[0]}; restarting it`)
      await sleep(systemClock, RESTART_MS)
      this.#processes.splice(this.#processes.indexOf(process), 1)
      this.#restartable.delete(process)
      if (!this.#stopping) this.#startRestartableServer(plan, position)
    })
  }

  async #startServer(plan: DatacenterPlan): Promise<void> {
    for (const [position] of datacenterServers(plan).entries()) {
      const { name, config, data } = datacenterFilePaths(plan).server(position)
      mkdirSync(data, { recursive: true, mode: 0o700 })
      if (plan.others.length > 0) this.#startRestartableServer(plan, position)
      else this.#start(plan, name, ['agent', '-config-file', config])
    }
    await Promise.all(datacenterServers(plan).map((server) => this.#waitForLeader(plan, server)))
    if (this.#options.plan.acls) await this.#createTokens(plan)
    if (!plan.primary) markDatacenterSeeded(plan)
  }

  /** Waits until a server reports a leader. */
  #waitForLeader(plan: DatacenterPlan, server: ServerPlan): Promise<void> {
    return this.#withClient(server, undefined, (client) =>
      this.#retryStep(`${server.node} of ${plan.name}`, async () => {
        const leader = await client.get({ path: '/v1/status/leader', kind: string })
        if (leader === '') throw new Error('no leader yet')
      }),
    )
  }

  /**
   * Creates a datacenter's ACL tokens. The primary creates them from scratch. A secondary creates them using only the
   * federation secret.
   */
  async #createTokens(plan: DatacenterPlan): Promise<void> {
    const { name, primary } = plan
    const isDue = (owner: TokenOwner) => !this.#seeded.has(plan) || !readTokenFile(plan, owner)
    if (primary) {
      if (this.#seeded.has(plan) && isDue('bootstrap')) {
        const { effect, remedy } = describeTokenLoss('bootstrap')
        throw localError('UP_REVOKED', {
          path: datacenterFilePaths(plan).token('bootstrap'),
          reason: `the file is missing or empty, and ${effect}`,
          remedy,
        })
      }
      if (isDue('bootstrap')) {
        await this.#withClient(plan, undefined, (client) =>
          this.#retryStep(`the ACL bootstrap in ${name}`, () => bootstrapAcls(client, plan)),
        )
      }
      this.#managementToken = readTokenFile(plan, 'bootstrap')
      for (const seeded of this.#seeded) await this.#reportRevokedTokens(plan, seeded)
    }
    const due = processesNeedingTokens(plan).filter(isDue)
    // After the first start, a secondary also uses the management token, because the replication token in the
    // federation secret may have been revoked since.
    const token = primary || this.#seeded.has(plan) ? this.#managementToken : this.#replicationToken(plan)
    await this.#withClient(plan, token, (client) =>
      this.#retryStep(`the tokens of ${name}`, () =>
        Promise.all(due.map((owner) => createTokenWithPolicy(client, plan, owner))),
      ),
    )
    if (due.includes('dns') || this.#emptied.has(plan))
      await this.#retryStep(`the DNS token in ${name}`, () => setDnsToken(this.client(plan), plan))
    this.#options.progress(`${name}: ACLs deny by default, and each process has its own token`)
  }

  /**
   * Reports a datacenter's revoked tokens. Queries the primary, because a secondary's replica may be stale.
   *
   * @throws UP_REVOKED if startup needs the revoked token
   */
  async #reportRevokedTokens(primary: DatacenterPlan, plan: DatacenterPlan): Promise<void> {
    for (const owner of ['bootstrap', ...processesNeedingTokens(plan)] as const) {
      const token = readTokenFile(plan, owner)
      if (!token) continue
      const how = await this.#withClient(primary, token, (client) =>
        this.#retryStep(`the ${owner} token of ${plan.name}`, () => tokenRevocationReason(client)),
      )
      if (how === undefined) continue
      const { effect, remedy } = describeTokenLoss(owner)
      const path = datacenterFilePaths(plan).token(owner)
      const reason = `${how}, and ${effect}`
      // A revoked replication or DNS token causes only a warning. The servers persist these two tokens, so the user may
      // already have replaced the revoked token through the API.
      if (owner !== 'replication' && owner !== 'dns') throw localError('UP_REVOKED', { path, reason, remedy })
      this.#options.progress(`WARNING: cannot use the token in "${path}": ${reason}\nhint: ${remedy}`)
    }
  }

  /** Re-imports the federation secret if the primary has a new replication token. */
  #updateReplicationToken(plan: DatacenterPlan, primary: DatacenterPlan, manifest: string): void {
    if (!this.#options.plan.acls) return
    const [former, token] = [this.#replicationToken(plan), this.#replicationToken(primary)]
    if (former === undefined || token === undefined || former === token) return
    replaceReplicationToken(plan, former, token)
    this.#importSecret(plan, manifest)
  }

  #replicationToken(plan: DatacenterPlan): string | undefined {
    const { secret } = datacenterFilePaths(plan)
    return parseFederationSecret(readFileSync(secret, 'utf8'), secret).replicationToken
  }

  async #startDatacenter(plan: DatacenterPlan): Promise<void> {
    const { ports, name } = plan
    // Start the demo service before registering it, so that its first health check passes. A failed check is retried
    // only after ten seconds.
    this.#startDemo(plan)
    await this.#startServer(plan)
    if (plan.tunnels === 'accept' && !this.#seeded.has(plan)) await this.#bindIssuers(plan)
    for (const [position, server] of serversWithMeshGateway(plan).entries()) this.#startGateway(plan, server, position)
    const http = `127.0.0.1:${ports.http}`
    const sidecar = [...this.#proxy(plan, 0, 0), '-proxy-id', sidecarOf(name), '-http-addr', http]
    // The built-in sidecar can start now, because it waits until it is registered. Envoy can start only after the
    // registration.
    if (!plan.envoy) this.#start(plan, 'sidecar', sidecar, 'demo-service')
    await this.#withClient(plan, readTokenFile(plan, 'demo-service'), (client) =>
      this.#retryStep(`the registration of hello-${name}`, () =>
        client.expect('PUT', '/v1/agent/service/register', { body: this.#demoService(plan) }),
      ),
    )
    if (plan.envoy) this.#start(plan, 'sidecar', sidecar, 'demo-service')
    await this.#retryStep(`the demo service of ${name}`, () => this.#requirePassingInstances(plan, `hello-${name}`))
    const gateways = serversWithMeshGateway(plan).length
    await this.#retryStep(`the mesh gateway of ${name}`, () =>
      this.#requirePassingInstances(plan, 'mesh-gateway', gateways),
    )
    const servers = datacenterServers(plan).length
    const what = servers === 1 ? 'server' : `${servers} servers`
    this.#options.progress(`${name}: ${what}, mesh gateway and demo service are up`)
  }

  /** Tunnels need issuer binding. An invitation would turn it on; with the federation secret, a rotation does. */
  async #bindIssuers(primary: DatacenterPlan): Promise<void> {
    await this.#retryStep(`the rotation of the mesh root in ${primary.name}`, () =>
      this.client(primary).expect('PUT', '/v1/federation/rotation', { body: { Target: 'mesh-root' } }),
    )
  }

  #startGateway(plan: DatacenterPlan, { ports }: ServerPlan, position: number): void {
    const address = `127.0.0.1:${ports.gateway}`
    const args = [...this.#proxy(plan, position, position + 1), '-gateway=mesh', '-register', '-expose-servers']
    const name = position === 0 ? 'mesh-gateway' : `mesh-gateway-${position}`
    const at = ['-address', address, '-http-addr', `127.0.0.1:${ports.http}`]
    if (plan.tunnels !== 'outbound') at.push('-wan-address', address)
    if (plan.tunnels === 'accept') args.push('-accept-tunnels')
    if (plan.tunnels) args.push('-drain-timeout=0s')
    this.#start(plan, name, [...args, ...at], 'mesh-gateway')
  }

  /**
   * Returns the command line that starts a proxy with the selected data plane.
   *
   * @param server - index of the server that configures the proxy
   * @param admin - for Envoy, the index of the proxy's admin port
   */
  #proxy({ envoy }: DatacenterPlan, server: number, admin: number): readonly string[] {
    if (!envoy) return ['connect', ...BUILT_IN_PROXY_ARGS]
    const binary = this.#options.env['HANSE_ENVOY']
    const at = ['-admin-bind', `127.0.0.1:${envoy.admin[admin]}`, '-grpc-addr', `127.0.0.1:${envoy.grpc[server]}`]
    return ['connect', 'envoy', ...at, ...(binary ? ['-envoy-binary', binary] : [])]
  }

  /** Returns the demo service's registration, with a sidecar whose upstream is the next datacenter's demo service. */
  #demoService(plan: DatacenterPlan): object {
    const { name, ports } = plan
    const { name: next } = demoUpstreamDatacenter(this.#options.plan, plan)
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
          // Define the sidecar's checks explicitly, because the default check interval of ten seconds would delay the
          // first call too long.
          Checks: [
            { Name: 'Connect Sidecar Listening', TCP: `127.0.0.1:${ports.sidecar}`, Interval: '1s' },
            { Name: `Connect Sidecar Aliasing hello-${name}`, AliasService: `hello-${name}` },
          ],
        },
      },
    }
  }

  async #requirePassingInstances(plan: DatacenterPlan, service: string, instances = 1): Promise<void> {
    const found = await this.client(plan).get(serviceHealthResource(service), { query: { passing: true } })
    if (found.length < instances) throw new Error(`no passing instance of "${service}" yet`)
  }

  /** Starts a Hanse process, with the token of `owner` if ACLs are enabled. */
  #start(plan: DatacenterPlan, name: string, args: readonly string[], owner?: TokenOwner): LocalProcess {
    const file = owner === undefined || !this.#options.plan.acls ? undefined : datacenterFilePaths(plan).token(owner)
    const env = envWithTokenFile(this.#options.env, file)
    const process = this.#process(plan, name, HANSE_EXECUTABLE, args, env)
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
    // An interrupted startup continues briefly in the background. The startup must not start more processes then,
    // because nothing would stop them.
    if (this.#stopping) throw new Error('the federation is being stopped')
    return startProcess({
      name: `${name} of ${plan.name}`,
      command,
      args,
      logFile: datacenterFilePaths(plan).log(name),
      env,
    })
  }

  /** Exports the federation secret to a manifest file, as a secondary's operator would receive it. */
  async #exportSecret(primary: DatacenterPlan): Promise<string> {
    const { secret } = datacenterFilePaths(primary)
    const ca = readCa(primary)
    let manifest = ''
    await this.#retryStep(`the federation secret of ${primary.name}`, async () => {
      const replicationToken = this.#options.plan.acls ? readTokenFile(primary, 'replication') : undefined
      const exported = await exportFederationSecret(this.client(primary), {
        ca: () => ({ caCert: ca.certPem, caKey: ca.keyPem }),
        ...(replicationToken === undefined ? {} : { replicationToken }),
      })
      manifest = renderFederationSecret(exported)
    })
    writeFileSync(secret, manifest, { mode: 0o600 })
    this.#options.progress(`${primary.name}: federation secret exported (${secret})`)
    return manifest
  }

  #importSecret(plan: DatacenterPlan, manifest: string): DatacenterSetupData {
    const { secret } = datacenterFilePaths(plan)
    writeFileSync(secret, manifest, { mode: 0o600 })
    return secondarySetupData(parseFederationSecret(manifest, secret))
  }

  /**
   * Creates proxy-defaults with mesh gateway mode `local`, so that cross-datacenter calls leave through the source
   * datacenter's gateway. Existing proxy-defaults are left unchanged.
   */
  async #callThroughGateways(primary: DatacenterPlan): Promise<void> {
    await this.client(primary).expect('PUT', '/v1/config', {
      query: { cas: 0 },
      body: { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } },
    })
  }

  /**
   * Creates an allow intention with a wildcard source for each demo service that has no intentions yet, because the
   * default ACL policy denies all calls. An intention with a specific source service takes precedence over the
   * wildcard.
   */
  async #allowCalls(primary: DatacenterPlan): Promise<void> {
    for (const { name } of this.#options.plan.datacenters) {
      const to = `hello-${name}`
      const all = await this.client(primary).get(INTENTIONS_RESOURCE)
      if (all.some(({ DestinationName }) => DestinationName === to)) continue
      // Use the intentions API, as the CLI does, because `intention create` cannot add to intentions that were written
      // as a config entry.
      await this.client(primary).expect('POST', INTENTIONS_RESOURCE.path, {
        body: { SourceName: '*', DestinationName: to, Action: 'allow' },
      })
    }
  }

  async #waitForFederation(plan: DatacenterPlan): Promise<void> {
    const client = this.client(plan)
    for (const other of this.#options.plan.datacenters) {
      if (other.name === plan.name) continue
      await this.#retryStep(`${plan.name} to list the services of ${other.name}`, async () => {
        const services = await client.get(CATALOG_SERVICES_RESOURCE, { query: { dc: other.name } })
        if (!(`hello-${other.name}` in services)) throw new Error('its demo service is not registered yet')
      })
    }
    await this.#retryStep(`the sidecar of ${plan.name}`, () =>
      this.#requirePassingInstances(plan, sidecarOf(plan.name)),
    )
    await this.#retryStep(`${plan.name} to see all servers alive`, async () => {
      const members = await client.get(AGENT_MEMBERS_RESOURCE, { query: { wan: 1 } })
      const alive = members.filter(({ Status }) => Status === 1)
      const servers = this.#options.plan.datacenters.flatMap(datacenterServers)
      const missing = servers.length - alive.length
      if (missing > 0) throw new Error(`${missing} not alive yet`)
    })
  }

  async #retryStep<T>(what: string, attempt: () => Promise<T>): Promise<T> {
    const deadline = systemClock.nowMs() + STEP_TIMEOUT_MS
    const failed = this.anyFailed()
    for (;;) {
      try {
        return await Promise.race([attempt(), failed])
      } catch (error) {
        if (localError.is(error, 'UP_PROCESS_ENDED')) throw error
        if (systemClock.nowMs() > deadline) {
          throw localError(
            'UP_TIMEOUT',
            { what, seconds: STEP_TIMEOUT_MS / 1000, reason: errorMessageOf(error) },
            error,
          )
        }
      }
      await sleep(systemClock, POLL_MS)
    }
  }
}
