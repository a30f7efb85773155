/**
 * Chaos test environment: two datacenters connected only through mesh gateways, with a real Envoy for every sidecar and
 * gateway, and the changes and faults that the test can inject.
 *
 * web and shop in the first datacenter call api, an HTTP (L7) service in the second. api calls web, a TCP (L4) service.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { HttpClient } from '#client'
import { IndexedCARoots, IssuedCert } from '#codec'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE, type Program } from '../support/programs.ts'

const LOOPBACK = '127.0.0.1'
const REQUEST_TIMEOUT_MS = 10_000
const ROOTS = { path: '/v1/connect/ca/roots', kind: IndexedCARoots }
/** Certificates are renewed within 30 seconds of a root rotation, or later if a server is down in the meantime. */
const ROTATED_MS = 120_000
const SERVERS_BACK_MS = 120_000

/** A call from one service to another: "web api". */
export const CALLS = ['web api', 'shop api', 'api web'] as const
export type Call = (typeof CALLS)[number]

/** An Envoy, with a client for its admin API. */
interface Proxy {
  readonly id: string
  readonly datacenter: Datacenter
  readonly program: Program
  readonly admin: HttpClient
  /** The port for inbound mesh traffic. */
  readonly port: number
}

interface Instance {
  readonly id: string
  readonly service: string
  readonly datacenter: Datacenter
  readonly upstreams: readonly object[]
}

export class ChaosWorld {
  readonly #bed = new TestBed()
  readonly #applications: Server[] = []
  readonly #ports = new Map<Call, number>()
  readonly #gateways = new Map<Datacenter, Proxy>()
  readonly #sidecars = new Map<string, Proxy>()
  readonly #instances = new Map<string, Instance>()
  #datacenters: readonly Datacenter[] = []
  #steps = 0
  #gatewaysMade = 0

  /** Every Envoy that was started. */
  get envoys(): readonly Program[] {
    return this.#bed.programs.started.filter(({ name }) => name.startsWith('Envoy'))
  }

  async start(): Promise<void> {
    const [gateway = 0] = await findFreePorts(1)
    const dc1 = await this.#datacenter('dc1')
    const dc2 = await this.#datacenter('dc2', [`${LOOPBACK}:${gateway}`])
    this.#datacenters = [dc1, dc2]
    for (const each of this.#datacenters) each.startServer()
    await Promise.all(this.#datacenters.map((each) => each.ready()))
    this.#gateways.set(dc1, await this.#startGateway(dc1, gateway))
    this.#gateways.set(dc2, await this.#startGateway(dc2))
    await readEachOther(this.#datacenters)
    for (const body of [
      { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } },
      { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
    ]) {
      await dc1.client.expect('PUT', '/v1/config', { body })
    }
    const [webApi = 0, shopApi = 0, apiWeb = 0] = await findFreePorts(3)
    this.#ports.set('web api', webApi).set('shop api', shopApi).set('api web', apiWeb)
    const to = (DestinationName: string, Datacenter: string, LocalBindPort: number) => [
      { DestinationName, Datacenter, LocalBindPort },
    ]
    await Promise.all([
      this.addInstance({ id: 'web', service: 'web', datacenter: dc1, upstreams: to('api', 'dc2', webApi) }),
      this.addInstance({ id: 'shop', service: 'shop', datacenter: dc1, upstreams: to('api', 'dc2', shopApi) }),
      this.addInstance({ id: 'api', service: 'api', datacenter: dc2, upstreams: to('web', 'dc1', apiWeb) }),
    ])
    for (const call of CALLS) {
      await eventually(`the call "${call}" succeeds`, async () => assert.equal(await this.call(call), 'answered'))
    }
  }

  async stop(): Promise<void> {
    for (const { admin } of [...this.#gateways.values(), ...this.#sidecars.values()]) admin.close()
    await this.#bed.stop()
    for (const each of this.#applications) each.close()
  }

  async #datacenter(name: string, primaryGateways?: readonly string[]): Promise<Datacenter> {
    const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
    const ports = { http, dns, server, serf_lan, serf_wan, grpc }
    return this.#bed.make({ name, ports, ...(primaryGateways ? { primaryGateways } : {}) })
  }

  async #startEnvoy(datacenter: Datacenter, id: string, port: number, ...words: readonly string[]): Promise<Proxy> {
    const [adminPort = 0] = await findFreePorts(1)
    const at = ['-http-addr', `${LOOPBACK}:${datacenter.ports.http}`, '-admin-bind', `${LOOPBACK}:${adminPort}`]
    const command = [HANSE, 'connect', 'envoy', '-envoy-binary', ENVOY, ...at, ...words]
    const name = `Envoy of ${id} in ${datacenter.name}`
    const program = this.#bed.programs.start(name, [...command, '--', '--concurrency', '1', '--log-level', 'warning'])
    const admin = new HttpClient({ address: `${LOOPBACK}:${adminPort}` })
    await eventually(`${name} is ready`, async () => {
      if (!program.running) throw new Error(`Envoy exited:\n${program.output.slice(-2_000)}`)
      await admin.expect('GET', '/ready')
    })
    return { id, datacenter, program, admin, port }
  }

  async #startGateway(datacenter: Datacenter, wanted?: number): Promise<Proxy> {
    const port = wanted ?? (await findFreePorts(1))[0] ?? 0
    const id = `gateway-${++this.#gatewaysMade}`
    const words = ['-gateway=mesh', '-register', '-expose-servers', '-proxy-id', id]
    const made = await this.#startEnvoy(datacenter, id, port, ...words, '-address', `${LOOPBACK}:${port}`)
    await this.#passes(datacenter, 'mesh-gateway', id)
    return made
  }

  #passes(datacenter: Datacenter, service: string, id: string): Promise<number> {
    return eventually(`${id} passes its checks in ${datacenter.name}`, async () => {
      const found = await datacenter.client.json('GET', `/v1/health/service/${service}`, { query: { passing: true } })
      assert.ok(Array.isArray(found))
      assert.ok(found.some((each: { Service: { ID: string } }) => each.Service.ID === id))
    })
  }

  /** Adds another instance of an existing service. */
  addAnother(id: string, like: string): Promise<void> {
    const instance = this.#instances.get(like)
    assert.ok(instance)
    return this.addInstance({ ...instance, id, upstreams: [] })
  }

  /** Registers an instance of a service, with an application and a sidecar. */
  async addInstance(instance: Instance): Promise<void> {
    const { id, service, datacenter, upstreams: Upstreams } = instance
    const applicationPort = await this.#startApplication(id)
    const [Port = 0] = await findFreePorts(1)
    const Checks = [{ Name: 'Sidecar Listening', TCP: `${LOOPBACK}:${Port}`, Interval: '1s' }]
    const Connect = { SidecarService: { Port, Proxy: { Upstreams }, Checks } }
    const body = { ID: id, Name: service, Address: LOOPBACK, Port: applicationPort, Connect }
    await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
    this.#instances.set(id, instance)
    await this.#startSidecar(instance, Port)
  }

  /** @returns the application's port */
  async #startApplication(id: string): Promise<number> {
    const server = createServer((_, answer) => answer.end(id)).listen(0, LOOPBACK)
    this.#applications.push(server)
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  }

  async #startSidecar({ id, service, datacenter }: Instance, port: number): Promise<void> {
    this.#sidecars.set(id, await this.#startEnvoy(datacenter, id, port, '-sidecar-for', id))
    await this.#passes(datacenter, `${service}-sidecar-proxy`, `${id}-sidecar-proxy`)
  }

  /** Deregisters an instance, and stops it once it has no callers. */
  async removeInstance(id: string): Promise<void> {
    const [instance, sidecar] = [this.#instances.get(id), this.#sidecars.get(id)]
    assert.ok(instance && sidecar)
    await instance.datacenter.client.expect('PUT', `/v1/agent/service/deregister/${id}`)
    await this.#unused(sidecar)
    // Callers behind gateways keep their connections until the listener drains them.
    await sidecar.admin.expect('POST', '/drain_listeners?graceful')
    await eventually(`${id} has no active connections`, async () => {
      const { body } = await sidecar.admin.expect('GET', '/stats?filter=^http.public_listener.downstream_cx_active$')
      assert.match(body.toString('utf8'), /: 0$/m)
    })
    await this.#stopEnvoy(sidecar)
    this.#instances.delete(id)
    this.#sidecars.delete(id)
  }

  /** Waits until no other Envoy has this proxy's address among its endpoints. */
  async #unused({ port }: Proxy): Promise<void> {
    await eventually(`no Envoy has an endpoint on port ${port}`, async () => {
      for (const { id, admin, port: own } of [...this.#gateways.values(), ...this.#sidecars.values()]) {
        if (own === port) continue
        const { body } = await admin.expect('GET', '/clusters')
        assert.ok(!body.toString('utf8').includes(`${LOOPBACK}:${port}::`), `${id} still has the endpoint`)
      }
    })
  }

  async #stopEnvoy({ program, admin }: Proxy, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    admin.close()
    await program.stop(signal)
  }

  /**
   * Starts a gateway at a new address, and stops the old gateway once no Envoy has it as an endpoint.
   *
   * @param ending - wraps the stop; existing connections use the old gateway until then
   */
  async moveGateway(position: number, ending: (stop: () => Promise<void>) => Promise<void>): Promise<void> {
    const datacenter = this.#datacenters[position]
    const old = datacenter && this.#gateways.get(datacenter)
    assert.ok(old)
    this.#gateways.set(datacenter, await this.#startGateway(datacenter))
    await datacenter.client.expect('PUT', `/v1/agent/service/deregister/${old.id}`)
    await this.#unused(old)
    await ending(() => this.#stopEnvoy(old))
    await this.inStep()
  }

  /** Kills an Envoy with SIGKILL and restarts it. */
  async restartSidecar(id: string): Promise<void> {
    const [instance, sidecar] = [this.#instances.get(id), this.#sidecars.get(id)]
    assert.ok(instance && sidecar)
    await this.#stopEnvoy(sidecar, 'SIGKILL')
    await this.#startSidecar(instance, sidecar.port)
  }

  /** Kills and restarts servers, and waits until each has issued new certificates to the sidecars in its datacenter. */
  async restartServers(positions: readonly number[], meanwhile: () => Promise<unknown>): Promise<void> {
    const datacenters = this.#datacenters.filter((_, position) => positions.includes(position))
    const before = await this.#leafs(datacenters)
    await Promise.all(datacenters.map(({ server }) => server?.stop('SIGKILL')))
    await meanwhile()
    for (const datacenter of datacenters) datacenter.startServer()
    await Promise.all(datacenters.map((datacenter) => datacenter.ready()))
    await this.#renewed(before)
    await this.inStep()
  }

  /** Returns the serial numbers of the leaf certificates of the sidecars in these datacenters, by sidecar ID. */
  async #leafs(datacenters: readonly Datacenter[]): Promise<ReadonlyMap<string, string>> {
    const sidecars = [...this.#sidecars].filter(([, { datacenter }]) => datacenters.includes(datacenter))
    return new Map(await Promise.all(sidecars.map(async ([id, sidecar]) => [id, await leafOf(sidecar)] as const)))
  }

  /** Waits until each of these sidecars that still exists has a different certificate. */
  async #renewed(before: ReadonlyMap<string, string>): Promise<void> {
    for (const [id, leaf] of before) {
      await eventually(`Envoy of ${id} has a new certificate`, async () => {
        const sidecar = this.#sidecars.get(id)
        if (sidecar) assert.notEqual(await leafOf(sidecar), leaf)
      })
    }
  }

  /** Rotates the root by changing the key size, and waits until all sidecars have certificates under the new root. */
  async rotateRoot(bits: 256 | 384): Promise<void> {
    const { client } = this.#primary
    let old = ''
    // The primary's server may be killed at any time.
    const mayBeAway = { timeoutMs: SERVERS_BACK_MS }
    await eventually(
      'the root is known',
      async () => {
        old = (await client.get(ROOTS)).ActiveRootID
      },
      mayBeAway,
    )
    const body = { Provider: 'consul', Config: { PrivateKeyType: 'ec', PrivateKeyBits: bits } }
    await eventually(
      'the new key size is accepted',
      () => client.expect('PUT', '/v1/connect/ca/configuration', { body }),
      mayBeAway,
    )
    let active: X509Certificate | undefined
    await eventually('there is a new root', async () => {
      const { ActiveRootID: id, Roots } = await client.get(ROOTS)
      assert.notEqual(id, old)
      active = new X509Certificate(Roots?.find(({ ID }) => ID === id)?.RootCert ?? '')
    })
    for (const id of this.#sidecars.keys()) {
      await eventually(
        `Envoy of ${id} has a certificate under the new root`,
        async () => {
          const [instance, sidecar] = [this.#instances.get(id), this.#sidecars.get(id)]
          if (!instance || !sidecar) return
          const path = `/v1/agent/connect/ca/leaf/${instance.service}`
          const { CertPEM } = await instance.datacenter.client.get({ path, kind: IssuedCert })
          const chain = (CertPEM.match(/-----BEGIN[\s\S]*?-----END CERTIFICATE-----/g) ?? []).map(
            (pem) => new X509Certificate(pem),
          )
          assert.ok(chain.some((each) => active && each.verify(active.publicKey)))
          assert.equal(await leafOf(sidecar), serialOf(chain[0]?.serialNumber))
        },
        { timeoutMs: ROTATED_MS },
      )
    }
  }

  get #primary(): Datacenter {
    const [primary] = this.#datacenters
    assert.ok(primary)
    return primary
  }

  /** Waits until the secondary has replicated all writes to the primary. */
  async inStep(): Promise<void> {
    const [primary, secondary] = this.#datacenters
    const Name = `step-${++this.#steps}`
    const body = { Kind: 'service-defaults', Name }
    await eventually('the primary accepts writes', () => primary?.client.expect('PUT', '/v1/config', { body }))
    await eventually('the secondary has caught up', () =>
      secondary?.client.expect('GET', `/v1/config/service-defaults/${Name}`),
    )
  }

  /** Writes intentions that deny these sources and allow all others. */
  async intend(destination: string, denied: readonly string[]): Promise<void> {
    const Sources = [...denied.map((Name) => ({ Name, Action: 'deny' })), { Name: '*', Action: 'allow' }]
    const body = { Kind: 'service-intentions', Name: destination, Sources }
    const write = () => this.#primary.client.expect('PUT', '/v1/config', { body })
    // The server may be down, for up to a minute in a long run.
    await eventually('the intentions are written', write, { timeoutMs: SERVERS_BACK_MS })
  }

  /**
   * Sends one request.
   * @returns "answered", or a description of the failure
   */
  async call(call: Call): Promise<string> {
    const asked = request({ host: LOOPBACK, port: this.#ports.get(call), agent: false, timeout: REQUEST_TIMEOUT_MS })
    asked.on('timeout', () => asked.destroy(new Error(`no response within ${REQUEST_TIMEOUT_MS / 1_000} s`)))
    try {
      const [answer] = await once(asked.end(), 'response')
      let text = ''
      for await (const part of answer) text += part
      return answer.statusCode === 200 ? 'answered' : `${answer.statusCode} ${text}`
    } catch (error) {
      return error instanceof Error ? error.message : 'an unknown error'
    }
  }
}

/** Returns the serial number of an Envoy's leaf certificate. */
async function leafOf({ admin }: Proxy): Promise<string> {
  const { certificates } = (await admin.json('GET', '/certs')) as {
    certificates: { cert_chain: { serial_number: string }[] }[]
  }
  const serial = certificates.flatMap(({ cert_chain }) => cert_chain)[0]?.serial_number
  assert.ok(serial)
  return serialOf(serial)
}

const serialOf = (hex = '') => BigInt(`0x${hex}`).toString(16)
