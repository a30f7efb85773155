/**
 * Tests the report of a tunnel agent.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import { HttpClient } from '#client'
import { TunnelConfigSchema } from '#mesh'
import { reportTunnels } from './report.ts'

test('a failing tunnel is reported', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = new HttpClient({ address: `127.0.0.1:${(server.address() as AddressInfo).port}` })
  t.after(() => {
    client.close()
    server.close()
  })
  const shared = { Datacenter: 'hub', Streams: 0, RoundTripMs: 1, Error: 'status 407' }
  const status = { Tunnels: [{ ...shared, IsServing: true }], Failures: [], Relayed: [], Error: '' }
  const gateway = { service: 'gateway', address: { host: '127.0.0.1', port: 443 } }
  const dependencies = { clock: new ManualClock(), log: silentLogger, metrics: new Metrics(), signal: t.signal }
  void reportTunnels({ config: TunnelConfigSchema.of(), status }, client, gateway, dependencies)
  const peer = { ...shared, Open: 1, Serving: 1, IsRelayed: false }
  const [request, response] = await once(server, 'request')
  assert.deepEqual(JSON.parse(await text(request)).Tunnels, { Peers: [{ ...peer, Failing: 1 }], Error: '' })
  response.end()
})
