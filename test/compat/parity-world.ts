/**
 * One datacenter with ACLs in which the same requests can be sent to every data plane: the service `api` behind the newest Envoy, the
 * oldest Envoy and the built-in sidecar, and the services `wiki` (HTTP) and `store` (TCP) behind a terminating gateway.
 *
 * The test has the root key of the mesh, so it can make a certificate for any identity.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type Agent, createServer, type IncomingHttpHeaders, request, type Server } from 'node:http'
import { request as requestTls } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import { findFreePorts } from '#local'
import { serviceSpiffeId } from '#mesh'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

export const LOOPBACK = '127.0.0.1'
/** Random, because the address of an Envoy's health check listener derives from it, and test files run concurrently. */
const CLUSTER_ID = randomUUID()
export const TRUST_DOMAIN = `${CLUSTER_ID}.consul`
const ROOT_TOKEN = 'root-token'

/** A listener that requests are sent to. */
export interface Listener {
  readonly name: string
  readonly port: number
  readonly servername?: string
}

/**
 * A sidecar of `api`: its public listener, its listener for the upstream `wiki`, and the listener that exposes
 * `/health`.
 */
export interface Sidecar extends Listener {
  readonly upstream: Listener
  readonly exposed: Listener
}

export interface Request {
  readonly path: string
  readonly method?: string
  /** A list is sent as one header line for each value. */
  readonly headers?: Readonly<Record<string, string | string[]>>
}

export interface Response {
  /** 0 if the connection was closed without a response. */
  readonly status: number
  readonly location?: string | undefined
  /** The request as it reached the application. */
  readonly received?: { readonly url: string; readonly headers: IncomingHttpHeaders; readonly port: number }
}

/** Sends one request: with TLS if `as` is given, even without a certificate in it. */
export async function send(to: Listener, sent: Request, as?: Partial<PemCertAndKey>, agent?: Agent): Promise<Response> {
  const options = { host: LOOPBACK, port: to.port, ...sent, agent: agent ?? false }
  const outgoing = as ? requestTls({ ...options, ...tlsOptions(to, as) }) : request(options)
  try {
    const [response] = await once(outgoing.end(), 'response')
    const body = await text(response)
    const { statusCode: status, headers } = response
    return status === 200 ? { status, received: JSON.parse(body) } : { status, location: headers.location }
  } catch {
    return { status: 0 }
  }
}

export const tlsOptions = ({ servername = '' }: Listener, { certPem, keyPem }: Partial<PemCertAndKey>) => ({
  ...{ cert: certPem, key: keyPem, servername },
  rejectUnauthorized: false,
})

export class ParityWorld {
  readonly bed = new TestBed()
  readonly envoys = new Map<string, Envoy>()
  /** The paths of all requests that reached an application. */
  readonly paths: string[] = []
  readonly #root = createCertificateAuthority({ days: 3_650, clusterId: CLUSTER_ID })
  readonly #applications: Server[] = []
  #revision = 0
  #httpPort = 0
  datacenter!: Datacenter
  envoy!: Sidecar
  oldEnvoy!: Sidecar
  builtIn!: Sidecar
  /** The terminating gateway's filter chain for `wiki`. */
  gateway!: Listener

  get sidecars(): readonly Sidecar[] {
    return [this.envoy, this.oldEnvoy, this.builtIn]
  }

  /** All listeners that enforce HTTP intentions. */
  get inbound(): readonly Listener[] {
    return [...this.sidecars, this.gateway]
  }

  async start(defaultPolicy: 'allow' | 'deny'): Promise<void> {
    const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, exit = 0, ...ports] =
      await findFreePorts(16)
    this.#httpPort = http
    const ca_config = { cluster_id: CLUSTER_ID, private_key: this.#root.keyPem, root_cert: this.#root.certPem }
    this.datacenter = await this.bed.make({
      ...{ name: 'dc1', token: ROOT_TOKEN, ports: { http, dns, server, serf_lan, serf_wan, grpc } },
      settings: {
        acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT_TOKEN } },
        connect: { enabled: true, ca_config, enable_mesh_gateway_wan_federation: true },
        default_intention_policy: defaultPolicy,
      },
    })
    this.datacenter.startServer()
    await this.datacenter.ready()
    for (const Name of ['api', 'wiki']) await this.write({ Kind: 'service-defaults', Name, Protocol: 'http' })
    await this.write({
      Kind: 'terminating-gateway',
      Name: 'exit',
      Services: ['wiki', 'store', 'vault'].map((Name) => ({ Name })),
    })
    const Port = await this.startApplication()
    for (const Service of ['wiki', 'store', 'vault']) await this.registerExternal({ Service, Port })
    await this.register({ Kind: 'terminating-gateway', Name: 'exit', Port: exit })
    this.gateway = { name: 'terminating gateway', port: exit, servername: serverName('wiki') }
    this.envoy = await this.#registerSidecar('envoy', Port, ports.splice(0, 3))
    this.oldEnvoy = await this.#registerSidecar('old-envoy', Port, ports.splice(0, 3))
    this.builtIn = await this.#registerSidecar('built-in', Port, ports.splice(0, 3))
    this.datacenter.startSidecar('built-in')
    await Promise.all([
      this.startEnvoy('envoy-sidecar-proxy'),
      // The oldest Envoy has no lanes, so the two versions cover both ways of enforcing intentions.
      this.startEnvoy('old-envoy-sidecar-proxy', { binary: OLD_ENVOY }),
      this.startEnvoy('exit', { token: (await this.tokenFor('exit', 'wiki', 'store')).SecretID }),
    ])
    await this.intend([])
  }

  async stop(): Promise<void> {
    for (const application of this.#applications) application.close().closeAllConnections()
    await this.bed.stop()
  }

  async #registerSidecar(
    ID: string,
    Port: number,
    [port = 0, upstream = 0, exposed = 0]: readonly number[],
  ): Promise<Sidecar> {
    const proxy = {
      Upstreams: [{ DestinationName: 'wiki', LocalBindPort: upstream }],
      Expose: { Paths: [{ Path: '/health', ListenerPort: exposed, LocalPathPort: Port }] },
    }
    await this.register({ ID, Name: 'api', Port, Connect: { SidecarService: { Port: port, Proxy: proxy } } })
    return { name: ID, port, upstream: { name: ID, port: upstream }, exposed: { name: ID, port: exposed } }
  }

  /** Starts an application that responds with the request it got, and never to `/hang`. @returns its port */
  async startApplication(): Promise<number> {
    const application = createServer(({ url = '', headers, socket }, response) => {
      this.paths.push(url)
      if (url !== '/hang') response.end(JSON.stringify({ url, headers, port: socket.localPort }))
    })
    application.keepAliveTimeout = 0
    this.#applications.push(application.listen(0, LOOPBACK))
    await once(application, 'listening')
    return (application.address() as AddressInfo).port
  }

  async startEnvoy(id: string, { binary = ENVOY, token = ROOT_TOKEN } = {}): Promise<Envoy> {
    const { bed, datacenter } = this
    const extraStats = ['*.ssl.curves.*', '*.jwks_fetch_success']
    const envoy = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, binary, token, extraStats })
    this.envoys.set(id, envoy)
    return envoy
  }

  /** Runs a command with the management token. */
  hanse(line: string) {
    const env = { CONSUL_HTTP_ADDR: `${LOOPBACK}:${this.#httpPort}`, CONSUL_HTTP_TOKEN: ROOT_TOKEN }
    return this.bed.programs.hanse(line.split(' '), env)
  }

  write(entry: object): Promise<unknown> {
    return this.datacenter.client.expect('PUT', '/v1/config', { body: entry })
  }

  register(service: object): Promise<unknown> {
    const body = { Address: LOOPBACK, ...service }
    return this.datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  }

  registerExternal(Service: object): Promise<unknown> {
    const body = { Node: 'outside', Address: LOOPBACK, Service }
    return this.datacenter.client.expect('PUT', '/v1/catalog/register', { body })
  }

  /** Creates a token that may write these services. */
  async tokenFor(...services: readonly string[]): Promise<{ AccessorID: string; SecretID: string }> {
    const token = { AccessorID: randomUUID(), SecretID: randomUUID() }
    const body = { ...token, ServiceIdentities: services.map((ServiceName) => ({ ServiceName })) }
    await this.datacenter.client.expect('PUT', '/v1/acl/token', { body })
    return token
  }

  /** A certificate for a URI, by default signed by the mesh's root. */
  certificate(uri: string, ca = this.#root): PemCertAndKey {
    return createCertificate({ ca, commonName: 'caller', dnsNames: [], ipAddresses: [], uris: [uri], days: 1 })
  }

  leaf(service: string): PemCertAndKey {
    return this.certificate(serviceSpiffeId(TRUST_DOMAIN, 'dc1', service))
  }

  /** Replaces the intentions of `api` and `wiki`, and waits until all proxies enforce them. `api` may always call. */
  async intend(sources: readonly object[]): Promise<void> {
    const path = `/revision/${++this.#revision}`
    const Permissions = [
      { Action: 'allow', HTTP: { PathExact: path } },
      { Action: 'deny', HTTP: { PathPrefix: '/' } },
    ]
    const Sources = [...sources, { Name: 'api', Action: 'allow' }, { Name: 'probe', Permissions }]
    for (const Name of ['api', 'wiki']) await this.write({ Kind: 'service-intentions', Name, Sources })
    const probe = this.leaf('probe')
    for (const listener of this.inbound) {
      // Intentions that a test wrote directly may allow the probe every path.
      await responds(listener, { path: '/' }, probe, 403)
      await responds(listener, { path }, probe, 200)
    }
  }
}

/** The SNI of a service or of one of its subsets. */
export const serverName = (service: string): string => `${service}.default.dc1.internal.${TRUST_DOMAIN}`

/** Waits until a request gets a status. */
export const responds = (to: Listener, sent: Request, as: Partial<PemCertAndKey> | undefined, status: number) =>
  eventually(`${to.name} responds to ${sent.path} with ${status}`, async () =>
    assert.equal((await send(to, sent, as)).status, status),
  )
