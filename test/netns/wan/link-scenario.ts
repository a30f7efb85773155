/**
 * Checks that the link is as bad as other tests assume. Times are only lower bounds, which a busy machine cannot break.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { after, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { eventually } from '../../support/eventually.ts'
import { Programs } from '../../support/programs.ts'
import { INTERNET, Link, type LinkOptions } from './link.ts'

const programs = new Programs()
after(() => programs.stop())

/** Starts a site that dials out and echoes. Returns the internet's end of that connection. */
async function echoBehind(t: TestContext, options: LinkOptions): Promise<{ link: Link; socket: Socket }> {
  const link = await Link.start(programs, options)
  const server = createServer().listen(7, INTERNET)
  await once(server, 'listening')
  programs.start('echo', [...link.prefix, 'bash', '-c', `exec cat <>/dev/tcp/${INTERNET}/7 >&0`])
  const [socket] = await once(server, 'connection')
  server.close()
  t.after(() => socket.destroy())
  return { link, socket }
}

/** @returns the time until all bytes are back */
async function echoMs(socket: Socket, size: number): Promise<number> {
  const [bytes, startMs] = [randomBytes(size), performance.now()]
  assert.ok(bytes.equals(await buffer(socket.end(bytes))))
  return performance.now() - startMs
}

const refuses = (link: Link) => eventually('the NAT drops a packet', async () => (await link.counters()).refused > 0)

test('both directions are delayed', async (t) => {
  const { socket } = await echoBehind(t, { delayMs: 100 })
  assert.ok((await echoMs(socket, 1)) >= 200)
})

test('the bandwidth is limited, and a full queue drops packets', async (t) => {
  const { link, socket } = await echoBehind(t, { megabits: 8, queueMs: 5 })
  assert.ok((await echoMs(socket, 500_000)) >= 500)
  assert.ok((await link.counters()).overflowed > 0)
})

test('packets are small, and a share of them is lost', async (t) => {
  const { link, socket } = await echoBehind(t, { loss: 0.01, mtu: 600 })
  await echoMs(socket, 1_200_000)
  const { lost, delivered } = await link.counters()
  assert.ok(delivered > 4_000 && lost > delivered / 200 && lost < delivered / 50, `${lost} of ${delivered}`)
})

test('the NAT hides the site, and admits no connection', async (t) => {
  const { link, socket } = await echoBehind(t, {})
  assert.equal(socket.remoteAddress, link.natAddress)
  const inbound = connect(socket.remotePort ?? 0, link.natAddress)
  t.after(() => inbound.destroy())
  await refuses(link)
  assert.ok(inbound.connecting)
})

for (const [when, forget] of Object.entries({
  'on command': (link: Link) => link.forgetFlows(),
  'when it is idle': (link: Link) => link.shape({ natIdleMs: 100 }).then(() => delay(200)),
})) {
  test(`the NAT silently forgets a flow ${when}`, async (t) => {
    const { link, socket } = await echoBehind(t, {})
    await forget(link)
    socket.resume().write('lost')
    await refuses(link)
    assert.deepEqual([socket.bytesRead, socket.destroyed], [0, false])
  })
}
