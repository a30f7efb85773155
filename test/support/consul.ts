/**
 * A datacenter of real Consul processes (`HANSE_CONSUL`), to which a test can add Hanse servers and agents.
 *
 * As on real machines, every node has its own address and all nodes use the same ports, which `auto_encrypt` relies on.
 * The addresses are in 127.0.0.0/8, and the ports are free ones. The settings use the names of Consul 1.7, which Hanse
 * also reads, so either program can start from a node's file and data directory.
 */
import assert from 'node:assert/strict'
import { randomInt, randomUUID } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { env } from 'node:process'
import type { PemCertAndKey } from '#codec'
import { findFreePorts } from '#local'
import { etcdBinary } from './etcd.ts'
import { GOSSIP_KEY, makeCa, makeCertificate, type Settings } from './etcd-datacenter.ts'
import { eventually } from './eventually.ts'
import { HANSE, type Program, Programs } from './programs.ts'

const PORT_NAMES = ['http', 'dns', 'grpc', 'server', 'serf_lan', 'serf_wan', 'etcdClient', 'etcdPeer'] as const
const REQUEST_TIMEOUT_MS = 20_000
/** Lets an agent register any node, and the servers replicate. */
const AGENT_RULES = 'node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }'
/** On a busy machine, a Consul 1.7 client agent sometimes panics with this frame before it contacts any other node. */
const CONSUL_STARTUP_PANIC = '(*Manager).checkServers(0x0,'

export type Ports = Readonly<Record<(typeof PORT_NAMES)[number], number>>
export type Product = 'consul' | 'hanse'

/** Path of the Consul binary. @throws if `HANSE_CONSUL` is not set */
export function consulBinary(): string {
  const binary = env['HANSE_CONSUL']
  if (!binary) throw new Error('this test needs Consul: run "npm run test:takeover", or set HANSE_CONSUL to its path')
  return binary
}

export interface ConsulDatacenterOptions {
  /** Defaults to "dc1". */
  readonly name?: string
  /** ACLs with default deny, TLS with `auto_encrypt`, and gossip encryption. Defaults to true. */
  readonly secure?: boolean
  /** Makes this datacenter a secondary, with the primary's agent CA and tokens. Its servers join the WAN pool. */
  readonly primary?: ConsulDatacenter
  /** Added to the settings of every node. */
  readonly settings?: Settings
}

export interface ApiResponse {
  readonly status: number
  readonly headers: Headers
  readonly text: string
}

/** One machine. It runs Consul or Hanse, from the same configuration file and data directory. */
export class DatacenterNode {
  readonly name: string
  readonly address: string
  readonly configFile: string
  readonly dataDir: string
  /** Written to `configFile` at each start. */
  settings: Settings
  readonly #datacenter: ConsulDatacenter
  #program: Program | undefined

  constructor(datacenter: ConsulDatacenter, name: string, address: string, settings: Settings) {
    this.#datacenter = datacenter
    this.name = name
    this.address = address
    this.configFile = join(datacenter.root, `${name}.json`)
    this.dataDir = join(datacenter.root, name)
    this.settings = { node_name: name, data_dir: this.dataDir, bind_addr: address, client_addr: address, ...settings }
  }

  get httpAddress(): string {
    return `${this.address}:${this.#datacenter.ports.http}`
  }

  get lanAddress(): string {
    return `${this.address}:${this.#datacenter.ports.serf_lan}`
  }

  get wanAddress(): string {
    return `${this.address}:${this.#datacenter.ports.serf_wan}`
  }

  get program(): Program {
    assert.ok(this.#program, `${this.name} was started`)
    return this.#program
  }

  /** The environment of a `consul` or `hanse` command that calls this node with the management token. */
  get env(): Record<string, string> {
    return { CONSUL_HTTP_ADDR: this.httpAddress, CONSUL_HTTP_TOKEN: this.#datacenter.token }
  }

  writeConfig(): void {
    writeFileSync(this.configFile, JSON.stringify(this.settings))
  }

  start(product: Product, env: Record<string, string> = {}): this {
    this.writeConfig()
    const command = [product === 'consul' ? consulBinary() : HANSE, 'agent', '-config-file', this.configFile]
    this.#program = this.#datacenter.programs.start(`${product} ${this.name}`, command, { env })
    return this
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.program.stop(signal)
  }

  /** Sends a request, by default with the management token. A body that is no string or buffer is sent as JSON. */
  async request(method: string, path: string, body?: unknown, token = this.#datacenter.token): Promise<ApiResponse> {
    const isRaw = typeof body === 'string' || body instanceof Uint8Array
    const response = await fetch(`http://${this.httpAddress}/v1/${path}`, {
      method,
      headers: { 'X-Consul-Token': token },
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      ...(body === undefined ? {} : { body: isRaw ? (body as string) : JSON.stringify(body) }),
    })
    return { status: response.status, headers: response.headers, text: await response.text() }
  }

  /** Like `request()`, but asserts status 200 and parses the JSON response. */
  async api<T = unknown>(method: string, path: string, body?: unknown, token?: string): Promise<T> {
    const { status, text } = await this.request(method, path, body, token)
    assert.equal(status, 200, `${method} ${path} on ${this.name}: ${text}`)
    return (text === '' ? undefined : JSON.parse(text)) as T
  }

  /** Waits until a consistent read through this node succeeds. */
  async serves(): Promise<void> {
    await eventually(`${this.name} serves`, () => {
      if (!this.program.running && this.program.output.includes(CONSUL_STARTUP_PANIC)) this.start('consul')
      return this.api('GET', 'catalog/nodes?consistent')
    }).catch((error) => {
      throw new Error(`${error.message}\n${this.program.output.slice(-3_000)}`)
    })
  }
}

export class ConsulDatacenter {
  readonly name: string
  readonly root: string
  readonly ports: Ports
  readonly programs = new Programs()
  /** The management token, or "" without ACLs. */
  readonly token: string
  readonly agentToken: string
  /** The agent CA. Its certificate is in the file `caFile`. */
  readonly ca: PemCertAndKey
  readonly caFile: string
  readonly nodes: DatacenterNode[] = []
  /** The nodes of `startServers()`. */
  readonly servers: DatacenterNode[] = []
  readonly #options: ConsulDatacenterOptions
  readonly #secure: boolean
  readonly #network = `127.${randomInt(1, 255)}.${randomInt(0, 256)}`

  private constructor(options: ConsulDatacenterOptions, ports: Ports) {
    const { name = 'dc1', primary, secure = true } = options
    this.#options = options
    this.#secure = secure
    this.name = name
    this.ports = ports
    this.root = mkdtempSync(join(tmpdir(), `hanse-consul-${name}-`))
    this.token = primary?.token ?? (secure ? randomUUID() : '')
    this.agentToken = primary?.agentToken ?? (secure ? randomUUID() : '')
    this.ca = primary?.ca ?? makeCa()
    this.caFile = join(this.root, 'ca.pem')
    writeFileSync(this.caFile, this.ca.certPem)
  }

  /** Creates a datacenter without nodes. Its processes and files are removed after the test. */
  static async make(
    context: { after(end: () => Promise<void>): unknown },
    options: ConsulDatacenterOptions = {},
  ): Promise<ConsulDatacenter> {
    const free = await findFreePorts(PORT_NAMES.length)
    const ports = Object.fromEntries(PORT_NAMES.map((name, at) => [name, free[at]])) as Ports
    const datacenter = new ConsulDatacenter(options, ports)
    context.after(() => datacenter.#remove())
    return datacenter
  }

  /** Starts Consul servers named consul-1, consul-2, …, and waits until they serve, with a CA and the agent token. */
  async startServers(count = 1, settings: Settings = {}): Promise<readonly [DatacenterNode, ...DatacenterNode[]]> {
    const { primary } = this.#options
    const wan = primary ? { retry_join_wan: primary.servers.map(({ wanAddress }) => wanAddress) } : {}
    const performance = { raft_multiplier: 2, leave_drain_time: '100ms' }
    const servers = this.addServers('consul', count, { performance, ...wan, ...settings })
    this.servers.push(...servers)
    for (const server of servers) server.start('consul')
    const [first] = servers
    await first.serves()
    if (this.#secure && !primary) {
      // Each Consul server leaves the legacy ACL mode by itself, and rejects the ACL API until then.
      for (const server of servers)
        await eventually(`${server.name} serves the ACL API`, () => server.api('GET', 'acl/policies?stale'))
      await eventually('the agent policy exists', () =>
        first.api('PUT', 'acl/policy', { Name: 'agents', Rules: AGENT_RULES }),
      )
      await first.api('PUT', 'acl/token', { SecretID: this.agentToken, Policies: [{ Name: 'agents' }] })
    }
    if (this.#secure && primary) {
      // If its first round fails in the legacy mode, Consul has the tokens seconds before their policies, and denies all.
      for (const server of servers)
        await eventually(`${server.name} has replicated the policies`, async () =>
          assert.notDeepEqual(await server.api('GET', 'acl/policies?stale'), []),
        )
    }
    await eventually('Consul has a CA', async () => {
      assert.ok((await first.api<{ ActiveRootID: string }>('GET', 'connect/ca/roots')).ActiveRootID)
    })
    return servers
  }

  /** Starts Hanse servers named hanse-1, hanse-2, …, outside Consul's pools. More than one use managed etcd. */
  async startHanseServers(count = 1, settings: Settings = {}): Promise<readonly [DatacenterNode, ...DatacenterNode[]]> {
    const servers = this.addHanseServers(count, settings)
    for (const server of servers) server.start('hanse')
    await Promise.all(servers.map((server) => server.program.says('serving: ')))
    return servers
  }

  /** Like `startHanseServers()`, but does not start them. */
  addHanseServers(count = 1, settings: Settings = {}): readonly [DatacenterNode, ...DatacenterNode[]] {
    const { etcdClient: client_port, etcdPeer: peer_port } = this.ports
    const store = count > 1 ? { store: { etcd: { binary: etcdBinary(), client_port, peer_port } } } : {}
    return this.addServers('hanse', count, { ...store, ...settings })
  }

  /** Starts a client agent that joins the servers of `startServers()`, unless `settings` has its own `retry_join`. */
  async startAgent(name: string, settings: Settings = {}, product: Product = 'consul'): Promise<DatacenterNode> {
    const agent = this.addAgent(name, settings).start(product)
    await agent.serves()
    return agent
  }

  /** Like `startAgent()`, but does not start it. */
  addAgent(name: string, settings: Settings = {}): DatacenterNode {
    const tls = {
      ca_file: this.caFile,
      verify_outgoing: true,
      verify_server_hostname: true,
      auto_encrypt: { tls: true },
    }
    return this.#add(name, {
      retry_join: this.servers.map(({ lanAddress }) => lanAddress),
      ...(this.#secure ? { ...tls, acl: this.aclSettings({ agent: this.agentToken }) } : {}),
      ...settings,
    })
  }

  /** Adds servers that join each other, without starting them. `prefix` is the start of their names. */
  addServers(prefix: string, count: number, settings: Settings = {}): readonly [DatacenterNode, ...DatacenterNode[]] {
    const addresses = Array.from({ length: count }, (_, at) => this.#addressAt(this.nodes.length + at))
    const retry_join = addresses.map((address) => `${address}:${this.ports.serf_lan}`)
    const shared = {
      server: true,
      bootstrap_expect: count,
      ...(count > 1 ? { retry_join } : {}),
      ...(this.#secure ? this.#serverSecurity(prefix, addresses) : {}),
    }
    const [first, ...others] = addresses.map((_, at) => this.#add(`${prefix}-${at + 1}`, { ...shared, ...settings }))
    assert.ok(first)
    return [first, ...others]
  }

  /** The `acl` block of a node, with the given `acl.tokens`. */
  aclSettings(tokens: Readonly<Record<string, string>>): Settings {
    return { enabled: true, default_policy: 'deny', down_policy: 'extend-cache', tokens }
  }

  #serverSecurity(prefix: string, addresses: readonly string[]): Settings {
    const folder = join(this.root, `${prefix}-tls`)
    mkdirSync(folder, { recursive: true })
    const { cert, key } = makeCertificate(folder, this.ca, `server.${this.name}.consul`, ['127.0.0.1', ...addresses])
    const acl = this.#options.primary
      ? { ...this.aclSettings({ agent: this.agentToken, replication: this.token }), enable_token_replication: true }
      : this.aclSettings({ master: this.token, agent: this.agentToken })
    return {
      ca_file: this.caFile,
      cert_file: cert,
      key_file: key,
      verify_incoming_rpc: true,
      verify_outgoing: true,
      verify_server_hostname: true,
      auto_encrypt: { allow_tls: true },
      acl,
    }
  }

  #add(name: string, settings: Settings): DatacenterNode {
    const { http, dns, grpc, server, serf_lan, serf_wan } = this.ports
    const node = new DatacenterNode(this, name, this.#addressAt(this.nodes.length), {
      datacenter: this.name,
      primary_datacenter: this.#options.primary?.name ?? this.name,
      disable_update_check: true,
      disable_host_node_id: true,
      connect: { enabled: true },
      retry_interval: '1s',
      retry_interval_wan: '1s',
      ports: { http, dns, grpc, server, serf_lan, serf_wan },
      ...(this.#secure ? { encrypt: GOSSIP_KEY } : {}),
      ...this.#options.settings,
      ...settings,
    })
    this.nodes.push(node)
    return node
  }

  #addressAt(at: number): string {
    return `${this.#network}.${at + 1}`
  }

  async #remove(): Promise<void> {
    await this.programs.stop()
    // A killed Hanse server leaves its etcd member behind.
    for (const line of this.programs.running()) {
      try {
        process.kill(Number.parseInt(line, 10), 'SIGKILL')
      } catch {
        // The process has already exited.
      }
    }
    rmSync(this.root, { recursive: true, force: true, maxRetries: 5 })
  }
}
