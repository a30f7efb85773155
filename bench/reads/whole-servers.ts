/**
 * The rows of the HTTP benchmark that need whole servers with ACLs: CPU time for filling an empty catalog, for a new
 * watcher's connection, and for `agent/services`.
 *
 * Baseline: plain node:http (bare-server.ts). HANSE_CONSUL adds a Consul server, and HANSE_BASELINE the build of another
 * checkout. The servers take short turns. Only the turns count, so that a server's timers add little to its figure.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import { freePort, serverSettings, temporaryDirectory } from '../../test/e2e-agent/server-process.ts'
import { eventually } from '../../test/support/eventually.ts'
import { HANSE, Programs } from '../../test/support/programs.ts'
import { baselineRelease } from '../support/baseline.ts'
import { mainThreadOf, scheduledUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult, type Goal } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

/** Requests or connections in one turn. */
const TURN = 50
const INSTANCES = sized(1_000, 100)
const SERVICES = 100
const WRITERS = 10
const LOCAL_SERVICES = 10
/** Watchers that are open at once. */
const WATCHERS = sized(1_000, TURN)
/** Sets of watchers. The second half is measured as warm. */
const PHASES = 8
const SETTLE_MS = 5
const MAX_SETTLE_POLLS = 10
const MANAGEMENT_TOKEN = randomUUID()
const TOKEN = randomUUID()
const RULES = 'node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }'

class Server {
  readonly name: string
  readonly pid: number
  readonly port: number
  readonly #agent = new Agent({ keepAlive: true, maxSockets: WRITERS })

  constructor(name: string, pid: number, port: number) {
    this.name = name
    this.pid = pid
    this.port = port
  }

  /** Sends a request on a keep-alive connection. @throws unless the status is 200 */
  async call(method: string, path: string, json?: unknown, token = TOKEN): Promise<{ body: string; index: string }> {
    const headers = { 'X-Consul-Token': token }
    const sent = request({ host: '127.0.0.1', port: this.port, method, path, headers, agent: this.#agent })
    const [response] = await once(sent.end(JSON.stringify(json)), 'response')
    const body = await text(response)
    assert.equal(response.statusCode, 200, `${this.name}, ${method} ${path}: ${body}`)
    return { body, index: response.headers['x-consul-index'] ?? '1' }
  }

  /** Waits until the process has no work left, but only briefly, because a server may never rest. */
  async settled(): Promise<void> {
    for (let polls = 0, beforeUs = -1; polls < MAX_SETTLE_POLLS; polls++) {
      await setTimeout(SETTLE_MS)
      const usedUs = scheduledUsOf(this.pid)
      if (usedUs === beforeUs && !mainThreadOf(this.pid)?.isRunnable) return
      beforeUs = usedUs
    }
  }
}

/** Runs `count` operations on each server, in turns. @returns each server's CPU time per operation, in microseconds */
async function inTurns(
  servers: readonly Server[],
  count: number,
  turn: (server: Server, first: number) => Promise<unknown>,
): Promise<Map<Server, number>> {
  for (const server of servers) await server.settled()
  const costs = new Map(servers.map((server) => [server, 0]))
  for (let first = 0; first < count; first += TURN) {
    for (const server of first % (2 * TURN) === 0 ? servers : servers.toReversed()) {
      const beforeUs = scheduledUsOf(server.pid)
      await turn(server, first)
      await server.settled()
      costs.set(server, (costs.get(server) ?? 0) + (scheduledUsOf(server.pid) - beforeUs) / count)
    }
  }
  return costs
}

/** Compares the first server with each of the others. The goal applies to the baseline. */
function rows(what: string, costs: ReadonlyMap<Server, number>, goal?: Goal): BenchResult[] {
  const [[, oursUs = 0] = [], ...others] = costs
  if (others.length === 0) return [benchResult(what, 'µs', oursUs, undefined)]
  return others.map(([{ name }, theirsUs]) =>
    benchResult(`${what}; baseline: ${name}`, 'µs', oursUs, theirsUs, name === 'node:http' ? goal : undefined),
  )
}

function registration(instance: number) {
  const Service = `service-${instance % SERVICES}`
  const ID = `${Service}-${instance}`
  return {
    Node: `node-${instance}`,
    Address: `10.0.${instance >> 8}.${instance & 255}`,
    Service: { ID, Service, Tags: ['v1', 'primary'], Port: 8000, Meta: { version: '1.2.3' } },
    Check: { CheckID: `service:${ID}`, Name: 'alive', Status: 'passing', ServiceID: ID },
  }
}

async function fill(servers: readonly Server[]): Promise<BenchResult[]> {
  const costs = await inTurns(servers, INSTANCES, (server, first) =>
    Promise.all(
      Array.from({ length: TURN }, (_, at) => server.call('PUT', '/v1/catalog/register', registration(first + at))),
    ),
  )
  return rows(`CPU of each of the first ${INSTANCES} registrations, with ACLs`, costs)
}

async function newWatchers(servers: readonly Server[]): Promise<BenchResult[]> {
  const requests = new Map<Server, string[]>()
  for (const server of servers) {
    const paths = Array.from({ length: SERVICES }, (_, service) => `/v1/health/service/service-${service}`)
    const heads = paths.map(async (path) => {
      const { index } = await server.call('GET', path)
      const headers = `Host: 127.0.0.1\r\nUser-Agent: bench\r\nX-Consul-Token: ${TOKEN}\r\nAccept-Encoding: gzip\r\n`
      return `GET ${path}?index=${index}&wait=600000ms HTTP/1.1\r\n${headers}\r\n`
    })
    requests.set(server, await Promise.all(heads))
  }
  const phase = async () => {
    const sockets: Socket[] = []
    const watch = (server: Server, watcher: number) => {
      const socket = connect({ host: '127.0.0.1', port: server.port, noDelay: true }).resume()
      sockets.push(socket)
      return new Promise((sent) => socket.write(requests.get(server)?.[watcher % SERVICES] ?? '', sent))
    }
    const costs = await inTurns(servers, WATCHERS, (server, first) =>
      Promise.all(Array.from({ length: TURN }, (_, at) => watch(server, first + at))),
    )
    assert.equal(sockets.filter(({ bytesRead, readable }) => bytesRead > 0 || !readable).length, 0, 'all are blocked')
    for (const socket of sockets) socket.destroy()
    // A server responds only after it has handled the closed connections.
    for (const server of servers) await server.call('GET', '/v1/status/leader')
    return costs
  }
  const phases: Map<Server, number>[] = []
  while (phases.length < PHASES) phases.push(await phase())
  const meanUs = (from: number, to: number) => {
    const costs = (server: Server) => phases.slice(from, to).map((each) => each.get(server) ?? Number.NaN)
    return new Map(servers.map((server) => [server, costs(server).reduce((sum, us) => sum + us) / (to - from)]))
  }
  const what = "CPU of a new watcher's connection, with ACLs"
  return [
    ...rows(`${what}, the first ${WATCHERS}`, meanUs(0, 1)),
    ...rows(`${what}, after ${(PHASES / 2) * WATCHERS}`, meanUs(PHASES / 2, PHASES), { ratioAtMost: 2 }),
  ]
}

async function agentServices(agents: readonly Server[], bare: Server): Promise<BenchResult[]> {
  const path = '/v1/agent/services'
  for (const agent of agents) {
    for (let service = 0; service < LOCAL_SERVICES; service++) {
      await agent.call('PUT', '/v1/agent/service/register', { Name: `local-${service}`, Port: 8000, Tags: ['v1'] })
    }
    const listed = JSON.parse((await agent.call('GET', path)).body)
    assert.equal(Object.keys(listed).length, LOCAL_SERVICES)
    await bare.call('PUT', '/', listed)
  }
  const phase = (count: number) =>
    inTurns([...agents, bare], count, async (server) => {
      for (let sent = 0; sent < TURN; sent++) await server.call('GET', path)
    })
  const warmUp = sized(3_000, TURN)
  await phase(warmUp)
  const what = `CPU of GET agent/services, ${LOCAL_SERVICES} services, with ACLs, after ${warmUp}`
  return rows(what, await phase(sized(2_000, TURN)))
}

/** Starts Hanse or Consul, which read the same settings. */
async function startAgent(programs: Programs, directory: string, name: string, program: string): Promise<Server> {
  const [http, server, serf_lan] = [await freePort(), await freePort(), await freePort()]
  const settings = serverSettings(join(directory, `${http}`), {
    bootstrap_expect: 1,
    ports: { http, server, serf_lan, dns: -1, serf_wan: -1 },
    acl: { enabled: true, default_policy: 'deny', tokens: { master: MANAGEMENT_TOKEN } },
    // Consul 1.7 counts a closed connection until its query ends.
    limits: { http_max_conns_per_client: 2 * PHASES * WATCHERS },
    disable_update_check: true,
  })
  const file = join(directory, `${http}.json`)
  writeFileSync(file, JSON.stringify(settings))
  // Consul 1.7 has no such port.
  const flags = name === 'Consul' ? [] : ['-grpc-tls-port=-1']
  const agent = new Server(name, programs.start(name, [program, 'agent', '-config-file', file, ...flags]).pid, http)
  const put = (path: string, json: object) => agent.call('PUT', path, json, MANAGEMENT_TOKEN)
  await eventually(`${name} has the policy`, () => put('/v1/acl/policy', { Name: 'bench', Rules: RULES }))
  await put('/v1/acl/token', { SecretID: TOKEN, Policies: [{ Name: 'bench' }] })
  return agent
}

async function startBare(programs: Programs): Promise<Server> {
  const port = await freePort()
  const { pid } = programs.start('node:http', [
    process.execPath,
    join(import.meta.dirname, 'bare-server.ts'),
    `${port}`,
  ])
  const bare = new Server('node:http', pid, port)
  await eventually('node:http listens', () => bare.call('GET', '/'))
  return bare
}

export const WHOLE_SERVER_ROWS = ['fill', 'new-watchers', 'agent-services'] as const

/** Measures the selected rows. The catalog is filled in any case. */
export async function wholeServers(selected: ReadonlySet<string>): Promise<BenchResult[]> {
  const directory = temporaryDirectory()
  const programs = new Programs()
  try {
    const { HANSE_CONSUL: consul, HANSE_BASELINE: checkout } = process.env
    const other = checkout ? baselineRelease() : undefined
    const agents = [await startAgent(programs, directory, 'Hanse', HANSE)]
    if (other) agents.push(await startAgent(programs, directory, `release ${other.version}`, other.program))
    if (consul) agents.push(await startAgent(programs, directory, 'Consul', consul))
    const bare = await startBare(programs)
    const filled = await fill(agents)
    return [
      ...(selected.has('fill') ? filled : []),
      ...(selected.has('new-watchers') ? await newWatchers([...agents, bare]) : []),
      ...(selected.has('agent-services') ? await agentServices(agents, bare) : []),
    ]
  } finally {
    await programs.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}
