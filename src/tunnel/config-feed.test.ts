/**
 * Tests what a tunnel agent keeps when its config requests fail.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { test } from 'node:test'
import { seededRandom, silentLogger, systemClock } from '#base'
import { type TunnelConfig, TunnelConfigSchema } from '#mesh'
import { BlockingServer } from '../client/testing/blocking-fixture.ts'
import { watchTunnelConfig } from './config-feed.ts'

test('an agent keeps its config through failures, and stops serving while its gateway is deregistered', async (context) => {
  const server = await BlockingServer.start()
  const respond = (json: unknown, hash: string, status = 200) =>
    server.set(JSON.stringify(json), { 'X-Consul-Contenthash': hash }, status)
  const Lan = { Address: '10.0.0.1', Port: 443 }
  const config = TunnelConfigSchema.of({ Hubs: ['dc1'], Gateway: { Lan, Wan: Lan, Healthy: true } })
  const [events, stop] = [new EventEmitter(), new AbortController()]
  const applied: TunnelConfig[] = []
  const agent = {
    configError: '',
    get config() {
      return applied.at(-1)
    },
    update: (next: TunnelConfig) => void events.emit('update', applied.push(next)),
  }
  respond('no leader', '', 500)
  const dependencies = { clock: systemClock, random: seededRandom(1), log: silentLogger, signal: stop.signal }
  const feed = watchTunnelConfig(agent, server.client, { service: 'gateway', address: '10.0.0.1:443' }, dependencies)
  context.after(async () => {
    stop.abort()
    await feed
    await server.close()
  })
  await server.waitForRequests(2)
  respond(TunnelConfigSchema.toJson(config), 'a')
  await once(events, 'update')
  respond('no leader', 'b', 500)
  await server.waitForRequests(server.requests.length + 2)
  assert.deepEqual(applied, [config])
  assert.match(agent.configError, /no leader/)

  respond('unknown gateway', 'c', 404)
  await once(events, 'update')
  assert.deepEqual(agent.config, { ...config, Gateway: { ...config.Gateway, Healthy: false } })
  respond(TunnelConfigSchema.toJson(config), 'a')
  await once(events, 'update')
  assert.deepEqual(agent.config, config)
  assert.equal(agent.configError, '')
})
