/**
 * Three servers and their client agents, with ACLs, TLS and default timings, and their faults.
 *
 * The programs under test get only an agent's HTTPS address. The test itself uses the HTTP port.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { AgentMesh } from '../support/agent-mesh.ts'
import { ConsulDatacenter, type DatacenterNode } from '../support/consul.ts'
import { askDns } from '../support/dns.ts'
import { makeCertificate } from '../support/etcd-datacenter.ts'
import { eventually, seconds } from '../support/eventually.ts'
import type { Program } from '../support/programs.ts'
import { TOKEN_RULES } from './token-rules.ts'

export const HTTPS_PORT = 8501
export const GRPC_TLS_PORT = 8503
const DNS_PORT = 8600
const DNS_RULES = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'

type ProgramName = keyof typeof TOKEN_RULES

/** The path of a program that the suite has installed. */
export function installed(name: ProgramName): string {
  return (
    process.env[`HANSE_${name.toUpperCase()}`] ?? assert.fail(`this test needs ${name}: run "npm run test:ecosystem"`)
  )
}

/** Like `eventually()`, with time for the programs' own TTLs and backoffs. */
export function until(what: string, attempt: () => unknown): Promise<number> {
  return eventually(what, attempt, { timeoutMs: 90_000, pollMs: 250 })
}

/** Calls a program's own HTTP API. @returns the body of a successful response */
export async function call(url: string, init: RequestInit = {}): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(30_000), ...init })
  const text = await response.text()
  assert.ok(response.ok, `${url} returned ${response.status}: ${text}`)
  return text
}

/** The ports in a name's SRV records, from the agent on 127.0.0.1. */
export async function portsInDns(name: string): Promise<number[]> {
  return (await askDns(DNS_PORT, name, 'SRV')).map((record) => (record as { port: number }).port)
}

export class Datacenter {
  readonly mesh: AgentMesh
  /** The CA of the agents' HTTPS and gRPC ports. Every user can read it. */
  readonly caFile = join(tmpdir(), 'ca.pem')
  /** Programs that were not started with `run()`, and whose logs a failed step also shows. */
  readonly otherLogs: Pick<Program, 'name' | 'output'>[] = []
  readonly #context: TestContext

  private constructor(context: TestContext, mesh: AgentMesh) {
    this.#context = context
    this.mesh = mesh
  }

  static async start(context: TestContext): Promise<Datacenter> {
    const dc = await ConsulDatacenter.make(context)
    const [first] = await dc.startHanseServers(3)
    return new Datacenter(context, await AgentMesh.of(context, dc, first))
  }

  /** Starts a client agent that serves HTTPS, gRPC and DNS on `address`. */
  async startAgent(name: string, address = '127.0.0.1'): Promise<DatacenterNode> {
    const { mesh } = this
    const { http, server, serf_lan } = mesh.dc.ports
    const { cert, key } = makeCertificate(tmpdir(), mesh.dc.ca, name, [address])
    const certificate = { cert_file: cert, key_file: key }
    const agent = await mesh.startAgent(name, {
      addresses: { https: address, grpc_tls: address, dns: address },
      ports: { http, server, serf_lan, https: HTTPS_PORT, grpc_tls: GRPC_TLS_PORT, dns: DNS_PORT },
      tls: { https: certificate, grpc: certificate },
      acl: mesh.dc.aclSettings({
        agent: await mesh.token('', { NodeIdentities: [{ NodeName: name, Datacenter: mesh.dc.name }] }),
        default: await mesh.token(DNS_RULES),
      }),
    })
    await until(`${name} is healthy`, async () => {
      assert.match((await agent.request('GET', `health/node/${name}`)).text, /passing/)
    })
    return agent
  }

  tokenOf(name: ProgramName): Promise<string> {
    return this.mesh.token(TOKEN_RULES[name].join('\n'))
  }

  /** Writes a configuration file as JSON, which is also valid YAML. @returns its path */
  writeConfig(name: string, config: object): string {
    const file = join(this.mesh.dc.root, name)
    writeFileSync(file, JSON.stringify(config))
    return file
  }

  run(name: ProgramName, args: readonly string[], env: Record<string, string> = {}): Program {
    return this.mesh.dc.programs.start(name, [installed(name), ...args], { env })
  }

  /** Runs a part of the test. A failure ends the test, and shows the end of each program's log. */
  async step(name: string, run: () => Promise<unknown>): Promise<void> {
    const startedMs = performance.now()
    try {
      await run()
    } catch (cause) {
      for (const { name, output } of [...this.mesh.dc.programs.started, ...this.otherLogs]) {
        this.#context.diagnostic(`── ${name}\n${output.slice(-3_000)}`)
      }
      throw new Error(`step "${name}" failed`, { cause })
    }
    this.#context.diagnostic(`${name}: ${seconds(performance.now() - startedMs)}`)
  }

  /** Restarts the agent, and then kills the leader. Calls `check` after each, and then starts the lost server again. */
  async disrupt(agent: DatacenterNode, check: () => Promise<unknown>): Promise<void> {
    await this.step('the agent restarts', async () => {
      await this.restart(agent)
      await check()
    })
    await this.step('the leader is killed', async () => {
      const lost = await this.#loseLeader(agent, 'SIGKILL')
      await check()
      await lost.start('hanse').serves()
    })
  }

  /** Freezes the leader until `check` has passed with another one. */
  freezeLeader(agent: DatacenterNode, check: () => Promise<unknown>): Promise<void> {
    return this.step('the leader freezes', async () => {
      const lost = await this.#loseLeader(agent, 'SIGSTOP')
      await check()
      signalServer(lost, 'SIGCONT')
      await lost.serves()
    })
  }

  async restart(node: DatacenterNode): Promise<void> {
    await node.stop()
    await node.start('hanse').serves()
  }

  async #loseLeader(agent: DatacenterNode, signal: NodeJS.Signals): Promise<DatacenterNode> {
    await until('there is a leader', () => this.#leader(agent))
    const lost = await this.#leader(agent)
    signalServer(lost, signal)
    await until('another server leads', async () => (await this.#leader(agent)) !== lost)
    await agent.serves()
    return lost
  }

  async #leader(agent: DatacenterNode): Promise<DatacenterNode> {
    const leader = await agent.api<string>('GET', 'status/leader')
    return this.mesh.servers.find(({ address }) => leader.startsWith(`${address}:`)) ?? assert.fail('no leader')
  }
}

/** Signals a server and its etcd member, because a fault of their machine hits both. */
function signalServer({ dataDir, program }: DatacenterNode, signal: NodeJS.Signals): void {
  process.kill(Number.parseInt(readFileSync(join(dataDir, 'etcd.pid'), 'utf8'), 10), signal)
  process.kill(program.pid, signal)
}
