/**
 * Part of stream-throughput.ts: one download and one upload between two datacenters. HANSE_DEFAULTS has the
 * setting for an earlier release. It runs in namespaces of its own, and prints megabits per second as JSON.
 */
import { once } from 'node:events'
import { connect, createServer, type Http2Session, type ServerHttp2Stream } from 'node:http2'
import type { Readable, Writable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { SECOND_MS } from '#base'
import { WanWorld } from '../../test/netns/wan/world.ts'
import { eventually } from '../../test/support/eventually.ts'
import { median } from '../support/child.ts'
import { sized } from '../support/smoke.ts'

const LINK = { delayMs: 40, megabits: 1_000, queueMs: 80 }
const SLOW_START_MS = sized(2 * SECOND_MS, 500)
const SAMPLES = sized(5, 1)
const CHUNK = Buffer.alloc(256 * 1024)
/** Large enough that only Envoy's windows limit the stream. */
const WINDOW = 32 << 20
const OPTIONS = { settings: { initialWindowSize: WINDOW }, maxSessionMemory: 1_000 }

const widen = (session: Http2Session) => session.setLocalWindowSize(WINDOW)
const pour = (stream: Writable) => stream.on('drain', () => stream.write(CHUNK)).write(CHUNK)
const ignore = () => undefined

async function megabitsOf(receiver: Readable): Promise<number> {
  let bytes = 0
  receiver.on('data', ({ length }) => (bytes += length))
  await delay(SLOW_START_MS)
  const samples = []
  while (samples.length < SAMPLES) {
    const [startMs, startBytes] = [performance.now(), bytes]
    await delay(SECOND_MS)
    samples.push(((bytes - startBytes) * 8) / (performance.now() - startMs) / 1_000)
  }
  if (receiver.destroyed || bytes === 0) throw new Error('the transfer has failed')
  return median(samples)
}

async function measure() {
  const defaults = process.env['HANSE_DEFAULTS']
  const primary = await world.startPrimary({ defaults })
  await world.config({ Kind: 'service-defaults', Name: 'files', Protocol: 'http2' })
  await world.allow('web', 'files')
  const secondary = await world.startSecondary('dc2', { defaults, link: LINK })
  const application = createServer(OPTIONS).on('session', widen)
  application.on('stream', (stream: ServerHttp2Stream) => stream.on('error', ignore).respond())
  await secondary.startService('files', { application })
  const web = await primary.startService('web', { upstreams: [{ DestinationName: 'files', Datacenter: 'dc2' }] })
  await eventually('a call succeeds', async () => {
    application.once('stream', (stream: ServerHttp2Stream) => stream.end())
    await web.call()
  })
  application.removeAllListeners('stream')
  const session = connect(`http://${web.upstreams[0]?.host}:${web.upstreams[0]?.port}`, OPTIONS, widen)
  const transfer = async (isUpload: boolean) => {
    const client = session.request({ ':method': 'POST' }).on('error', ignore)
    const [server] = await once(application, 'stream')
    server.on('error', ignore).respond()
    pour(isUpload ? client : server)
    const megabits = await megabitsOf(isUpload ? server : client)
    client.destroy()
    return megabits
  }
  const results = { download: await transfer(false), upload: await transfer(true) }
  session.destroy()
  return results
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
