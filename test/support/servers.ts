/**
 * Runs several servers of a datacenter in one test process, on one in-memory store. Gossip, server ports and HTTP use
 * real loopback sockets; only the store is shared instead of replicated.
 *
 * A killed server does not leave gracefully. Its lease is released, as the store would do when the lease expires.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { type Agent, loadConfig, startAgent, startServer } from '#agent'
import { LogSink, systemClock, systemRandom } from '#base'
import { HttpClient } from '#client'
import { findFreePorts } from '#local'
import { openMemoryStore, type StoreEngine } from '#store'

/** One server's view of a shared store. Closing it releases the server's leases and cancels its subscriptions. */
export function sharedStore(engine: StoreEngine): StoreEngine {
  const ends = new Set<() => void | Promise<void>>()
  return {
    kind: 'memory',
    load: (onRecords) => engine.load(onRecords),
    subscribe: (...args) => {
      const end = engine.subscribe(...args)
      ends.add(end)
      return end
    },
    commit: (transaction) => engine.commit(transaction),
    replaceAll: (records, guard) => engine.replaceAll(records, guard),
    staleMs: () => engine.staleMs(),
    raiseVersion: () => engine.raiseVersion(),
    barrier: () => engine.barrier(),
    lease: (name, options) => {
      const lease = engine.lease(name, options)
      ends.add(() => lease.release())
      return lease
    },
    close: async () => {
      for (const end of ends) await end()
    },
  }
}

interface Ports {
  readonly http: number
  readonly server: number
  readonly serf_lan: number
  readonly serf_wan: number
}

async function somePorts(): Promise<Ports> {
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0] = await findFreePorts(4)
  return { http, server, serf_lan, serf_wan }
}

export interface TestServer {
  readonly name: string
  readonly agent: Agent
  readonly client: HttpClient
  /** True until the server has stopped. */
  running: boolean
  /** The server's log lines, with those of its audit log. */
  readonly log: readonly string[]
}

export interface TestServers {
  readonly engine: StoreEngine
  /** Starts a server and joins it to the running ones. A restarted server keeps its ports and data. */
  start(name: string, settings?: Readonly<Record<string, unknown>>): Promise<TestServer>
  /** Starts a client agent that joins the running servers. It has none of their shared settings. */
  startClientAgent(name: string, settings?: Readonly<Record<string, unknown>>): ReturnType<typeof startAgent>
}

/**
 * Creates a datacenter whose servers the test starts and stops. All are shut down after the test.
 *
 * @param openStore - opens a server's store; by default all servers share one in-memory store
 */
export async function testServers(
  context: TestContext,
  shared: Readonly<Record<string, unknown>> = {},
  openStore?: (server: string) => Promise<StoreEngine>,
): Promise<TestServers> {
  const root = mkdtempSync(join(tmpdir(), 'hanse-servers-'))
  const engine = await openMemoryStore()
  const running: TestServer[] = []
  const portsOf = new Map<string, Ports>()
  const clientAgents: { shutdown(): Promise<unknown> }[] = []
  context.after(async () => {
    for (const agent of clientAgents) await agent.shutdown()
    for (const { agent, client } of running) {
      client.close()
      await agent.shutdown()
    }
    await engine.close()
    rmSync(root, { recursive: true, force: true, maxRetries: 5 })
  })
  return {
    engine,
    async startClientAgent(name, settings = {}) {
      const file = join(root, `${name}.json`)
      const config = {
        datacenter: 'dc1',
        node_name: name,
        data_dir: join(root, name),
        bind_addr: '127.0.0.1',
        client_addr: '127.0.0.1',
        ports: { http: 0, serf_lan: 0, dns: -1 },
        retry_join: running
          .filter((each) => each.running)
          .map(({ agent }) => `127.0.0.1:${agent.core.gossip.lan.port}`),
        ...settings,
      }
      writeFileSync(file, JSON.stringify(config))
      const reloadConfig = () => loadConfig({ args: ['-config-file', file] })
      const logSink = new LogSink({ level: 'error', json: false, write: () => {} })
      const agent = await startAgent(
        { config: reloadConfig().config, reloadConfig },
        { logSink, clock: systemClock, random: systemRandom },
      )
      clientAgents.push(agent)
      return agent
    },
    async start(name, settings = {}) {
      const ports = portsOf.get(name) ?? (await somePorts())
      portsOf.set(name, ports)
      const file = join(root, `${name}.json`)
      const others = running.filter((each) => each.running).map(({ agent }) => agent.core.gossip.lan.port)
      const config = {
        datacenter: 'dc1',
        node_name: name,
        server: true,
        bootstrap_expect: 3,
        data_dir: join(root, name),
        bind_addr: '127.0.0.1',
        client_addr: '127.0.0.1',
        connect: { enabled: true },
        ports: { ...ports, dns: -1, grpc_tls: -1 },
        gossip_lan: { gossip_interval: '50ms', probe_interval: '100ms', probe_timeout: '100ms', suspicion_mult: 3 },
        gossip_wan: { gossip_interval: '50ms', probe_interval: '100ms', probe_timeout: '100ms', suspicion_mult: 3 },
        performance: { leave_drain_time: '0s' },
        ...(others.length > 0 ? { retry_join: others.map((port) => `127.0.0.1:${port}`), retry_interval: '1s' } : {}),
        ...shared,
        ...settings,
      }
      writeFileSync(file, JSON.stringify(config))
      const args = ['-config-file', file]
      const log: string[] = []
      const logSink = new LogSink({ level: 'debug', json: false, write: (line) => void log.push(line) })
      const agent = await startServer(
        { config: loadConfig({ args }).config, reloadConfig: () => loadConfig({ args }) },
        {
          logSink,
          clock: systemClock,
          random: systemRandom,
          openAuditLog: () => ({ write: (line) => void log.push(line), close: () => {} }),
          openStore: openStore ? () => openStore(name) : async () => sharedStore(engine),
        },
      )
      const client = new HttpClient({ address: agent.ports.http[0] ?? '' })
      const server = { name, agent, client, log, running: true }
      void agent.stopped.then(() => {
        server.running = false
      })
      running.push(server)
      return server
    },
  }
}
