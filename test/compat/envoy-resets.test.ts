/**
 * `envoy_forwards_tcp_resets` with two real sidecars. The differential suite covers resets without it.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { ENVOY } from '../support/envoy.ts'
import { TestBed } from '../support/federation.ts'
import { startSidecarPairs } from '../support/sidecar-pairs.ts'

const bed = new TestBed()
after(() => bed.stop())

test('sidecars forward a reset in both directions, and a close as a close', async () => {
  const tcp = createServer()
  const ports = await startSidecarPairs(bed, { tcp }, { caller: ENVOY, Config: { envoy_forwards_tcp_resets: true } })
  for (const closer of [0, 1]) {
    for (const how of ['resetAndDestroy', 'destroy'] as const) {
      const ends: Socket[] = [connect(ports.tcp.upstream, '127.0.0.1'), ...(await once(tcp, 'connection'))]
      ends[1]!.write('ready')
      await once(ends[0]!, 'data')
      ends[closer]![how]()
      const ending = await once(ends[1 - closer]!.resume(), 'end').then(
        () => 'close',
        ({ code }) => code,
      )
      assert.equal(ending, how === 'destroy' ? 'close' : 'ECONNRESET', `${how} at end ${closer}`)
    }
  }
})
