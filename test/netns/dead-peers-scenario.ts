/**
 * Dead peer detection between two Envoy sidecars. dead-peers.test.ts runs this file in a network namespace.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { type EventEmitter, once } from 'node:events'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { connect, createServer, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { after, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isVersionAtLeast } from '#mesh'
import { linuxVersion } from '#xds'
import { TestBed } from '../support/federation.ts'
import { longTest } from '../support/long.ts'
import { startSidecarPairs } from '../support/sidecar-pairs.ts'

const DETECTION_MS = 30_000
const PING_DETECTION_MS = 330_000
/** More than all buffers on the path hold. */
const PAYLOAD = Buffer.alloc(128 << 20)
const ignore = () => undefined

execFileSync('ip', ['link', 'set', 'lo', 'up'])
const bed = new TestBed()
after(() => bed.stop())
const [tcp, http2] = [createServer(), createHttp2Server({ maxSessionMemory: 1_000 })]
const ports = await startSidecarPairs(bed, { tcp, http2 })
const session = connectHttp2(`http://127.0.0.1:${ports.http2.upstream}`, { maxSessionMemory: 1_000 }).on(
  'error',
  ignore,
)

/** Returns both ends of an established connection. */
async function openTcp(): Promise<[Socket, Socket]> {
  const client = connect(ports.tcp.upstream, '127.0.0.1').on('error', ignore)
  const [server] = await once(tcp, 'connection')
  server.on('error', ignore).write('a')
  await once(client, 'data')
  return [client.pause(), server]
}

async function openStream(): Promise<[Duplex, Duplex]> {
  const client = session.request({ ':method': 'POST' }).on('error', ignore)
  const [server] = await once(http2, 'stream')
  server.on('error', ignore).respond()
  await once(client, 'response')
  return [client, server]
}

const closed = (end: EventEmitter) => new Promise((resolve) => end.once('close', resolve))

function receive(end: Duplex, bytes: number): Promise<void> {
  let missing = bytes
  return new Promise((resolve, reject) => {
    end.on('close', () => reject(new Error(`closed with ${missing} bytes missing`))).resume()
    end.on('data', ({ length }) => {
      missing -= length
      if (missing === 0) resolve()
    })
  })
}

/** Drops all packets between the sidecars until the test ends. */
function cutLink(context: TestContext): void {
  const cut = `{ ${ports.tcp.inbound}, ${ports.http2.inbound} }`
  const input = `table ip cut { chain in { type filter hook input priority 0; tcp dport ${cut} drop; tcp sport ${cut} drop; }; }\n`
  execFileSync('nft', ['-f', '-'], { input })
  context.after(() => execFileSync('nft', ['delete', 'table', 'ip', 'cut']))
}

// The tests that cut the link come first, so that each gets a new HTTP/2 connection, whose first PING is 30 s away.
test('both ends of a connection close within 30 seconds of a cut link', { timeout: DETECTION_MS }, async (context) => {
  const busy = isVersionAtLeast(linuxVersion() ?? '', [6, 15]) ? await openTcp() : []
  const [idle, stream] = [await openTcp(), await openStream()]
  // Lets the delayed ACKs pass, so that the idle connections have no unacknowledged data.
  await sleep(500)
  cutLink(context)
  for (const client of [busy[0], stream[0]]) client?.write('a')
  await Promise.all([...idle, ...busy, ...stream].map((end) => closed(end.resume())))
})

longTest(
  'a stream closes if the link is cut just before a PING, which suspends TCP keepalive',
  async (context) => {
    const stream = await openStream()
    await sleep(25_000)
    cutLink(context)
    await Promise.all(stream.map((end) => closed(end.resume())))
  },
  25_000 + PING_DETECTION_MS,
)

test('a connection stays open while it is idle, or while its receiver does not read', {
  timeout: 120_000,
}, async () => {
  const idle = [...(await openTcp()), ...(await openStream())]
  const [upload, download, stream] = [await openTcp(), await openTcp(), await openStream()]
  const senders = [upload[0], download[1], stream[0]]
  for (const end of senders) end.write(PAYLOAD)
  await sleep(DETECTION_MS + 10_000)
  for (const end of senders) assert.ok(end.writableLength > 0 && !end.destroyed)
  for (const end of idle) end.write('a')
  await Promise.all(idle.map((end) => receive(end, 1)))
  await Promise.all([upload[1], download[0], stream[1]].map((end) => receive(end, PAYLOAD.length)))
  for (const end of [...idle, ...senders]) end.destroy()
})

longTest(
  'a client that half-closes and then pauses gets the whole response',
  async () => {
    // For some of these sizes, the end of the response is in the kernel's buffer when the sidecar closes its socket.
    const downloads: [Socket, number][] = []
    for (let bytes = 4 << 20; bytes <= 12 << 20; bytes += 1 << 20) {
      const [client, server] = await openTcp()
      server.end(PAYLOAD.subarray(0, bytes))
      downloads.push([client.end(), bytes])
    }
    await sleep(10_000)
    await Promise.all(downloads.map(([client, bytes]) => receive(client, bytes)))
  },
  60_000,
)
