/**
 * The built-in sidecar and mesh gateway on a link that silently drops all packets. dead-peers.test.ts runs this file in
 * a network namespace of its own.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { SniGateway } from '#proxy'
import { LOOPBACK, pair, sidecarConfigOf, spiffe } from '../../src/proxy/sidecar/testing/sidecar-fixture.ts'

execFileSync('ip', ['link', 'set', 'lo', 'up'])

/** Starts two sidecars with a gateway between them, and opens two connections. Returns both ends of each. */
async function path(context: TestContext) {
  const app = createServer()
  const { web, apiPort, upstreamPort } = await pair({ app })
  // Dual stack, as in the chart.
  const gateway = new SniGateway({ host: '::', port: 0 })
  gateway.setRoutes({ exact: new Map([['api', [{ host: LOOPBACK, port: apiPort }]]]), wildcards: [] })
  await gateway.listen()
  context.after(() => gateway.close())
  const upstream = { port: upstreamPort, to: gateway.address.port, identity: spiffe('api') }
  await web.proxy.apply(sidecarConfigOf({ service: 'web', port: 0, upstream }))
  const open = async (): Promise<readonly [Socket, Socket]> => {
    const client = connect(upstreamPort, LOOPBACK).on('error', () => {})
    context.after(() => client.destroy())
    const [server] = await once(app, 'connection')
    return [client, server.on('error', () => {})]
  }
  return { apiPort, gatewayPort: upstream.to, idle: await open(), busy: await open() }
}

test('both ends learn of a dead link within 30 s, while idle and slow connections stay open', {
  timeout: 120_000,
}, async (context) => {
  const [live, cutBefore, cutBehind] = [await path(context), await path(context), await path(context)]
  const unread = Buffer.alloc(64 << 20)
  live.busy[0].end(unread)
  const ports = `{ ${cutBefore.gatewayPort}, ${cutBehind.apiPort} }`
  const chain = `type filter hook input priority 0; tcp dport ${ports} drop; tcp sport ${ports} drop;`
  execFileSync('nft', ['-f', '-'], { input: `table inet cut {\nchain input { ${chain} }\n}` })
  const sinceMs = performance.now()
  const closedAfterMs = await Promise.all(
    [cutBefore, cutBehind].flatMap(({ idle, busy }) => {
      for (const socket of busy) socket.write('lost')
      return [...idle, ...busy].map(async (socket) => {
        await new Promise((resolve) => socket.resume().once('close', resolve))
        return Math.round(performance.now() - sinceMs)
      })
    }),
  )
  context.diagnostic(`closed after ${closedAfterMs.join(', ')} ms`)
  assert.ok(Math.max(...closedAfterMs) < 30_000)

  live.idle[0].write('still open')
  assert.equal(String(await once(live.idle[1], 'data')), 'still open')
  assert.equal(Buffer.concat(await live.busy[1].toArray()).length, unread.length)
})
