/**
 * A test datacenter: certificates and configuration files as an operator would write them, server and mesh gateway
 * processes, and HTTP query helpers.
 *
 * Tests can misconfigure any setting. A command prefix selects where the processes run (loopback or a network
 * namespace).
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { errorMessageOf, formatHostPort, systemClock, systemRandom } from '#base'
import { HttpClient } from '#client'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import type { DatacenterStatus, FederationProblem, FederationStatus } from '#federation'
import { findFreePorts } from '#local'
import { eventually } from './eventually.ts'
import { HANSE, type Program, type Programs } from './programs.ts'

const dependencies = { clock: systemClock, random: systemRandom }
const LOOPBACK = '127.0.0.1'

export interface Ports {
  readonly http: number
  readonly dns: number
  readonly server: number
  readonly serf_lan: number
  readonly serf_wan: number
  readonly https?: number
  /** The xDS port for Envoy. */
  readonly grpc?: number
}

export interface DatacenterOptions {
  readonly name: string
  readonly primary: string
  /** Parent of the datacenter's directory. */
  readonly root: string
  readonly ca: PemCertAndKey
  readonly gossipKey?: string | undefined
  /** Secondaries only. */
  readonly primaryGateways?: readonly string[]
  readonly node?: string
  /** Directory name, for when two datacenters have the same name. */
  readonly label?: string
  readonly host?: string
  readonly ports?: Ports
  /** Prefix for the server's command line, such as `ip netns exec …`. */
  readonly serverPrefix?: readonly string[]
  readonly gatewayPrefix?: readonly string[]
  /** Address at which the test reaches the HTTP API, if different from host and port. */
  readonly apiAddress?: string
  /** ACL token for the test and for the datacenter's processes. */
  readonly token?: string
  /** ACL token for the datacenter's processes, if different from `token`. */
  readonly programToken?: string
  /** The `hanse` binaries for the server and for the gateway and sidecars, to run a different release. */
  readonly serverProgram?: string
  readonly proxyProgram?: string
  /** The `defaults` setting for a `serverProgram` of an earlier release, in which it selects more than the switches. */
  readonly defaults?: string | undefined
  /** Additional server settings. */
  readonly settings?: Readonly<Record<string, unknown>>
}

export function newCa(): PemCertAndKey {
  return createCertificateAuthority({ days: 30, domain: 'consul' }, dependencies)
}

export function newGossipKey(): string {
  return systemRandom.bytes(32).toString('base64')
}

async function somePorts(): Promise<Ports> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0] = await findFreePorts(5)
  return { http, dns, server, serf_lan, serf_wan }
}

export class Datacenter {
  readonly name: string
  readonly node: string
  readonly client: HttpClient
  readonly ports: Ports
  readonly host: string
  server: Program | undefined
  gateway: Program | undefined
  readonly #options: DatacenterOptions
  readonly #programs: Programs
  readonly #configFile: string

  private constructor(options: DatacenterOptions, ports: Ports, programs: Programs) {
    this.#options = options
    this.#programs = programs
    this.ports = ports
    this.name = options.name
    this.node = options.node ?? `server-${options.name}`
    this.host = options.host ?? LOOPBACK
    this.client = this.as(options.token ?? '')
    const directory = join(options.root, options.label ?? options.name)
    this.#configFile = join(directory, 'server.json')
    this.#writeFiles(directory)
  }

  static async make(options: DatacenterOptions, programs: Programs): Promise<Datacenter> {
    return new Datacenter(options, options.ports ?? (await somePorts()), programs)
  }

  /** Returns a client that uses `token`; an empty string means no token. */
  as(token: string): HttpClient {
    return new HttpClient({ address: this.#options.apiAddress ?? formatHostPort(this.host, this.ports.http), token })
  }

  get #env(): Record<string, string> {
    const { token, programToken = token } = this.#options
    return programToken === undefined ? {} : { CONSUL_HTTP_TOKEN: programToken }
  }

  #writeFiles(directory: string): void {
    const { name, primary, ca, gossipKey, primaryGateways, defaults, settings = {} } = this.#options
    const files = { ca: join(directory, 'ca.pem'), cert: join(directory, 'cert.pem'), key: join(directory, 'key.pem') }
    const domain = `server.${name}.consul`
    const certificate = createCertificate(
      {
        ca,
        commonName: domain,
        dnsNames: [domain, `*.${domain}`, 'localhost'],
        ipAddresses: [LOOPBACK, '::1'],
        uris: [],
        days: 30,
        serverAuth: true,
        clientAuth: true,
      },
      dependencies,
    )
    mkdirSync(join(directory, 'data'), { recursive: true, mode: 0o700 })
    writeFileSync(files.ca, ca.certPem)
    writeFileSync(files.cert, certificate.certPem)
    writeFileSync(files.key, certificate.keyPem, { mode: 0o600 })
    const config = {
      ...(defaults && { defaults, encrypt: '', acl: { enabled: false } }),
      datacenter: name,
      primary_datacenter: primary,
      ...(primaryGateways ? { primary_gateways: primaryGateways } : {}),
      node_name: this.node,
      server: true,
      bootstrap_expect: 1,
      data_dir: join(directory, 'data'),
      bind_addr: this.host,
      client_addr: this.host,
      ports: { grpc_tls: -1, ...this.ports },
      connect: { enabled: true, enable_mesh_gateway_wan_federation: true },
      ...(gossipKey === undefined ? {} : { encrypt: gossipKey }),
      tls: {
        internal_rpc: {
          ca_file: files.ca,
          cert_file: files.cert,
          key_file: files.key,
          verify_incoming: true,
          verify_outgoing: true,
          verify_server_hostname: true,
        },
      },
      ...settings,
    }
    writeFileSync(this.#configFile, JSON.stringify(config, null, 2), { mode: 0o600 })
  }

  /** Replaces top-level settings for the next start. */
  reconfigure(settings: Readonly<Record<string, unknown>>): void {
    const config: object = JSON.parse(readFileSync(this.#configFile, 'utf8'))
    writeFileSync(this.#configFile, JSON.stringify({ ...config, ...settings }, null, 2))
  }

  /** Starts the server process. Use `ready` to wait until it responds. */
  startServer(program: string = this.#options.serverProgram ?? HANSE): Program {
    const command = [...(this.#options.serverPrefix ?? []), program, 'agent', '-config-file', this.#configFile]
    this.server = this.#programs.start(`server of ${this.name}`, command)
    return this.server
  }

  /** Waits until the server responds and reports a leader. */
  ready(): Promise<number> {
    return eventually(`the server of ${this.name} responds`, async () => {
      if (this.server && !this.server.running)
        throw new Error(`the server exited:\n${this.server.output.slice(-2_000)}`)
      assert.notEqual(await this.client.json('GET', '/v1/status/leader'), '')
    })
  }

  /**
   * Starts a mesh gateway that registers itself.
   *
   * @param at - the "host:port" that it listens on, which is also its LAN address
   * @param options - `wan`: its WAN address; `prefix`: a command prefix, to run it somewhere other than the default
   */
  startGateway(
    at: string,
    { wan = at, bind = at, prefix = this.#options.gatewayPrefix ?? [], id = 'mesh-gateway' } = {},
  ): Program {
    const api = formatHostPort(this.host, this.ports.http)
    const words = ['connect', 'proxy', '-gateway=mesh', '-register', '-expose-servers', '-proxy-id', id]
    const addresses = ['-address', at, '-wan-address', wan, '-bind-address', bind, '-http-addr', api]
    const command = [...prefix, this.#options.proxyProgram ?? HANSE, ...words, ...addresses]
    this.gateway = this.#programs.start(`gateway of ${this.name}`, command, { env: this.#env })
    return this.gateway
  }

  /** Starts the sidecar for a service that was registered with a sidecar. */
  startSidecar(service: string, token?: string, ...flags: readonly string[]): Program {
    const api = formatHostPort(this.host, this.ports.http)
    const words = ['connect', 'proxy', ...flags, '-sidecar-for', service, '-log-level', 'debug', '-http-addr', api]
    const name = `sidecar of ${service} in ${this.name}`
    const env = token === undefined ? this.#env : { CONSUL_HTTP_TOKEN: token }
    const command = [...(this.#options.serverPrefix ?? []), this.#options.proxyProgram ?? HANSE, ...words]
    return this.#programs.start(name, command, { env })
  }

  async status(): Promise<FederationStatus> {
    return (await this.client.json('GET', '/v1/internal/federation-status')) as FederationStatus
  }

  /** This datacenter's view of another datacenter. */
  async statusOf(datacenter: string): Promise<DatacenterStatus> {
    const found = (await this.status()).Datacenters.find((entry) => entry.Name === datacenter)
    assert.ok(found, `${this.name} does not know ${datacenter}`)
    return found
  }

  /** All problems in the federation status. */
  async problems(): Promise<readonly FederationProblem[]> {
    const status = await this.status()
    return [...status.Problems, ...status.Datacenters.flatMap((entry) => entry.Problems)]
  }

  /** Asserts that this datacenter can read the catalog of `datacenter` and finds a mesh gateway in it. */
  async reads(datacenter: string): Promise<void> {
    const services = await this.client.json('GET', '/v1/catalog/services', { query: { dc: datacenter } })
    assert.ok(typeof services === 'object' && services !== null && 'mesh-gateway' in services, JSON.stringify(services))
  }

  /** Returns the error text from a failing read of another datacenter's catalog. */
  async readError(datacenter: string): Promise<string> {
    const answer = await this.client.request('GET', '/v1/catalog/services', { query: { dc: datacenter } })
    assert.equal(answer.status, 500, `${answer.status} ${answer.body}`)
    return answer.body.toString('utf8')
  }

  async put(key: string, value: string, query: Record<string, string> = {}): Promise<void> {
    assert.equal(await this.client.json('PUT', `/v1/kv/${key}`, { body: value, query }), true)
  }

  /** Reads the value of a KV key. */
  async get(key: string, query: Record<string, string> = {}): Promise<string> {
    const answer = await this.client.expect('GET', `/v1/kv/${key}`, { query: { ...query, raw: true } })
    return answer.body.toString('utf8')
  }

  async wanMembers(): Promise<ReadonlyMap<string, number>> {
    const members = await this.client.json('GET', '/v1/agent/members', { query: { wan: 1 } })
    assert.ok(Array.isArray(members))
    return new Map(members.map((member: { Name: string; Status: number }) => [member.Name, member.Status]))
  }
}

/** Waits until every datacenter can query every other. On timeout, the error lists the processes that exited. */
export async function readEachOther(
  datacenters: readonly Datacenter[],
  options?: { timeoutMs: number },
): Promise<number> {
  const read = async () => {
    for (const one of datacenters) {
      for (const other of datacenters) if (one !== other) await one.reads(other.name)
    }
  }
  try {
    return await eventually('all datacenters read each other', read, options)
  } catch (error) {
    const ended = datacenters
      .flatMap(({ server, gateway }) => [server, gateway])
      .flatMap((program) =>
        program?.running === false ? [`the ${program.name} exited:\n${program.output.slice(-2_000)}`] : [],
      )
    throw new Error([errorMessageOf(error), ...ended].join('\n'), { cause: error })
  }
}
