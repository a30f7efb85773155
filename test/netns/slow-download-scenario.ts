/**
 * An HTTP/2 download through two mesh gateways at 100 kB/s. The destination's PINGs wait behind the megabytes that the
 * gateways and their sockets buffer, and must not time out.
 */
import assert from 'node:assert/strict'
import { connect, createServer } from 'node:http2'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { WanWorld } from './wan/world.ts'

const LINK = { delayMs: 75, megabits: 0.8, queueMs: 150 }
/** Takes long enough for a PING to time out while the application is still sending. */
const PAYLOAD = Buffer.alloc(48 << 20)

test('a download outlasts the PING timeout', async (context) => {
  const world = new WanWorld()
  context.after(() => world.stop())
  const dc1 = await world.startPrimary()
  await world.config({ Kind: 'service-defaults', Name: 'api', Protocol: 'http2' })
  await world.allow('web', 'api')
  const dc2 = await world.startSecondary('dc2', { link: LINK })
  const application = createServer({ maxSessionMemory: 1_000 }, ({ url }, response) =>
    response.end(url === '/large' ? PAYLOAD : ''),
  )
  await dc2.startService('api', { application })
  const web = await dc1.startService('web', { upstreams: [{ DestinationName: 'api', Datacenter: 'dc2' }] })
  await eventually('web calls api', () => web.call(), { pollMs: 250 })

  const { host, port } = web.upstreams[0]!
  const session = connect(`http://${host}:${port}`).on('error', () => undefined)
  context.after(() => session.destroy())
  assert.equal((await buffer(session.request({ ':path': '/large' }))).length, PAYLOAD.length)
})
