/**
 * A proxy's report reaches a Prometheus scrape of its server, filtered by the scraper's token.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MANAGEMENT, on, send, Tokens } from '../support/rights-world.ts'
import { testServers } from '../support/servers.ts'

test('a scrape has the traffic between the services that its token may read', async (context) => {
  const servers = await testServers(context, {
    bootstrap_expect: 1,
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
    telemetry: { prometheus_retention_time: '1m' },
  })
  const { agent } = await servers.start('s1')
  const ask = async (method: string, path: string, token: string, body?: object) => {
    const answer = await send(agent.ports.http[0] ?? '', { method, path, token, body })
    assert.equal(answer.status, 200, answer.body)
    return answer.body
  }
  const proxy = { Name: 'web-proxy', Kind: 'connect-proxy', Port: 1, Proxy: { DestinationServiceName: 'web' } }
  await ask('PUT', '/v1/agent/service/register', MANAGEMENT, proxy)
  const Samples = ['api', 'payroll', ''].map((Peer) => ({ Peer, Requests: 7 }))
  await ask('PUT', '/v1/internal/proxy-traffic/web-proxy', MANAGEMENT, { Samples })

  const tokens = new Tokens(agent.core.state)
  const scrape = async (...services: string[]) => {
    const rules = [on('agent', 's1')('read'), ...services.map((name) => on('service', name)('read'))]
    return ask('GET', '/v1/agent/metrics?format=prometheus', await tokens.with(rules.join('\n')))
  }
  const some = await scrape('web', 'api')
  assert.match(some, /^hanse_traffic_requests_total\{source="web",.*destination="api",.*="dc1"\} 7$/m)
  assert.doesNotMatch(some, /payroll/)
  const none = await scrape()
  assert.match(none, /^hanse_traffic_dropped_samples\{reason="invalid"\} 1$/m)
  assert.doesNotMatch(none, /source=/)
})
