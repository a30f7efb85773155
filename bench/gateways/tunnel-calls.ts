/**
 * Part of tunnel.ts: a service in the hub calls a reachable datacenter and an outbound-only one, which are behind equal
 * links. Servers, sidecars and gateways are real.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { connect, createServer, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { SECOND_MS } from '#base'
import { HttpClient } from '#client'
import { INTERNET } from '../../test/netns/wan/link.ts'
import type { Service, Site } from '../../test/netns/wan/site.ts'
import { WanWorld } from '../../test/netns/wan/world.ts'
import { eventually } from '../../test/support/eventually.ts'
import { median } from '../support/child.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const ROUND_TRIP_MS = 80
const LINK = { delayMs: ROUND_TRIP_MS / 2, megabits: 50, queueMs: ROUND_TRIP_MS }
const ROUNDS = sized(15, 1)
const STREAM_MS = sized(8 * SECOND_MS, SECOND_MS)
const CALLERS = 16
const CHUNK = Buffer.alloc(64 * 1024)

/** Responds to `/endless` until the caller leaves. */
const fileServer = () =>
  createHttpServer(({ url }, response) => {
    if (url === '/endless') response.on('drain', () => response.write(CHUNK)).write(CHUNK)
    else response.end()
  })

/** The calls to one datacenter, whose HTTP service is the upstream `index`. Its TCP service is the next one. */
function pathOf(web: Service, index: number) {
  const [http, tcp] = web.upstreams.slice(index)
  assert.ok(http && tcp)
  const client = new HttpClient({ address: `${http.host}:${http.port}` })
  return {
    request: () => client.expect('GET', '/'),
    newConnection: () => web.call(index + 1),
    download: () => {
      const socket = connect(tcp)
      socket.write('GET /endless HTTP/1.1\r\nHost: files\r\n\r\n')
      return socket.resume()
    },
  }
}
type Path = ReturnType<typeof pathOf>

async function timeMs(call: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await call()
  return performance.now() - startMs
}

async function medianMs(call: () => Promise<unknown>): Promise<number> {
  const times = []
  for (let round = 0; round < ROUNDS; round++) times.push(await timeMs(call))
  return median(times)
}

/** Counts from the first byte, and so includes TCP's slow start and the move of a tunnel's stream. */
async function megabitsOf(socket: Socket): Promise<number> {
  await once(socket.resume(), 'data')
  const elapsedMs = await timeMs(() => delay(STREAM_MS))
  return (socket.destroy().bytesRead * 8) / elapsedMs / 1_000
}

async function plainDownload({ link }: Site): Promise<Socket> {
  const server = createServer().listen(9, INTERNET)
  await once(server, 'listening')
  world.bed.programs.start('sender', [...link.prefix, 'bash', '-c', `exec cat /dev/zero >/dev/tcp/${INTERNET}/9`])
  const [socket] = await once(server, 'connection')
  server.close()
  return socket
}

async function p99BesideDownload({ request, download }: Path): Promise<number> {
  const callFor = async (durationMs: number) => {
    const [times, endMs] = [[] as number[], performance.now() + durationMs]
    const caller = async () => {
      while (performance.now() < endMs) times.push(await timeMs(request))
    }
    await Promise.all(Array.from({ length: CALLERS }, caller))
    return times.sort((a, b) => a - b)
  }
  // Opens the callers' connections.
  await callFor(2 * SECOND_MS)
  const socket = download()
  const times = await callFor(2 * STREAM_MS)
  assert.ok(!socket.destroyed && socket.bytesRead > 0, 'the download has failed')
  socket.destroy()
  return times[Math.floor(0.99 * times.length)] ?? Number.NaN
}

async function measurePath(path: Path) {
  await eventually('calls succeed', () => Promise.all([path.request(), path.newConnection()]), { pollMs: 250 })
  return {
    connectionMs: await medianMs(path.newConnection),
    requestMs: await medianMs(path.request),
    p99Ms: await p99BesideDownload(path),
    megabits: await delay(SECOND_MS).then(() => megabitsOf(path.download())),
  }
}

async function startMember(name: string, outboundOnly: boolean): Promise<Site> {
  const site = await world.startSecondary(name, { link: LINK, outboundOnly })
  await Promise.all([site.startService('api'), site.startService('files', { application: fileServer() })])
  return site
}

async function measure(): Promise<readonly BenchResult[]> {
  const hub = await world.startPrimary({ acceptTunnels: true })
  await world.config({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  await world.allow('web', '*')
  const members = await Promise.all([startMember('cloud', false), startMember('shop', true)])
  const upstreams = members.flatMap(({ name }) =>
    ['api', 'files'].map((DestinationName) => ({ DestinationName, Datacenter: name })),
  )
  const web = await hub.startService('web', { upstreams })
  const plain = await megabitsOf(await plainDownload(members[1]))
  const [direct, tunnel] = [await measurePath(pathOf(web, 0)), await measurePath(pathOf(web, 2))]
  const [oneRoundTrip, nearPlain] = [{ valueAtMost: ROUND_TRIP_MS + 10 }, { ratioAtLeast: 0.8 }]
  const roundTrips = (ms: number) => Math.floor(ms / ROUND_TRIP_MS)
  const connection = 'a new TCP connection and its first reply through a tunnel, against gateways that reach each other'
  return [
    benchResult(
      'a warm HTTP request without a tunnel, against the round trip',
      'ms',
      direct.requestMs,
      ROUND_TRIP_MS,
      oneRoundTrip,
    ),
    benchResult(
      'a warm HTTP request through a tunnel, against the round trip',
      'ms',
      tunnel.requestMs,
      ROUND_TRIP_MS,
      oneRoundTrip,
    ),
    benchResult(`time of ${connection}`, 'ms', tunnel.connectionMs, direct.connectionMs),
    benchResult(connection, 'round trips', roundTrips(tunnel.connectionMs), roundTrips(direct.connectionMs), {
      ratioAtMost: 1,
    }),
    benchResult('one stream without a tunnel, against plain TCP', 'Mbit/s', direct.megabits, plain, nearPlain),
    benchResult('one stream through a tunnel, against plain TCP', 'Mbit/s', tunnel.megabits, plain, nearPlain),
    benchResult(
      'p99 of small calls beside a download through a tunnel, against no tunnel',
      'ms',
      tunnel.p99Ms,
      direct.p99Ms,
      { ratioAtMost: 1.5 },
    ),
  ]
}

const world = new WanWorld()
try {
  process.stdout.write(JSON.stringify(await measure()))
} catch (error) {
  process.stderr.write(world.logs())
  throw error
} finally {
  await world.stop()
}
