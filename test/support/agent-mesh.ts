/**
 * Hanse servers and client agents with ACLs, TLS and `auto_encrypt`, and the commands that put proxies beside the agents.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server } from 'node:net'
import type { TestContext } from 'node:test'
import { HttpClient } from '#client'
import { findFreePorts } from '#local'
import { ConsulDatacenter, type DatacenterNode } from './consul.ts'
import { ENVOY } from './envoy.ts'
import type { Settings } from './etcd-datacenter.ts'
import { eventually } from './eventually.ts'
import { greetAndEcho } from './held-connection.ts'
import { HANSE, type Program } from './programs.ts'

const LOOPBACK = '127.0.0.1'

export class AgentMesh {
  readonly dc: ConsulDatacenter
  readonly servers: readonly DatacenterNode[]
  readonly first: DatacenterNode
  readonly #context: TestContext
  readonly #ports: number[]
  #policies = 0

  private constructor(context: TestContext, dc: ConsulDatacenter, first: DatacenterNode, ports: readonly number[]) {
    this.#context = context
    this.#ports = [...ports]
    this.dc = dc
    this.servers = [...dc.nodes]
    this.first = first
  }

  static async start(context: TestContext, servers: number): Promise<AgentMesh> {
    const dc = await ConsulDatacenter.make(context)
    const [first] = await dc.startHanseServers(servers)
    return AgentMesh.of(context, dc, first)
  }

  /** Uses a datacenter whose server `first` has been started. */
  static async of(context: TestContext, dc: ConsulDatacenter, first: DatacenterNode): Promise<AgentMesh> {
    await first.serves()
    const mesh = new AgentMesh(context, dc, first, await findFreePorts(24))
    const rules = 'node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }'
    await mesh.token(rules, { SecretID: dc.agentToken })
    return mesh
  }

  freePort(): number {
    return this.#ports.pop() ?? assert.fail('the test needs more ports')
  }

  startAgent(name: string, settings: Settings = {}): Promise<DatacenterNode> {
    const retry_join = this.servers.map(({ lanAddress }) => lanAddress)
    return this.dc.startAgent(name, { retry_join, ...settings }, 'hanse')
  }

  async token(Rules: string, fields: object = {}): Promise<string> {
    const Name = `policy-${++this.#policies}`
    await this.first.api('PUT', 'acl/policy', { Name, Rules })
    const body = { Policies: [{ Name }], ...fields }
    return (await this.first.api<{ SecretID: string }>('PUT', 'acl/token', body)).SecretID
  }

  identity(ServiceName: string): Promise<string> {
    return this.token('', { ServiceIdentities: [{ ServiceName }] })
  }

  async intention(source: string, Name: string, Action: 'allow' | 'deny'): Promise<void> {
    await this.first.api('PUT', 'config', { Kind: 'service-intentions', Name, Sources: [{ Name: source, Action }] })
  }

  /** Registers a service with a token of its own identity. */
  async register(agent: DatacenterNode, service: { readonly Name: string } & Settings): Promise<void> {
    await agent.api('PUT', 'agent/service/register', service, await this.identity(service.Name))
  }

  /** Starts an application, by default one that echoes, and counts its connections. */
  async application(server: Server = createServer(greetAndEcho)) {
    await once(server.listen(0, LOOPBACK), 'listening')
    this.#context.after(() => server.close())
    const made = { port: (server.address() as AddressInfo).port, connections: 0 }
    server.on('connection', (socket) => {
      socket.unref()
      made.connections++
    })
    return made
  }

  /** Runs `hanse connect …` against an agent. */
  connect(agent: DatacenterNode, token: string, ...words: readonly string[]): Program {
    const env = { ...agent.env, CONSUL_HTTP_TOKEN: token }
    return this.dc.programs.start(words.join(' '), [HANSE, 'connect', ...words], { env })
  }

  /** Runs `hanse connect envoy`, and waits until Envoy is ready. @returns a client of its admin interface */
  async connectEnvoy(agent: DatacenterNode, token: string, ...words: readonly string[]): Promise<HttpClient> {
    const address = `${LOOPBACK}:${this.freePort()}`
    const grpc = words.includes('-grpc-addr') ? [] : ['-grpc-addr', `${agent.address}:${this.dc.ports.grpc}`]
    const flags = ['-envoy-binary', ENVOY, '-admin-bind', address, ...grpc]
    const program = this.connect(agent, token, 'envoy', ...flags, ...words, '--', '--concurrency', '1', '-l', 'warn')
    const admin = new HttpClient({ address })
    this.#context.after(() => admin.close())
    await eventually(`Envoy is ready: ${words.join(' ')}`, async () => {
      const ready = await admin.request('GET', '/ready').catch(() => undefined)
      assert.equal(ready?.status, 200, program.output + agent.program.output.slice(-2_000))
    })
    return admin
  }
}
