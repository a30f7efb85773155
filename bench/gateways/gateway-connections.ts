/**
 * Mesh gateway benchmark: resident memory of an Envoy gateway and a built-in gateway that hold 10,000 connections.
 *
 * Baseline: the chart's default memory limit. The benchmark fails if a gateway refuses or closes a connection. A
 * gateway needs two file descriptors per connection, so a low open file limit reduces the number of connections.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { openFileLimit } from '#base'
import { findFreePorts } from '#local'
import { instanceKey } from '#mesh'
import { ServerProcess } from '../../test/e2e-agent/server-process.ts'
import { ENVOY } from '../../test/support/envoy.ts'
import { HANSE, Programs } from '../../test/support/programs.ts'
import { residentOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { end, listening, register } from './gateway.ts'
import type { Order } from './gateway-ends.ts'

const LOOPBACK = '127.0.0.1'
const CONNECTIONS = sized(10_000, 100)
const SPARE_FILES = 200
const MIB = 2 ** 20

function chartLimitMib(): number {
  const values = parse(readFileSync(new URL('../../charts/hanse/values.yaml', import.meta.url), 'utf8'))
  return Number(/^(\d+)Mi$/.exec(values.meshGateway.resources.limits.memory)?.[1])
}

export async function run(): Promise<readonly BenchResult[]> {
  return [...(await measure('Envoy')), ...(await measure('built-in'))]
}

async function measure(proxy: 'Envoy' | 'built-in'): Promise<readonly BenchResult[]> {
  const count = Math.min(CONNECTIONS, Math.floor((openFileLimit() - SPARE_FILES) / 2))
  const [port = 0, grpc = 0, admin = 0] = await findFreePorts(3)
  const ports = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: -1, grpc, grpc_tls: -1 }
  const programs = new Programs()
  const server = await ServerProcess.start({ connect: { enabled: true }, ports })
  const ends = [await end('server'), await end('client')] as const
  const [{ said: to }, { child: client }] = ends
  try {
    const servername = `i--${instanceKey({ Address: LOOPBACK, Port: to })}.${await register(server, to)}`
    const flags = [
      `-http-addr=${LOOPBACK}:${server.httpPort}`,
      '-gateway=mesh',
      '-register',
      `-address=${LOOPBACK}:${port}`,
    ]
    const envoy = [
      'envoy',
      `-envoy-binary=${ENVOY}`,
      `-grpc-addr=${LOOPBACK}:${grpc}`,
      `-admin-bind=${LOOPBACK}:${admin}`,
    ]
    const gateway = programs.start('gateway', [HANSE, 'connect', ...(proxy === 'Envoy' ? envoy : ['proxy']), ...flags])
    await listening(gateway, port)
    client.send({ kind: 'hold', count, port, servername } satisfies Order)
    const [held] = await Promise.race([once(client, 'message'), once(client, 'exit')])
    if (held !== count) throw new Error(`the ${proxy} gateway lost a connection:\n${gateway.output.slice(-2_000)}`)
    const memoryMib = residentOf(gateway.pid) / MIB
    return [
      benchResult(`Connections held by the ${proxy} mesh gateway`, 'connections', held, undefined, {
        valueAtLeast: CONNECTIONS,
      }),
      benchResult(`Memory of that ${proxy} gateway; baseline: the chart's limit`, 'MiB', memoryMib, chartLimitMib(), {
        ratioAtMost: 1,
      }),
    ]
  } finally {
    for (const { child } of ends) child.kill()
    await programs.stop()
    await server.stop()
  }
}
