/**
 * Two datacenters of real Envoys. The applications, a caller and an API gateway are in dc1, and a second caller in dc2.
 */
import { findFreePorts } from '#local'
import { INSTANCE_ROUTING_META } from '#mesh'
import { type Datacenter, readEachOther } from '../../support/datacenter.ts'
import { startEnvoy } from '../../support/envoy.ts'
import { eventually } from '../../support/eventually.ts'
import { TestBed } from '../../support/federation.ts'
import { type Application, LOOPBACK, type Path } from './exchange.ts'

/** The ports at which an application is reached. */
export type Ports = Readonly<Record<Path | 'direct', number>>

const Address = LOOPBACK
const Checks = [{ Name: 'ready', TTL: '1h', Status: 'passing' }]
const put = ({ client }: Datacenter, path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
const register = (datacenter: Datacenter, service: object) =>
  put(datacenter, 'agent/service/register', { Address, ...service })

export class FidelityWorld {
  readonly bed = new TestBed()
  readonly ports = new Map<Application, Ports>()
  #free: number[] = []
  #dc1!: Datacenter

  async start(applications: readonly Application[]): Promise<void> {
    this.#free = [...(await findFreePorts(20 + 5 * applications.length))]
    for (const each of applications) {
      const [direct, sidecars, gateways, gateway] = [this.#port(), this.#port(), this.#port(), this.#port()]
      this.ports.set(each, { direct, sidecars, 'mesh gateways': gateways, 'API gateway': gateway })
    }
    const primaryGateway = this.#port()
    const [dc1, dc2] = await Promise.all([
      this.#datacenter('dc1', primaryGateway),
      this.#datacenter('dc2', this.#port(), { primaryGateways: [`${Address}:${primaryGateway}`] }),
      ...applications.map((each) => each.start(this.ports.get(each)!.direct, this.bed)),
    ])
    this.#dc1 = dc1
    await this.write({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
    for (const { name, protocol } of applications)
      await this.write({ Kind: 'service-defaults', Name: name, Protocol: protocol })
    await Promise.all([...this.ports].map(([{ name }, { direct }]) => this.#sidecar(dc1, name, direct)))
    await readEachOther([dc1, dc2])
    await eventually('dc2 knows the protocols', async () => {
      for (const { name } of applications) await dc2.client.expect('GET', `/v1/config/service-defaults/${name}`)
    })
    await Promise.all([this.#caller(dc1, 'sidecars'), this.#caller(dc2, 'mesh gateways'), this.#apiGateway()])
  }

  /** Writes a config entry in the primary. */
  write(entry: object) {
    return put(this.#dc1, 'config', entry)
  }

  #port(): number {
    return this.#free.pop() ?? 0
  }

  #envoy(datacenter: Datacenter, id: string) {
    return startEnvoy(this.bed.programs, { folder: this.bed.root, datacenter, id })
  }

  async #datacenter(name: string, gatewayPort: number, more: object = {}): Promise<Datacenter> {
    const port = () => this.#port()
    const ports = { http: port(), dns: port(), server: port(), serf_lan: port(), serf_wan: port(), grpc: port() }
    const datacenter = await this.bed.make({ name, ports, ...more })
    datacenter.startServer()
    await datacenter.ready()
    const Meta = { 'consul-wan-federation': '1', ...INSTANCE_ROUTING_META }
    await register(datacenter, { Kind: 'mesh-gateway', Name: 'mesh-gateway', Port: gatewayPort, Meta, Checks })
    await this.#envoy(datacenter, 'mesh-gateway')
    return datacenter
  }

  async #sidecar(datacenter: Datacenter, Name: string, Port: number, Upstreams: readonly object[] = []) {
    const SidecarService = { Port: this.#port(), Checks, Proxy: { Upstreams } }
    await register(datacenter, { Name, Port, Connect: { SidecarService } })
    await this.#envoy(datacenter, `${Name}-sidecar-proxy`)
  }

  #caller(datacenter: Datacenter, path: Path): Promise<void> {
    const upstreams = [...this.ports].map(([{ name }, ports]) => ({
      DestinationName: name,
      Datacenter: 'dc1',
      LocalBindPort: ports[path],
    }))
    return this.#sidecar(datacenter, 'caller', 1, upstreams)
  }

  async #apiGateway(): Promise<void> {
    const Listeners = [...this.ports].map(([{ name, protocol }, ports]) => ({
      Name: name,
      Port: ports['API gateway'],
      Protocol: protocol === 'tcp' ? 'tcp' : 'http',
    }))
    await this.write({ Kind: 'api-gateway', Name: 'edge', Listeners })
    for (const { name: Name, protocol } of this.ports.keys()) {
      const [Parents, Services] = [[{ Name: 'edge', SectionName: Name }], [{ Name }]]
      const route = protocol === 'tcp' ? { Kind: 'tcp-route', Services } : { Kind: 'http-route', Rules: [{ Services }] }
      await this.write({ ...route, Name, Parents })
    }
    await register(this.#dc1, { Kind: 'api-gateway', Name: 'edge', Port: this.#port() })
    await this.#envoy(this.#dc1, 'edge')
  }
}
