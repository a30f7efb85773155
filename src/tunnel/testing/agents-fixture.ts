/**
 * Test fixture: tunnel agents on loopback. A load balancer leads to the hub's agents, and each member's gateway is a TLS
 * server that sends its name and then echoes.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { connect as connectTls, createServer as createTlsServer, type TLSSocket } from 'node:tls'
import { ManualClock, Metrics, silentLogger, systemClock, systemRandom } from '#base'
import type { ServiceAddress } from '#codec'
import type { TunnelConfig } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { TunnelAgent } from '../agent.ts'
import type { TunnelDependencies } from '../context.ts'
import { TestMeshCa } from './certificates-fixture.ts'

export const LOOPBACK = '127.0.0.1'
const DATACENTERS = ['hub', 'shop', 'farm', 'cloud']
export const ca = new TestMeshCa(DATACENTERS)
export const serviceSni = (datacenter: string) => `web.default.${datacenter}.internal.trust.consul`

export interface TestAgent {
  readonly agent: TunnelAgent
  readonly port: number
  change(fields: Partial<TunnelConfig>): void
}

export class TunnelLab {
  /** Advances by at most a tick for each turn of the event loop, so that a busy machine causes no timeouts. */
  readonly clock = new ManualClock(0, systemClock.wallMs())
  /** The load balancer's backends, which take turns. */
  backends: readonly TestAgent[] = []
  /** The sockets of the load balancer, two for each connection. */
  readonly flows = new Set<Socket>()
  wan: ServiceAddress = { Address: LOOPBACK, Port: 0 }
  /** Takes the load balancer's new connections for which it returns true. */
  intercept: (client: Socket) => boolean = () => false
  /** For the agents that start from now on. */
  dependencies: Partial<TunnelDependencies> = {}
  readonly #t: TestContext

  private constructor(t: TestContext) {
    this.#t = t
    const ticks = systemClock.every(5, () => this.clock.advance(10))
    t.after(() => ticks.cancel())
  }

  static async start(
    t: TestContext,
    hubGateways = 1,
    dependencies: Partial<TunnelDependencies> = {},
  ): Promise<TunnelLab> {
    const lab = new TunnelLab(t)
    lab.dependencies = dependencies
    let turn = 0
    const balance = (client: Socket) => {
      if (lab.intercept(client)) return
      const { port } = lab.backends[turn++ % lab.backends.length]!
      const backend = connect({ host: LOOPBACK, port, allowHalfOpen: true, noDelay: true })
      for (const [from, to] of [
        [client, backend],
        [backend, client],
      ] as const) {
        lab.flows.add(from)
        from
          .on('error', () => to.destroy())
          .on('close', () => lab.flows.delete(from))
          .pipe(to)
      }
    }
    lab.wan = await lab.listen(createServer({ allowHalfOpen: true, noDelay: true }, balance))
    lab.setHub(await Promise.all(Array.from({ length: hubGateways }, () => lab.agent('hub', { Role: 'accept' }))))
    return lab
  }

  /** Speeds the clock up until a condition holds, but not so much that heartbeats are missed. */
  async hurry(what: string, isDone: () => boolean): Promise<void> {
    const ticks = systemClock.every(2, () => this.clock.advance(200))
    await eventually(what, isDone).finally(() => ticks.cancel())
  }

  setHub(agents: readonly TestAgent[]): void {
    this.backends = agents
    for (const each of agents)
      each.change({ Siblings: agents.filter((other) => other !== each).map(({ agent }) => agent.config!.Gateway) })
  }

  async listen(server: Server): Promise<ServiceAddress> {
    server.on('connection', (socket) => this.#t.after(() => socket.destroy()))
    await once(server.listen(0, LOOPBACK), 'listening')
    this.#t.after(() => void server.close())
    return { Address: LOOPBACK, Port: (server.address() as AddressInfo).port }
  }

  echoServer(name: string): Server {
    const { CertPEM: cert, PrivateKeyPEM: key } = ca.leaf('shop', 'web')
    return createTlsServer({ cert, key, allowHalfOpen: true }, (socket) => {
      socket.on('error', () => socket.destroy()).write(name)
      socket.pipe(socket)
    })
  }

  /** Starts an agent, by default of an outbound-only datacenter. */
  async agent(Datacenter: string, fields: Partial<TunnelConfig> = {}, name = Datacenter): Promise<TestAgent> {
    const agent = new TunnelAgent({
      clock: this.clock,
      random: systemRandom,
      log: silentLogger,
      metrics: new Metrics(),
      ...this.dependencies,
    })
    this.#t.after(() => agent.close())
    const port = await agent.listen(0)
    const Lan = fields.Role === 'accept' ? { Address: LOOPBACK, Port: port } : await this.listen(this.echoServer(name))
    agent.update({
      ...{ Role: 'outbound', Datacenter, Domain: 'consul', Siblings: [], Hubs: ['hub'], ...ca.trust },
      Gateway: { Lan, Wan: this.wan, Healthy: true },
      Leaf: ca.leaf(Datacenter),
      Datacenters: this.datacenters(Datacenter),
      ...fields,
    })
    return { agent, port, change: (changed) => agent.update({ ...agent.config!, ...changed }) }
  }

  datacenters(here: string, addresses: Readonly<Record<string, ServiceAddress>> = {}): TunnelConfig['Datacenters'] {
    const all: typeof addresses = { hub: this.wan, ...addresses }
    return DATACENTERS.filter((name) => name !== here).map((Name) => ({
      Name,
      GatewayServices: ['mesh-gateway'],
      Addresses: all[Name] ? [all[Name]] : [],
    }))
  }

  /** Starts a member's agent, and waits for its tunnels. */
  async member(datacenter: string, name?: string): Promise<TestAgent> {
    const member = await this.agent(datacenter, {}, name)
    await hasTunnels(member, this.backends.length)
    return member
  }

  /** Opens a connection through an agent. @returns it, and the name of the gateway that it has reached */
  async open(
    { port }: TestAgent,
    datacenter: string,
    servername = serviceSni(datacenter),
  ): Promise<{ socket: TLSSocket; name: string }> {
    const tcp = connect({ host: LOOPBACK, port, allowHalfOpen: true, noDelay: true })
    const socket = connectTls({ socket: tcp, servername, rejectUnauthorized: false })
    this.#t.after(() => socket.destroy())
    const [name] = await once(
      socket.on('error', () => socket.destroy()),
      'data',
    )
    return { socket: socket.pause(), name: String(name) }
  }
}

export const hasTunnels = ({ agent }: TestAgent, count: number) =>
  eventually(
    `${count} tunnels are open`,
    () => agent.status.Tunnels.filter(({ IsServing }) => IsServing).length === count,
  )

/** Sends bytes and half-closes. @returns the whole response */
export const echo = (socket: Socket, bytes: Buffer | string): Promise<Buffer> => buffer(socket.end(bytes))
