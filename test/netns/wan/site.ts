/**
 * A datacenter behind a WAN link: one server, and Envoy gateways and sidecars with tokens of their own. Applications
 * run in the test's process, on the management network.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, get, type IncomingMessage } from 'node:http'
import type { AddressInfo, Server } from 'node:net'
import { text } from 'node:stream/consumers'
import { type HostPort, SECOND_MS } from '#base'
import { ACLToken } from '#codec'
import type { Datacenter } from '../../support/datacenter.ts'
import { ENVOY } from '../../support/envoy.ts'
import { eventually } from '../../support/eventually.ts'
import { GLOBAL_MANAGEMENT } from '../../support/invited.ts'
import { HANSE, type Program, type Programs } from '../../support/programs.ts'
import type { Link, LinkOptions } from './link.ts'

const CALL_TIMEOUT_MS = 20 * SECOND_MS

interface GatewayOptions {
  /** The "host:port" to advertise instead of the gateway's own, such as a load balancer's. */
  readonly wan?: string
  readonly flags?: readonly string[]
}

/** How a datacenter is connected and configured. */
export interface SiteOptions {
  readonly link?: LinkOptions
  /** The `defaults` setting for a program of an earlier release. */
  readonly defaults?: string
  readonly outboundOnly?: boolean
  readonly acceptTunnels?: boolean
  /** For the first gateway. */
  readonly gateway?: GatewayOptions
  readonly settings?: Readonly<Record<string, unknown>>
  /** For the server and the proxies. */
  readonly env?: Readonly<Record<string, string>>
  /** Runs before any process starts in the site. */
  readonly prepare?: (link: Link) => void
}

interface Proxy {
  readonly program: Program
  /** The "host:port" of Envoy's admin API. */
  readonly admin: string
}

/** A mesh gateway and its own addresses. `wan` is empty in an outbound-only datacenter. */
export interface Gateway extends Proxy {
  readonly lan: string
  readonly wan: string
}

interface ServiceOptions {
  readonly id?: string
  /** As in a registration, without the local address and port. */
  readonly upstreams?: readonly object[]
  /** Further fields of the registration's `Proxy`. */
  readonly proxy?: object
  /** The default responds to HTTP requests with "ID in DATACENTER". */
  readonly application?: Server
}

/** A service instance and its sidecar. */
export interface Service extends Proxy {
  readonly upstreams: readonly HostPort[]
  /** Sends a request to an upstream on a new connection. @returns the body @throws unless the status is 200 */
  call(index?: number, path?: string): Promise<string>
}

/** Starts and reaches the processes of one datacenter. */
export class Site {
  readonly name: string
  readonly datacenter: Datacenter
  readonly link: Link
  readonly gateways: Gateway[] = []
  readonly #programs: Programs
  readonly #options: SiteOptions

  constructor(datacenter: Datacenter, link: Link, programs: Programs, options: SiteOptions) {
    this.name = datacenter.name
    this.datacenter = datacenter
    this.link = link
    this.#programs = programs
    this.#options = options
  }

  /** Starts a gateway at new addresses, and waits until Envoy is ready. */
  async startGateway({ wan: advertised, flags = [] }: GatewayOptions = {}): Promise<Gateway> {
    const { outboundOnly, acceptTunnels } = this.#options
    const host = this.link.addAddress('private')
    const [lan, wan] = [`${host}:8443`, outboundOnly ? '' : `${this.link.addAddress('public')}:8443`]
    const words = ['-gateway=mesh', '-register', '-proxy-id', `gateway-${host}`, '-address', lan]
    if (wan) words.push('-wan-address', advertised ?? wan)
    if (advertised) words.push('-bind-address', `lan=${lan}`, '-bind-address', `wan=${wan}`)
    if (acceptTunnels) words.push('-accept-tunnels')
    else if (!outboundOnly) words.push('-expose-servers')
    const gateway = { ...(await this.#startEnvoy('mesh-gateway', host, [...words, ...flags])), lan, wan }
    this.gateways.push(gateway)
    return gateway
  }

  /** Registers an instance at a new address, and waits until its Envoy is ready. */
  async startService(name: string, options: ServiceOptions = {}): Promise<Service> {
    const { id = name, application = createServer((_, response) => response.end(`${id} in ${this.name}`)) } = options
    const [host, LocalServiceAddress] = [this.link.addAddress('private'), this.link.managementHost]
    await once(application.listen(0, LocalServiceAddress).unref(), 'listening')
    const Upstreams = (options.upstreams ?? []).map((upstream, index) => ({
      ...upstream,
      LocalBindAddress: host,
      LocalBindPort: 9_000 + index,
    }))
    const Checks = [{ Name: 'sidecar listens', TCP: `${host}:21000`, Interval: '2s' }]
    await this.write('PUT', '/v1/agent/service/register', {
      ID: id,
      Name: name,
      Address: host,
      Port: (application.address() as AddressInfo).port,
      Connect: {
        SidecarService: {
          Port: 21_000,
          Checks,
          Proxy: { LocalServiceAddress, Upstreams, Config: { bind_address: host }, ...options.proxy },
        },
      },
    })
    const upstreams = Upstreams.map(({ LocalBindPort }) => ({ host, port: LocalBindPort }))
    return {
      ...(await this.#startEnvoy(name, host, ['-sidecar-for', id])),
      upstreams,
      call: (index = 0, path = '/') => call(upstreams[index] ?? assert.fail(`${id} has no upstream ${index}`), path),
    }
  }

  /** Runs a command in the site until it exits. */
  async hanse(words: readonly string[], token = GLOBAL_MANAGEMENT): Promise<{ code: number; output: string }> {
    const program = this.#start(`hanse ${words[0]}`, words, token)
    const { code } = await program.ended
    return { code: code ?? 1, output: program.output }
  }

  /** Repeats a request to the server until it succeeds. */
  async write(method: string, path: string, body?: object): Promise<unknown> {
    let reply = ''
    await eventually(`${method} ${path} succeeds in ${this.name}`, async () => {
      reply = String((await this.datacenter.client.expect(method, path, body ? { body } : {})).body)
    })
    return reply === '' ? undefined : JSON.parse(reply)
  }

  async #startEnvoy(ServiceName: string, host: string, words: readonly string[]): Promise<Proxy> {
    const token = await this.write('PUT', '/v1/acl/token', { Local: true, ServiceIdentities: [{ ServiceName }] })
    const { SecretID } = ACLToken.fromJson(token, '', { unknownKeys: 'skip' })
    const admin = `${host}:19000`
    const command = ['connect', 'envoy', '-envoy-binary', ENVOY, '-admin-bind', admin, ...words]
    const flags = ['--concurrency', '1', '--log-level', 'warning']
    const program = this.#start(`Envoy of ${ServiceName} at ${host}`, [...command, '--', ...flags], SecretID)
    await eventually(`${program.name} is ready`, () => !program.running || call({ host, port: 19_000 }, '/ready'), {
      pollMs: 100,
    })
    assert.ok(program.running, program.output)
    return { program, admin }
  }

  #start(name: string, words: readonly string[], token: string): Program {
    const { host, ports } = this.datacenter
    const env = {
      ...this.#options.env,
      CONSUL_HTTP_ADDR: `${host}:${ports.http}`,
      CONSUL_GRPC_ADDR: `${host}:${ports.grpc}`,
      CONSUL_HTTP_TOKEN: token,
    }
    return this.#programs.start(name, [...this.link.prefix, HANSE, ...words], { env })
  }
}

async function call(address: HostPort, path: string): Promise<string> {
  const options = { ...address, path, agent: false, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) }
  const response = await new Promise<IncomingMessage>((resolve, reject) => get(options, resolve).on('error', reject))
  const body = await text(response)
  assert.equal(response.statusCode, 200, `${response.statusCode} ${body}`)
  return body
}
