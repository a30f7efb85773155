/**
 * The processes of one datacenter of a row: its servers, its client agent if it has one, and its mesh gateway.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatHostPort } from '#base'
import { findFreePorts } from '#local'
import type { Datacenter, DatacenterOptions } from '../../support/datacenter.ts'
import { etcdBinary } from '../../support/etcd.ts'
import type { Settings } from '../../support/etcd-datacenter.ts'
import type { TestBed } from '../../support/federation.ts'
import type { Program } from '../../support/programs.ts'
import { commandEnv, portsWithXds, startEnvoyGateway } from '../../support/tunnel-gateways.ts'
import type { Row } from './table.ts'
import { until } from './until.ts'

export const DENYING_ACLS = { enabled: true, default_policy: 'deny' }

export type SiteOptions = Pick<
  DatacenterOptions,
  'name' | 'ca' | 'gossipKey' | 'token' | 'primaryGateways' | 'settings'
>

export class Site {
  readonly name: string
  readonly host: string
  readonly servers: Datacenter[] = []
  readonly #bed: TestBed
  readonly #row: Row
  readonly #options: SiteOptions
  #clientAgent: Datacenter | undefined
  #gateway: { readonly program: Program; readonly start: () => Promise<void> } | undefined

  constructor(bed: TestBed, row: Row, options: SiteOptions) {
    this.name = options.name
    this.host = row.ip === 'IPv6' ? '::1' : '127.0.0.1'
    this.#bed = bed
    this.#row = row
    this.#options = options
  }

  get server(): Datacenter {
    return this.servers[0] ?? assert.fail(`${this.name} has not started`)
  }

  /** The agent with which the services and the gateway register. */
  get agent(): Datacenter {
    return this.#clientAgent ?? this.server
  }

  async start(gatewayFlags: readonly string[]): Promise<void> {
    await this.#startServers()
    if (this.#row.agents === 'clients') await this.#startClientAgent()
    const [port = 0] = await findFreePorts(1)
    const env = await this.proxyEnv('mesh-gateway')
    const flags = ['-address', formatHostPort(this.host, port), ...gatewayFlags]
    const start = async () => {
      this.#gateway = { program: await startEnvoyGateway(this.#bed, env, ...flags), start }
    }
    await start()
  }

  /** Stops the gateway and all agents, and starts them again. */
  async restart(): Promise<void> {
    const agents = [...new Set([...this.servers, this.agent])]
    await this.#gateway?.program.stop()
    await Promise.all(agents.map(({ server }) => server?.stop()))
    await startAgents(agents)
    await this.#gateway?.start()
  }

  /** Restarts the servers with more settings. The gateway keeps running, and so do its tunnels. */
  async reconfigure(settings: Settings): Promise<void> {
    for (const each of this.servers) {
      each.reconfigure(settings)
      await each.server?.stop()
      await startAgents([each])
    }
  }

  async restartGateway(): Promise<void> {
    await this.#gateway?.program.stop()
    await this.#gateway?.start()
  }

  /** Returns the environment of a proxy, with a token that has only its service's identity. */
  async proxyEnv(ServiceName: string): Promise<Record<string, string>> {
    const token = await this.#localToken({ ServiceIdentities: [{ ServiceName }] })
    // The token may not read the agent's ports.
    return { ...commandEnv(this.agent, token), CONSUL_GRPC_ADDR: formatHostPort(this.host, this.agent.ports.grpc ?? 0) }
  }

  async #localToken(links: object): Promise<string> {
    const body = { Local: true, ...links }
    const token = await until(`${this.name} creates a token`, () =>
      this.server.client.json('PUT', '/v1/acl/token', { body }),
    )
    return (token as { SecretID: string }).SecretID
  }

  async #startServers(): Promise<void> {
    const { host } = this
    const { servers: count, agents } = this.#row
    const allPorts = await Promise.all(Array.from({ length: count }, portsWithXds))
    for (const [at, ports] of allPorts.entries()) {
      const node = `${this.name}-server-${at}`
      const [client_port, peer_port] = await findFreePorts(2)
      const settings = {
        ...this.#options.settings,
        ...(agents === 'clients' && { auto_encrypt: { allow_tls: true } }),
        ...(count > 1 && {
          bootstrap_expect: count,
          retry_join: allPorts.map(({ serf_lan }) => formatHostPort(host, serf_lan)),
          store: { etcd: { binary: etcdBinary(), client_port, peer_port } },
        }),
      }
      this.servers.push(await this.#bed.make({ ...this.#options, node, label: node, host, ports, settings }))
    }
    await startAgents(this.servers)
    await until(`${this.name} signs certificates`, () =>
      this.server.client.expect('GET', '/v1/agent/connect/ca/leaf/mesh-gateway'),
    )
  }

  async #startClientAgent(): Promise<void> {
    const { name, ca, gossipKey, token } = this.#options
    const { host } = this
    const node = `${name}-client`
    const ca_file = join(this.#bed.root, `${name}-ca.pem`)
    writeFileSync(ca_file, ca.certPem)
    const settings = {
      ...{ server: false, bootstrap_expect: undefined, primary_datacenter: undefined, connect: undefined },
      retry_join: this.servers.map(({ ports }) => formatHostPort(host, ports.serf_lan)),
      tls: { internal_rpc: { ca_file, verify_outgoing: true, verify_server_hostname: true } },
      auto_encrypt: { tls: true },
      acl: {
        ...DENYING_ACLS,
        tokens: { agent: await this.#localToken({ NodeIdentities: [{ NodeName: node, Datacenter: name }] }) },
      },
    }
    const ports = await portsWithXds()
    this.#clientAgent = await this.#bed.make({ name, gossipKey, token, node, label: node, host, ports, settings })
    await startAgents([this.#clientAgent])
  }
}

async function startAgents(agents: readonly Datacenter[]): Promise<void> {
  for (const agent of agents) agent.startServer()
  for (const { node, client } of agents)
    await until(`${node} accepts its token`, () => client.expect('GET', '/v1/acl/token/self'))
}
