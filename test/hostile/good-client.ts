/**
 * The well-behaved client: sends requests over every interface in turn and records their latencies.
 */
import { once } from 'node:events'
import { request } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import type { HttpClient } from '#client'
import { dialTls, type TlsIdentity } from '#net'
import { askDns } from '../support/dns.ts'

const LOOPBACK = '127.0.0.1'
/** A request that takes longer counts as failed. */
const GIVE_UP_MS = 5_000
const PAUSE_MS = 10

export interface Ways {
  readonly api: HttpClient
  readonly dns: number
  readonly gateway: number
  /** The server's TLS name, and the TLS identity of a server in another datacenter. */
  readonly server: string
  readonly identity: TlsIdentity
  /** Local port of a sidecar's upstream listener for a service behind another sidecar. */
  readonly upstream: number
}

/** Latencies in milliseconds, by request type. */
export type Times = ReadonlyMap<string, readonly number[]>

/** An encoded `Status.Ping` request, sent on a dedicated connection. */
const PING = Buffer.from('82a353657101ad536572766963654d6574686f64ab5374617475732e50696e6780', 'hex')

const QUESTIONS: Readonly<Record<string, (ways: Ways) => Promise<unknown>>> = {
  'an HTTP read': ({ api }) => api.expect('GET', '/v1/health/service/api', { query: { passing: true } }),
  'an HTTP write': ({ api }) => api.expect('PUT', '/v1/kv/good', { body: 'client' }),
  'a DNS lookup': async ({ dns }) => {
    if ((await askDns(dns, 'api.service.consul', 'A')).length === 0) throw new Error('DNS returned no instance')
  },
  'an RPC from another server through the gateway': async ({ gateway, server, identity }) => {
    const names = { servername: server, verifyName: server, alpn: 'consul/rpc-single' }
    const socket = await dialTls({ host: LOOPBACK, port: gateway, identity, ...names, timeoutMs: GIVE_UP_MS })
    socket.write(PING)
    await once(socket, 'data', { signal: AbortSignal.timeout(GIVE_UP_MS) })
    socket.destroy()
  },
  'a service call through two sidecars': async ({ upstream }) => {
    const asked = request({ host: LOOPBACK, port: upstream, agent: false, signal: AbortSignal.timeout(GIVE_UP_MS) })
    asked.end()
    const [answer] = await once(asked, 'response')
    if (answer.statusCode !== 200) throw new Error(`status ${answer.statusCode}`)
    for await (const _ of answer);
  },
}

/** Sends requests for `durationMs`. @throws if a request fails */
export async function askFor(ways: Ways, durationMs: number): Promise<Times> {
  const times = new Map<string, number[]>(Object.keys(QUESTIONS).map((way) => [way, []]))
  const untilMs = performance.now() + durationMs
  while (performance.now() < untilMs) {
    for (const [way, ask] of Object.entries(QUESTIONS)) {
      const startedMs = performance.now()
      try {
        await ask(ways)
      } catch (error) {
        throw new Error(`${way} failed`, { cause: error })
      }
      times.get(way)?.push(performance.now() - startedMs)
    }
    await delay(PAUSE_MS)
  }
  return times
}

/** The median latency. */
export function median(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[Math.floor(times.length / 2)] ?? Number.POSITIVE_INFINITY
}
