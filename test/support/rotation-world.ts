/**
 * A federation with ACLs for tests of `hanse federation rotate`: a primary, a secondary that joined with the federation
 * secret, and an invited secondary. All gateways and sidecars are real Envoys, and each datacenter's service calls the
 * services of both others.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { get, type RequestOptions } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf } from '#base'
import { type ApiResource, KEYRING_RESOURCE, ROTATION_STATUS_RESOURCE } from '#client'
import { ACLToken, type TrustRotation } from '#codec'
import { findFreePorts } from '#local'
import { type Datacenter, type DatacenterOptions, newCa, type Ports, readEachOther } from './datacenter.ts'
import { startEnvoy } from './envoy.ts'
import { eventually } from './eventually.ts'
import { TestBed } from './federation.ts'
import { invite, makeInvited } from './invited.ts'
import { HANSE, type Program } from './programs.ts'

const LOOPBACK = '127.0.0.1'
const CALL_PAUSE_MS = 200
const CALL_TIMEOUT_MS = 15_000
/** Passing from the start, because the default check runs only every ten seconds. */
const ALIVE = { Name: 'alive', TTL: '1h', Status: 'passing' }
const ACL = { enabled: true, default_policy: 'deny', down_policy: 'extend-cache' }
const POLICIES = {
  replication: `acl = "write" operator = "write" agent_prefix "" { policy = "read" } node_prefix "" { policy = "write" }
    service_prefix "" { policy = "read" intentions = "read" }`,
  gateway: `service "mesh-gateway" { policy = "write" } node_prefix "" { policy = "read" }
    service_prefix "" { policy = "read" }`,
}

async function somePorts(): Promise<Ports> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  return { http, dns, server, serf_lan, serf_wan, grpc }
}

export class RotationWorld {
  readonly bed = new TestBed()
  /** The first management token, and the replication token in the federation secret. */
  readonly management = randomUUID()
  readonly replication = randomUUID()
  readonly datacenters: Datacenter[] = []
  readonly gateways = new Map<string, string>()
  readonly #applications: Server[] = []
  readonly #sidecarPorts = new Map<string, number>()
  readonly #routes: { readonly from: string; readonly to: string; readonly port: number }[] = []
  readonly #invitedCa = newCa()
  readonly #usesLocalCa: boolean

  /** With `usesLocalCa`, the servers have the key of their CA, and serve xDS over TLS. */
  constructor({ usesLocalCa = false } = {}) {
    this.#usesLocalCa = usesLocalCa
  }

  /** Returns the CA in a datacenter's configuration. */
  caOf(name: string) {
    return name === 'dc3' ? this.#invitedCa : this.bed.ca
  }

  datacenter(name: string): Datacenter {
    return this.datacenters.find((each) => each.name === name) ?? assert.fail(`there is no ${name}`)
  }

  async start(): Promise<void> {
    const names = ['dc1', 'dc2', 'dc3']
    for (const name of names) this.gateways.set(name, await this.bed.address())
    const dc1 = await this.#startServer('dc1', { acl: { ...ACL, tokens: { initial_management: this.management } } })
    const put = (path: string, body: object) => dc1.client.expect('PUT', path, { body })
    for (const [Name, Rules] of Object.entries(POLICIES)) await put('/v1/acl/policy', { Name, Rules })
    await put('/v1/acl/token', { SecretID: this.replication, Policies: [{ Name: 'replication' }] })
    await put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
    await put('/v1/config', { Kind: 'service-intentions', Name: 'app', Sources: [{ Name: 'app', Action: 'allow' }] })
    await this.#startGateway(dc1)
    await Promise.all([this.#joinWithSecret('dc2'), this.#joinByInvitation('dc3')])
    await readEachOther(this.datacenters)
    await Promise.all(this.datacenters.map((each) => this.#startService(each)))
    await eventually('all services reach each other', async () => assert.deepEqual(await this.#callAll(), []))
  }

  async stop(): Promise<void> {
    for (const application of this.#applications) application.close()
    await this.bed.stop()
  }

  async #startServer(name: string, settings: Record<string, unknown>, options: Partial<DatacenterOptions> = {}) {
    const ports = await somePorts()
    return await this.#run(
      await this.bed.make({
        name,
        ports,
        token: this.management,
        settings: { ...settings, ...this.#tlsSettings(name, ports) },
        ...options,
      }),
    )
  }

  #tlsSettings(name: string, ports: Ports): object {
    if (!this.#usesLocalCa) return {}
    const at = (file: string) => join(this.bed.root, name, file)
    const defaults = { ca_file: at('ca.pem'), cert_file: at('cert.pem'), key_file: at('key.pem') }
    const internal_rpc = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
    return { ports: { ...ports, grpc: -1, grpc_tls: ports.grpc }, tls: { defaults, internal_rpc } }
  }

  async #startEnvoy(datacenter: Datacenter, id: string, token: string): Promise<void> {
    const tls = this.#usesLocalCa && { xdsCaPem: this.caOf(datacenter.name).certPem }
    await startEnvoy(this.bed.programs, { folder: this.bed.root, datacenter, id, token, ...tls })
  }

  async #run(datacenter: Datacenter): Promise<Datacenter> {
    if (this.#usesLocalCa)
      writeFileSync(join(this.bed.root, datacenter.name, 'ca-key.pem'), this.caOf(datacenter.name).keyPem, {
        mode: 0o600,
      })
    this.datacenters.push(datacenter)
    datacenter.startServer()
    await datacenter.ready()
    return datacenter
  }

  async #joinWithSecret(name: string): Promise<void> {
    const acl = { ...ACL, enable_token_replication: true, tokens: { replication: this.replication } }
    const primaryGateways = [this.gateways.get('dc1') ?? '']
    await this.#startGateway(await this.#startServer(name, { acl }, { primaryGateways }))
  }

  async #joinByInvitation(name: string): Promise<void> {
    const invitation = await invite(this.datacenter('dc1'), name)
    const options = { name, ca: this.caOf(name), ports: await somePorts() }
    const { datacenter } = await makeInvited(this.bed, invitation, {
      ...options,
      token: this.management,
      settings: {
        acl: { ...ACL, tokens: { local_management: randomUUID() } },
        ...this.#tlsSettings(name, options.ports),
      },
    })
    await this.#run(datacenter)
    await this.#startGateway(datacenter)
  }

  /** Creates a local token, as a proxy's login does. */
  async #localToken({ client, name }: Datacenter, grants: object): Promise<string> {
    let secret = ''
    await eventually(`${name} creates a local token`, async () => {
      const resource = { path: '/v1/acl/token', kind: ACLToken }
      secret = (await client.send('PUT', resource, { body: { Local: true, ...grants } })).SecretID
    })
    return secret
  }

  async #startGateway(datacenter: Datacenter): Promise<void> {
    const token = await this.#localToken(datacenter, { Policies: [{ Name: 'gateway' }] })
    const address = { Address: LOOPBACK, Port: Number(this.gateways.get(datacenter.name)?.split(':')[1]) }
    const body = {
      ...{ Kind: 'mesh-gateway', ID: 'gateway', Name: 'mesh-gateway', ...address },
      Meta: { 'consul-wan-federation': '1' },
      TaggedAddresses: { lan: address, wan: address },
    }
    await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
    await this.#startEnvoy(datacenter, 'gateway', token)
  }

  async #startService(datacenter: Datacenter): Promise<void> {
    const { name: from, client } = datacenter
    const application = createServer((_, response) => response.end(from)).listen(0, LOOPBACK)
    this.#applications.push(application)
    await once(application, 'listening')
    const [Port = 0, ...ports] = await findFreePorts(this.datacenters.length)
    this.#sidecarPorts.set(from, Port)
    const routes = this.datacenters
      .filter((each) => each !== datacenter)
      .map(({ name: to }, index) => ({ from, to, port: ports[index] ?? 0 }))
    this.#routes.push(...routes)
    const Upstreams = routes.map(({ to, port }) => ({ DestinationName: 'app', Datacenter: to, LocalBindPort: port }))
    const Connect = { SidecarService: { Port, Checks: [ALIVE], Proxy: { Upstreams } } }
    const body = { Name: 'app', Address: LOOPBACK, Port: (application.address() as AddressInfo).port, Connect }
    await client.expect('PUT', '/v1/agent/service/register', { body })
    const token = await this.#localToken(datacenter, { ServiceIdentities: [{ ServiceName: 'app' }] })
    await this.#startEnvoy(datacenter, 'app-sidecar-proxy', token)
  }

  /** Starts a `hanse` command line as the manual prints it, against one datacenter. */
  command(line: string, { at = 'dc1', token = this.management as string } = {}): Program {
    const { host, ports } = this.datacenter(at)
    const env = { CONSUL_HTTP_ADDR: `${host}:${ports.http}`, CONSUL_HTTP_TOKEN: token }
    const inRoot = ['env', '-C', this.bed.root, HANSE]
    return this.bed.programs.start(line, [...inRoot, ...line.split(' ').slice(1)], { env })
  }

  /** Waits for a command to exit with this status. @returns its output */
  async ends(command: Program, status = 0): Promise<string> {
    await eventually(`"${command.name}" ends`, () => assert.ok(!command.running, command.output), {
      timeoutMs: 120_000,
    })
    assert.equal((await command.ended).code, status, command.output)
    return command.output
  }

  async rotation(token: string = this.management): Promise<TrustRotation | null> {
    return (await this.read('dc1', token, ROTATION_STATUS_RESOURCE)).Rotation
  }

  /** Returns the keys of each gossip pool, by "wan" or the datacenter's name. */
  async gossipKeys(token: string = this.management): Promise<Record<string, readonly string[]>> {
    const pools = await this.read('dc1', token, KEYRING_RESOURCE)
    return Object.fromEntries(
      pools.map(({ WAN, Datacenter, Keys }) => [WAN ? 'wan' : Datacenter, Object.keys(Keys ?? {})]),
    )
  }

  async read<T>(name: string, token: string, resource: ApiResource<T>): Promise<T> {
    const client = this.datacenter(name).as(token)
    try {
      return await client.get(resource)
    } finally {
      client.close()
    }
  }

  /** Calls a datacenter's sidecar with a service certificate. @returns the response, or why there was none */
  async callWith({ cert, key }: Pick<RequestOptions, 'cert' | 'key'>, name: string): Promise<string> {
    // The test is whether the sidecar accepts the caller, so the caller accepts any sidecar.
    const tls = { cert, key, rejectUnauthorized: false }
    const request = get({ ...tls, host: LOOPBACK, port: this.#sidecarPorts.get(name), agent: false })
    return await once(request, 'response').then(([response]) => text(response), errorMessageOf)
  }

  /** Keeps calling in all directions while `change` runs, and fails if any call fails. @returns the number of calls */
  async whileCalling(change: () => Promise<void>): Promise<number> {
    const failures: string[] = []
    let rounds = 0
    let isOver = false
    const calling = (async () => {
      for (let isLast = false; !isLast; rounds++) {
        isLast = isOver
        failures.push(...(await this.#callAll()))
        await delay(CALL_PAUSE_MS)
      }
    })()
    try {
      await change()
    } finally {
      isOver = true
      await calling
    }
    assert.deepEqual(failures.slice(0, 20), [], `${failures.length} calls failed`)
    return rounds * this.#routes.length
  }

  /** Makes one call in each direction, on a new connection, so that each needs a handshake. @returns the failures */
  async #callAll(): Promise<readonly string[]> {
    const calls = this.#routes.map(async ({ from, to, port }) => {
      const options = { headers: { connection: 'close' }, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) }
      const body = await fetch(`http://${LOOPBACK}:${port}`, options)
        .then((response) => response.text())
        .catch(errorMessageOf)
      return body === to ? [] : [`${new Date().toISOString()} ${from} to ${to}: ${body}`]
    })
    return (await Promise.all(calls)).flat()
  }
}
