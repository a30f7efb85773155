/**
 * Mesh gateway benchmark: CPU time per forwarded GB, and per new connection from the ClientHello to the close.
 *
 * Baseline: HAProxy, which routes by SNI and forwards bytes as the gateway does, with one thread and otherwise default
 * settings (no kernel splicing). Both forward to the same server and are loaded alternately. Requires HANSE_HAPROXY,
 * the path of an HAProxy binary.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findFreePorts } from '#local'
import { ServerProcess } from '../../test/e2e-agent/server-process.ts'
import { eventually } from '../../test/support/eventually.ts'
import { HANSE, type Program, Programs } from '../../test/support/programs.ts'
import { median } from '../support/child.ts'
import { cpuUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import type { Order } from './gateway-ends.ts'

const HAPROXY = process.env.HANSE_HAPROXY
const LOOPBACK = '127.0.0.1'
const ROUNDS = sized(9, 1)
const GB = 1e9
/** Load per round, and warm-up load so that the gateway is measured with JIT-compiled code. */
const LOADS = sized({ bytes: GB / 2, connections: 2_000 }, { bytes: GB / 50, connections: 200 })
const WARM = sized({ bytes: GB / 2, connections: 15_000 }, LOADS)

const haproxyConfig = (port: number, servername: string, to: number) => `
global
  nbthread 1
  maxconn 8192
defaults
  mode tcp
  timeout connect 5s
  timeout client 1m
  timeout server 1m
frontend in
  bind ${LOOPBACK}:${port}
  tcp-request inspect-delay 5s
  tcp-request content accept if { req.ssl_hello_type 1 }
  use_backend service if { req.ssl_sni -i ${servername} }
backend service
  server one ${LOOPBACK}:${to}
`

/**
 * Starts the client or the server of gateway-ends.ts.
 * @returns the process and its first message
 */
export async function end(role: string): Promise<{ readonly child: ChildProcess; readonly said: number }> {
  const child = fork(new URL('./gateway-ends.ts', import.meta.url), [role])
  const [said] = await once(child, 'message')
  return { child, said }
}

/**
 * Registers the test server as the sidecar of a service.
 * @returns the SNI by which gateways route to it
 */
export async function register(server: ServerProcess, port: number): Promise<string> {
  const Service = {
    ...{ Kind: 'connect-proxy', Service: 'api-sidecar-proxy', Port: port },
    Proxy: { DestinationServiceName: 'api' },
  }
  const body = JSON.stringify({ Node: 'n1', Address: LOOPBACK, Service })
  await server.ask('PUT', '/v1/catalog/register', { body })
  const { TrustDomain } = JSON.parse((await server.ask('GET', '/v1/connect/ca/roots')).text)
  return `api.default.dc1.internal.${TrustDomain}`
}

export async function run(): Promise<readonly BenchResult[]> {
  if (!HAPROXY) throw new Error('HANSE_HAPROXY must be the path of an HAProxy binary')
  const folder = mkdtempSync(join(tmpdir(), 'hanse-bench-'))
  const programs = new Programs()
  const server = await ServerProcess.start({ connect: { enabled: true } })
  const [ours = 0, bare = 0] = await findFreePorts(2)
  const ends = [await end('server'), await end('client')] as const
  const [{ said: to }, { child: client }] = ends
  const isGone = once(client, 'exit').then(() => Promise.reject(new Error('the client exited')))
  isGone.catch(() => undefined)
  try {
    const servername = await register(server, to)
    const config = join(folder, 'haproxy.cfg')
    writeFileSync(config, haproxyConfig(bare, servername, to))
    const address = `-http-addr=${LOOPBACK}:${server.httpPort}`
    const proxies = [
      {
        port: ours,
        program: programs.start('gateway', [
          ...[HANSE, 'connect', 'proxy', address, '-gateway=mesh', `-address=${LOOPBACK}:${ours}`],
        ]),
      },
      { port: bare, program: programs.start('haproxy', [HAPROXY, '-db', '-f', config]) },
    ]
    for (const { program, port } of proxies) await listening(program, port)
    /** Measures the proxy's CPU time per byte or per connection. */
    const cost = async (
      { program, port }: (typeof proxies)[number],
      kind: keyof typeof LOADS,
      loads: Readonly<Record<keyof typeof LOADS, number>> = LOADS,
    ) => {
      const before = cpuUsOf(program.pid)
      const answer = once(client, 'message')
      client.send({ kind, count: loads[kind], port, servername } satisfies Order)
      const [done] = await Promise.race([answer, isGone])
      return (cpuUsOf(program.pid) - before) / done
    }
    const costs = async (kind: keyof typeof LOADS): Promise<[number, number]> => {
      const rounds: number[][] = [[], []]
      for (const proxy of proxies) await cost(proxy, kind, WARM)
      for (let round = 0; round < ROUNDS; round++) {
        for (const [at, proxy] of proxies.entries()) rounds[at]?.push(await cost(proxy, kind))
      }
      const [mine = [], theirs = []] = rounds
      return [median(mine), median(theirs)]
    }
    const bytes = await costs('bytes')
    const connections = await costs('connections')
    const perGb = (us: number) => (us * GB) / 1_000
    return [
      benchResult('CPU of the mesh gateway per GB; baseline: HAProxy', 'ms', perGb(bytes[0]), perGb(bytes[1]), {
        ratioAtMost: 1.2,
      }),
      benchResult('CPU of the mesh gateway per new connection; baseline: HAProxy', 'µs', ...connections, {
        ratioAtMost: 1.5,
      }),
    ]
  } finally {
    for (const { child } of ends) child.kill()
    await programs.stop()
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Waits until a proxy accepts connections. */
export async function listening(program: Program, port: number): Promise<void> {
  await eventually(`${program.name} listens`, async () => {
    if (!program.running) throw new Error(`the process exited:\n${program.output.slice(-2_000)}`)
    const socket = connect(port, LOOPBACK)
    await once(socket, 'connect')
    socket.destroy()
  })
}
