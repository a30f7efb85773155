/**
 * The federation of the fault test: ACLs, Envoy and default timings. It needs network and mount
 * namespaces of its own, where each machine is an address on the loopback interface.
 *
 *     dc1: servers s1, s2, s3 on etcd                           dc2, invited: the server s4 on SQLite
 *          client agent "app", with web (TCP)                        api (HTTP)
 *          client agent "edge", with a mesh gateway ──── WAN ─────── a mesh gateway
 *
 * web and api call each other. A third service, guest, is Connect-native, and is the caller that the test denies.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { ACLToken, IssuedCert, ProxiesReply } from '#codec'
import type { Datacenter } from '../../support/datacenter.ts'
import { ENVOY } from '../../support/envoy.ts'
import { EtcdCluster } from '../../support/etcd.ts'
import { eventually } from '../../support/eventually.ts'
import { TestBed } from '../../support/federation.ts'
import { invite, joined, localManagementToken, makeInvited } from '../../support/invited.ts'
import { HANSE, type Program } from '../../support/programs.ts'
import { Application, callAsGuest, callUpstream, type Identity } from './calls.ts'

const MANAGEMENT = 'c0000000-0000-4000-8000-00000000000a'
const HOSTS = { s1: '10.1.0.1', s2: '10.1.0.2', s3: '10.1.0.3', app: '10.1.0.10', edge: '10.1.0.11', s4: '10.2.0.1' }
const VERIFIES_SERVERS = { verify_outgoing: true, verify_server_hostname: true }
const ACL = { enabled: true, default_policy: 'deny' }
const SERVERS = ['s1', 's2', 's3'] as const
const PORTS = { http: 8500, dns: 8600, server: 8300, serf_lan: 8301, serf_wan: 8302, grpc: 8502 }
const SKIP_UNKNOWN = { unknownKeys: 'skip' } as const
const SIDECAR_PORT = 21_000
export const WAN = { dc1: '198.51.100.1', dc2: '198.51.100.2' }
export const ETCD_QUOTA_BYTES = 32 << 20
export const DISK_SIZE = '8g'

export const SERVICES = ['web', 'api'] as const
export type Service = (typeof SERVICES)[number]
export type Place = 'dc1' | 'dc2'
export type ProxyName = Service | `gateway of ${Place}`

/** `upstream` is the port on which the service calls the other one. */
export const LAYOUT = {
  web: { place: 'dc1', port: 8081, upstream: 9191, calls: 'api' },
  api: { place: 'dc2', port: 8082, upstream: 9192, calls: 'web' },
} as const

/** Each server reaches etcd at an address of its own, so that one server can be cut off. */
export const etcdHostOf = (server: Datacenter): string => `127.0.1.${server.host.split('.')[3]}`

const run = (program: string, ...words: readonly string[]) => execFileSync(program, words)

interface Proxy {
  readonly agent: Datacenter
  readonly words: readonly string[]
  token: ACLToken
  program?: Program
}

export class World {
  readonly bed = new TestBed()
  readonly applications = { web: new Application(), api: new Application() }
  /** The directory of s4. Its `data` is a file system of its own. */
  readonly secondaryFolder = join(this.bed.root, 'dc2')
  etcd!: EtcdCluster
  servers: readonly Datacenter[] = []
  app!: Datacenter
  secondary!: Datacenter
  faultyServer: Datacenter | undefined
  /** Whether web's application sends TLS to its upstream, whose protocol is HTTP. */
  webSendsTls = false
  readonly registrationTokens = new Map<Service, ACLToken>()
  readonly #proxies = new Map<ProxyName, Proxy>()
  readonly #guests = new Map<Service, Identity>()

  async start(): Promise<void> {
    run('ip', 'link', 'set', 'lo', 'up')
    for (const host of [...Object.values(HOSTS), ...Object.values(WAN)]) run('ip', 'addr', 'add', host, 'dev', 'lo')
    run('nft', 'add table ip faults; add chain ip faults input { type filter hook input priority 0; }')
    await Promise.all(SERVICES.map((service) => this.applications[service].listen(LAYOUT[service].port)))
    const args = ['--listen-client-urls', 'http://0.0.0.0:2379', '--quota-backend-bytes', String(ETCD_QUOTA_BYTES)]
    this.etcd = await EtcdCluster.start(1, { args })
    await this.#startServers()
    const [app, edge] = await Promise.all([this.#startClient('app'), this.#startClient('edge')])
    this.app = app
    await this.#startGateway('dc1', edge)
    await this.#startSecondary()
    // The invitation changes dc1's issuer, and a certificate from before it would take up to 30 seconds to renew.
    await Promise.all([this.#startGateway('dc2', this.secondary), ...SERVICES.map((each) => this.#startService(each))])
  }

  async stop(): Promise<void> {
    await Promise.all([
      this.bed.programs.stop(),
      this.etcd?.stop(),
      ...SERVICES.map((s) => this.applications[s].close()),
    ])
    if (this.secondary) run('umount', join(this.secondaryFolder, 'data'))
    await this.bed.stop()
  }

  #makeAgent(node: keyof typeof HOSTS, settings: object): Promise<Datacenter> {
    const shared = { bootstrap_expect: undefined, retry_join: SERVERS.map((s) => HOSTS[s]) }
    const place = { name: 'dc1', node, label: node, host: HOSTS[node], ports: PORTS }
    return this.bed.make({ ...place, token: MANAGEMENT, settings: { ...shared, ...settings } })
  }

  async #startServers(): Promise<void> {
    this.servers = await Promise.all(
      SERVERS.map((node, at) =>
        this.#makeAgent(node, {
          store: { etcd: { endpoints: [`http://127.0.1.${at + 1}:2379`] } },
          acl: { ...ACL, tokens: { initial_management: MANAGEMENT } },
          auto_encrypt: { allow_tls: true },
        }),
      ),
    )
    await this.startAgents(this.servers)
    for (const body of [
      { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } },
      { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
    ]) {
      await this.write('PUT', '/v1/config', body)
    }
    for (const service of SERVICES) await this.allow(LAYOUT[service].calls, service)
    await this.allowGuest()
  }

  async #startClient(node: 'app' | 'edge'): Promise<Datacenter> {
    const identity = { NodeIdentities: [{ NodeName: node, Datacenter: 'dc1' }] }
    const { SecretID } = ACLToken.fromJson(await this.write('PUT', '/v1/acl/token', identity), '', SKIP_UNKNOWN)
    const agent = await this.#makeAgent(node, {
      ...{ server: false, connect: undefined, primary_datacenter: undefined, ports: { grpc: PORTS.grpc } },
      tls: { defaults: { ca_file: join(this.bed.root, node, 'ca.pem') }, internal_rpc: VERIFIES_SERVERS },
      auto_encrypt: { tls: true },
      acl: { ...ACL, tokens: { agent: SecretID } },
    })
    await this.startAgents([agent])
    return agent
  }

  async #startSecondary(): Promise<void> {
    const invitation = await invite(this.operatorServer, 'dc2')
    const options = { name: 'dc2', node: 's4', host: HOSTS.s4, ports: PORTS }
    const { datacenter } = await makeInvited(this.bed, invitation, options)
    run('mount', '-t', 'tmpfs', '-o', `size=${DISK_SIZE},mode=700`, 'tmpfs', join(this.secondaryFolder, 'data'))
    this.secondary = datacenter
    await this.startAgents([datacenter])
    await joined(datacenter, this.operatorServer)
  }

  async #startGateway(place: Place, agent: Datacenter): Promise<void> {
    const addresses = ['-address', `${agent.host}:8443`, '-wan-address', `${WAN[place]}:8443`]
    const words = ['-gateway=mesh', '-register', '-expose-servers', '-admin-bind', `${agent.host}:19001`, ...addresses]
    this.#proxies.set(`gateway of ${place}`, { agent, words, token: await this.#newToken(place, 'mesh-gateway') })
    await this.startProxy(`gateway of ${place}`)
  }

  async #startService(service: Service): Promise<void> {
    const [agent, { place }] = [this.agentOf(service), LAYOUT[service]]
    await this.register(service)
    const words = ['-sidecar-for', service, '-admin-bind', `${agent.host}:19000`]
    this.#proxies.set(service, { agent, words, token: await this.#newToken(place, service) })
    await this.startProxy(service)
  }

  /** A native application must follow its certificate, which changes when dc1 invites its first member. */
  async renewGuestCertificates(): Promise<void> {
    for (const service of SERVICES) {
      const leaf = await this.agentOf(service).client.get({ path: '/v1/agent/connect/ca/leaf/guest', kind: IssuedCert })
      this.#guests.set(service, { cert: leaf.CertPEM, key: leaf.PrivateKeyPEM })
    }
  }

  /** Starts the agents that are not running, and waits until all respond. */
  async startAgents(agents: readonly Datacenter[]): Promise<void> {
    for (const agent of agents) if (!agent.server?.running) agent.startServer()
    await Promise.all(agents.map((agent) => agent.ready()))
  }

  agentOf(service: Service): Datacenter {
    return service === 'web' ? this.app : this.secondary
  }

  #serverOf(place: Place): Datacenter {
    return place === 'dc1' ? this.operatorServer : this.secondary
  }

  /** Marks the server of dc1 that gets a fault, and returns it. */
  avoid(server: Datacenter): Datacenter {
    this.faultyServer = server
    return server
  }

  /** The server of dc1 that the operator uses. */
  get operatorServer(): Datacenter {
    return this.servers.find((each) => each !== this.faultyServer) ?? assert.fail('dc1 has no servers')
  }

  /** Returns the server that configures web's Envoy. */
  async serverOfWeb(): Promise<Datacenter> {
    const { output } = await this.hanse('dc1', ['connect', 'status', '-service=web', '-format=json'])
    const name = ProxiesReply.fromJson(JSON.parse(output), '', SKIP_UNKNOWN).Proxies?.[0]?.Server
    return this.servers.find(({ node }) => node === name) ?? assert.fail(output)
  }

  async leader(): Promise<Datacenter> {
    const address = await this.operatorServer.client.json('GET', '/v1/status/leader')
    return (
      this.servers.find(({ host }) => address === `${host}:${PORTS.server}`) ?? assert.fail(`no leader: ${address}`)
    )
  }

  /** Repeats a request until it succeeds, because the servers may be recovering from a fault. */
  async write(method: string, path: string, body?: object, place: Place = 'dc1'): Promise<unknown> {
    let reply: unknown
    await eventually(`${method} ${path} succeeds in ${place}`, async () => {
      reply = await this.#serverOf(place).client.json(method, path, body ? { body } : {})
    })
    return reply
  }

  async allow(source: string, destination: string): Promise<void> {
    await this.write('PUT', `/v1/connect/intentions/exact?source=${source}&destination=${destination}`, {
      Action: 'allow',
    })
  }

  async allowGuest(): Promise<void> {
    for (const service of SERVICES) await this.allow('guest', service)
  }

  async #newToken(place: Place, ServiceName: string): Promise<ACLToken> {
    const body = { Local: true, ServiceIdentities: [{ ServiceName }] }
    return ACLToken.fromJson(await this.write('PUT', '/v1/acl/token', body, place), '', SKIP_UNKNOWN)
  }

  /** Registers a service with a new token. Only web has a check of its application. */
  async register(service: Service, moreUpstreams: readonly object[] = []): Promise<void> {
    const [agent, { place, port, upstream, calls }] = [this.agentOf(service), LAYOUT[service]]
    const own = { DestinationName: calls, Datacenter: LAYOUT[calls].place, LocalBindPort: upstream }
    const body = {
      ...{ Name: service, Address: agent.host, Port: port },
      Checks: service === 'web' ? [{ Name: 'web responds', HTTP: `http://127.0.0.1:${port}/`, Interval: '10s' }] : [],
      Connect: { SidecarService: { Port: SIDECAR_PORT, Proxy: { Upstreams: [own, ...moreUpstreams] } } },
    }
    const token = await this.#newToken(place, service)
    const client = agent.as(token.SecretID)
    await eventually(`${service} is registered`, () => client.expect('PUT', '/v1/agent/service/register', { body }))
    client.close()
    this.registrationTokens.set(service, token)
  }

  proxy(name: ProxyName): Proxy {
    return this.#proxies.get(name) ?? assert.fail(`${name} was not started`)
  }

  async replaceProxyToken(service: Service): Promise<void> {
    this.proxy(service).token = await this.#newToken(LAYOUT[service].place, service)
  }

  /** Starts an Envoy, or restarts it. */
  async startProxy(name: ProxyName, envoyFlags: readonly string[] = []): Promise<void> {
    const proxy = this.proxy(name)
    await proxy.program?.stop('SIGKILL')
    const { host } = proxy.agent
    const addresses = ['-http-addr', `${host}:${PORTS.http}`, '-grpc-addr', `${host}:${PORTS.grpc}`]
    const flags = ['--concurrency', '1', '--log-level', 'warning', ...envoyFlags]
    const command = [HANSE, 'connect', 'envoy', '-envoy-binary', ENVOY, ...addresses, ...proxy.words, '--', ...flags]
    const env = { CONSUL_HTTP_TOKEN: proxy.token.SecretID }
    proxy.program = this.bed.programs.start(`Envoy of ${name}`, command, { env })
  }

  /** Runs a command against a datacenter's server, with the global management token or with dc2's local one. */
  hanse(place: Place, words: readonly string[], scope: 'global' | 'local' = 'global') {
    return this.bed.programs.hanse(words, {
      CONSUL_HTTP_ADDR: `${this.#serverOf(place).host}:${PORTS.http}`,
      CONSUL_HTTP_TOKEN: place === 'dc2' && scope === 'local' ? localManagementToken(place) : MANAGEMENT,
    })
  }

  /** Calls the other service through both sidecars and both mesh gateways. @returns "ok", or the failure */
  call(source: Service): Promise<string> {
    return callUpstream(LAYOUT[source].upstream, source === 'web' && this.webSendsTls)
  }

  /** Calls a sidecar directly, so that a fault elsewhere cannot look like a deny. @returns "ok", or the failure */
  callAsGuest(destination: Service): Promise<string> {
    const identity = this.#guests.get(destination) ?? assert.fail('guest has no certificate')
    return callAsGuest(this.agentOf(destination).host, SIDECAR_PORT, identity)
  }

  /** Drops the packets that match any of these nftables expressions. @returns the repair */
  drop(...matches: readonly string[]): () => void {
    for (const match of matches) run('nft', `add rule ip faults input ${match} drop`)
    return () => run('nft', 'flush chain ip faults input')
  }

  /** The end of each running agent's and Envoy's log. */
  logs(): string {
    return this.bed.programs.started
      .filter(({ name, running }) => running && !name.startsWith('hanse'))
      .map(({ name, output }) => `── ${name}\n${output.slice(-1_500)}`)
      .join('\n')
  }
}
