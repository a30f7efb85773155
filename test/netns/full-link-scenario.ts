/**
 * Parallel HTTP/2 transfers fill a link of 1 Mbit/s, whose queue holds more than a second, while small calls continue.
 * The service has two instances, so every limit for a replaceable one applies.
 */
import assert from 'node:assert/strict'
import { connect, createServer } from 'node:http2'
import { buffer } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { eventually } from '../support/eventually.ts'
import { LONG } from '../support/long.ts'
import type { Service } from './wan/site.ts'
import { WanWorld } from './wan/world.ts'

const FULL = { megabits: 1, queueMs: 1_100 }
/** Less than half of a stream's window, so that the receiver sends no frame meanwhile. */
const TRANSFER_BYTES = 700_000
/** Longer than the silence after which a request brings a PING. */
const PAUSE_MS = 1_500
const CALL_TIMEOUT_MS = 120_000

const world = new WanWorld()
let web: Service

const application = () =>
  createServer(async (request, response) => {
    const { length } = await buffer(request).catch(() => [])
    response.writeHead(200, { received: length }).end(Buffer.alloc(Number(request.url.slice(1))))
  })

async function exchange(sent: number, wanted: number): Promise<void> {
  const { host, port } = web.upstreams[0]!
  const session = connect(`http://${host}:${port}`).on('error', () => undefined)
  let result = ''
  const signal = AbortSignal.timeout(CALL_TIMEOUT_MS)
  const stream = session.request({ ':method': 'POST', ':path': `/${wanted}` }, { signal }).end(Buffer.alloc(sent))
  stream.on('response', (headers) => (result = `${headers[':status']} ${headers['received']}`))
  const body = await buffer(stream).finally(() => session.destroy())
  assert.equal(`${result} ${body.length}`, `200 ${sent} ${wanted}`, String(body.subarray(0, 200)))
}

async function besideSmallCalls(transfer: () => Promise<void>): Promise<void> {
  const transfers = Array.from({ length: 4 }, transfer)
  const ended = Promise.allSettled(transfers).then(() => true)
  const small: Promise<unknown>[] = []
  while (!(await Promise.race([ended, delay(PAUSE_MS, false)]))) small.push(exchange(1, 1).catch(String))
  await Promise.all(transfers)
  assert.deepEqual((await Promise.all(small)).filter(Boolean), [])
}

before(async () => {
  const dc1 = await world.startPrimary()
  await world.config({ Kind: 'service-defaults', Name: 'api', Protocol: 'http2' })
  await world.allow('web', 'api')
  const dc2 = await world.startSecondary('dc2')
  for (const id of ['api-1', 'api-2']) await dc2.startService('api', { id, application: application() })
  web = await dc1.startService('web', { upstreams: [{ DestinationName: 'api', Datacenter: 'dc2' }] })
  await eventually('web calls api', () => exchange(1, 1), { pollMs: 250 })
  await dc2.link.shape(FULL)
})
after(() => world.stop())

test('uploads that fill the link fail no call', () => besideSmallCalls(() => exchange(TRANSFER_BYTES, 1)))

if (LONG) test('downloads that fill the link fail no call', () => besideSmallCalls(() => exchange(1, TRANSFER_BYTES)))
