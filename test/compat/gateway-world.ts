/**
 * One datacenter with Envoy gateways and sidecars, and clients that verify certificates.
 */
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import type { AddressInfo, Server } from 'node:net'
import { dirname, join } from 'node:path'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { createCertificate, createCertificateAuthority, IndexedCARoots, type PemCertAndKey } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, type EnvoyOptions, startEnvoy } from '../support/envoy.ts'
import { TestBed } from '../support/federation.ts'

export const LOOPBACK = '127.0.0.1'
const FREE_PORTS = 40

export class GatewayWorld {
  readonly bed = new TestBed()
  /** Signs the certificates that users supply. */
  readonly ca = createCertificateAuthority({ commonName: 'company', days: 400 })
  readonly #servers: Server[] = []
  readonly envoys = new Map<string, Envoy>()
  #ports: number[] = []
  datacenter!: Datacenter

  async start(settings: Readonly<Record<string, unknown>> = {}, token?: string): Promise<void> {
    this.#ports = [...(await findFreePorts(FREE_PORTS))]
    const port = () => this.port()
    const ports = { http: port(), dns: port(), server: port(), serf_lan: port(), serf_wan: port(), grpc: port() }
    this.datacenter = await this.bed.make({ name: 'dc1', ports, settings, ...(token && { token }) })
    this.datacenter.startServer()
    await this.datacenter.ready()
  }

  async stop(): Promise<void> {
    for (const server of this.#servers) server.close()
    await this.bed.stop()
  }

  port(): number {
    return this.#ports.pop() ?? 0
  }

  async listen(server: Server): Promise<number> {
    this.#servers.push(server.listen(this.port(), LOOPBACK))
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  }

  put(path: string, body: object) {
    return this.datacenter.client.expect('PUT', `/v1/${path}`, { body })
  }

  async write(...entries: readonly object[]): Promise<void> {
    for (const entry of entries) await this.put('config', entry)
  }

  /** Writes a file below the test's folder, and returns its path. */
  file(name: string, content: string): string {
    const path = join(this.bed.root, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content)
    return path
  }

  issue(name: string, days = 30, ca = this.ca): PemCertAndKey {
    return createCertificate({ ca, commonName: name, dnsNames: [name], days, serverAuth: true, clientAuth: true })
  }

  meshRoots() {
    return this.datacenter.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  }

  async sidecar(
    Name: string,
    Port: number,
    Upstreams: readonly object[] = [],
    options: Partial<EnvoyOptions> = {},
  ): Promise<void> {
    const Connect = { SidecarService: { Port: this.port(), Proxy: { Upstreams } } }
    await this.put('agent/service/register', { Name, Address: LOOPBACK, Port, Connect })
    await this.#envoy(`${Name}-sidecar-proxy`, options)
  }

  /** Starts a gateway, and returns its registered port. */
  async gateway(Kind: string, Name: string, options: Partial<EnvoyOptions> = {}): Promise<number> {
    const Port = this.port()
    await this.put('agent/service/register', { Kind, Name, Address: LOOPBACK, Port })
    await this.#envoy(Name, options)
    return Port
  }

  external(Service: string, Port: number) {
    return this.put('catalog/register', { Node: 'outside', Address: LOOPBACK, Service: { Service, Port } })
  }

  async #envoy(id: string, options: Partial<EnvoyOptions> = {}): Promise<void> {
    const { bed, datacenter } = this
    this.envoys.set(id, await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, ...options }))
  }
}

/** Connects, and verifies the server's certificate for `servername`. */
export async function connectVerified(
  port: number,
  servername: string,
  options: ConnectionOptions,
): Promise<TLSSocket> {
  const socket = connect({ host: LOOPBACK, port, servername, ...options })
  await once(socket, 'secureConnect')
  return socket.on('error', () => undefined)
}
