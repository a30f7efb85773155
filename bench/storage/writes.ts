/**
 * Durable HTTP writes with 64 connections on one server with the embedded store: CPU time of the whole process per
 * write, and throughput. Covers KV writes and registrations of an instance with a check: a new instance, an unchanged
 * instance, and an instance with new check output.
 *
 * Baseline: plain node:http that group-commits the same bodies to plain SQLite (bare-writes.ts). If HANSE_CONSUL is the
 * path of a Consul binary, a Consul server gets the same load. The servers are loaded alternately, several times.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ask, freePort, ServerProcess } from '../../test/e2e-agent/server-process.ts'
import { eventually } from '../../test/support/eventually.ts'
import { Programs } from '../../test/support/programs.ts'
import { median } from '../support/child.ts'
import { load, openFor, putOf, type Question, requestBytes } from '../support/http-load.ts'
import { cpuUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult, type Goal } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const CONNECTIONS = 64
const SERVICES = 200
/** Warm-up as a count and not a duration, so that the code is JIT-compiled even on a busy machine. */
const WARM_WRITES = sized(20_000, 1)
/** Many short rounds, so that the noise of a shared machine affects all servers equally. */
const RUN_MS = sized(500, 100)
const ROUNDS = sized(15, 1)

/** A server under test. */
interface Asked {
  readonly pid: number
  readonly port: number
  stop(): Promise<unknown>
}

interface Figures {
  readonly cpuUs: number
  readonly perSecond: number
}

/** Builds the registration of an instance with a check, on its own node. */
function registration(writer: number, instance: number, output = ''): Buffer {
  const Node = `node-${writer}-${instance}`
  const ID = `web-${writer}-${instance}`
  const body = {
    Node,
    Address: '10.0.0.1',
    Service: { ID, Service: `web-${instance % SERVICES}`, Tags: ['v1', 'primary'], Port: 8000, Meta: { version: '1' } },
    Check: { CheckID: `service:${ID}`, Name: 'alive', Status: 'passing', ServiceID: ID, Output: output },
  }
  return requestBytes('PUT', '/v1/catalog/register', Buffer.from(JSON.stringify(body)))
}

interface Write {
  readonly name: string
  /** Returns the request that a writer sends. */
  readonly of: (writer: number) => Question
  readonly goal: Goal
}

const WRITES: readonly Write[] = [
  { name: 'PUT kv', of: putOf, goal: { ratioAtMost: 2.5 } },
  {
    name: 'PUT catalog/register, a new instance',
    of: (writer) => {
      let count = 0
      return () => registration(writer, ++count)
    },
    goal: { ratioAtMost: 4 },
  },
  {
    name: 'PUT catalog/register, an unchanged instance',
    of: (writer) => registration(writer, 0),
    goal: { ratioAtMost: 4 },
  },
  {
    name: 'PUT catalog/register, new check output',
    of: (writer) => {
      let count = 0
      return () => registration(writer, 0, `answered ${count++}`)
    },
    goal: { ratioAtMost: 4 },
  },
]

async function startOurs(): Promise<Asked> {
  const server = await ServerProcess.start()
  return { pid: server.pid, port: server.httpPort, stop: () => server.stop() }
}

async function startBare(directory: string): Promise<Asked> {
  const execArgv = ['--disable-warning=ExperimentalWarning']
  const child = fork(new URL('./bare-writes.ts', import.meta.url), [join(directory, 'bare.db')], { execArgv })
  const [port] = await once(child, 'message')
  const stop = () => {
    child.disconnect()
    return once(child, 'exit')
  }
  return { pid: child.pid ?? 0, port: Number(port), stop }
}

async function startConsul(program: string, directory: string): Promise<Asked> {
  const programs = new Programs()
  const port = await freePort()
  const ports = await Promise.all(
    ['server', 'serf-lan', 'serf-wan'].map(async (of) => `-${of}-port=${await freePort()}`),
  )
  const at = ['-bind=127.0.0.1', '-client=127.0.0.1', `-http-port=${port}`, '-dns-port=-1', ...ports]
  const data = `-data-dir=${join(directory, 'consul')}`
  const stop = () => programs.stop()
  const consul = programs.start('Consul', [program, 'agent', '-server', '-bootstrap-expect=1', data, ...at])
  await eventually('Consul accepts writes', async () => {
    const { status } = await ask(port, 'PUT', '/v1/kv/x', { body: 'x' })
    if (status !== 200) throw new Error(`Consul returned status ${status}`)
  }).catch(async (error: unknown) => {
    await stop()
    throw error
  })
  return { pid: consul.pid, port, stop }
}

/**
 * Warms up a server on separate connections, because servers close connections that stay idle while the other servers
 * warm up.
 */
async function warm(port: number, questions: readonly Question[]): Promise<void> {
  const connections = await openFor(port, questions)
  for (let count = 0; count < WARM_WRITES;) count += await load(connections, RUN_MS)
  for (const connection of connections) connection.close()
}

/**
 * Starts measuring a server. All CPU time until the last round counts, including work that it defers while the other
 * servers are under load.
 */
async function begin({ pid, port }: Asked, questions: readonly Question[]) {
  const connections = await openFor(port, questions)
  const beforeUs = cpuUsOf(pid)
  const rates: number[] = []
  let answers = 0
  return {
    async round(): Promise<void> {
      const startedMs = performance.now()
      const count = await load(connections, RUN_MS)
      rates.push((count * 1_000) / (performance.now() - startedMs))
      answers += count
    },
    end(): Figures {
      const cpuUs = (cpuUsOf(pid) - beforeUs) / answers
      for (const connection of connections) connection.close()
      return { cpuUs, perSecond: median(rates) }
    },
  }
}

/** Loads the servers alternately with one kind of write. */
async function measured(write: Write, servers: readonly Asked[]): Promise<readonly Figures[]> {
  const all = servers.map((server) => ({
    server,
    questions: Array.from({ length: CONNECTIONS }, (_, writer) => write.of(writer)),
  }))
  for (const { server, questions } of all) await warm(server.port, questions)
  const begun = await Promise.all(all.map(({ server, questions }) => begin(server, questions)))
  for (let round = 0; round < ROUNDS; round++) for (const each of begun) await each.round()
  return begun.map((each) => each.end())
}

function results({ name, goal }: Write, [ours, bare, consul]: readonly Figures[]): readonly BenchResult[] {
  if (ours === undefined || bare === undefined) return []
  const cpu = `CPU of a durable ${name}`
  const besideBare = benchResult(`${cpu}; baseline: node:http and SQLite`, 'µs', ours.cpuUs, bare.cpuUs, goal)
  if (consul === undefined) return [besideBare]
  const rateGoal: Goal | undefined = name === 'PUT kv' ? { ratioAtLeast: 2.5 } : undefined
  return [
    besideBare,
    benchResult(`${cpu}; baseline: Consul`, 'µs', ours.cpuUs, consul.cpuUs),
    benchResult(`durable ${name}; baseline: Consul`, 'writes/s', ours.perSecond, consul.perSecond, rateGoal),
  ]
}

export async function run(): Promise<readonly BenchResult[]> {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-bench-'))
  const servers: Asked[] = []
  try {
    servers.push(await startOurs(), await startBare(directory))
    const consul = process.env.HANSE_CONSUL
    if (consul !== undefined) servers.push(await startConsul(consul, directory))
    const all: BenchResult[] = []
    for (const write of WRITES) all.push(...results(write, await measured(write, servers)))
    return all
  } finally {
    for (const server of servers) await server.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}
